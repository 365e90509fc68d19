using BfsCore;
using BfsCore.Messages;
using BfsCore.Model;

namespace BfsTests.Replication;

/// <summary>
/// Sustained writing in virtual time. One client keeps paced requests in flight, and another makes small ones. A paced
/// request is one unit of credit, and costs each <see cref="WritingMachine"/> the time that the test sets.
/// </summary>
internal sealed class WritingCluster : IDisposable
{
    public const int Unit = FlowLimits.PacedBytes;

    private const long StepMicros = 2_000;

    private static readonly byte[] s_paced = [(byte)'a', .. new byte[Unit - 1]];
    private static readonly byte[] s_small = [(byte)'a', 16, 0];

    private readonly HashSet<byte[]> _arrived = [];
    private long _smallSinceMicros;

    public WritingCluster(FaultModel model = FaultModel.Byzantine, int version = 8, int slots = 8)
    {
        Cluster = new InMemoryCluster(
            c => c with
            {
                Tolerates = model,
                FirstVersion = version,
                KeyRefreshMillis = 0,
                MaxBatchRequests = 1,
                SlotsPerClient = slots,
            },
            n: model == FaultModel.Crashes ? 3 : 4, clients: 3, speaks: version);
        Machines = [.. Cluster.Replicas.Select(replica => new WritingMachine(Cluster, replica))];
        Cluster.Filter = Receive;
        // A replica that has just started replies to nobody.
        Cluster.Start().Pass(1_000_000);
    }

    public InMemoryCluster Cluster { get; }

    public List<WritingMachine> Machines { get; }

    /// <summary>Sees each message (to, from, bytes) first, and may change it; false drops it.</summary>
    public Func<int, int, byte[], bool> Tamper { get; set; } = (_, _, _) => true;

    public int InFlight { get; set; } = BulkLimits.MaxInFlight;

    public (RequestKind Kind, long IntervalMicros) Small { get; set; } = (RequestKind.Durable, 700_000);

    public long Written => Cluster.Results[0].Completed.Count;

    public long LongestSmallMicros { get; private set; }

    /// <summary>Writes for a while, and returns the paced requests completed per second.</summary>
    public long Write(int seconds)
    {
        long before = Written;
        LongestSmallMicros = 0;
        for (long end = Cluster.NowMicros + (seconds * 1_000_000L); Cluster.NowMicros < end;)
        {
            Invoke();
            for (int i = 0; i < Machines.Count; i++)
            {
                while (Machines[i].Advance() is var (from, bytes))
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
        (ClientResults paced, ClientResults small) = (Cluster.Results[0], Cluster.Results[1]);
        while (paced.NextTag - 1 - Written < InFlight && Cluster.Clients[0].TryInvoke(s_paced, false, paced.NextTag))
        {
            paced.NextTag++;
        }
        if (small.Completed.Count < small.NextTag - 1)
        {
            LongestSmallMicros = Math.Max(LongestSmallMicros, Cluster.NowMicros - _smallSinceMicros);
        }
        else if (Cluster.NowMicros >= _smallSinceMicros + Small.IntervalMicros
            && Cluster.Clients[1].TryInvoke(s_small, Small.Kind, small.NextTag))
        {
            (small.NextTag, _smallSinceMicros) = (small.NextTag + 1, Cluster.NowMicros);
        }
    }

    private bool Receive(int to, int from, byte[] bytes)
    {
        if (_arrived.Remove(bytes))
        {
            return true;
        }
        bool passes = Tamper(to, from, bytes);
        if (!passes || to >= Machines.Count || bytes.Length < Unit)
        {
            return passes;
        }
        Machines[to].Enqueue(from, bytes);
        return false;
    }
}
