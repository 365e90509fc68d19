using BfsCore.State;

namespace BfsCore.Hosting.Storage;

/// <summary>
/// state.digests in memory, copy-on-write like the image: what is not in use is not there, and what was computed anew
/// belongs to this process until the file has it.
/// </summary>
internal sealed unsafe class MappedDigests : StoredDigests
{
    /// <summary>So many pages of digests may be copies, each of 128 digests: 32 MB.</summary>
    private const int MostCopied = 8192;

    private const int PageBytes = PagedState.PageBytes;
    private const int DigestsPerPage = PageBytes / Digest.SizeBytes;

    private readonly long _bytes;
    private readonly PageSet _copied;

    public MappedDigests(LongFile file)
        : base(file)
    {
        _bytes = file.Length;
        void* start = LibC.MapPlain(null, _bytes, LibC.ProtNone);
        Memory = start == LibC.MapFailed || !file.TryMap((byte*)start, _bytes, 0)
            ? throw LibC.MappingError("mapping state.digests") : (byte*)start;
        _copied = new PageSet((_bytes + PageBytes - 1) / PageBytes);
    }

    /// <summary>
    /// The file has the digests of the pages that were saved: now and then the memory of those is given back that no
    /// page changed since. What is above the pages' is little, and stays.
    /// </summary>
    public override IEnumerable<int> ShowFile(PageSet saved, PageSet modified)
    {
        for (long page = saved.Next(0); page >= 0; page = saved.Next((page | (DigestsPerPage - 1)) + 1))
        {
            _copied.Add(page / DigestsPerPage);
        }
        if (_copied.Count < MostCopied)
        {
            yield break;
        }
        for (long copy = _copied.Next(0); copy >= 0; copy = _copied.Next(copy + 1))
        {
            long next = modified.Next(copy * DigestsPerPage);
            if (next < 0 || next / DigestsPerPage > copy)
            {
                ForgetCopy(copy);
                yield return MappedImage.CallPages;
            }
        }
        _copied.Clear();
    }

    private void ForgetCopy(long copy) => _ = LibC.Advise(Memory + (copy * PageBytes), PageBytes, LibC.MadvDontNeed);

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
