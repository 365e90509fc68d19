using System.Net;
using System.Net.Sockets;
using BfsCore;
using BfsCore.Hosting.Net;
using BfsCore.Messages;
using BfsCore.Model;
using BfsCore.Net.Datagrams;

namespace BfsTests.Hosting;

/// <summary>Messages with 1 MiB of file data, in datagrams.</summary>
public sealed class BulkMessageTests
{
    [Fact]
    public void The_largest_message_passes_a_sealed_channel()
    {
        using var peers = new LoopbackPeers();
        UdpTransport a = peers.Open(0), b = peers.Open(1);
        LoopbackPeers.NewKey(0, counter: 1, a, b);
        LoopbackPeers.NewKey(1, counter: 1, b, a);
        Assert.True(peers.Arrives(a, 1, b));
        byte[] message = Largest();
        var inbox = new Inbox();

        for (long end = Environment.TickCount64 + 60_000; inbox.Large is null && Environment.TickCount64 < end;)
        {
            a.SendToReplica(new ReplicaId(1), message);
            a.Flush();
            b.Receive(inbox);
            b.Flush();
            a.Receive(new Inbox());
        }

        Assert.Equal(message, inbox.Large);
    }

    [Fact]
    public void Plain_retransmissions_complete_each_other_in_a_small_socket_buffer()
    {
        using var sending = new UdpSocket(new IPEndPoint(IPAddress.Loopback, 0));
        using Socket receiving = LoopbackPeers.Bind();
        receiving.ReceiveBufferSize = 200_000;
        var sender = new PlainSender(sending, [], multicast: null, UdpSocket.MaxDatagramBytes, isClient: true);
        var reassembler = new Reassembler();
        byte[] message = Largest(), datagram = new byte[UdpSocket.MaxDatagramBytes], whole = [];

        int attempts = 0;
        for (; whole.Length == 0 && attempts < 20; attempts++)
        {
            // Each attempt is signed again.
            message[^1] = (byte)attempts;
            sender.Send(receiving.LocalEndPoint!.Serialize(), message);
            sending.Flush();
            while (whole.Length == 0 && receiving.Poll(TimeSpan.FromMilliseconds(20), SelectMode.SelectRead))
            {
                whole = reassembler.Add(datagram.AsSpan(0, receiving.Receive(datagram)), default).ToArray();
            }
        }

        Assert.InRange(attempts, 2, 19);
        Assert.Equal(message[..^1], whole[..^1]);
    }

    private static byte[] Largest()
    {
        byte[] message = new byte[BulkLimits.MaxMessageBytes];
        new Random(1).NextBytes(message);
        MessageHeader.Write(message, MessageTag.Batch, 0, message.Length);
        return message;
    }

    private sealed class Inbox : IMessageHandler
    {
        public byte[]? Large { get; private set; }

        public void Receive(ReadOnlySpan<byte> message, SourceAddress source)
        {
            if (message.Length > UdpSocket.MaxDatagramBytes)
            {
                Large = message.ToArray();
            }
        }
    }
}
