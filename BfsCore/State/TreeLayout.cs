using System.Runtime.CompilerServices;

namespace BfsCore.State;

/// <summary>
/// The layout of a partition tree's digests, in memory and in <c>state.digests</c>: the pages' first, then each level
/// above, the root last. Each level is padded to whole families of <see cref="FamilyBytes"/>.
/// </summary>
internal sealed class TreeLayout
{
    /// <summary>s: children of an interior partition.</summary>
    public const int Fanout = 64;
    public const int FanoutBits = 6;

    /// <summary>The digests of a partition's children.</summary>
    public const int FamilyBytes = Fanout * Digest.SizeBytes;

    private readonly long[] _nodes;
    private readonly long[] _starts;

    public TreeLayout(long pages)
    {
        int levels = 2;
        for (long n = ParentOf(pages + Fanout - 1); n > 1; n = ParentOf(n + Fanout - 1))
        {
            levels++;
        }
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

    public long SizeBytes { get; }

    /// <summary>How many nodes a level has.</summary>
    public long NodesAt(int level) => _nodes[level];

    /// <summary>The offset of a node's digest.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public long OffsetOf(int level, long index) => _starts[level] + (index * Digest.SizeBytes);

    public static long ParentOf(long index) => index >> FanoutBits;
}
