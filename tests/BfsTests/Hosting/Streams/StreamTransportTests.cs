using BfsCore;
using BfsCore.Hosting;
using BfsCore.Hosting.Net;
using BfsCore.Messages;
using BfsCore.Net.Datagrams;
using BfsTests.Replication;

namespace BfsTests.Hosting;

/// <summary>A client and four replicas, with streams and datagrams together.</summary>
public sealed class StreamTransportTests : IDisposable
{
    private readonly PortRange _ports = new();
    private readonly EventLoop _loop = new();
    private readonly List<Party> _parties = [];

    public void Dispose()
    {
        _parties.ForEach(party => party.Transport.Dispose());
        _loop.Dispose();
        _ports.Dispose();
    }

    [Theory]
    [InlineData(Encryption.Always, 4)]
    [InlineData(Encryption.Always, 2)]
    [InlineData(Encryption.Never, 3)]
    public void Large_requests_reach_replicas_with_and_without_streams(Encryption encryption, int withStreams)
    {
        using InMemoryCluster cluster = new();
        ClusterConfig config = cluster.Config with
        {
            Encryption = encryption,
            Replicas = [.. cluster.Config.Replicas.Select((r, i) => r with { Port = _ports.First + i })],
        };
        Party[] replicas = [.. config.Replicas.Select(r =>
            Add(UdpTransport.ForReplica(config, r.Id), hasStreams: r.Id.Value < withStreams))];
        UdpTransport client = Add(UdpTransport.ForClient(config), hasStreams: true).Transport;
        ClientId id = config.Clients[0].Id;
        SourceAddress address = new AddressBook().Encode(client.LocalEndPoint.Serialize());
        for (int i = 0; i < replicas.Length; i++)
        {
            byte[] secret = [(byte)i, .. new byte[15]];
            client.UseSecret(id.Value, i, chosenHere: true, 1, secret);
            replicas[i].Transport.BindClient(id, address);
            replicas[i].Transport.UseSecret(i, id.Value, chosenHere: false, 1, secret);
        }
        Assert.False(client.CarriesBulk);
        Until(() => Enumerable.Range(0, withStreams).All(i => client.Streams!.To(i) is not null));

        byte[] request = new byte[100_000];
        var random = new Random(1);
        Until(() =>
        {
            random.NextBytes(request.AsSpan(0, Request.HeaderBytes));
            MessageHeader.Write(request, MessageTag.Request, 0, request.Length);
            client.MulticastToReplicas(request);
            return Array.TrueForAll(replicas, replica => replica.Sources.Count > 20)
                && client.CarriesBulk == withStreams >= config.Quorum;
        });

        Assert.All(replicas, replica => Assert.Equal([address], replica.Sources.Distinct()));
        replicas[0].Transport.ForgetSecrets(id.Value);
        Until(() => client.Streams!.To(0) is null);
    }

    private Party Add(UdpTransport transport, bool hasStreams)
    {
        var party = new Party(transport);
        _parties.Add(party);
        _loop.AddReader(transport.Descriptor, () => transport.Receive(party));
        if (hasStreams)
        {
            transport.Join(_loop, party);
        }
        else
        {
            transport.Join(_loop);
        }
        return party;
    }

    private void Until(Func<bool> condition)
    {
        for (long end = Environment.TickCount64 + 60_000; !condition();)
        {
            Assert.True(Environment.TickCount64 < end, "it did not happen");
            _loop.AddTimer(TimeSpan.FromMilliseconds(1), () => { });
            _loop.RunOnce();
        }
    }

    private sealed class Party(UdpTransport transport) : IMessageHandler
    {
        public UdpTransport Transport => transport;

        /// <summary>Of the large messages that have come.</summary>
        public List<SourceAddress> Sources { get; } = [];

        public void Receive(ReadOnlySpan<byte> message, SourceAddress source)
        {
            if (message.Length > UdpSocket.MaxDatagramBytes)
            {
                Sources.Add(source);
            }
        }
    }
}
