namespace BfsSim.Mounts.Checks;

/// <summary>
/// When a mount was cut off or suspended for seconds. Only then may it lose locks and removed files. Short
/// interruptions, and outages of the replicas, excuse nothing.
/// </summary>
internal sealed class Absences
{
    /// <summary>A lock is renewed every 10 s and lasts for 30; the first renewal afterwards may take a while.</summary>
    private const long LeaseMicros = 15_000_000;

    /// <summary>A lock that was granted under the delegation reaches the replicas after a second.</summary>
    private const long YoungMicros = 1_200_000;

    private readonly List<(long Began, long Ended)> _all = [];

    public void Begin(long nowMicros) => _all.Add((nowMicros, long.MaxValue));

    public void End(long nowMicros) => _all[^1] = (_all[^1].Began, nowMicros);

    public bool AnySince(long micros) => _all.Count > 0 && _all[^1].Ended >= micros;

    /// <summary>Whether another mount may have got a lock by now that this one was granted.</summary>
    public bool MayCostLock(long grantedMicros, long nowMicros) => _all.Exists(absence =>
        absence.Ended >= grantedMicros && (absence.Began < grantedMicros + YoungMicros
            || Math.Min(absence.Ended, nowMicros) - absence.Began > LeaseMicros));
}
