namespace BfsSim.Mounts.Checks;

/// <summary>A lock on some records of a file, from the return of the call until the program begins to unlock.</summary>
internal sealed class HeldLock(Opening by, bool isExclusive, int first, int last, long requestedMicros)
{
    public Opening By => by;

    public bool IsExclusive => isExclusive;

    public int First => first;

    public int Last => last;

    /// <summary>Its place among the file's locks; null if the mount was absent during the call.</summary>
    public long? Order { get; set; }

    public long RequestedMicros => requestedMicros;

    public long GrantedMicros { get; set; }

    public bool MayBeLost => by.Mount.AnySince(requestedMicros);

    /// <summary>Another program has got a lock that excludes it.</summary>
    public bool IsLost { get; set; }

    /// <summary>By record, the value that was last read under it.</summary>
    public Dictionary<int, long> Seen { get; } = [];

    public bool Covers(int record) => record >= first && record <= last;

    public bool Excludes(HeldLock other) => (isExclusive || other.IsExclusive) && first <= other.Last
        && other.First <= last;
}

/// <summary>Checks that the locks on one file exclude each other, unless a mount was absent.</summary>
internal sealed class LockHistory(Tally tally)
{
    private readonly List<HeldLock> _held = [];
    private long _granted;

    public void Grant(HeldLock granted, long nowMicros)
    {
        (granted.Order, granted.GrantedMicros) = (granted.MayBeLost ? null : ++_granted, nowMicros);
        foreach (HeldLock other in _held.Where(granted.Excludes))
        {
            SimulationException.Require(granted.MayBeLost || other.Order is null
                || other.By.Mount.MayCostLock(other.GrantedMicros, nowMicros),
                $"two hold a lock: {granted.By.Owner} got what {other.By.Owner} has on {granted.By.File}");
            other.IsLost |= !granted.MayBeLost;
            granted.IsLost |= !other.MayBeLost;
            tally.Add("locks taken from an absent mount");
        }
        _held.Add(granted);
    }

    public void Release(HeldLock released) => _held.Remove(released);
}
