using BfsCore.Platform;
using BfsCore.State;

namespace BfsCore.Storage;

/// <summary>
/// state.digests, mapped copy-on-write like the image. Unused parts take no memory, and recomputed digests are private
/// to this process until they are saved.
/// </summary>
internal sealed unsafe class MappedDigests : StoredDigests
{
    /// <summary>The most private copies of digest pages, at 128 digests each: 4 MB.</summary>
    private const int MaxCopiedPages = 1024;

    /// <summary>The levels above this one hold at most 65 digests.</summary>
    private const int FirstDroppedLevel = 2;

    private const int PageBytes = PagedState.PageBytes;
    private const int DigestsPerPage = PageBytes / Digest.SizeBytes;

    private readonly long _bytes;
    private readonly PageSet _copied;
    private readonly byte[] _resident = new byte[1];

    public MappedDigests(LongFile file)
        : base(file)
    {
        _bytes = file.Length;
        void* start = LibC.MapAnonymousMemory(null, _bytes, LibC.ProtNone);
        Memory = start == LibC.MapFailed || !file.TryMap((byte*)start, _bytes, 0)
            ? throw LibC.MappingError("mapping state.digests") : (byte*)start;
        _copied = new PageSet((_bytes + PageBytes - 1) / PageBytes);
    }

    public override bool IsResident(long offset) =>
        LibC.FindResident(Memory + (offset / PageBytes * PageBytes), PageBytes, _resident) != 0
        || (_resident[0] & 1) != 0;

    /// <summary>
    /// Once there are many private copies, drops those below which no page has changed since the save. The few at the
    /// top of the tree stay, and so do those that two levels share.
    /// </summary>
    public override IEnumerable<int> RemapToFile(PageSet saved, PageSet modified, long pages)
    {
        var layout = new TreeLayout(pages);
        for (int level = layout.PageLevel; level >= FirstDroppedLevel; level--)
        {
            NoteCopies(layout, level, saved);
        }
        if (_copied.Count < MaxCopiedPages)
        {
            yield break;
        }
        for (long copy = _copied.Next(0); copy >= 0; copy = _copied.Next(copy + 1))
        {
            if (IsSaved(layout, copy, modified))
            {
                DropCopy(copy);
                yield return MappedImage.CallPages;
            }
        }
        _copied.Clear();
    }

    private static int PageBitsAt(TreeLayout layout, int level) => (layout.PageLevel - level) * TreeLayout.FanoutBits;

    private static bool IsSaved(TreeLayout layout, long copy, PageSet modified)
    {
        int level = 0;
        while (copy * PageBytes < layout.OffsetOf(level, 0))
        {
            level++;
        }
        long first = ((copy * PageBytes) - layout.OffsetOf(level, 0)) / Digest.SizeBytes;
        long end = first + DigestsPerPage;
        long next = modified.Next(first << PageBitsAt(layout, level));
        return end <= layout.NodesAt(level) && (next < 0 || next >> PageBitsAt(layout, level) >= end);
    }

    private void DropCopy(long copy) => _ = LibC.Advise(Memory + (copy * PageBytes), PageBytes, LibC.MadvDontNeed);

    private void NoteCopies(TreeLayout layout, int level, PageSet saved)
    {
        int bits = PageBitsAt(layout, level);
        for (long page = saved.Next(0); page >= 0; page = saved.Next(FamilyMask.EndOfFamily(page >> bits) << bits))
        {
            _copied.Add(layout.OffsetOf(level, page >> bits) / PageBytes);
        }
    }

    public override void Dispose()
    {
        if (Memory != null)
        {
            LibC.Unmap(Memory, (nuint)_bytes);
            Memory = null;
            _copied.Dispose();
        }
    }
}
