namespace BfsSim.Network;

/// <summary>
/// What a correct replica sends another one is bounded, whatever that one asks for and however often (§5.2).
/// </summary>
internal sealed class TrafficMeter(int replicas, EventQueue events)
{
    private const long WindowMicros = 250_000;

    /// <summary>Twice of what a replica that is behind can be sent at most: 100 MB in a second.</summary>
    private const long MostBytesInWindow = 50_000_000;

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
        SimulationException.Require(sent <= MostBytesInWindow,
            $"replica {from} sent replica {to} {sent / 1_000_000} MB within {WindowMicros / 1_000} ms");
    }
}
