namespace BfsCore.Engine.Core;

/// <summary>Round-trip times between this replica and its peers.</summary>
internal sealed class RoundTrips(ReplicaId id, ClusterConfig config, INetwork network)
{
    private readonly long[] _micros = new long[config.N];

    /// <summary>
    /// The round-trip time to the f-th nearest replica other than the primary. If the primary is faulty, one of those f
    /// is correct, so the primary and its accomplices cannot make the network look slower than it is.
    /// </summary>
    public long ToBackups(ReplicaId primary)
    {
        for (int i = 0; i < _micros.Length; i++)
        {
            var replica = new ReplicaId(i);
            _micros[i] = replica == id || replica == primary ? long.MaxValue : network.RoundTripMicros(replica);
        }
        Array.Sort(_micros);
        return _micros[config.Quorums.Missing - 1];
    }
}
