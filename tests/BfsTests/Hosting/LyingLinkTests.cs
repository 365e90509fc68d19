using BfsCore;
using BfsTests.Replication;

namespace BfsTests.Hosting;

/// <summary>A faulty replica trickles fragments to a client, whose links then seem busy for ever.</summary>
public sealed class LyingLinkTests : INetwork, ILinkMonitor, IDisposable
{
    private readonly InMemoryCluster _cluster;

    public LyingLinkTests()
    {
        _cluster = new InMemoryCluster(c => c with { KeyRefreshMillis = 1_000 }, clients: 1, clientNetwork: this);
        _cluster.Start();
    }

    bool ILinkMonitor.MonitorsLinks => true;

    public void Dispose() => _cluster.Dispose();

    [Fact]
    public void Key_refreshes_do_not_keep_an_unanswered_read_from_being_ordered()
    {
        Assert.Null(_cluster.Invoke([(byte)'a', 0, 0], readOnly: true));
        _cluster.Pass(10_000_000);
        Assert.Single(_cluster.Results[0].Completed);
    }

    LinkState ILinkMonitor.StateOf(ReplicaId replica) => default(LinkState) with { IsReceiving = replica.Value == 3 };

    long ILinkMonitor.MicrosSinceDelivery(ReplicaId replica, int slot) => long.MaxValue;

    void INetwork.SendToReplica(ReplicaId to, ReadOnlySpan<byte> message) =>
        _cluster.Inject(to.Value, Limits.FirstClientId, message.ToArray());

    void INetwork.MulticastToReplicas(ReadOnlySpan<byte> message)
    {
        for (int i = 0; i < _cluster.Config.N; i++)
        {
            _cluster.Inject(i, Limits.FirstClientId, message.ToArray());
        }
    }

    void INetwork.SendToClient(ClientId to, ReadOnlySpan<byte> message) => Assert.Fail("only replicas do");

    void INetwork.Answer(SourceAddress to, ReadOnlySpan<byte> message) => Assert.Fail("only replicas do");

    void INetwork.BindClient(ClientId client, SourceAddress address) => Assert.Fail("only replicas do");
}
