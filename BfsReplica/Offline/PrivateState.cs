using System.Runtime.InteropServices;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.State;
using static BfsReplica.Offline.SavedImage;

namespace BfsReplica.Offline;

/// <summary>A verified image as a state that can execute. Changes stay in this process's memory.</summary>
internal static unsafe class PrivateState
{
    public static PagedState Map(VerifiedImage image, SeqNum checkpoint)
    {
        TreeLayout saved = image.Image.Layout;
        var state = new PagedState(saved, checkpoint, new Pages(image, saved), new Digests(image, saved));
        state.Grower = grown => state.MoveTo(grown, new Pages(image, grown), () => new Digests(image, grown));
        // Turns the lazy verification off: the damage is known, and an access to it is to go on.
        state.ExpectZerosFrom(0);
        return state;
    }

    private sealed class Pages : IPageMemory
    {
        private readonly SparseMemory _memory;

        public Pages(VerifiedImage verified, TreeLayout layout)
        {
            SavedImage image = verified.Image;
            _memory = new SparseMemory(layout.Pages * PageBytes);
            long mapped = Math.Min(image.Meta.Used, (image.File.Length + PageBytes - 1) / PageBytes);
            if (!image.File.TryMap(Memory, mapped * PageBytes, 0))
            {
                throw LibC.MappingError("mapping state.image");
            }
            for (long page = verified.Unreadable.Next(0); page >= 0; page = verified.Unreadable.Next(page + 1))
            {
                ReplaceUnreadable(page);
            }
            foreach (long page in image.Journaled)
            {
                image.ReadPages(page, new Span<byte>(Memory + (page * PageBytes), PageBytes));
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
        }

        public void Dispose() => _memory.Dispose();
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
