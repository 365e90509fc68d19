using BfsCore;
using BfsCore.Engine;
using BfsCore.Messages;
using BfsCore.Replication;
using BfsCore.State;
using BfsSim.Nodes;

namespace BfsTests.Replication;

/// <summary>The unreplicated server, with the log that makes it as durable as the replicas.</summary>
public sealed class NoRepServerTests : IDisposable
{
    private static readonly byte[] s_add = [(byte)'a', 8, 0];

    private readonly InMemoryCluster _cluster = new();
    private readonly ClusterConfig _config;
    private readonly MemoryVoteLog _log = new();
    private readonly Answers _answers = new();
    private readonly Queue<Action> _disk = new();
    private PagedState _pages;
    private NoRepServer _server;
    private ulong _timestamp;

    public NoRepServerTests()
    {
        _config = _cluster.Config with { Mode = ClusterMode.NoRep, Replicas = [_cluster.Config.Replicas[0]] };
        _log.SyncWanted = _disk.Enqueue;
        (_pages, _server) = Start();
    }

    public void Dispose()
    {
        _pages.Dispose();
        _cluster.Dispose();
    }

    private (PagedState, NoRepServer) Start()
    {
        var pages = new PagedState(Replica.StateBytes(_config));
        return (pages, new NoRepServer(_config, pages, new EchoService(), _answers, new TestEntropy(1), _log));
    }

    private void Ask(RequestKind kind, bool again = false)
    {
        _timestamp += again ? 0UL : 1;
        byte[] buffer = new byte[1000];
        int size = Request.Write(buffer, _config.Format, _config.Clients[0].Id, slot: 0, kind, session: 1, _timestamp,
            replier: 0, RequestFlags.None, s_add, withDigest: false);
        _server.Step(buffer.AsSpan(0, size), new SourceAddress(1));
    }

    [Fact]
    public void A_restarted_server_continues_from_its_log_and_executes_nothing_twice()
    {
        Ask(RequestKind.Ordered);
        Ask(RequestKind.Ordered);
        _pages.Dispose();
        (_pages, _server) = Start();
        Ask(RequestKind.Ordered, again: true);
        Ask(RequestKind.Ordered);
        Assert.Equal([1, 2, 2, 3], _answers.Counts);
    }

    [Fact]
    public void A_durable_request_is_answered_once_it_is_on_disk_and_delays_no_other()
    {
        Ask(RequestKind.Durable);
        Ask(RequestKind.Durable, again: true);
        _server.Tick(default);
        Assert.Empty(_answers.Counts);
        _disk.Dequeue()();
        _server.Tick(default);
        Assert.Equal([1], _answers.Counts);
        Ask(RequestKind.Ordered);
        Assert.Equal([1, 2], _answers.Counts);
    }

    private sealed class Answers : INetwork
    {
        /// <summary>The count that the results report.</summary>
        public List<long> Counts { get; } = [];

        public void Answer(SourceAddress to, ReadOnlySpan<byte> message)
        {
            Assert.True(Reply.TryParse(message, MessageFormat.Macs(1), out Reply reply));
            Counts.Add(BitConverter.ToInt64(reply.Result));
        }

        public void SendToReplica(ReplicaId to, ReadOnlySpan<byte> message) => Assert.Fail("there are no others");

        public void MulticastToReplicas(ReadOnlySpan<byte> message) => Assert.Fail("there are no others");

        public void SendToClient(ClientId to, ReadOnlySpan<byte> message) => Assert.Fail("nobody waits");

        public void BindClient(ClientId client, SourceAddress address) => Assert.Fail("there are no keys");
    }
}
