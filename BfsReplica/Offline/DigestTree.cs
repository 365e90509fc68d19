using System.Runtime.InteropServices;
using BfsCore;
using BfsCore.State;
using BfsReplica.FileService.Diagnostics.Tables;

namespace BfsReplica.Offline;

/// <summary>The interior nodes of a partition tree. The pages' own digests would take 64 times the space.</summary>
internal sealed class DigestTree(TreeLayout layout, Workspace workspace)
{
    private readonly LargeArray<Digest>[] _levels =
        [.. Enumerable.Range(0, layout.PageLevel).Select(_ => new LargeArray<Digest>(workspace))];

    /// <summary>The families whose ancestors are outdated.</summary>
    private readonly LargeSet _changed = new(workspace);

    /// <summary>As of the last <see cref="Update"/>, like all levels above the families.</summary>
    public Digest Root => this[0, 0];

    public int FamilyLevel => layout.PageLevel - 1;

    public Digest this[int level, long index] => _levels[level][index];

    /// <summary>It changes nothing, so any thread may call it.</summary>
    public Digest DigestOfFamily(long family, ReadOnlySpan<Digest> pages) =>
        layout.NodeDigest(FamilyLevel, family, MemoryMarshal.AsBytes(pages));

    public void SetFamily(long family, Digest digest)
    {
        if (this[FamilyLevel, family] != digest)
        {
            _levels[FamilyLevel][family] = digest;
            _changed.Add(family);
        }
    }

    /// <summary>Recomputes the nodes above the families that were set.</summary>
    public void Update()
    {
        Span<Digest> children = stackalloc Digest[TreeLayout.Fanout];
        for (int level = FamilyLevel - 1; level >= 0; level--)
        {
            int bits = (FamilyLevel - level) * TreeLayout.FanoutBits;
            for (long family = _changed.Next(0); family >= 0; family = _changed.Next(((family >> bits) + 1) << bits))
            {
                long index = family >> bits;
                Read(level + 1, index * TreeLayout.Fanout, children);
                _levels[level][index] = layout.NodeDigest(level, index, MemoryMarshal.AsBytes(children));
            }
        }
        _changed.Clear();
    }

    /// <summary>The digests of consecutive nodes.</summary>
    public void Read(int level, long first, Span<Digest> digests)
    {
        for (int i = 0; i < digests.Length; i++)
        {
            digests[i] = this[level, first + i];
        }
    }
}
