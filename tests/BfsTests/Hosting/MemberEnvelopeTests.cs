using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography;
using BfsCore;
using BfsCore.Hosting.Net;
using BfsCore.Messages;
using BfsCore.Net.Channels;
using static BfsTests.Hosting.LoopbackPeers;

namespace BfsTests.Hosting;

/// <summary>Who gets membership messages in which form.</summary>
public sealed class MemberEnvelopeTests : IDisposable
{
    private static readonly byte[] s_administrator = RandomNumberGenerator.GetBytes(65);

    private readonly LoopbackPeers _peers = new();
    private readonly byte[] _query = new byte[MemberQuery.SizeBytes];

    public MemberEnvelopeTests() => MemberQuery.Write(_query, default);

    public void Dispose() => _peers.Dispose();

    private UdpTransport OpenWithAdministrator()
    {
        _peers.Config = _peers.Config with { Administrator = s_administrator };
        return _peers.Open(0);
    }

    /// <summary>Envelopes travel outside the channels, so no probe finds out whether they fit the path.</summary>
    [Fact]
    public void An_envelope_fits_the_smallest_MTU() => Assert.InRange(MemberEnvelope.SizeBytes, 0, PathMtu.BaseBytes);

    [Fact]
    public void Only_an_unchanged_envelope_of_the_same_cluster_opens()
    {
        using MemberEnvelope own = new(s_administrator), other = new(new byte[65]);
        byte[] first = new byte[MemberEnvelope.SizeBytes], second = new byte[MemberEnvelope.SizeBytes];
        own.Seal(first, _query);
        own.Seal(second, _query);
        Assert.NotEqual(first, second);
        Assert.True(own.TryOpen(first, out ReadOnlySpan<byte> message));
        Assert.Equal(_query, message);
        Assert.False(other.TryOpen(first, out _));
        for (int i = 0; i < first.Length; i++)
        {
            first[i] ^= 1;
            Assert.False(own.TryOpen(first, out _));
            first[i] ^= 1;
        }
    }

    [Fact]
    public void A_plain_query_gets_no_answer()
    {
        UdpTransport replica = OpenWithAdministrator();
        using Socket stranger = Bind();
        stranger.SendTo(_query, new IPEndPoint(IPAddress.Loopback, replica.LocalEndPoint.Port));
        Assert.True(SpinWait.SpinUntil(() => replica.Receive(new Party(replica)), 30_000));
        replica.Flush();
        Assert.False(stranger.Poll(TimeSpan.FromSeconds(0.1), SelectMode.SelectRead));
    }

    [Fact]
    public void A_member_is_told_and_answered_in_envelopes()
    {
        UdpTransport replica = OpenWithAdministrator(), other = _peers.Open(1);
        NewKey(0, 1, replica, other);
        NewKey(1, 1, other, replica);
        var heard = new Party(other);
        other.SendToReplica(new ReplicaId(0), _query);
        replica.SendToReplica(new ReplicaId(1), Party.Member());
        Assert.True(SpinWait.SpinUntil(() =>
        {
            other.Flush();
            replica.Receive(new Party(replica));
            replica.Flush();
            other.Receive(heard);
            return heard.Members >= 2;
        }, 30_000));
    }

    private sealed class Party(UdpTransport transport) : IMessageHandler
    {
        public int Members { get; private set; }

        public static byte[] Member()
        {
            byte[] message = new byte[MemberMessage.MaxBytes];
            return message[..MemberMessage.Write(message, new ReplicaId(0), 0, default, default)];
        }

        public void Receive(ReadOnlySpan<byte> message, SourceAddress source)
        {
            if (MemberMessage.TryParse(message, out _))
            {
                Members++;
            }
            if (MemberQuery.TryParse(message, out _))
            {
                transport.Answer(source, Member());
            }
        }
    }
}
