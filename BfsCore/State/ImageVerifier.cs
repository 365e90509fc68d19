namespace BfsCore.State;

/// <summary>
/// Verifies an image lazily, so that a start need not read it all: pages are compared with their digests before their
/// first use, a <em>family</em> of 64 siblings at a time.
/// </summary>
internal sealed class ImageVerifier(PageMemory memory, PartitionTree tree, CheckpointChain checkpoints,
    UnsavedPages unsaved) : IDisposable
{
    private const int PageBytes = PageMemory.PageBytes;
    private const int PageBits = PageMemory.PageBits;
    private const int Fanout = TreeLayout.Fanout;

    private readonly PageSet _verified = new((memory.PageCount + Fanout - 1) / Fanout);
    private long _zerosFrom = long.MaxValue;
    private byte[] _family = [];

    /// <summary>Pages from this one on are known to be zeros, and need not be read.</summary>
    public void ExpectZerosFrom(long page) => _zerosFrom = page;

    public bool IsVerified(long page) => _verified.Contains(TreeLayout.ParentOf(page));

    /// <summary>Makes a range of bytes safe to access: verified, and zeroed where it was cleared lazily.</summary>
    /// <exception cref="DamagedStateException">A page of the range is damaged.</exception>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public void PrepareAccess(long offset, int length)
    {
        long family = offset >> (PageBits + TreeLayout.FanoutBits);
        long last = (offset + length - 1) >> (PageBits + TreeLayout.FanoutBits);
        if (family != last || !_verified.Contains(family) || memory.IsDamaged || unsaved.ClearedCount > 0)
        {
            PreparePages(offset >> PageBits, ((offset + length - 1) >> PageBits) + 1);
        }
    }

    /// <summary>Verifies those pages of a range that are not verified yet, and marks the damaged ones.</summary>
    public void Verify(long firstPage, long count = 1)
    {
        for (long page = firstPage; page < firstPage + count; page = (page | (Fanout - 1)) + 1)
        {
            if (!IsVerified(page))
            {
                VerifyFamily(TreeLayout.ParentOf(page));
            }
        }
    }

    /// <summary>The memory has more pages now. The image has a hole there, so a verified family stays so.</summary>
    public void Grow() => _verified.Grow((memory.PageCount + Fanout - 1) / Fanout);

    public void Dispose() => _verified.Dispose();

    [MethodImpl(MethodImplOptions.NoInlining)]
    private void PreparePages(long page, long end)
    {
        Verify(page, end - page);
        if (memory.HasDamageIn(page, end - page))
        {
            throw new DamagedStateException($"a page of the state from {page} to {end - 1} is damaged on disk");
        }
        for (; unsaved.ClearedCount > 0 && page < end; page++)
        {
            unsaved.Materialize(page);
        }
    }

    private void VerifyFamily(long family)
    {
        _verified.Add(family);
        long first = family * Fanout;
        if (first >= _zerosFrom)
        {
            return;
        }
        int count = (int)Math.Min(Fanout, memory.PageCount - first);
        if (_family.Length == 0)
        {
            _family = new byte[Fanout * PageBytes];
        }
        Span<byte> content = _family.AsSpan(0, count * PageBytes);
        if (!memory.Image!.TryRead(first, content))
        {
            ReadOneByOne(first, content);
        }
        Span<Digest> digests = stackalloc Digest[count];
        PageDigests.Of(content, digests);
        for (int i = 0; i < count; i++)
        {
            if (digests[i] != tree[tree.PageLevel, first + i]
                && !(unsaved.IsCleared(first + i) && WasIntact(first + i, digests[i])))
            {
                memory.MarkDamaged(first + i);
            }
        }
    }

    /// <summary>The old content of a lazily cleared page matters only if a checkpoint relies on it.</summary>
    private bool WasIntact(long page, in Digest content) => checkpoints.FindInImage(page, out _) is not { } copies
        || checkpoints.NodeDigestAt(copies.Number, tree.PageLevel, page) == content;

    private void ReadOneByOne(long first, Span<byte> content)
    {
        for (; !content.IsEmpty; first++, content = content[PageBytes..])
        {
            if (!memory.ReadOrZero(first, content[..PageBytes]))
            {
                unsaved.Dirty.Add(first);
            }
        }
    }
}
