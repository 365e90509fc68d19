namespace BfsCore.State;

/// <summary>
/// The layout of a partition tree's digests, in memory and in <c>state.digests</c>: the pages' first, then each level
/// above, the root last. Each level is padded to whole families of <see cref="FamilyBytes"/>.
///
/// A tree that has grown may have levels above its founding root. A node's <em>depth</em> is its level counted from
/// that root, so it is negative there, and the same in trees of any capacity.
/// </summary>
internal sealed class TreeLayout
{
    /// <summary>s: children of an interior partition.</summary>
    public const int Fanout = 64;
    public const int FanoutBits = 6;

    /// <summary>The digests of a partition's children.</summary>
    public const int FamilyBytes = Fanout * Digest.SizeBytes;

    /// <summary>The largest service with the largest reply table, and room for rounding.</summary>
    public const long MaxPages = (1L << 34) + (1L << 29);

    /// <summary>The levels of a tree of <see cref="MaxPages"/>.</summary>
    public const int MaxLevels = 7;

    private readonly long[] _nodes;
    private readonly long[] _starts;

    public TreeLayout(long pages)
        : this(pages, pages)
    {
    }

    public TreeLayout(long pages, long foundingPages)
    {
        int levels = LevelsFor(pages);
        (FoundingPages, AddedLevels) = (foundingPages, levels - LevelsFor(foundingPages));
        (_nodes, _starts) = (new long[levels], new long[levels]);
        _nodes[levels - 1] = pages;
        for (int level = levels - 1; level >= 0; level--)
        {
            long families = ParentOf(_nodes[level] + Fanout - 1);
            _starts[level] = SizeBytes;
            SizeBytes += families * FamilyBytes;
            if (level > 0)
            {
                _nodes[level - 1] = families;
            }
        }
    }

    /// <summary>How many levels there are, root and pages included: at least two.</summary>
    public int Levels => _nodes.Length;

    public int PageLevel => _nodes.Length - 1;

    public long Pages => _nodes[^1];

    public long FoundingPages { get; }

    /// <summary>How many levels lie above the founding root; also that root's level.</summary>
    public int AddedLevels { get; }

    public long SizeBytes { get; }

    public long NodesAt(int level) => _nodes[level];

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public long OffsetOf(int level, long index) => _starts[level] + (index * Digest.SizeBytes);

    public static long ParentOf(long index) => index >> FanoutBits;

    public Digest NodeDigest(int level, long index, ReadOnlySpan<byte> children) =>
        PartitionTree.NodeDigest(level - AddedLevels, index, children);

    /// <summary>
    /// A layout for at least so many pages. Its interior nodes lie beyond this layout's end, so that a file can hold
    /// both while it grows.
    /// </summary>
    public TreeLayout GrownTo(long pages) => new(Math.Max(pages, SizeBytes / Digest.SizeBytes), FoundingPages);

    private static int LevelsFor(long pages)
    {
        int levels = 2;
        for (long n = ParentOf(pages + Fanout - 1); n > 1; n = ParentOf(n + Fanout - 1))
        {
            levels++;
        }
        return levels;
    }
}
