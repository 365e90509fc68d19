namespace BfsCore.Net.Calls;

/// <summary>A replica's clocks, compared with the asking machine's. A faulty replica may report anything.</summary>
/// <param name="OffsetSeconds">
/// A lower bound, given the round trip, on how far its wall clock is ahead of this machine's; negative if behind.
/// </param>
/// <param name="AgreedAheadSeconds">
/// How far the agreed time of its last batch is ahead of its wall clock; zero if it is not.
/// </param>
internal readonly record struct ClockReport(double OffsetSeconds, double AgreedAheadSeconds)
{
    /// <summary>This machine's clock, in nanoseconds since 1970.</summary>
    public static long WallNanos => (DateTime.UtcNow - DateTime.UnixEpoch).Ticks * TimeSpan.NanosecondsPerTick;

    /// <summary>Asks all replicas at once; null for one that does not answer in time.</summary>
    public static Task<ClockReport?[]> AskAllAsync(ClusterConfig config, TimeSpan timeout) =>
        Task.WhenAll(config.Replicas.Select(async replica =>
        {
            long asked = WallNanos;
            ClockReading? reading = await Questions.Clock.AskAsync(config, replica, timeout).ConfigureAwait(false);
            return reading?.Compare(asked, WallNanos);
        }));
}

/// <summary>A replica's clocks, in nanoseconds since 1970.</summary>
/// <param name="AgreedNanos">The agreed time of its last batch; 0 if unknown.</param>
internal readonly record struct ClockReading(long WallNanos, long AgreedNanos)
{
    /// <param name="askedNanos">This machine's clock before the query was sent.</param>
    /// <param name="answeredNanos">This machine's clock when the answer arrived.</param>
    public ClockReport Compare(long askedNanos, long answeredNanos)
    {
        double wall = WallNanos;
        double offset = wall < askedNanos ? wall - askedNanos : Math.Max(0, wall - answeredNanos);
        return new ClockReport(offset / 1e9, Math.Max(0, AgreedNanos - wall) / 1e9);
    }
}
