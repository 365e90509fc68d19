using System.Net;
using System.Net.Sockets;
using BfsCore;
using BfsCore.Hosting.Net;
using BfsCore.Net.Calls;
using BfsCore.Net.Datagrams;
using static BfsTests.Hosting.LoopbackPeers;

namespace BfsTests.Hosting;

/// <summary>A replica whose name does not resolve is unreachable, nothing more. No test asks a name server.</summary>
public sealed class HostNameTests : IDisposable
{
    private readonly LoopbackPeers _peers = new();

    public void Dispose() => _peers.Dispose();

    private static IPAddress[] Unknown() => throw new SocketException((int)SocketError.HostNotFound);

    private string Name(int replica, Func<IPAddress[]> resolve)
    {
        string host = $"{Guid.NewGuid():N}.invalid";
        HostName.Define(host, resolve);
        _peers.Config = _peers.Config with
        {
            Replicas = [.. _peers.Config.Replicas.Select((r, i) => i == replica ? r with { Host = host } : r)],
        };
        return host;
    }

    private (UdpTransport A, UdpTransport B) OpenBoth()
    {
        UdpTransport a = _peers.Open(0), b = _peers.Open(1);
        NewKey(0, 1, a, b);
        NewKey(1, 1, b, a);
        return (a, b);
    }

    [Fact]
    public async Task Replicas_clients_and_monitors_start_without_one_name()
    {
        Name(3, Unknown);
        (UdpTransport a, UdpTransport b) = OpenBoth();
        Assert.True(_peers.Arrives(a, 1, b));
        using var client = UdpTransport.ForClient(_peers.Config);
        Assert.Equal(a.AddressOf(new ReplicaId(1)), client.AddressOf(new ReplicaId(1)));
        Assert.Equal(default, client.AddressOf(new ReplicaId(3)));
        Assert.Null(await MonitorClient.AskAsync(_peers.Config, _peers.Config.Replicas[3], TimeSpan.FromSeconds(1)));
    }

    [Fact]
    public void A_replica_is_found_when_its_name_returns()
    {
        bool returned = false;
        UdpTransport b = _peers.Open(1);
        Name(1, () => Volatile.Read(ref returned) ? [IPAddress.Loopback] : Unknown());
        UdpTransport a = _peers.Open(0);
        NewKey(0, 1, a, b);
        NewKey(1, 1, b, a);
        Assert.False(_peers.Arrives(a, 1, b, millis: 100));
        Volatile.Write(ref returned, true);
        Assert.True(_peers.Arrives(a, 1, b));
    }

    [Fact]
    public void A_replica_starts_without_its_own_name()
    {
        UdpTransport b = _peers.Open(1);
        Name(0, Unknown);
        UdpTransport a = _peers.Open(0);
        NewKey(0, 1, a, b);
        NewKey(1, 1, b, a);
        Assert.True(_peers.Arrives(b, 0, a));
    }

    [Fact]
    public void A_resolver_that_hangs_blocks_neither_the_start_nor_the_traffic()
    {
        var release = new TaskCompletionSource();
        int lookups = 0;
        Name(3, () =>
        {
            Interlocked.Increment(ref lookups);
            release.Task.Wait();
            return Unknown();
        });
        try
        {
            (UdpTransport a, UdpTransport b) = OpenBoth();
            Assert.True(_peers.Arrives(a, 1, b));
            Assert.InRange(lookups, 0, 1);
        }
        finally
        {
            release.SetResult();
        }
    }

    [Fact]
    public async Task A_name_that_vanishes_keeps_its_last_address()
    {
        int lookups = 0;
        var name = HostName.Of(Name(3, () => lookups++ == 0 ? [IPAddress.Loopback] : Unknown()));
        await name.LookUp();
        await name.LookUp();
        Assert.Equal([IPAddress.Loopback], await name.FindAsync());
    }

    /// <summary>A replica that started without channels would not understand those that use them.</summary>
    [Fact]
    public async Task The_use_of_channels_does_not_depend_on_the_resolver()
    {
        bool returned = false;
        _peers.Config = _peers.Config with { Encryption = Encryption.Auto };
        Name(2, () => [IPAddress.Loopback]);
        var name = HostName.Of(Name(3, () => Volatile.Read(ref returned) ? [IPAddress.Loopback] : Unknown()));
        UdpTransport a = _peers.Open(0);
        Volatile.Write(ref returned, true);
        while (name.Addresses.Length == 0)
        {
            await name.LookUp();
        }
        UdpTransport b = _peers.Open(1);
        NewKey(0, 1, a, b);
        NewKey(1, 1, b, a);
        Assert.True(_peers.Arrives(b, 0, a));
        Assert.True(b.LinkTo(new ReplicaId(0)).Sent > 0);
    }

    [Fact]
    public void A_cluster_without_any_known_name_is_reported()
    {
        string[] hosts = [.. Enumerable.Range(0, 4).Select(i => Name(i, Unknown))];
        var error = Assert.Throws<TransportException>(() => UdpTransport.ForClient(_peers.Config));
        Assert.Contains(hosts[3], error.Message, StringComparison.Ordinal);
    }
}
