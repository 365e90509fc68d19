using System.Runtime.InteropServices;
using BfsCore;
using BfsCore.State;

namespace BfsReplica.Offline;

/// <summary>
/// The interior nodes of a partition tree that are not zero. The pages' own digests would take 64 times the memory.
/// </summary>
internal sealed class DigestTree
{
    private readonly List<(long Index, Digest Digest)>[] _levels;

    /// <param name="families">The parents of the pages, ascending.</param>
    public DigestTree(TreeLayout layout, List<(long Index, Digest Digest)> families)
    {
        _levels = new List<(long, Digest)>[layout.PageLevel];
        _levels[^1] = families;
        var children = new Digest[TreeLayout.Fanout];
        for (int level = _levels.Length - 2; level >= 0; level--)
        {
            _levels[level] = [];
            foreach (long parent in _levels[level + 1].Select(node => TreeLayout.ParentOf(node.Index)).Distinct())
            {
                Read(level + 1, parent * TreeLayout.Fanout, children);
                _levels[level].Add((parent, NodeDigest(layout, level, parent, children)));
            }
        }
    }

    public Digest Root => this[0, 0];

    public Digest this[int level, long index]
    {
        get
        {
            Digest digest = default;
            Read(level, index, new Span<Digest>(ref digest));
            return digest;
        }
    }

    public static Digest NodeDigest(TreeLayout layout, int level, long index, ReadOnlySpan<Digest> children) =>
        layout.NodeDigest(level, index, MemoryMarshal.AsBytes(children));

    /// <summary>The digests of consecutive nodes.</summary>
    public void Read(int level, long first, Span<Digest> digests)
    {
        digests.Clear();
        Span<(long Index, Digest Digest)> nodes = CollectionsMarshal.AsSpan(_levels[level]);
        int found = nodes.BinarySearch(new Position(first));
        for (int i = found < 0 ? ~found : found; i < nodes.Length && nodes[i].Index < first + digests.Length; i++)
        {
            digests[(int)(nodes[i].Index - first)] = nodes[i].Digest;
        }
    }

    private readonly struct Position(long index) : IComparable<(long Index, Digest Digest)>
    {
        public int CompareTo((long Index, Digest Digest) other) => index.CompareTo(other.Index);
    }
}
