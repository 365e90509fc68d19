using BfsCore;
using BfsCore.Messages;
using BfsCore.State;
using ExecutionContext = BfsCore.ExecutionContext;

namespace BfsTests.Replication;

/// <summary>A service keeps a copy of its counter outside the replicated state.</summary>
public sealed class DerivedStateTests
{
    private readonly CachingCounter[] _services = [new(), new(), new(), new()];

    [Fact]
    public void A_rollback_makes_the_service_read_its_state_again()
    {
        // With MACs a new view would keep the batch, as f+1 vouch for it.
        using InMemoryCluster cluster =
            NewCluster(c => c with { Mode = ClusterMode.BftPk, KeyRefreshMillis = 0, WatchdogSeconds = 0 });
        cluster.Filter = (to, _, m) => !m.Is(MessageTag.Commit) && (to == 3 || !m.Is(MessageTag.Prepare));
        cluster.Invoke([1]);
        Assert.Equal(1, _services[3].Cached);

        // The others decide on the next view without replica 3, the only one at which the batch has prepared.
        cluster.Filter = (to, from, m) =>
            from != 3 && (to != 3 || m.Tag() is MessageTag.ViewChange or MessageTag.NewView);
        cluster.Replicas[..3].ForEach(r => r.LeaveView());
        cluster.Run();
        Assert.Equal((1, 0), (cluster.Replicas[3].Counters.Rollbacks, _services[3].Cached));
    }

    /// <summary>The wrong value is written as any other, so no page fails its own digest.</summary>
    [Fact]
    public void A_replica_whose_checkpoint_differs_from_a_quorum_s_fetches_the_state()
    {
        using InMemoryCluster cluster = NewCluster(c => c with { CheckpointPeriod = 4, LogSize = 8 });
        cluster.Observer.ComparesCheckpoints = false;
        _services[3].Cached = 100;
        bool hasDiverged = false;
        cluster.Filter = (_, _, _) =>
        {
            hasDiverged |= cluster.Replicas[3].Diverged;
            return true;
        };
        for (int i = 1; i <= 4; i++)
        {
            Assert.Equal(i, cluster.Add());
        }
        cluster.Pass(1_000_000);
        Assert.Equal((true, true, 4), (hasDiverged, cluster.Replicas[3].StateIsWhole, _services[3].Cached));
    }

    private InMemoryCluster NewCluster(Func<ClusterConfig, ClusterConfig> adjust) =>
        new InMemoryCluster(adjust, service: i => _services[i]).Start();

    private sealed class CachingCounter : IService
    {
        private StateRegion _state = null!;

        public long Cached { get; set; }

        public void Open(StateRegion state)
        {
            _state = state;
            StateReplaced();
        }

        public void StateReplaced() => Cached = _state.Get<long>(0);

        public bool IsReadOnly(ReadOnlySpan<byte> operation) => false;

        public int Execute(in ExecutionContext context, ReadOnlySpan<byte> operation, Span<byte> result)
        {
            _state.Modify<long>(0) = ++Cached;
            BitConverter.TryWriteBytes(result, Cached);
            return sizeof(long);
        }
    }
}
