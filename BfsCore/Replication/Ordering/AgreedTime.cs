namespace BfsCore.Replication;

/// <summary>
/// Which times a primary may propose (§5.4, pitfall 11). Near the clocks of correct replicas is not enough: delegations
/// and locks end by agreed time, and a primary whose clock jumps by seconds would end all of them at once. So agreed
/// time passes no faster than this replica's own monotonic clock, but for catching up slowly. A primary keeps to the
/// same rule, so that its proposals are taken by others.
/// </summary>
internal sealed class AgreedTime(long maxSkewNanos)
{
    /// <summary>How much later than others a proposal may arrive here, nanoseconds.</summary>
    private const long SlackNanos = 500_000_000;

    /// <summary>Agreed time that is behind gains one part in so many.</summary>
    private const int CatchUpParts = 8;

    /// <summary>What may be proposed goes back so many times as fast as time passes.</summary>
    private const int FallTimes = 8;

    // Agreed time less this replica's monotonic clock is at most this, at the moment of the last proposal.
    private long? _mostAhead;
    private long _atNanos;

    /// <summary>The primary's own clock, as far as it may be proposed.</summary>
    public long Propose(in Instant now) => _mostAhead is null
        ? now.WallNanos : Math.Min(now.WallNanos, Math.Max(Latest(now) - SlackNanos, Oldest(now, parts: 8)));

    public bool IsAcceptable(long timeNanos, in Instant now) =>
        timeNanos >= now.WallNanos - maxSkewNanos && timeNanos <= now.WallNanos + maxSkewNanos
            && (_mostAhead is null || timeNanos <= Math.Max(Latest(now), Oldest(now, parts: 4)));

    /// <summary>
    /// A proposal was accepted. Time that stands still must not jump afterwards, so what may be proposed goes back with
    /// it; but not at once, since an old batch that comes again says nothing about the clock of the primary. One that
    /// others vouch for is the time, whatever this replica thinks of it.
    /// </summary>
    public void Accept(long timeNanos, in Instant now)
    {
        long monotonic = Monotonic(now);
        long ahead = timeNanos - monotonic;
        if (_mostAhead is not { } before)
        {
            // What comes first may be an old batch.
            _mostAhead = Math.Clamp(now.WallNanos - monotonic, ahead, ahead + SlackNanos) + SlackNanos;
        }
        else
        {
            long allowed = Latest(now) - monotonic;
            _mostAhead = ahead > allowed
                ? ahead + SlackNanos : Math.Min(allowed, Math.Max(ahead + SlackNanos,
                    before - (FallTimes * (monotonic - _atNanos))));
        }
        _atNanos = monotonic;
    }

    private long Latest(in Instant now) =>
        Monotonic(now) + _mostAhead!.Value + ((Monotonic(now) - _atNanos) / CatchUpParts);

    /// <summary>
    /// Clocks were set, or machines slept, which monotonic clocks do not notice: nothing older is acceptable, so this
    /// is.
    /// </summary>
    private long Oldest(in Instant now, int parts) => now.WallNanos - maxSkewNanos + (maxSkewNanos / parts);

    private static long Monotonic(in Instant now) => now.MonotonicMicros * 1000;
}
