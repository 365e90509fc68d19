using BfsCore;
using BfsCore.Messages;
using BfsCore.Replication;

namespace BfsTests.Replication;

/// <summary>
/// Sustained writing in virtual time. One client keeps large requests in flight, and another makes small durable ones.
/// A large request is one unit of credit, and costs each replica's processor and disk the time that the test sets.
/// </summary>
internal sealed class WritingCluster : IDisposable
{
    public const int Unit = FlowLimits.LargeBytes;

    private const long StepMicros = 2_000;
    private const int InFlight = 8;

    /// <summary>The large requests that the transport queues for one peer; it drops any more.</summary>
    private const int QueuedUnits = 32;

    private static readonly byte[] s_large = [(byte)'a', .. new byte[Unit - 1]];
    private static readonly byte[] s_small = [(byte)'a', 16, 0];

    private readonly Machine[] _machines;
    private readonly HashSet<byte[]> _arrived = [];
    private long _smallSinceMicros;

    public WritingCluster(int version = 8)
    {
        Cluster = new InMemoryCluster(
            c => c with { FirstVersion = version, KeyRefreshMillis = 0, MaxBatchRequests = 1 }, speaks: version);
        _machines = [.. Cluster.Replicas.Select(_ => new Machine())];
        foreach (Replica replica in Cluster.Replicas)
        {
            Machine machine = _machines[replica.Id.Value];
            replica.CreditUnitBytes = Unit;
            Cluster.Logs[replica.Id.Value].SyncWanted = end => machine.Sync(Cluster.NowMicros, end);
        }
        Cluster.Filter = Receive;
        // A replica that has just started replies to nobody.
        Cluster.Start().Pass(1_000_000);
    }

    public InMemoryCluster Cluster { get; }

    public Machine this[int replica] => _machines[replica];

    public long Written => Cluster.Results[0].Completed.Count;

    public long LongestSmallMicros { get; private set; }

    /// <summary>Writes for a while, and returns the large requests completed per second.</summary>
    public long Write(int seconds)
    {
        long before = Written;
        LongestSmallMicros = 0;
        for (long end = Cluster.NowMicros + (seconds * 1_000_000L); Cluster.NowMicros < end;)
        {
            Invoke();
            for (int i = 0; i < _machines.Length; i++)
            {
                while (_machines[i].Advance(Cluster.NowMicros) is var (from, bytes))
                {
                    _arrived.Add(bytes);
                    Cluster.Inject(i, from, bytes);
                }
            }
            Cluster.Pass(StepMicros, StepMicros);
        }
        return (Written - before) / seconds;
    }

    public void Dispose() => Cluster.Dispose();

    private void Invoke()
    {
        (ClientResults large, ClientResults small) = (Cluster.Results[0], Cluster.Results[1]);
        while (large.NextTag - 1 - Written < InFlight && Cluster.Clients[0].TryInvoke(s_large, false, large.NextTag))
        {
            large.NextTag++;
        }
        if (small.Completed.Count < small.NextTag - 1)
        {
            LongestSmallMicros = Math.Max(LongestSmallMicros, Cluster.NowMicros - _smallSinceMicros);
        }
        else if (Cluster.NowMicros >= _smallSinceMicros + 700_000
            && Cluster.Clients[1].TryInvoke(s_small, RequestKind.Durable, small.NextTag))
        {
            (small.NextTag, _smallSinceMicros) = (small.NextTag + 1, Cluster.NowMicros);
        }
    }

    private bool Receive(int to, int from, byte[] bytes)
    {
        if (to >= _machines.Length || bytes.Length < Unit || _arrived.Remove(bytes))
        {
            return true;
        }
        _machines[to].Enqueue(from, bytes, Cluster.NowMicros);
        return false;
    }

    internal sealed class Machine
    {
        private readonly Queue<(long DoneMicros, int From, byte[] Bytes)> _incoming = new();
        private readonly Queue<(long DoneMicros, Action End)> _syncs = new();
        private long _processorFreeMicros;
        private long _diskFreeMicros;
        private int _dirtyUnits;

        public long ProcessorMicros { get; set; } = 10_000;
        public long DiskMicros { get; set; } = 2_000;

        /// <summary>Large requests that did not fit the queue.</summary>
        public int Dropped { get; private set; }

        public void Enqueue(int from, byte[] bytes, long now)
        {
            if (_incoming.Count == QueuedUnits)
            {
                Dropped++;
                return;
            }
            _processorFreeMicros = Math.Max(_processorFreeMicros, now) + ProcessorMicros;
            _incoming.Enqueue((_processorFreeMicros, from, bytes));
        }

        public void Sync(long now, Action end)
        {
            _diskFreeMicros = Math.Max(_diskFreeMicros, now) + StepMicros + (_dirtyUnits * DiskMicros);
            _dirtyUnits = 0;
            _syncs.Enqueue((_diskFreeMicros, end));
        }

        /// <summary>Ends the syncs that are done, and returns the next message that has been received.</summary>
        public (int From, byte[] Bytes)? Advance(long now)
        {
            while (_syncs.TryPeek(out (long DoneMicros, Action End) sync) && sync.DoneMicros <= now)
            {
                _syncs.Dequeue().End();
            }
            if (_incoming.Count == 0 || _incoming.Peek().DoneMicros > now)
            {
                return null;
            }
            _dirtyUnits++;
            (_, int from, byte[] bytes) = _incoming.Dequeue();
            return (from, bytes);
        }
    }
}
