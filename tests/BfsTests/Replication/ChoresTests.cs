using BfsCore;
using BfsCore.Replication;
using BfsCore.State;
using ExecutionContext = BfsCore.ExecutionContext;

namespace BfsTests.Replication;

/// <summary>
/// The replicas themselves request a service's background work (docs/internals/durability.md, "Space").
/// </summary>
public sealed class ChoresTests
{
    private const byte Chores = 40;

    private static InMemoryCluster NewCluster(int speaks) => new InMemoryCluster(config => config with
    {
        CheckpointPeriod = 8,
        LogSize = 16,
    }, service: _ => new UntidyService(), speaks: speaks).Start();

    /// <summary>Advances time without client requests.</summary>
    private static void Idle(InMemoryCluster cluster, int seconds)
    {
        for (int i = 0; i < seconds; i++)
        {
            foreach (Replica replica in cluster.Replicas)
            {
                replica.TellVersion();
                replica.TellSpace(cluster.Config.ServiceStateBytes);
            }
            cluster.Pass(1_000_000, 10_000);
        }
    }

    [Fact]
    public void Chores_are_done_while_the_service_is_idle()
    {
        using InMemoryCluster cluster = NewCluster(speaks: 2);
        Idle(cluster, seconds: 3);
        SeqNum before = cluster.Replicas[0].LastCommitted;
        Idle(cluster, seconds: 3);
        Assert.Equal(before, cluster.Replicas[0].LastCommitted);

        Assert.Equal([Chores, 0], cluster.Invoke([Chores]));
        Idle(cluster, seconds: 2);
        // The requests for background work report the disks, which have room for the whole state.
        Assert.All(cluster.Replicas, replica => Assert.Null(replica.SpaceLimit));
        Assert.Equal([0, Chores], cluster.Invoke([0]));
        Idle(cluster, seconds: 1);
        SeqNum done = cluster.Replicas[0].LastCommitted;
        Assert.InRange(done.Value - before.Value, 10, Chores + 2);
        Idle(cluster, seconds: 3);
        Assert.All(cluster.Replicas, r => Assert.Equal(done, r.LastCommitted));
    }

    [Fact]
    public void Restarted_replicas_continue_their_chores_and_have_as_much_room_as_before()
    {
        using InMemoryCluster cluster = NewCluster(speaks: 2);
        Idle(cluster, seconds: 3);
        cluster.Invoke([Chores]);
        foreach (Replica replica in cluster.Replicas)
        {
            replica.TellSpace(cluster.Config.ServiceStateBytes);
        }
        cluster.Pass(200_000);
        for (int i = 0; i < 4; i++)
        {
            cluster.Restart(i);
        }
        for (int i = 0; i < 100; i++)
        {
            cluster.Pass(10_000);
            Assert.All(cluster.Replicas, r => Assert.NotEqual(0, r.SpaceLimit));
        }
    }

    [Fact]
    public void Replicas_of_an_earlier_version_do_no_chores()
    {
        using InMemoryCluster cluster = NewCluster(speaks: 1);
        Idle(cluster, seconds: 3);
        Assert.Equal([Chores, 0], cluster.Invoke([Chores]));
        Idle(cluster, seconds: 3);
        Assert.Equal([Chores, 0], cluster.Invoke([0]));
    }

    /// <summary>An operation adds chores; the result is how many are left, and how many were done.</summary>
    private sealed class UntidyService : IService
    {
        private StateRegion _state = null!;

        public long? SpaceUsed => 0;

        public bool HasChores => _state.Get<byte>(0) > 0;

        public void Open(StateRegion state) => _state = state;

        public void StateReplaced()
        {
        }

        public bool IsReadOnly(ReadOnlySpan<byte> operation) => false;

        public int Execute(in ExecutionContext context, ReadOnlySpan<byte> operation, Span<byte> result)
        {
            if (operation.IsEmpty)
            {
                Assert.Equal(default, context.Client);
                _state.Modify<byte>(0)--;
                _state.Modify<byte>(1)++;
                return 0;
            }
            _state.Modify<byte>(0) += operation[0];
            _state.Read(0, 2).CopyTo(result);
            return 2;
        }
    }
}
