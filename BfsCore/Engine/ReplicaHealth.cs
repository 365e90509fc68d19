namespace BfsCore.Engine;

/// <summary>What health checks ask of a replica (docs/operate/health.md).</summary>
internal readonly struct ReplicaHealth(ReplicaComponents parts)
{
    /// <summary>Null while the state is not whole, or if the service does not say.</summary>
    public ServiceUsage? Usage => parts.Machine.TryRead(static machine => machine.Usage);

    /// <summary>Whether it can have a request of its own ordered.</summary>
    public bool CanProbe => parts.Space.CanProbe;

    public bool CannotGrow => parts.Reservations.HasRefused;

    public long WaitedMicros => parts.Space.WaitedMicros;

    public void Probe() => parts.Space.Probe();

    /// <summary>Since the last authentic message of another replica, or since the start.</summary>
    public long SilenceMicros(ReplicaId peer) =>
        peer == parts.Core.Id ? 0 : parts.Core.NowMicros - parts.Core.PeerMonitor.HeardMicros(peer);

    public ulong KeyCounter(ReplicaId replica) => parts.Core.Keys.CounterOf(replica);
}
