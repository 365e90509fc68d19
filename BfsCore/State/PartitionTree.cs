using System.Buffers.Binary;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using BfsCore.Crypto;

namespace BfsCore.State;

/// <summary>
/// The digests of the hierarchical state partitions (§5.3.1): level 0 is the root, the last level the pages, and every
/// node between has <see cref="TreeLayout.Fanout"/> children. A leaf is the SHA-256 of the page; an interior node is
/// the SHA-256 of its level, its index and the digests of all its children: a Merkle tree instead of the thesis's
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

    private readonly TreeLayout _layout;
    private readonly byte* _digests;
    private readonly SparseMemory? _own;

    // Digests on disk, and the families of them that have been verified against their parents.
    private readonly IDigestMemory? _stored;
    private readonly PageSet? _verified;

    /// <param name="stored">Mapped digests; null for a blank tree.</param>
    public PartitionTree(long pages, IDigestMemory? stored = null)
    {
        _layout = new TreeLayout(pages);
        _own = stored == null ? new SparseMemory(_layout.SizeBytes) : null;
        _digests = stored == null ? _own!.Start : stored.Memory;
        if (stored != null)
        {
            _stored = stored;
            _verified = new PageSet(_layout.SizeBytes / TreeLayout.FamilyBytes);
            // The root has no parent; it was verified when the files were opened.
            _verified.Add(FamilyOf(_layout.OffsetOf(0, 0)));
        }
    }

    /// <summary>How many levels there are, root and pages included: at least two.</summary>
    public int Levels => _layout.Levels;

    public int PageLevel => _layout.PageLevel;

    /// <summary>How many nodes a level has.</summary>
    public long NodesAt(int level) => _layout.NodesAt(level);

    public Digest this[int level, long index]
    {
        [MethodImpl(MethodImplOptions.AggressiveInlining)]
        get => *(Digest*)(_digests + Checked(level, index));
        set => *(Digest*)(_digests + Checked(level, index)) = value;
    }

    /// <summary>The digest of an interior node, from the digests of its children as they are now.</summary>
    public Digest Compute(int level, long index) => NodeDigest(level, index, new ReadOnlySpan<byte>(
        _digests + Checked(level + 1, index << TreeLayout.FanoutBits), TreeLayout.FamilyBytes));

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

    public static long ParentOf(long index) => TreeLayout.ParentOf(index);

    /// <summary>The digest of a page's content: zero for a page of zeros.</summary>
    public static Digest PageDigest(ReadOnlySpan<byte> page) =>
        page.IndexOfAnyExcept((byte)0) < 0 ? default : Hash(page);

    /// <summary>
    /// The digest of an interior node from its 64 children, 32 bytes each; children that do not exist are zero.
    /// </summary>
    public static Digest NodeDigest(int level, long index, ReadOnlySpan<byte> children)
    {
        BfsAssert.That(children.Length == TreeLayout.FamilyBytes);
        if (children.IndexOfAnyExcept((byte)0) < 0)
        {
            return default;
        }
        Span<byte> buffer = stackalloc byte[PrefixBytes + TreeLayout.FamilyBytes];
        BinaryPrimitives.WriteUInt32LittleEndian(buffer, (uint)level);
        BinaryPrimitives.WriteUInt64LittleEndian(buffer[sizeof(uint)..], (ulong)index);
        children.CopyTo(buffer[PrefixBytes..]);
        return Hash(buffer);
    }

    public void Dispose()
    {
        _own?.Dispose();
        _verified?.Dispose();
        _stored?.Dispose();
    }

    /// <summary>The offset of a digest. Digests from disk are first verified against their parent.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private long Checked(int level, long index)
    {
        long offset = _layout.OffsetOf(level, index);
        if (_verified != null && !_verified.Contains(FamilyOf(offset)))
        {
            Verify(level, TreeLayout.ParentOf(index));
        }
        return offset;
    }

    private static long FamilyOf(long offset) => offset / TreeLayout.FamilyBytes;

    private void Verify(int level, long parent)
    {
        Span<byte> family = stackalloc byte[TreeLayout.FamilyBytes];
        long offset = _layout.OffsetOf(level, parent << TreeLayout.FanoutBits);
        _stored!.Read(offset, family);
        if (NodeDigest(level - 1, parent, family) != this[level - 1, parent])
        {
            throw _stored.Reject();
        }
        _verified!.Add(FamilyOf(offset));
    }

    private static Digest Hash(ReadOnlySpan<byte> bytes)
    {
        Digest digest = default;
        Sha256.Hash(bytes, MemoryMarshal.AsBytes(new Span<Digest>(ref digest)));
        return digest;
    }
}
