using BfsCore;
using BfsCore.Client;
using BfsCore.Messages.Authentication;
using BfsCore.Replication;
using BfsCore.State;
using BfsSim.Nodes;

namespace BfsTests.Replication;

/// <summary>A faulty replica that forwards a client's messages first does not get the client's replies.</summary>
public sealed class ClientAddressTests
{
    private static readonly SourceAddress Client = new(1), Forwarder = new(2);

    [Fact]
    public void A_client_is_reached_where_it_is_whoever_forwards_its_keys()
    {
        using var cluster = new InMemoryCluster();
        using var pages = new PagedState(Replica.StateBytes(cluster.Config));
        Recorder ofReplica = new(), ofClient = new();
        var replica = new Replica(new ReplicaId(0), cluster.Config, pages, new EchoService(), ofReplica,
            new TestEntropy(1), cluster.KeysOf(0), new MemoryStore(), new MemoryVoteLog());
        replica.Start(cluster.Now);
        new BftClient(cluster.Config.Clients[0].Id, cluster.Config, ofClient, new TestEntropy(2), cluster.ExchangeOf(0),
            new ClientResults()).Start(cluster.Now);

        ofClient.To(3).ForEach(message => replica.Step(message, Forwarder));
        Assert.Equal(Forwarder, ofReplica.Bound);
        ofClient.To(0).ForEach(message => replica.Step(message, Client));
        Assert.Equal(Client, ofReplica.Bound);

        // Nor does replaying a message that was sent to this replica.
        ofClient.To(3).Concat(ofClient.To(0)).ToList().ForEach(message => replica.Step(message, Forwarder));
        Assert.Equal(Client, ofReplica.Bound);
    }

    [Fact]
    public void A_client_is_asked_for_its_key_whoever_forwards_its_requests()
    {
        using var cluster = new InMemoryCluster();
        var network = new Recorder();
        var keys = new ReplicaKeys(cluster.Config, new ReplicaId(0), network, cluster.KeysOf(0), new TestEntropy(1),
            new MemoryStore(), new SignatureBudget(cluster.Config.N, cluster.Config.Clients.Count));

        Array.ForEach([Forwarder, Forwarder, Client, Client],
            source => keys.OnKeyTrouble(cluster.Config.Clients[0].Id.Value, source, nowMicros: 0));

        Assert.Equal([Forwarder, Client], network.Answered);
    }

    private sealed class Recorder : INetwork
    {
        private readonly List<(int? To, byte[] Message)> _sent = [];

        public SourceAddress Bound { get; private set; }

        public List<SourceAddress> Answered { get; } = [];

        public List<byte[]> To(int replica) =>
            [.. _sent.Where(s => (s.To ?? replica) == replica).Select(s => s.Message)];

        public void SendToReplica(ReplicaId to, ReadOnlySpan<byte> message) => _sent.Add((to.Value, message.ToArray()));

        public void MulticastToReplicas(ReadOnlySpan<byte> message) => _sent.Add((null, message.ToArray()));

        public void SendToClient(ClientId to, ReadOnlySpan<byte> message) { }

        public void Answer(SourceAddress to, ReadOnlySpan<byte> message) => Answered.Add(to);

        public void BindClient(ClientId client, SourceAddress address) => Bound = address;
    }
}
