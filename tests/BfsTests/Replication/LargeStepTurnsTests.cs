using BfsCore;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Messages;
using BfsCore.Model;
using BfsCore.State;
using ExecutionContext = BfsCore.ExecutionContext;

namespace BfsTests.Replication;

/// <summary>A quorum sets the pace of large steps (docs/internals/durability.md, "Background work").</summary>
public sealed class LargeStepTurnsTests
{
    [Theory]
    [InlineData("0123012301230123", 16)]
    [InlineData("012012", 6)]
    [InlineData("3333333333", 1)]
    [InlineData("0303030303", 2)]
    [InlineData("3330333133303331", 6)]
    public void A_replica_gets_one_turn_until_a_quorum_has_asked(string askers, int expected)
    {
        LargeStepTurns turns = default;
        int taken = 0;
        for (int i = 0; i < askers.Length; i++)
        {
            taken += turns.TryTake(new ReplicaId(askers[i] - '0'), new SeqNum(i + 1), quorum: 3) ? 1 : 0;
        }
        Assert.Equal(expected, taken);
    }

    [Fact]
    public void A_batch_has_one_large_step()
    {
        LargeStepTurns turns = default;
        Assert.True(turns.TryTake(new ReplicaId(0), new SeqNum(5), quorum: 3));
        Assert.False(turns.TryTake(new ReplicaId(1), new SeqNum(5), quorum: 3));
    }

    [Fact]
    public void A_request_for_a_large_step_has_its_own_magic_number()
    {
        byte[] operation = new byte[SpaceRequest.SizeBytes];
        SpaceRequest.Write(operation, limitBytes: 7, asksForLargeStep: true);
        Assert.Equal([.. "HOSTWORK"u8, 7, 0, 0, 0, 0, 0, 0, 0], operation);
    }

    [Theory]
    [InlineData(ProtocolFeatures.LargeSteps, 4, 30, 90)]
    [InlineData(ProtocolFeatures.LargeSteps, 3, 25, 70)]
    [InlineData(ProtocolFeatures.LargeSteps, 2, 1, 2)]
    [InlineData(ProtocolFeatures.LargeSteps - 1, 4, 0, 0)]
    public void Large_steps_continue_while_a_quorum_has_room(int speaks, int withRoom, int least, int most)
    {
        using InMemoryCluster cluster =
            new InMemoryCluster(service: _ => new BusyService(), speaks: speaks).Start();
        for (int i = 0; i < 3; i++)
        {
            cluster.Replicas.ForEach(replica => replica.TellVersion());
            cluster.Pass(1_000_000, 100_000);
        }
        Assert.Equal(speaks, cluster.Replicas[0].VersionInForce);
        for (int i = 0; i < cluster.Replicas.Count; i++)
        {
            bool hasRoom = i < withRoom;
            cluster.Replicas[i].HasRoomForLargeStep = () => hasRoom;
            cluster.Replicas[i].TellSpace(cluster.Config.ServiceStateBytes);
        }
        cluster.Pass(1_000_000, 5_000);
        byte[] steps = cluster.Invoke([1])!;
        Assert.InRange(steps[0], 60, 90);
        Assert.InRange(steps[1], least, most);
    }

    /// <summary>Always has background work. The result is the number of all steps, and of the large ones.</summary>
    private sealed class BusyService : IService
    {
        private StateRegion _state = null!;

        public long? SpaceUsed => 0;

        public bool HasChores => true;

        public void Open(StateRegion state) => _state = state;

        public void StateReplaced()
        {
        }

        public bool IsReadOnly(ReadOnlySpan<byte> operation) => false;

        public int Execute(in ExecutionContext context, ReadOnlySpan<byte> operation, Span<byte> result)
        {
            if (operation.IsEmpty)
            {
                _state.Modify<byte>(0)++;
            }
            if (context.IsLargeStep)
            {
                _state.Modify<byte>(1)++;
            }
            _state.Read(0, 2).CopyTo(result);
            return 2;
        }
    }
}
