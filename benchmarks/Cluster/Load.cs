using System.Diagnostics;
using BfsCore;
using BfsCore.Client;
using BfsCore.Crypto;
using BfsCore.Hosting;
using BfsCore.Hosting.Net;

namespace BfsBench;

/// <summary>One measured load: operations, how long they took, and what they cost each process.</summary>
internal sealed record LoadResult(double OperationsPerSecond, double MedianLatencyMicros,
    double[] ServerCpuMicrosPerOperation,
    double ClientCpuMicrosPerOperation, long Retransmissions)
{
    public double BusiestServerCpuMicros => ServerCpuMicrosPerOperation.Max();
}

/// <summary>
/// Closed-loop clients on one event loop in this process, each with its own key and socket and one or more operations
/// in flight. The warm-up of a run is not counted.
/// </summary>
internal sealed class Load : IDisposable
{
    private readonly BenchCluster _cluster;
    private readonly EventLoop _loop = new();
    private readonly List<OneClient> _clients = [];
    private readonly List<IDisposable> _owned = [];

    /// <param name="operations">Operations in flight per client.</param>
    /// <param name="first">The index of the first client; loads must not share clients.</param>
    public Load(BenchCluster cluster, int clients, int operations = 1, int first = 0)
    {
        _cluster = cluster;
        foreach (ClientInfo info in cluster.Config.Clients.Skip(first).Take(clients))
        {
            UdpTransport transport = UdpTransport.ForClient(cluster.Config);
            FileSigner signer = FileSigner.ForClient(cluster.Directory, cluster.Config, info.Id);
            _owned.Add(transport);
            _owned.Add(signer);
            var one = new OneClient(_loop, operations);
            one.Client = new BftClient(info.Id, cluster.Config, transport, new SystemEntropy(),
                new KeyExchange(cluster.Config, signer), one);
            _ = new ClientOnLoop(_loop, transport, one.Client);
            _clients.Add(one);
        }
    }

    public LoadResult Run(byte[] operation, bool readOnly, TimeSpan warmUp, TimeSpan measured) =>
        Run(() => (operation, readOnly), warmUp, measured);

    public LoadResult Run(Func<(byte[] Operation, bool ReadOnly)> operations, TimeSpan warmUp, TimeSpan measured)
    {
        Begin(operations);
        RunFor(warmUp);
        long sentAgain = _clients.Sum(c => c.Client.Retransmissions);
        double[] serverCpu = _cluster.CpuMicros();
        double clientCpu = Posix.OwnProcessorMicros();
        _clients.ForEach(c => c.Reset());
        long start = Stopwatch.GetTimestamp();
        RunFor(measured);
        double seconds = Stopwatch.GetElapsedTime(start).TotalSeconds;
        long done = _clients.Sum(c => (long)c.Latencies.Count);
        double[] latencies = [.. _clients.SelectMany(c => c.Latencies).Order()];
        double[] serverCpuAfter = _cluster.CpuMicros();
        double clientCpuAfter = Posix.OwnProcessorMicros();
        Finish();
        return new LoadResult(done / seconds, latencies.Length == 0 ? double.NaN : latencies[latencies.Length / 2],
            [.. serverCpuAfter.Zip(serverCpu, (after, before) => (after - before) / Math.Max(1, done))],
            (clientCpuAfter - clientCpu) / Math.Max(1, done), _clients.Sum(c => c.Client.Retransmissions) - sentAgain);
    }

    /// <summary>Makes all clients invoke operations back to back.</summary>
    public void Begin(Func<(byte[] Operation, bool ReadOnly)> operations) =>
        _loop.Post(() => _clients.ForEach(c => c.Begin(operations)));

    /// <summary>Stops invoking, and waits for the operations in flight.</summary>
    public void Finish()
    {
        _clients.ForEach(c => c.Finish());
        while (_clients.Exists(c => c.UnderWay))
        {
            RunFor(TimeSpan.FromMilliseconds(20));
        }
    }

    /// <summary>Operations completed since the last call.</summary>
    public long TakeCompleted()
    {
        long done = _clients.Sum(c => (long)c.Latencies.Count);
        _clients.ForEach(c => c.Reset());
        return done;
    }

    /// <summary>The maximum latency since the last call, in microseconds; 0 if no operation completed.</summary>
    public double TakeLongestMicros()
    {
        double longest = _clients.SelectMany(c => c.Latencies).DefaultIfEmpty().Max();
        _clients.ForEach(c => c.Reset());
        return longest;
    }

    /// <summary>Lets the clients work for a time.</summary>
    public void RunFor(TimeSpan time)
    {
        bool over = false;
        _loop.AddTimer(time, () => over = true);
        while (!over)
        {
            _loop.RunOnce();
        }
    }

    public void Dispose()
    {
        _owned.ForEach(o => o.Dispose());
        _loop.Dispose();
    }

    private sealed class OneClient : IClientHandler
    {
        private readonly EventLoop _loop;

        /// <summary>
        /// Indexed by the tag of an operation in flight: its send time, and the action that sends the next one.
        /// </summary>
        private readonly long[] _sent;
        private readonly Action[] _next;
        private Func<(byte[] Operation, bool ReadOnly)> _operations = null!;
        private bool _finished = true;
        private int _underWay;

        public OneClient(EventLoop loop, int operations)
        {
            _loop = loop;
            _sent = new long[operations];
            _next = [.. Enumerable.Range(0, operations).Select(tag => (Action)(() => Next(tag)))];
        }

        public BftClient Client { get; set; } = null!;
        public List<double> Latencies { get; } = new(1 << 16);
        public bool UnderWay => _underWay > 0;

        public void Begin(Func<(byte[] Operation, bool ReadOnly)> operations)
        {
            (_operations, _finished) = (operations, false);
            Array.ForEach(_next, next => next());
        }

        public void Reset() => Latencies.Clear();

        public void Finish() => _finished = true;

        private void Next(int tag)
        {
            if (!_finished)
            {
                _sent[tag] = Stopwatch.GetTimestamp();
                (byte[] operation, bool readOnly) = _operations();
                if (Client.TryInvoke(operation, readOnly, tag))
                {
                    _underWay++;
                }
            }
        }

        public void Completed(long tag, ReadOnlySpan<byte> result)
        {
            Latencies.Add(Stopwatch.GetElapsedTime(_sent[tag]).TotalMicroseconds);
            _underWay--;
            // Deferred, because the slot is still busy during the reply handler.
            _loop.Defer(_next[tag]);
        }
    }
}
