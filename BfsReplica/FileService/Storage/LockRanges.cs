using BfsDrive.Protocol;

namespace BfsReplica.FileService.Storage;

/// <summary>Locks on one file, arranged so that a conflict with another lock is found by binary search.</summary>
internal sealed class LockRanges
{
    // For each of fcntl(2) and flock(2): all locks, then the exclusive ones. Sorted, without overlaps.
    private readonly List<(ulong First, ulong Last)>[] _covered = [[], [], [], []];

    public LockRanges(IEnumerable<HeldLock> locks)
    {
        foreach (HeldLock held in locks.OrderBy(l => l.First))
        {
            Add(Covered(held, onlyExclusive: false), held);
            if (held.Kind == (byte)LockKind.Exclusive)
            {
                Add(Covered(held, onlyExclusive: true), held);
            }
        }
    }

    public bool Excludes(in HeldLock other)
    {
        List<(ulong First, ulong Last)> ranges = Covered(other, onlyExclusive: other.Kind == (byte)LockKind.Shared);
        // Of the ranges that begin before its end, the last one extends furthest.
        int found = ranges.BinarySearch((other.Last, ulong.MaxValue));
        int last = found >= 0 ? found : ~found - 1;
        return last >= 0 && ranges[last].Last >= other.First;
    }

    private List<(ulong First, ulong Last)> Covered(in HeldLock like, bool onlyExclusive) =>
        _covered[(2 * like.Flock) + (onlyExclusive ? 1 : 0)];

    private static void Add(List<(ulong First, ulong Last)> ranges, in HeldLock held)
    {
        if (ranges.Count > 0 && ranges[^1].Last >= held.First)
        {
            ranges[^1] = (ranges[^1].First, Math.Max(ranges[^1].Last, held.Last));
        }
        else
        {
            ranges.Add((held.First, held.Last));
        }
    }
}
