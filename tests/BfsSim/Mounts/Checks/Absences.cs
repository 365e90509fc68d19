namespace BfsSim.Mounts.Checks;

/// <summary>
/// When a mount was cut off or suspended for longer than the replicas wait. Only then may it lose locks and removed
/// files, and have conflicts. Interruptions of up to 7 s, slow links and outages of the replicas excuse nothing.
/// </summary>
internal sealed class Absences
{
    /// <summary>A recall waits for 10 s of silence, and retransmissions take a part of that.</summary>
    public const long HarmlessMicros = 7_000_000;

    /// <summary>A lock is renewed every 10 s and lasts for 30; the first renewal afterwards may take a while.</summary>
    private const long LeaseMicros = 15_000_000;

    /// <summary>A lock that was granted under the delegation reaches the replicas after a second.</summary>
    private const long YoungMicros = 1_200_000;

    private readonly List<(long Began, long Ended)> _all = [];

    /// <summary>It is away and may hold a delegation, so it may acknowledge writes that it cannot send.</summary>
    public bool DefersWrites { get; set; }

    /// <summary>When the last one ended.</summary>
    public long ReturnedMicros => _all[^1].Ended;

    public void Begin(long nowMicros) => _all.Add((nowMicros, long.MaxValue));

    public void End(long nowMicros) => _all[^1] = (_all[^1].Began, nowMicros);

    public bool AnySince(long micros) => _all.Count > 0 && _all[^1].Ended >= micros;

    /// <summary>Whether another mount may have got a lock by now that this one was granted.</summary>
    public bool MayCostLock(long grantedMicros, long nowMicros) => _all.Exists(absence =>
        absence.Ended >= grantedMicros && Math.Min(absence.Ended, nowMicros) - absence.Began
            > (absence.Began < grantedMicros + YoungMicros ? HarmlessMicros : LeaseMicros));
}
