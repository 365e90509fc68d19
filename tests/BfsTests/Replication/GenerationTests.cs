using BfsCore;
using BfsCore.Engine.Core;
using BfsCore.Messages;
using BfsCore.Model.Configuration;
using BfsCore.Replication;
using BfsCore.State;
using ExecutionContext = BfsCore.ExecutionContext;

namespace BfsTests.Replication;

/// <summary>
/// A cluster of an earlier generation is stopped, and started with this build (docs/internals/membership.md,
/// "Versions").
/// </summary>
public sealed class GenerationTests
{
    private const int Earlier = 7;
    private const byte Write = 1, Read = 2;

    public static TheoryData<ClusterMode, FaultModel> Kinds { get; } = new()
    {
        { ClusterMode.Bft, FaultModel.Byzantine },
        { ClusterMode.Bft, FaultModel.Crashes },
        { ClusterMode.BftPk, FaultModel.Byzantine },
    };

    [Theory]
    [MemberData(nameof(Kinds))]
    public void The_first_request_raises_the_version_although_the_primary_is_lost(ClusterMode mode, FaultModel model)
    {
        using InMemoryCluster cluster = EarlierCluster(mode, model);
        cluster.Ended.Add(0);
        cluster.Upgrade();

        Assert.Equal((ProtocolVersion.Generation, 2), Call(cluster, Write));

        // The log has batches of both versions, and the observer compares the checkpoints.
        cluster.Restart(1);
        for (int writes = 3; writes < 10; writes++)
        {
            Assert.Equal((ProtocolVersion.Generation, writes), Call(cluster, Write));
        }
        Assert.Equal(cluster.Replicas[2].StableDigest, cluster.Replicas[1].StableDigest);
    }

    [Fact]
    public void No_read_is_answered_under_the_earlier_version()
    {
        using InMemoryCluster cluster = EarlierCluster();
        cluster.Upgrade();
        Assert.Equal((ProtocolVersion.Generation, 1), Call(cluster, Read));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(3)]
    public void Idle_replicas_raise_the_version_without_a_lost_one(int lost)
    {
        using InMemoryCluster cluster = EarlierCluster();
        cluster.Ended.Add(lost);
        cluster.Upgrade();
        Replica[] running = [.. cluster.Replicas.Where(replica => replica.Id.Value != lost)];
        void Idle(int seconds)
        {
            for (int i = 0; i < seconds; i++)
            {
                Array.ForEach(running, replica => replica.TellVersion());
                cluster.Pass(1_000_000, 50_000);
            }
        }

        Idle(5);
        Assert.All(running, replica => Assert.Equal(ProtocolVersion.Generation, replica.VersionInForce));

        (SeqNum, View) raised = (running[0].LastExecuted, running[0].View);
        Idle(5);
        Assert.Equal(raised, (running[0].LastExecuted, running[0].View));
    }

    /// <summary>It retransmits with a signature, which needs no session key.</summary>
    [Theory]
    [MemberData(nameof(Kinds))]
    public void An_earlier_client_changes_nothing(ClusterMode mode, FaultModel model)
    {
        using InMemoryCluster cluster = EarlierCluster(mode, model);
        cluster.Upgrade();

        Assert.Null(cluster.Invoke([Write], client: 1));
        Assert.Null(cluster.Invoke([Read], readOnly: true, client: 1));
        cluster.Pass(10_000_000, 100_000);

        Assert.Empty(cluster.Results[1].Completed);
        Assert.All(cluster.Replicas, replica => Assert.NotEqual(0, Refusals(replica)));
        Assert.Equal((ProtocolVersion.Generation, 2), Call(cluster, Write));
    }

    /// <summary>In BFT-PK its proposals need no session key either.</summary>
    [Fact]
    public void An_earlier_primary_cannot_order_the_request_of_an_earlier_client()
    {
        using InMemoryCluster cluster = EarlierCluster(ClusterMode.BftPk);
        cluster.Ended.Add(0);
        cluster.Upgrade();
        cluster.Ended.Clear();

        Assert.Null(cluster.Invoke([Write], client: 1));
        cluster.Pass(10_000_000, 100_000);

        Assert.Equal((ProtocolVersion.Generation, 2), Call(cluster, Write));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(ProtocolVersion.Generation + 1)]
    public void The_keys_of_another_generation_are_refused(byte generation)
    {
        using InMemoryCluster cluster = new();
        byte[] message = new byte[NewKey.SizeFor(cluster.Config.N)];
        cluster.KeysOf(1).Create(message, principal: 1, counter: 1, session: 1, new byte[64]);
        message[12] = generation;

        cluster.Replicas[0].Step(message, default);

        Assert.Equal(1, Refusals(cluster.Replicas[0]));
        Assert.False(NewKey.TryParse(message, cluster.Config.N, out _));
    }

    /// <summary>Otherwise a faulty client could raise the version beyond what the replicas support.</summary>
    [Fact]
    public void A_request_of_a_later_generation_is_malformed()
    {
        var format = MessageFormat.Macs(4);
        byte[] message = new byte[Request.SizeFor(1, format)];
        Request.Write(message, format with { Generation = ProtocolVersion.Generation + 1 }, new ClientId(1024), 0,
            RequestKind.Ordered, session: 1, timestamp: 1, replier: 0, RequestFlags.None, [Write]);
        Assert.False(Request.TryParse(message, format, out _));
    }

    private static long Refusals(Replica replica) => replica.Counters.Dropped(DropReason.OtherGeneration);

    /// <summary>It has executed one write.</summary>
    private static InMemoryCluster EarlierCluster(ClusterMode mode = ClusterMode.Bft,
        FaultModel model = FaultModel.Byzantine)
    {
        int version = model == FaultModel.Crashes ? 8 : Earlier;
        InMemoryCluster cluster = new InMemoryCluster(config => config with
        {
            Mode = mode,
            Tolerates = model,
            FirstVersion = version,
            CheckpointPeriod = 4,
            LogSize = 8,
            KeyRefreshMillis = 0,
            WatchdogSeconds = 0,
        }, model.MinReplicas(), service: _ => new Counter(), speaks: version).Start();
        Assert.Equal((version, 1), Call(cluster, Write));
        return cluster;
    }

    private static (int Version, int Writes) Call(InMemoryCluster cluster, byte operation)
    {
        ClientResults results = cluster.Results[0];
        long tag = results.NextTag;
        cluster.Invoke([operation], readOnly: operation == Read);
        for (int i = 0; i < 200 && !results.Completed.ContainsKey(tag); i++)
        {
            cluster.Pass(100_000);
        }
        byte[] result = Assert.Contains(tag, results.Completed);
        return (result[0], result[1]);
    }

    /// <summary>Answers with the version and the number of writes. The state depends on each write's version.</summary>
    private sealed class Counter : IService
    {
        private StateRegion _state = null!;

        public void Open(StateRegion state) => _state = state;

        public void StateReplaced()
        {
        }

        public bool IsReadOnly(ReadOnlySpan<byte> operation) => operation is [Read];

        public int Execute(in ExecutionContext context, ReadOnlySpan<byte> operation, Span<byte> result)
        {
            if (operation is [Write])
            {
                _state.Modify<int>(0)++;
                _state.Modify<int>(sizeof(int)) += context.Version;
            }
            result[0] = (byte)context.Version;
            result[1] = (byte)_state.Get<int>(0);
            return 2;
        }
    }
}
