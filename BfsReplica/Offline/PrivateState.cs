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
        var state = new PagedState(image.Image.Layout, checkpoint, new Pages(image), new Digests(image));
        // Turns the lazy verification off: the damage is known, and an access to it is to go on.
        state.ExpectZerosFrom(0);
        return state;
    }

    private sealed class Pages : IPageMemory
    {
        private readonly SparseMemory _memory;

        public Pages(VerifiedImage verified)
        {
            SavedImage image = verified.Image;
            _memory = new SparseMemory(image.Meta.Pages * PageBytes);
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

        public Digests(VerifiedImage image)
        {
            (_image, _layout) = (image, image.Image.Layout);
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
                _image.Tree.Read(level, first, MemoryMarshal.Cast<byte, Digest>(digests));
            }
            digests.CopyTo(new Span<byte>(Memory + offset, digests.Length));
        }

        public IOException Reject() => new OfflineException("the replica's files read differently each time: test "
            + "the disk, copy the directory to another one, and try again there");

        public void Dispose() => _memory.Dispose();
    }
}
