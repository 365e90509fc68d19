using BfsCore;
using BfsCore.Replication;
using BfsCore.State;
using ExecutionContext = BfsCore.ExecutionContext;

namespace BfsTests.Replication;

/// <summary>The hosts' disk capacity is an agreed value (docs/internals/durability.md, "Space").</summary>
public sealed class SpaceTests
{
    private const long Megabyte = 1 << 20;

    private static InMemoryCluster NewCluster() => new InMemoryCluster(config => config with
    {
        ServiceStateBytes = 64 * Megabyte,
        CheckpointPeriod = 8,
        LogSize = 16,
    }, service: _ => new LimitedService()).Start();

    private static void Say(InMemoryCluster cluster, int replica, long megabytes)
    {
        cluster.Replicas[replica].TellSpace(megabytes * Megabyte);
        cluster.Run();
    }

    /// <returns>What the service is told, in megabytes; -1 for no limit.</returns>
    private static long Limit(InMemoryCluster cluster) => BitConverter.ToInt64(cluster.Invoke([1]));

    [Fact]
    public void Two_of_four_replicas_are_needed_to_limit_the_service()
    {
        using InMemoryCluster cluster = NewCluster();
        Say(cluster, 3, 0);
        Assert.Equal(-1, Limit(cluster));
        Say(cluster, 0, 40);
        Assert.Equal(40, Limit(cluster));
        Say(cluster, 1, 20);
        Assert.Equal(20, Limit(cluster));
        // A faulty replica that reports unlimited space hides at most one full disk.
        Say(cluster, 3, 1000);
        Assert.Equal(40, Limit(cluster));
        // The limit rises when space is freed; small differences are not worth a request.
        Say(cluster, 1, 50);
        Say(cluster, 0, 60);
        Assert.Equal(60, Limit(cluster));
        Say(cluster, 0, 61);
        Assert.Equal(60, Limit(cluster));
    }

    [Fact]
    public void Disks_with_room_for_the_whole_state_set_no_limit()
    {
        using InMemoryCluster cluster = NewCluster();
        Say(cluster, 0, 40);
        Say(cluster, 1, 40);
        Assert.Equal(40, Limit(cluster));
        Say(cluster, 1, 1000);
        Assert.Equal(-1, Limit(cluster));
    }

    [Fact]
    public void Probes_are_ordered_change_no_limit_and_are_rate_limited()
    {
        using InMemoryCluster cluster = NewCluster();
        Assert.Equal(-1, Limit(cluster));
        cluster.Pass(100_000);
        long before = cluster.Replicas[0].LastCommitted.Value;
        for (int i = 0; i < 100; i++)
        {
            cluster.Replicas[1].Health.Probe();
            cluster.Replicas[2].Health.Probe();
            cluster.Pass(10_000);
        }
        Assert.InRange(cluster.Replicas[0].LastCommitted.Value - before, 1, 10);
        Assert.Equal(-1, Limit(cluster));
        Assert.False(cluster.Replicas[1].HasLeastSpace);
        Say(cluster, 1, 64);
        Say(cluster, 2, 64);
        Assert.Equal(-1, Limit(cluster));

        Say(cluster, 1, 20);
        Say(cluster, 2, 40);
        cluster.Pass(1_000_000);
        cluster.Replicas[2].Health.Probe();
        cluster.Pass(1_000_000);
        Assert.Equal((40, 0), (Limit(cluster), cluster.Replicas[2].Health.WaitedMicros));
    }

    [Fact]
    public void A_replica_that_replays_its_request_into_a_wrong_state_has_none_to_repeat()
    {
        using InMemoryCluster cluster = NewCluster();
        Say(cluster, 3, 40);
        while (cluster.Replicas[3].StableCheckpoint.Value == 0)
        {
            Limit(cluster);
        }
        long bytes = Replica.StateBytes(cluster.Config);
        var wrong = new PagedState(bytes);
        wrong.Window(bytes - PagedState.PageBytes, PagedState.PageBytes).Modify<long>(0) = 1;
        cluster.Observer.Forget();
        cluster.Restart(3, wrong);
        cluster.Observer.Forget();
        Assert.True(cluster.Replicas[3].Diverged);
        cluster.Filter = (_, _, message) =>
        {
            Assert.NotEmpty(message);
            return true;
        };
        cluster.Pass(1_000_000);
        Assert.True(cluster.Replicas[3].StateIsWhole);
    }

    [Fact]
    public void A_replica_whose_disk_alone_is_full_votes_on_and_fetches_the_state_when_it_starts_again()
    {
        using InMemoryCluster cluster = NewCluster();
        Assert.False(cluster.Replicas[3].HasLeastSpace);
        Say(cluster, 3, 0);
        Assert.True(cluster.Replicas[3].HasLeastSpace);
        Work(20);
        cluster.Replicas[3].GoOnWithoutImage();
        // Now it is needed.
        cluster.Filter = (to, from, _) => to != 2 && from != 2;
        Work(5);
        cluster.Filter = (_, _, _) => true;
        Work(20);
        Assert.True(cluster.Replicas[3].StableCheckpoint.Value > 24);
        cluster.Restart(3);
        Assert.Equal(0, cluster.Replicas[3].LastExecuted.Value);
        Work(20);
        cluster.Pass(3_000_000);
        Assert.Equal(cluster.Replicas[0].LastCommitted, cluster.Replicas[3].LastCommitted);

        void Work(int operations)
        {
            for (int i = 0; i < operations; i++)
            {
                Assert.NotNull(cluster.Invoke([1]));
            }
        }
    }

    private sealed class LimitedService : IService
    {
        private StateRegion _state = null!;

        public long? SpaceUsed => Megabyte;

        public void Open(StateRegion state) => _state = state;

        public void StateReplaced()
        {
        }

        public bool IsReadOnly(ReadOnlySpan<byte> operation) => false;

        public int Execute(in ExecutionContext context, ReadOnlySpan<byte> operation, Span<byte> result)
        {
            _state.Modify<long>(0)++;
            BitConverter.TryWriteBytes(result, context.SpaceLimit is { } limit ? limit / Megabyte : -1);
            return sizeof(long);
        }
    }
}
