using BfsCore.State;

namespace BfsCore.Engine.Checkpoints;

/// <summary>
/// Estimates how many pages differ below a partition that a transfer has not compared yet, from those that it has. A
/// partition's <em>height</em> is its distance from the pages.
/// </summary>
internal sealed class TransferEstimate
{
    private readonly (long Partitions, long Children)[] _compared = new (long, long)[TreeLayout.MaxLevels];

    /// <param name="children">How many of the partition's children differ.</param>
    public void Add(int height, int children) =>
        _compared[height] = (_compared[height].Partitions + 1, _compared[height].Children + children);

    /// <summary>Zero until a partition of this and each lower height has been compared.</summary>
    public long PagesBelow(int height)
    {
        long pages = 1;
        foreach ((long partitions, long children) in _compared.AsSpan(1, height))
        {
            pages = pages * children / Math.Max(partitions, 1);
        }
        return pages;
    }

    public void Clear() => Array.Clear(_compared);
}
