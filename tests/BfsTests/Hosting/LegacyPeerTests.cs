using System.Runtime.CompilerServices;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Hosting.Net;
using BfsCore.Messages;

namespace BfsTests.Hosting;

/// <summary>A replica pings a client that it takes for release 1.0.0, which cannot seal before such a packet.</summary>
public sealed class LegacyPeerTests : IMessageHandler, IDisposable
{
    private readonly LoopbackPeers _peers = new();
    private readonly UdpTransport _replica;
    private readonly ClientId _id;
    private SourceAddress _source;
    private MessageTag _last;

    public LegacyPeerTests()
    {
        _peers.Config = _peers.Config with { Encryption = Encryption.Auto };
        _replica = UdpTransport.ForReplica(_peers.Config, new ReplicaId(0), betweenMachines: true);
        _id = _peers.Config.Clients[0].Id;
    }

    private Channel ToClient => _replica.Channels!.To(_id.Value)!;

    private bool HasGivenUp => ToClient.IsUnresponsive && _replica.Channels!.NextDeadlineMicros == long.MaxValue;

    public void Dispose()
    {
        _replica.Dispose();
        _peers.Dispose();
    }

    [Fact]
    [Trait("Category", "Slow")]
    public void A_client_whose_pings_were_all_lost_returns_to_sealed_packets_with_its_next_key()
    {
        using var client = NewTransport(_peers.Config, id: null, betweenMachines: true);
        NewKey(client, counter: 1);
        client.Channels!.OnPlain(Message(MessageTag.Reply), client.AddressOf(new ReplicaId(0)));
        client.SendToReplica(new ReplicaId(0), Message(MessageTag.Request));
        Receive(client, _replica, MessageTag.Request);

        client.CutLinks(from: 1, to: 0);
        Run(client, () => HasGivenUp);
        client.CutLinks(from: 0, to: 0);
        Assert.Equal((false, false), (Seals(client, 0), Seals(_replica, _id.Value)));

        NewKey(client, counter: 2);
        Run(client, () => ToClient.IsEstablished);
        Assert.Equal((true, true), (Seals(client, 0), Seals(_replica, _id.Value)));
    }

    [Fact]
    [Trait("Category", "Slow")]
    public void An_old_client_gets_a_few_pings_and_its_upgraded_successor_gets_sealed_packets()
    {
        using var old = UdpTransport.ForClient(_peers.Config);
        NewKey(old, counter: 1);
        old.SendToReplica(new ReplicaId(0), Message(MessageTag.Request));
        Receive(old, _replica, MessageTag.Request);

        Run(old, () => HasGivenUp);
        Assert.InRange(ToClient.Report.Sent, 1, 8);
        Assert.Equal((0, default), (ToClient.Report.SentAgain, ToClient.StateAt(WaitSet.ClockMicros)));
        _replica.SendToClient(_id, Message(MessageTag.Reply));
        Receive(_replica, old, MessageTag.Reply);

        using var upgraded = NewTransport(_peers.Config, id: null, betweenMachines: true);
        NewKey(upgraded, counter: 2);
        Run(upgraded, () => ToClient.IsEstablished);
        Assert.Equal((true, true), (Seals(upgraded, 0), Seals(_replica, _id.Value)));
    }

    void IMessageHandler.Receive(ReadOnlySpan<byte> message, SourceAddress source) =>
        (_last, _source) = ((MessageTag)message[0], source);

    /// <summary>A client on loopback would otherwise have no channels.</summary>
    [UnsafeAccessor(UnsafeAccessorKind.Constructor)]
    private static extern UdpTransport NewTransport(ClusterConfig config, ReplicaId? id, bool betweenMachines);

    private static byte[] Message(MessageTag tag)
    {
        byte[] message = new byte[64];
        MessageHeader.Write(message, tag, 0, message.Length);
        return message;
    }

    private static bool Seals(UdpTransport from, int to) => from.Channels!.Send(to, Message(MessageTag.Prepare));

    /// <summary>The replica does not flush, so it has sent no ping for this key yet.</summary>
    private void NewKey(UdpTransport client, byte counter)
    {
        byte[] secret = [counter, .. new byte[15]];
        client.UseSecret(_id.Value, 0, chosenHere: true, counter, secret);
        client.SendToReplica(new ReplicaId(0), Message(MessageTag.NewKey));
        Receive(client, _replica, MessageTag.NewKey);
        _replica.BindClient(_id, _source);
        _replica.UseSecret(0, _id.Value, chosenHere: false, counter, secret);
    }

    private void Receive(UdpTransport from, UdpTransport to, MessageTag tag)
    {
        _last = default;
        from.Flush();
        Assert.True(SpinWait.SpinUntil(() => to.Receive(this) && _last == tag, millisecondsTimeout: 30_000));
    }

    private void Run(UdpTransport client, Func<bool> done) => Assert.True(SpinWait.SpinUntil(() =>
    {
        _replica.Flush();
        client.Receive(this);
        client.Flush();
        _replica.Receive(this);
        return done();
    }, millisecondsTimeout: 30_000));
}
