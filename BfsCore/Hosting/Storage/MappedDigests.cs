using BfsCore.State;

namespace BfsCore.Hosting.Storage;

/// <summary>
/// state.digests, mapped copy-on-write like the image. Unused parts take no memory, and recomputed digests are private
/// to this process until they are saved.
/// </summary>
internal sealed unsafe class MappedDigests : StoredDigests
{
    /// <summary>The most private copies of digest pages, at 128 digests each: 4 MB.</summary>
    private const int MaxCopiedPages = 1024;

    private const int PageBytes = PagedState.PageBytes;
    private const int DigestsPerPage = PageBytes / Digest.SizeBytes;

    private readonly long _bytes;
    private readonly PageSet _copied;

    public MappedDigests(LongFile file)
        : base(file)
    {
        _bytes = file.Length;
        void* start = LibC.MapAnonymousMemory(null, _bytes, LibC.ProtNone);
        Memory = start == LibC.MapFailed || !file.TryMap((byte*)start, _bytes, 0)
            ? throw LibC.MappingError("mapping state.digests") : (byte*)start;
        _copied = new PageSet((_bytes + PageBytes - 1) / PageBytes);
    }

    /// <summary>
    /// Once there are many private copies, drops those whose pages have not changed since the save. Interior nodes are
    /// few, and stay; so do the last pages' digests, which may share their memory page with such nodes.
    /// </summary>
    public override IEnumerable<int> RemapToFile(PageSet saved, PageSet modified, long pages)
    {
        for (long page = saved.Next(0); page >= 0; page = saved.Next((page | (DigestsPerPage - 1)) + 1))
        {
            _copied.Add(page / DigestsPerPage);
        }
        if (_copied.Count < MaxCopiedPages)
        {
            yield break;
        }
        for (long copy = _copied.Next(0); copy >= 0 && copy < pages / DigestsPerPage; copy = _copied.Next(copy + 1))
        {
            long next = modified.Next(copy * DigestsPerPage);
            if (next < 0 || next / DigestsPerPage > copy)
            {
                DropCopy(copy);
                yield return MappedImage.CallPages;
            }
        }
        _copied.Clear();
    }

    private void DropCopy(long copy) => _ = LibC.Advise(Memory + (copy * PageBytes), PageBytes, LibC.MadvDontNeed);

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
