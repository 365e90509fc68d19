using System.Runtime.InteropServices;
using BfsCore;
using BfsCore.Platform;
using BfsCore.State;
using BfsCore.Storage;
using static BfsReplica.Offline.SavedImage;

namespace BfsReplica.Offline;

/// <summary>A verified image as a state that can execute. Changes stay in this process's memory.</summary>
internal sealed unsafe class PrivateState : IDisposable
{
    /// <summary>What one page of the kernel's page tables maps.</summary>
    private const long PagesPerTable = 512;

    private readonly List<PagedState> _views = [];
    private Pages _pages;

    public PrivateState(VerifiedImage image, SeqNum checkpoint)
    {
        TreeLayout saved = image.Image.Layout;
        _pages = new Pages(image, saved);
        State = new PagedState(saved, checkpoint, _pages, new Digests(image, saved));
        State.Grower = grown =>
        {
            _pages = new Pages(image, grown);
            State.MoveTo(grown, _pages, () => new Digests(image, grown));
        };
        // Turns the lazy verification off: the damage is known, and an access to it is to go on.
        State.ExpectZerosFrom(0);
    }

    public PagedState State { get; }

    /// <summary>
    /// The same memory for one more thread to read, once nothing executes any more. Its digests are all zero, so no
    /// search may skip pages by them.
    /// </summary>
    public PagedState NewView()
    {
        var view = new PagedState(new TreeLayout(State.PageCount), default, new Borrowed(_pages), digests: null);
        _views.Add(view);
        view.ExpectZerosFrom(0);
        for (long page = State.Dirty.Next(0); page >= 0; page = State.Dirty.Next(page + 1))
        {
            if (State.IsCleared(page))
            {
                view.MarkCleared(page);
            }
        }
        return view;
    }

    /// <summary>
    /// Maps the unchanged parts of the image again, which frees their page tables. Other threads may read meanwhile,
    /// but nothing may execute.
    /// </summary>
    public void ReleasePageTables() => _pages.MapAgain(State.Dirty);

    public void Dispose()
    {
        _views.ForEach(view => view.Dispose());
        State.Dispose();
        _pages.Dispose();
    }

    private sealed class Borrowed(Pages pages) : IPageMemory
    {
        public byte* Memory => pages.Memory;

        public void BeforeModifying(long page, PageSet modified, PageSet saving) { }

        public bool ShowsFile(long page) => true;

        public bool TryRead(long firstPage, Span<byte> content) => pages.TryRead(firstPage, content);

        public void ReplaceUnreadable(long page) => pages.ReplaceUnreadable(page);

        public void Dispose() { }
    }

    private sealed class Pages : IPageMemory
    {
        private readonly SparseMemory _memory;
        private readonly LongFile _file;
        private readonly long _mapped;

        /// <summary>The pages that differed from the file before any execution.</summary>
        private readonly PageSet _replaced;

        public Pages(VerifiedImage verified, TreeLayout layout)
        {
            SavedImage image = verified.Image;
            (_memory, _replaced) = (new SparseMemory(layout.Pages * PageBytes), new PageSet(layout.Pages));
            _file = image.File;
            _mapped = Math.Min(image.Meta.Used, (_file.Length + PageBytes - 1) / PageBytes);
            Map(0, _mapped);
            foreach (long page in verified.Unreadable.Members)
            {
                ReplaceUnreadable(page);
            }
            Span<byte> wanted = stackalloc byte[PageBytes], stored = stackalloc byte[PageBytes];
            foreach (long page in image.Journaled)
            {
                // Most are zeros in the file too, such as preallocated blocks, and then need no memory.
                image.ReadPages(page, wanted);
                bool isRead = ReplicaFiles.TryRead(_file, page * PageBytes, stored);
                if (!isRead)
                {
                    ReplaceUnreadable(page);
                }
                if (!isRead || !wanted.SequenceEqual(stored))
                {
                    wanted.CopyTo(new Span<byte>(Memory + (page * PageBytes), PageBytes));
                    _replaced.Add(page);
                }
            }
        }

        public byte* Memory => _memory.Start;

        public void BeforeModifying(long page, PageSet modified, PageSet saving)
        {
            // The kernel copies the page.
        }

        public bool ShowsFile(long page) => true;

        public bool TryRead(long firstPage, Span<byte> content)
        {
            new Span<byte>(Memory + (firstPage * PageBytes), content.Length).CopyTo(content);
            return true;
        }

        public void ReplaceUnreadable(long page)
        {
            byte* start = Memory + (page * PageBytes);
            if (LibC.MapAnonymousMemory(start, PageBytes, LibC.ProtRead | LibC.ProtWrite) != start)
            {
                throw LibC.MappingError("replacing a page of state.image that cannot be read");
            }
            _replaced.Add(page);
        }

        public void MapAgain(PageSet changed)
        {
            for (long first = 0; first < _mapped;)
            {
                long end = Math.Min(NextOrEnd(changed, first), NextOrEnd(_replaced, first));
                if (end - first >= PagesPerTable)
                {
                    Map(first, end - first);
                }
                first = end + 1;
            }
        }

        public void Dispose()
        {
            _memory.Dispose();
            _replaced.Dispose();
        }

        private long NextOrEnd(PageSet pages, long from) =>
            pages.Next(from) is >= 0 and var page ? Math.Min(page, _mapped) : _mapped;

        private void Map(long first, long count)
        {
            if (!_file.TryMap(Memory + (first * PageBytes), count * PageBytes, first * PageBytes))
            {
                throw LibC.MappingError("mapping state.image");
            }
        }
    }

    /// <summary>The tree reads each family of digests once, before it uses their memory; that fills it.</summary>
    private sealed class Digests : IDigestMemory
    {
        private readonly VerifiedImage _image;
        private readonly TreeLayout _layout;
        private readonly SparseMemory _memory;

        /// <param name="layout">The image's, or a larger one, whose further levels only pass the root on.</param>
        public Digests(VerifiedImage image, TreeLayout layout)
        {
            (_image, _layout) = (image, layout);
            _memory = new SparseMemory(_layout.SizeBytes);
            *(Digest*)(Memory + _layout.OffsetOf(0, 0)) = image.Tree.Root;
        }

        public byte* Memory => _memory.Start;

        public void Read(long offset, Span<byte> digests)
        {
            int level = 0;
            while (offset < _layout.OffsetOf(level, 0))
            {
                level++;
            }
            long first = (offset - _layout.OffsetOf(level, 0)) / Digest.SizeBytes;
            if (level == _layout.PageLevel)
            {
                _image.ReadDigests(TreeLayout.ParentOf(first), MemoryMarshal.Cast<byte, Digest>(digests));
            }
            else
            {
                int savedLevel = Math.Max(0, level - (_layout.Levels - _image.Image.Layout.Levels));
                _image.Tree.Read(savedLevel, first, MemoryMarshal.Cast<byte, Digest>(digests));
            }
            digests.CopyTo(new Span<byte>(Memory + offset, digests.Length));
        }

        public IOException Reject() => new OfflineException("the replica's files read differently each time: test "
            + "the disk, copy the directory to another one, and try again there");

        public void Dispose() => _memory.Dispose();
    }
}
