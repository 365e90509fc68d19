using BfsCore;
using BfsCore.Hosting.Net;
using BfsCore.Net.Channels;
using static BfsTests.Hosting.LoopbackPeers;

namespace BfsTests.Hosting;

/// <summary>Keys and machines that have been retired have no hold on a channel.</summary>
public sealed class FormerKeyTests : IDisposable
{
    private readonly LoopbackPeers _peers = new();
    private readonly UdpTransport _a, _b;

    public FormerKeyTests()
    {
        (_a, _b) = (_peers.Open(0), _peers.Open(1));
        NewKey(0, 1, _a, _b);
        NewKey(1, 1, _b, _a);
    }

    public void Dispose() => _peers.Dispose();

    /// <summary>Another process with the first keys of replica 1.</summary>
    private UdpTransport WithFirstKeys()
    {
        UdpTransport other = _peers.Open(1, FreePort());
        NewKey(0, 1, null, other);
        NewKey(1, 1, other, null);
        return other;
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_packet_of_another_incarnation_mutes_nobody(bool keyHasChanged)
    {
        if (keyHasChanged)
        {
            NewKey(0, 2, _a, _b);
        }
        Assert.True(_peers.Arrives(_b, 0, _a));
        Assert.True(_peers.Arrives(WithFirstKeys(), 0, _a));
        Assert.True(_peers.Arrives(_b, 0, _a));
        Assert.True(_peers.Arrives(_a, 1, _b));
    }

    [Fact]
    public void A_packet_under_a_former_key_does_not_redirect_the_channel()
    {
        NewKey(0, 2, _a, _b);
        Assert.True(_peers.Arrives(_b, 0, _a));
        UdpTransport other = WithFirstKeys();
        Assert.True(_peers.Arrives(other, 0, _a));
        Assert.False(_peers.Arrives(_a, 1, other, millis: 200));
    }

    [Fact]
    public void Packet_numbers_used_up_under_one_key_are_free_under_the_next()
    {
        var windows = new ReplayWindows();
        windows.Add(new PacketNumber(Incarnation: 7, 10));
        Assert.False(windows.ForNextKey(new PacketNumber(7, 11)).IsNew(new PacketNumber(7, 10)));
        windows.Add(new PacketNumber(7, 1_000_000));
        Assert.True(windows.ForNextKey(new PacketNumber(7, 11)).IsNew(new PacketNumber(7, 12)));
    }

    [Fact]
    public void A_replaced_machine_reads_nothing_and_its_successor_everything()
    {
        Assert.True(_peers.Arrives(_a, 1, _b));
        int port = FreePort();
        UdpTransport successor = _peers.Open(1, port);
        _a.Move(new ReplicaId(1), "127.0.0.1", port);
        NewKey(0, 2, _a, successor);
        Assert.False(_peers.Arrives(_b, 0, _a, millis: 200));
        Assert.False(_peers.Arrives(_a, 1, _b, millis: 200));
        NewKey(1, 2, successor, _a);
        Assert.True(_peers.Arrives(_a, 1, successor));
        Assert.True(_peers.Arrives(successor, 0, _a));
    }
}
