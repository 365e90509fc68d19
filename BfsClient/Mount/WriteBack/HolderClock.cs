namespace BfsClient.Mount.WriteBack;

/// <summary>Issues the change times of predicted mutations: increasing, and on the agreed clock.</summary>
/// <param name="nowMicros">A monotonic clock.</param>
internal sealed class HolderClock(Func<long> nowMicros)
{
    // The agreed time at a point of the local clock, and the last time that was given to a mutation.
    private long _agreedNanos;
    private long _agreedMicros;
    private long _lastNanos;

    /// <summary>How far change times are ahead of their wall-clock dates.</summary>
    public long ShiftNanos { get; private set; }

    public long Next() => _lastNanos = Math.Max(_lastNanos + 1, _agreedNanos + ((nowMicros() - _agreedMicros) * 1000));

    /// <summary>Later change times must exceed this one.</summary>
    public void Note(long changeNanos) => _lastNanos = Math.Max(_lastNanos, changeNanos);

    public void Set(DelegationGrant grant)
    {
        (_agreedNanos, _agreedMicros, ShiftNanos) = (grant.TimeNanos, nowMicros(), grant.ShiftNanos);
        Note(grant.TimeNanos);
    }

    /// <summary>Times from an earlier delegation may be of a clock that has been set back since.</summary>
    public void Reset() => _lastNanos = 0;
}
