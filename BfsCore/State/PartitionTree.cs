using System.Buffers.Binary;
using System.Runtime.InteropServices;
using BfsCore.Crypto;
using BfsCore.Model;
using BfsCore.Platform;

namespace BfsCore.State;

/// <summary>
/// The digests of the hierarchical state partitions (§5.3.1): level 0 is the root, the last level the pages, and every
/// node between has <see cref="TreeLayout.Fanout"/> children. A leaf is the SHA-256 of the page; an interior node is
/// the SHA-256 of its depth, its index and the digests of all its children: a Merkle tree instead of the thesis's
/// AdHash, whose sums can be forged (pitfall 28). What is all zero has the all-zero digest, so that a blank region of
/// any size costs nothing.
/// </summary>
/// <remarks>
/// The thesis also hashes <c>lm</c>, the checkpoint at which a partition was last modified, because its META-DATA
/// messages leave out the children that did not change. Ours carry the digests of all children (2 KB), so the digest
/// depends on the content alone: two replicas with the same bytes have the same root however they came by them.
/// </remarks>
internal sealed unsafe class PartitionTree : IDisposable
{
    private const int PrefixBytes = sizeof(uint) + sizeof(ulong);

    private byte* _digests;
    private SparseMemory? _own;

    // Digests on disk, and the families of them that have been verified against their parents.
    private IDigestMemory? _stored;
    private PageSet? _verified;

    /// <param name="stored">Mapped digests; null for a blank tree.</param>
    public PartitionTree(TreeLayout layout, IDigestMemory? stored)
    {
        Layout = layout;
        Attach(stored);
    }

    public TreeLayout Layout { get; private set; }

    /// <summary>How many levels there are, root and pages included: at least two.</summary>
    public int Levels => Layout.Levels;

    public int PageLevel => Layout.PageLevel;

    public long NodesAt(int level) => Layout.NodesAt(level);

    public Digest this[int level, long index]
    {
        [MethodImpl(MethodImplOptions.AggressiveInlining)]
        get => *(Digest*)(_digests + Checked(level, index));
        set => *(Digest*)(_digests + Checked(level, index)) = value;
    }

    /// <summary>The digest of an interior node, from the digests of its children as they are now.</summary>
    public Digest Compute(int level, long index) => Layout.NodeDigest(level, index, Family(level + 1, index));

    /// <summary>Whether the digests of a family of pages can be read without waiting for the disk.</summary>
    public bool HasInMemory(long family)
    {
        long leaves = OffsetAbove(family, PageLevel);
        if (_stored is null || (_verified!.Contains(FamilyOf(leaves)) && _stored.IsResident(leaves)))
        {
            return true;
        }
        for (int level = 0; _stored.IsResident(OffsetAbove(family, level)); level++)
        {
            // Below a zero the file has a hole, which is in no cache and needs no disk.
            if (level == PageLevel || this[level, IndexAbove(family, level)].IsZero)
            {
                return true;
            }
        }
        return false;
    }

    /// <summary>Reads a family's digests, so that a bad sector is an error, and not a fault of the mapping.</summary>
    public void ReadIntoMemory(long family)
    {
        Span<byte> digest = stackalloc byte[Digest.SizeBytes];
        for (int level = 0; level < Levels; level++)
        {
            _stored!.Read(OffsetAbove(family, level), digest);
        }
    }

    /// <summary>Brings a family's digests and their ancestors into the page cache, on any thread.</summary>
    public Action PrefetcherOf(long family)
    {
        IDigestMemory stored = _stored!;
        long[] offsets = [.. Enumerable.Range(0, Levels).Select(level => OffsetAbove(family, level))];
        return () => Array.ForEach(offsets, stored.Prefetch);
    }

    /// <summary>The next page from this one on whose digest is not zero, or -1. Skips blank partitions.</summary>
    public long NextNonZeroPage(long page)
    {
        while (page < NodesAt(PageLevel))
        {
            if (!this[PageLevel, page].IsZero)
            {
                return page;
            }
            page = AfterZeros(page);
        }
        return -1;
    }

    /// <summary>The end of the largest blank partition that begins with a page.</summary>
    private long AfterZeros(long page)
    {
        const int fanout = TreeLayout.Fanout;
        (long index, long size) = (page, 1);
        for (int level = PageLevel - 1; level >= 0 && index % fanout == 0
            && this[level, index / fanout].IsZero; level--)
        {
            index /= fanout;
            size *= fanout;
        }
        return page + size;
    }

    /// <summary>The digest of a page's content: zero for a page of zeros.</summary>
    public static Digest PageDigest(ReadOnlySpan<byte> page) =>
        page.IndexOfAnyExcept((byte)0) < 0 ? default : Sha256.Of(page);

    /// <summary>
    /// The digest of an interior node from its 64 children, 32 bytes each; children that do not exist are zero.
    /// Above the founding root, a first node that has only a first child is <em>transparent</em>: it takes that child's
    /// digest. So the root's digest does not depend on how many levels a replica has added.
    /// </summary>
    public static Digest NodeDigest(int depth, long index, ReadOnlySpan<byte> children) =>
        depth < 0 && index == 0 && !children[Digest.SizeBytes..].ContainsAnyExcept((byte)0)
            ? Digest.Read(children) : HashChildren(depth, index, children);

    /// <summary>The digest of a node that is not transparent.</summary>
    public static Digest HashChildren(int depth, long index, ReadOnlySpan<byte> children)
    {
        BfsAssert.That(children.Length == TreeLayout.FamilyBytes);
        if (children.IndexOfAnyExcept((byte)0) < 0)
        {
            return default;
        }
        Span<byte> buffer = stackalloc byte[PrefixBytes + TreeLayout.FamilyBytes];
        BinaryPrimitives.WriteInt32LittleEndian(buffer, depth);
        BinaryPrimitives.WriteUInt64LittleEndian(buffer[sizeof(uint)..], (ulong)index);
        children.CopyTo(buffer[PrefixBytes..]);
        return Sha256.Of(buffer);
    }

    /// <summary>Continues in a larger layout, with the same digests.</summary>
    /// <param name="unsaved">The pages that may differ from the image.</param>
    /// <param name="map">Maps the stored tree in that layout, and may destroy the old one; null without one.</param>
    public void MoveTo(TreeLayout layout, PageSet unsaved, Func<IDigestMemory>? map)
    {
        (Digest root, int added) = (this[0, 0], layout.Levels - Levels);
        List<(int Level, long Parent, byte[] Digests)> changed = FindChanged(unsaved);
        Dispose();
        Layout = layout;
        Attach(map?.Invoke());
        foreach ((int level, long parent, byte[] digests) in changed)
        {
            Restore(level + added, parent, digests);
        }
        for (int level = 0; level < added; level++)
        {
            Restore(level, 0, MemoryMarshal.AsBytes(new ReadOnlySpan<Digest>(in root)));
        }
    }

    public void Dispose()
    {
        _own?.Dispose();
        _verified?.Dispose();
        _stored?.Dispose();
    }

    private void Attach(IDigestMemory? stored)
    {
        _stored = stored;
        _own = stored == null ? new SparseMemory(Layout.SizeBytes) : null;
        _digests = stored == null ? _own!.Start : stored.Memory;
        _verified = stored == null ? null : new PageSet(Layout.SizeBytes / TreeLayout.FamilyBytes);
        // The root has no parent; it was verified when the files were opened.
        _verified?.Add(FamilyOf(Layout.OffsetOf(0, 0)));
    }

    /// <summary>
    /// Copies the families that differ from the stored ones, and those above unsaved pages even if they are equal now:
    /// a rollback or the save of an older checkpoint changes one side, and a failed save has changed only the leaves.
    /// </summary>
    private List<(int Level, long Parent, byte[] Digests)> FindChanged(PageSet unsaved)
    {
        List<(int Level, long Parent, byte[] Digests)> changed = [(0, 0, Family(0, 0).ToArray())];
        var stored = new Digest[TreeLayout.Fanout];
        for (int next = 0; next < changed.Count && changed[next].Level < PageLevel; next++)
        {
            (int level, long parent, byte[] digests) = changed[next];
            long first = parent << TreeLayout.FanoutBits;
            int pageBits = (PageLevel - level) * TreeLayout.FanoutBits;
            _stored?.Read(Layout.OffsetOf(level, first), MemoryMarshal.AsBytes(stored.AsSpan()));
            for (int i = 0; i < stored.Length; i++)
            {
                bool isAboveUnsaved = unsaved.Next((first + i) << pageBits) >> pageBits == first + i;
                if (isAboveUnsaved || Digest.Read(digests.AsSpan(i * Digest.SizeBytes)) != stored[i])
                {
                    changed.Add((level + 1, first + i, Family(level + 1, first + i).ToArray()));
                }
            }
        }
        return changed;
    }

    private void Restore(int level, long parent, ReadOnlySpan<byte> digests)
    {
        long offset = Layout.OffsetOf(level, parent << TreeLayout.FanoutBits);
        digests.CopyTo(new Span<byte>(_digests + offset, TreeLayout.FamilyBytes));
        _verified?.Add(FamilyOf(offset));
    }

    /// <summary>The digests at a level that have this parent.</summary>
    private ReadOnlySpan<byte> Family(int level, long parent) =>
        new(_digests + Checked(level, parent << TreeLayout.FanoutBits), TreeLayout.FamilyBytes);

    /// <summary>The offset of a digest. Digests from disk are first verified against their parent.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private long Checked(int level, long index)
    {
        long offset = Layout.OffsetOf(level, index);
        if (_verified != null && !_verified.Contains(FamilyOf(offset)))
        {
            Verify(level, TreeLayout.ParentOf(index));
        }
        return offset;
    }

    /// <summary>The node at a level that covers a family's first page.</summary>
    private long IndexAbove(long family, int level) =>
        family << TreeLayout.FanoutBits >> ((PageLevel - level) * TreeLayout.FanoutBits);

    private long OffsetAbove(long family, int level) => Layout.OffsetOf(level, IndexAbove(family, level));

    private static long FamilyOf(long offset) => offset / TreeLayout.FamilyBytes;

    private void Verify(int level, long parent)
    {
        Span<byte> family = stackalloc byte[TreeLayout.FamilyBytes];
        long offset = Layout.OffsetOf(level, parent << TreeLayout.FanoutBits);
        _stored!.Read(offset, family);
        if (Layout.NodeDigest(level - 1, parent, family) != this[level - 1, parent])
        {
            throw _stored.Reject();
        }
        _verified!.Add(FamilyOf(offset));
    }
}
