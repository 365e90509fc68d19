namespace BfsTests.Replication;

/// <summary>Delays some of a cluster's messages, as a network delays large ones.</summary>
internal sealed class SlowWire
{
    private const long StepMicros = 1_000;

    private readonly InMemoryCluster _cluster;
    private readonly Queue<(long DueMicros, int To, int From, byte[] Bytes)> _late = [];
    private readonly HashSet<byte[]> _arriving = [];

    /// <param name="micros">See <see cref="Micros"/>.</param>
    /// <param name="isSlow">Sees each message (to, from, bytes) once.</param>
    public SlowWire(InMemoryCluster cluster, long micros, Func<int, int, byte[], bool> isSlow)
    {
        (_cluster, Micros) = (cluster, micros);
        cluster.Filter = (to, from, message) =>
        {
            if (_arriving.Remove(message) || !isSlow(to, from, message))
            {
                return true;
            }
            _late.Enqueue((cluster.NowMicros + Micros, to, from, message));
            return false;
        };
    }

    /// <summary>How long slow messages take.</summary>
    public long Micros { get; set; }

    /// <summary>Advances time until a condition holds, or for half a second.</summary>
    public void PassUntil(Func<bool> done)
    {
        for (int i = 0; i < 500 && !done(); i++)
        {
            while (_late.TryPeek(out (long DueMicros, int To, int From, byte[] Bytes) late)
                && late.DueMicros <= _cluster.NowMicros)
            {
                _late.Dequeue();
                _arriving.Add(late.Bytes);
                _cluster.Inject(late.To, late.From, late.Bytes);
            }
            _cluster.Pass(StepMicros, StepMicros);
        }
    }
}
