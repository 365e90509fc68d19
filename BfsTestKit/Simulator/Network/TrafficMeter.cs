namespace BfsSim.Network;

/// <summary>
/// Checks that a correct replica's traffic to each peer is bounded, whatever the peer requests (§5.2).
/// </summary>
internal sealed class TrafficMeter(int replicas, EventQueue events)
{
    private const long WindowMicros = 250_000;

    /// <summary>Twice the highest rate at which a lagging replica can be served: 100 MB/s.</summary>
    private const long MaxBytesPerWindow = 50_000_000;

    private readonly long[] _bytes = new long[replicas * replicas];
    private long _windowEndMicros;

    public void Add(int from, int to, int bytes)
    {
        if (events.NowMicros >= _windowEndMicros)
        {
            _windowEndMicros = events.NowMicros + WindowMicros;
            Array.Clear(_bytes);
        }
        ref long sent = ref _bytes[(from * replicas) + to];
        sent += bytes;
        SimulationException.Require(sent <= MaxBytesPerWindow,
            $"replica {from} sent replica {to} {sent / 1_000_000} MB within {WindowMicros / 1_000} ms");
    }
}
