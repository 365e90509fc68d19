namespace BfsCore.Replication;

/// <summary>How long messages between this replica and others take.</summary>
internal sealed class RoundTrips(ReplicaId id, ClusterConfig config, INetwork network)
{
    private readonly long[] _micros = new long[config.N];

    /// <summary>
    /// Of the f nearest replicas but the primary the furthest. If the primary lies, one of these is correct: it and
    /// those that help it cannot make the network look slower than it is.
    /// </summary>
    public long Beside(ReplicaId primary)
    {
        for (int i = 0; i < _micros.Length; i++)
        {
            var replica = new ReplicaId(i);
            _micros[i] = replica == id || replica == primary ? long.MaxValue : network.RoundTripMicros(replica);
        }
        Array.Sort(_micros);
        return _micros[config.Quorums.RestOfWeak - 1];
    }
}
