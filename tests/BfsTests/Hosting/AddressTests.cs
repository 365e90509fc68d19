using System.Net;
using BfsCore;
using BfsCore.Hosting.Net;
using BfsCore.Net.Calls;
using BfsCore.Net.Datagrams;
using static BfsTests.Hosting.LoopbackPeers;

namespace BfsTests.Hosting;

/// <summary>Names with several addresses, listen addresses, and sources that come and go.</summary>
public sealed class AddressTests : IDisposable
{
    private static readonly IPAddress s_v4 = IPAddress.Loopback, s_v6 = IPAddress.IPv6Loopback;
    private static readonly IPAddress s_silent = IPAddress.Parse("127.0.0.77");

    private readonly LoopbackPeers _peers = new();

    public void Dispose() => _peers.Dispose();

    private static void RequireV6() => Assert.SkipUnless(ReplicaAddresses.CanBind(s_v6), "no IPv6 on loopback");

    private static string NameOf(params IPAddress[] addresses)
    {
        string host = $"{Guid.NewGuid():N}.invalid";
        HostName.Define(host, () => addresses);
        return host;
    }

    private void Change(int id, Func<ReplicaInfo, ReplicaInfo> change) => _peers.Config = _peers.Config with
    {
        Replicas = [.. _peers.Config.Replicas.Select((r, i) => i == id ? change(r) : r)],
    };

    private void Name(int id, params IPAddress[] addresses) => Change(id, r => r with { Host = NameOf(addresses) });

    [Fact]
    public void The_order_alternates_between_ip_versions_whatever_the_resolver_prefers()
    {
        IPAddress[] named = Array.ConvertAll(["fe80::1", "2001:db8::1", "192.0.2.1", "192.0.2.2"], IPAddress.Parse);
        Assert.Equal(["127.0.0.1:9", "192.0.2.1:7", "[2001:db8::1]:7", "192.0.2.2:7", "[fe80::1]:7"],
            ReplicaAddresses.InOrder(named, 7, new IPEndPoint(IPAddress.Any, 9)).Select(e => e.ToString()));
    }

    [Fact]
    public void A_replica_whose_first_address_is_silent_is_reached_at_the_next()
    {
        // Replica 1 has no working address of replica 0, so only replica 0 can find the way.
        ClusterConfig known = _peers.Config;
        Name(0, s_silent);
        UdpTransport b = _peers.Open(1);
        _peers.Config = known;
        Name(1, s_silent, s_v4);
        UdpTransport a = _peers.Open(0);
        NewKey(0, 1, a, b);
        NewKey(1, 1, b, a);
        Assert.True(_peers.Arrives(a, 1, b));
    }

    [Fact]
    public void Replicas_use_ipv6_when_ipv4_is_silent()
    {
        RequireV6();
        Name(0, s_silent, s_v6);
        Name(1, s_v4, s_v6);
        UdpTransport b = _peers.Open(1);
        Name(0, s_v4, s_v6);
        Name(1, s_silent, s_v6);
        UdpTransport a = _peers.Open(0);
        NewKey(0, 1, a, b);
        NewKey(1, 1, b, a);
        Assert.True(_peers.Arrives(a, 1, b));
        Assert.True(_peers.Arrives(b, 0, a));
    }

    [Theory]
    [InlineData("127.0.0.77", "127.0.0.1")]
    [InlineData("::1", "127.0.0.1")]
    [InlineData("127.0.0.1", "127.0.0.77")]
    public async Task Monitors_ask_at_every_address(params string[] addresses)
    {
        UdpTransport replica = _peers.Open(0);
        Name(0, Array.ConvertAll(addresses, IPAddress.Parse));
        Task<MonitorAnswer?> asked =
            MonitorClient.AskAsync(_peers.Config, _peers.Config.Replicas[0], TimeSpan.FromSeconds(30));
        for (; !asked.IsCompleted; await Task.Delay(5))
        {
            replica.Receive(new Answering(_peers.Config, replica));
            replica.Flush();
        }
        Assert.NotNull(await asked);
    }

    [Fact]
    public void A_replica_with_a_foreign_address_needs_a_listen_address()
    {
        // Nothing is sent: the transport is only opened.
        Change(0, r => r with { Host = "192.0.2.77" });
        var error = Assert.Throws<TransportException>(() => _peers.Open(0));
        Assert.Contains("bfs replica listen 0", error.Message, StringComparison.Ordinal);
        var listen = new IPEndPoint(s_v4, FreePort());
        Change(0, r => r with { Listen = listen });
        Assert.Equal(listen, _peers.Open(0).LocalEndPoint);
    }

    [Fact]
    public void Any_number_of_ipv6_sources_can_be_answered()
    {
        var book = new AddressBook();
        SocketAddress first = new IPEndPoint(s_v6, 1).Serialize();
        SourceAddress known = book.Encode(first);
        for (int port = 2; port < 5 * AddressBook.CachedAddresses; port++)
        {
            SocketAddress address = new IPEndPoint(s_v6, port).Serialize();
            SourceAddress source = book.Encode(address);
            Assert.Equal(address, book.Decode(source));
            Assert.NotEqual(known, source);
            if (port == AddressBook.CachedAddresses + 1)
            {
                Assert.Equal(first, book.Decode(known));
            }
        }
        Assert.Null(book.Decode(known));
        Assert.Equal(known, book.Encode(first));
    }

    private sealed class Answering(ClusterConfig config, UdpTransport transport) : IMessageHandler
    {
        public void Receive(ReadOnlySpan<byte> message, SourceAddress source)
        {
            var calls = new CallServer(config, new ReplicaId(0));
            calls.On(Questions.Status, (_, _) => new MonitorAnswer { Id = 0 });
            transport.Answer(source, calls.Answer(message, source));
        }
    }
}
