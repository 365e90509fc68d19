namespace BfsSim.Mounts.Checks;

/// <summary>
/// When a mount was cut off or suspended for longer than the replicas wait for it. Only then may it lose locks and
/// removed files. Short interruptions, and outages of the replicas, excuse nothing.
/// </summary>
internal sealed class Absences
{
    private long _endMicros = long.MinValue / 2;

    public void Begin() => _endMicros = long.MaxValue;

    public void End(long nowMicros) => _endMicros = nowMicros;

    public bool AnySince(long micros) => _endMicros >= micros;
}
