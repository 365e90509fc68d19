using BfsCore;
using BfsCore.Hosting.Net;
using BfsCore.Messages;

namespace BfsTests.Hosting;

/// <summary>A client seals nothing before the replica has used its key, also if that has nothing to say.</summary>
public sealed class ReturningClientTests : IMessageHandler
{
    private SourceAddress _source;
    private MessageTag _last;

    [Fact]
    public void A_new_session_is_heard_after_one_that_left_nothing_unacknowledged()
    {
        using var peers = new LoopbackPeers();
        UdpTransport replica = peers.Open(0);
        ClientId id = peers.Config.Clients[0].Id;
        for (byte session = 1; session <= 2; session++)
        {
            using var client = UdpTransport.ForClient(peers.Config);
            byte[] secret = [session, .. new byte[15]];
            client.UseSecret(id.Value, 0, chosenHere: true, session, secret);
            Assert.True(Arrives(client, replica, MessageTag.NewKey));
            replica.BindClient(id, _source);
            replica.UseSecret(0, id.Value, chosenHere: false, session, secret);
            Assert.True(Arrives(client, replica, MessageTag.Request));
        }
    }

    /// <summary>A flood from other IPv6 addresses can evict the source of a NEW-KEY before it is handled.</summary>
    [Fact]
    public void A_key_from_a_forgotten_address_is_used_once_the_client_s_address_is_known()
    {
        using var peers = new LoopbackPeers();
        UdpTransport replica = peers.Open(0);
        ClientId id = peers.Config.Clients[0].Id;
        using var client = UdpTransport.ForClient(peers.Config);
        client.UseSecret(id.Value, 0, chosenHere: true, counter: 1, new byte[16]);

        replica.BindClient(id, new SourceAddress((1UL << 63) | 1));
        replica.UseSecret(0, id.Value, chosenHere: false, counter: 1, new byte[16]);

        Assert.True(Arrives(client, replica, MessageTag.NewKey));
        replica.BindClient(id, _source);
        Assert.True(Arrives(client, replica, MessageTag.Request));
    }

    void IMessageHandler.Receive(ReadOnlySpan<byte> message, SourceAddress source) =>
        (_last, _source) = ((MessageTag)message[0], source);

    private bool Arrives(UdpTransport client, UdpTransport replica, MessageTag tag)
    {
        byte[] message = new byte[64];
        MessageHeader.Write(message, tag, 0, message.Length);
        for (long end = Environment.TickCount64 + 30_000; _last != tag && Environment.TickCount64 < end;)
        {
            client.SendToReplica(new ReplicaId(0), message);
            client.Flush();
            replica.Receive(this);
            replica.Flush();
            client.Receive(new ReturningClientTests());
            Thread.Sleep(5);
        }
        return _last == tag;
    }
}
