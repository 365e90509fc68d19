using BfsCore.Engine.Core;

namespace BfsCore.Engine.Ordering;

/// <summary>
/// Bounds the times that a primary may propose (§5.4, pitfall 11). Being close to correct replicas' clocks is not
/// enough: delegations and locks expire by agreed time, so a primary whose clock jumps by seconds would expire them all
/// at once. Agreed time therefore advances no faster than this replica's monotonic clock, apart from slowly catching
/// up. The primary follows the same rule, so that backups accept its proposals.
/// </summary>
internal sealed class AgreedTime(Peers peers)
{
    /// <summary>The allowed jitter in a proposal's arrival.</summary>
    private const long SlackNanos = 500_000_000;

    /// <summary>Lagging agreed time catches up by the elapsed time divided by this.</summary>
    private const int CatchUpDivisor = 8;

    /// <summary>The bound on proposals falls at most this many times as fast as time passes.</summary>
    private const int FallRate = 8;

    // The upper bound on agreed time minus the local monotonic clock, as of the last proposal.
    private long? _mostAhead;
    private long _atNanos;

    private long MaxSkewNanos => peers.Applied.MaxClockSkewMillis * 1_000_000L;

    /// <summary>The primary's wall clock, capped at what it may propose.</summary>
    public long Propose(in Instant now) => _mostAhead is null
        ? now.WallNanos : Math.Min(now.WallNanos, Math.Max(Latest(now) - SlackNanos, Oldest(now, parts: 8)));

    public bool IsAcceptable(long timeNanos, in Instant now) =>
        timeNanos >= now.WallNanos - MaxSkewNanos && timeNanos <= now.WallNanos + MaxSkewNanos
            && (_mostAhead is null || timeNanos <= Math.Max(Latest(now), Oldest(now, parts: 4)));

    /// <summary>
    /// Whether a time lags as it does after the clocks were set forward. Replicas whose clocks differ then disagree on
    /// what is acceptable, but no such time is a jump of more than half the skew.
    /// </summary>
    public bool Lags(long timeNanos, in Instant now) => timeNanos <= Oldest(now, parts: 2);

    /// <summary>
    /// Records an accepted proposal. Agreed time that has stalled must not jump afterwards, so the bound falls with it;
    /// but gradually, since a retransmitted old batch says nothing about the primary's clock. A time that other
    /// replicas vouch for is adopted even if it exceeds the bound.
    /// </summary>
    public void Accept(long timeNanos, in Instant now)
    {
        long monotonic = Monotonic(now);
        long ahead = timeNanos - monotonic;
        if (_mostAhead is not { } before)
        {
            // The first proposal may be an old batch.
            _mostAhead = Math.Clamp(now.WallNanos - monotonic, ahead, ahead + SlackNanos) + SlackNanos;
        }
        else
        {
            long allowed = Latest(now) - monotonic;
            _mostAhead = ahead > allowed
                ? ahead + SlackNanos : Math.Min(allowed, Math.Max(ahead + SlackNanos,
                    before - (FallRate * (monotonic - _atNanos))));
        }
        _atNanos = monotonic;
    }

    private long Latest(in Instant now) =>
        Monotonic(now) + _mostAhead!.Value + ((Monotonic(now) - _atNanos) / CatchUpDivisor);

    /// <summary>
    /// A time just inside the allowed skew. It is always acceptable, because nothing much older is: monotonic clocks
    /// miss it when wall clocks are set or machines sleep.
    /// </summary>
    private long Oldest(in Instant now, int parts) => now.WallNanos - MaxSkewNanos + (MaxSkewNanos / parts);

    private static long Monotonic(in Instant now) => now.MonotonicMicros * 1000;
}
