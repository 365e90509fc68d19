namespace BfsCore.Supervisor;

/// <summary>
/// The schedule of a cluster's watchdogs (§4.3.3): each fires once in T_w, staggered. The times follow from the wall
/// clock alone, so recovery monitors agree on them without communication. Turns go from the last replica to the first:
/// views count upwards, so a primary never hands over to the replica that recovers next.
/// </summary>
internal static class WatchdogSchedule
{
    /// <summary>A replica's first turn after a moment; null if there is no watchdog.</summary>
    /// <param name="after">UTC.</param>
    public static DateTime? Next(ClusterConfig config, ReplicaId id, DateTime after)
    {
        if (config.WatchdogSeconds == 0 || !config.CanRecover)
        {
            return null;
        }
        long period = config.WatchdogSeconds * TimeSpan.TicksPerSecond;
        long offset = period / config.N * (config.N - 1 - id.Value);
        long passed = (after - DateTime.UnixEpoch).Ticks - offset;
        long rounds = passed < 0 ? 0 : (passed / period) + 1;
        return DateTime.UnixEpoch.AddTicks(offset + (rounds * period));
    }

    /// <summary>
    /// A replica that recovered or started more recently skips its turn: the others would treat so early a second
    /// recovery as an attack (§4.3.2: half of the watchdog's period).
    /// </summary>
    public static TimeSpan LeastAge(ClusterConfig config) =>
        TimeSpan.FromTicks(config.WatchdogSeconds * TimeSpan.TicksPerSecond / 2);

    /// <summary>
    /// Whether a replica recovers although another is missing, if no more than f are missing then. An intruder could
    /// otherwise postpone all recoveries for ever by never answering, so only one turn is skipped.
    /// </summary>
    /// <param name="lastStart">When it recovered or was started last, UTC.</param>
    public static bool Insists(ClusterConfig config, DateTime lastStart, DateTime now) =>
        now - lastStart >= LeastAge(config) * 3;
}
