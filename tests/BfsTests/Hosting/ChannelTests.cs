using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography;
using BfsCore;
using BfsCore.Hosting.Net;
using BfsCore.Messages;
using BfsCore.Net.Channels;
using BfsTests.Replication;

namespace BfsTests.Hosting;

/// <summary>What goes between machines: nothing gets lost for good, and nothing can be read (pitfall 45).</summary>
public sealed class ChannelTests
{
    private static readonly byte[] Secret = [.. Enumerable.Range(1, 16).Select(i => (byte)i)];

    /// <summary>Two replicas, and all that goes from one to the other passes here.</summary>
    private sealed class Pair : IDisposable
    {
        private readonly Socket _beforeA = NewSocket();
        private readonly Socket _beforeB = NewSocket();
        private readonly Random _random = new(1);
        private readonly byte[] _datagram = new byte[65_536];
        private readonly int _portA = LoopbackPeers.FreePort();
        private readonly int _portB = LoopbackPeers.FreePort();

        public Pair(Encryption encryption = Encryption.Always)
        {
            using InMemoryCluster cluster = new();
            ClusterConfig At(params int[] ports) => cluster.Config with
            {
                Encryption = encryption,
                Replicas = [.. cluster.Config.Replicas.Select((r, i) => r with { Port = i < 2 ? ports[i] : 9 + i })],
            };
            A = UdpTransport.ForReplica(At(_portA, PortOf(_beforeB)), new ReplicaId(0), betweenMachines: true);
            B = UdpTransport.ForReplica(At(PortOf(_beforeA), _portB), new ReplicaId(1), betweenMachines: true);
            ChangeKeys(1);
        }

        public UdpTransport A { get; }
        public UdpTransport B { get; }
        public double Loss { get; set; }
        public List<byte[]> Seen { get; } = [];
        public List<byte[]> AtA { get; } = [];
        public List<byte[]> AtB { get; } = [];

        /// <summary>As NEW-KEY messages of both bring it about.</summary>
        public void ChangeKeys(ulong counter)
        {
            byte[] other = [.. Secret.Reverse()];
            other[0] = (byte)counter;
            A.UseSecret(0, 1, chosenHere: true, counter, Secret);
            B.UseSecret(1, 0, chosenHere: false, counter, Secret);
            B.UseSecret(1, 0, chosenHere: true, counter, other);
            A.UseSecret(0, 1, chosenHere: false, counter, other);
        }

        /// <summary>Each gets a plain message in the other's name, before any sealed packet.</summary>
        public void ForgePlainMessages()
        {
            _beforeB.SendTo(Message(64, 1), new IPEndPoint(IPAddress.Loopback, _portA));
            _beforeA.SendTo(Message(64, 2), new IPEndPoint(IPAddress.Loopback, _portB));
            Assert.True(SpinWait.SpinUntil(() =>
            {
                A.Receive(new Inbox(AtA));
                B.Receive(new Inbox(AtB));
                return AtA.Count > 0 && AtB.Count > 0;
            }, millisecondsTimeout: 60_000));
        }

        /// <summary>Lets both work until there is what is wanted, or a minute has passed.</summary>
        public void Run(Func<bool> done)
        {
            for (long end = Environment.TickCount64 + 60_000; !done() && Environment.TickCount64 < end;)
            {
                A.Flush();
                B.Flush();
                Socket.Select(new List<Socket> { _beforeA, _beforeB }, null, null, microSeconds: 1_000);
                Pass(_beforeB, _beforeA, _portB);
                Pass(_beforeA, _beforeB, _portA);
                A.Receive(new Inbox(AtA));
                B.Receive(new Inbox(AtB));
            }
        }

        private void Pass(Socket from, Socket by, int port)
        {
            while (from.Poll(0, SelectMode.SelectRead))
            {
                int length = from.Receive(_datagram);
                Seen.Add(_datagram[..length]);
                if (_random.NextDouble() >= Loss)
                {
                    by.SendTo(_datagram.AsSpan(0, length), new IPEndPoint(IPAddress.Loopback, port));
                }
            }
        }

        public void Dispose()
        {
            A.Dispose();
            B.Dispose();
            _beforeA.Dispose();
            _beforeB.Dispose();
        }

        private static Socket NewSocket()
        {
            Socket socket = LoopbackPeers.Bind();
            socket.ReceiveBufferSize = 4 << 20;
            return socket;
        }

        private static int PortOf(Socket socket) => ((IPEndPoint)socket.LocalEndPoint!).Port;
    }

    private sealed class Inbox(List<byte[]> messages) : IMessageHandler
    {
        public void Receive(ReadOnlySpan<byte> message, SourceAddress source) => messages.Add(message.ToArray());
    }

    /// <summary>All different, and none like a part of another.</summary>
    private static byte[] Message(int bytes, int seed, MessageTag tag = MessageTag.PrePrepare)
    {
        byte[] message = new byte[bytes];
        new Random(seed).NextBytes(message);
        MessageHeader.Write(message, tag, 0, bytes);
        return message;
    }

    [Theory]
    [InlineData(0, Encryption.Always)]
    [InlineData(0.01, Encryption.Auto)]
    [InlineData(0.2, Encryption.Always)]
    [InlineData(0.2, Encryption.Never)]
    [Trait("Category", "Slow")]
    public void Messages_of_every_size_arrive_despite_loss(double loss, Encryption encryption)
    {
        using var pair = new Pair(encryption) { Loss = loss };
        int[] sizes = [64, 96, 1_200, 1_300, 1_301, 2_048, 2_049, 9_000, 62_000, 300_000];
        byte[][] sent = [.. Enumerable.Range(0, 20).SelectMany(i => sizes.Select(s => Message(s, (i * 100_000) + s)))];
        foreach (byte[] message in sent)
        {
            pair.A.SendToReplica(new ReplicaId(1), message);
        }
        pair.Run(() => pair.AtB.Count >= sent.Length
            && pair.AtB.Select(m => Convert.ToHexString(m[^16..])).Distinct().Count() == sent.Length);
        static string Hash(byte[] message) => Convert.ToHexString(SHA256.HashData(message));
        Assert.Equal(sent.Select(Hash).Order(), pair.AtB.Select(Hash).Distinct().Order());
        Assert.True(loss == 0 || pair.A.Links[1].SentAgain > 0);
        Assert.All(pair.Seen, datagram => Assert.True(datagram.Length <= 1_400));
        Assert.Equal(encryption == Encryption.Never, pair.Seen.Exists(datagram => sent.Any(message =>
            datagram.AsSpan().IndexOf(message.AsSpan(message.Length - 16)) >= 0)));
    }

    [Fact]
    public void Keys_may_change_while_messages_are_in_flight()
    {
        using var pair = new Pair { Loss = 0.05 };
        for (int i = 0; i < 50; i++)
        {
            pair.A.SendToReplica(new ReplicaId(1), Message(20_000, i));
            int there = i;
            pair.Run(() => pair.AtB.Count >= there);
            pair.ChangeKeys((ulong)i + 2);
        }
        pair.Run(() => pair.AtB.Count >= 50);
        Assert.Equal(50, pair.AtB.Count);
    }

    /// <summary>Plain datagrams are readable, and do not pass an MTU black hole.</summary>
    [Theory]
    [InlineData(Encryption.Never)]
    [InlineData(Encryption.Auto)]
    public void A_peer_that_sends_plaintext_still_gets_sealed_packets(Encryption encryption)
    {
        using var pair = new Pair(encryption);
        pair.ForgePlainMessages();

        pair.A.SendToReplica(new ReplicaId(1), Message(9_000, 3));
        pair.B.SendToReplica(new ReplicaId(0), Message(9_000, 4));
        pair.Run(() => pair.AtA.Count > 1 && pair.AtB.Count > 1);
        Assert.Equal((9_000, 9_000), (pair.AtA[^1].Length, pair.AtB[^1].Length));
        Assert.All(pair.Seen, datagram => Assert.True(SealedPacket.Is(datagram)));
    }

    /// <summary>Whoever sees datagrams may repeat and change them: nobody takes them for new ones.</summary>
    [Theory]
    [InlineData(Encryption.Always)]
    [InlineData(Encryption.Never)]
    public void Replayed_or_modified_packets_are_dropped(Encryption encryption)
    {
        using var pair = new Pair(encryption);
        pair.A.SendToReplica(new ReplicaId(1), Message(500, 1));
        pair.Run(() => pair.AtB.Count > 0);
        using var other = new Socket(AddressFamily.InterNetwork, SocketType.Dgram, ProtocolType.Udp);
        foreach (byte[] datagram in pair.Seen.ToArray())
        {
            // With another tag it would be no sealed packet, and for the engine to refuse.
            for (int at = 4; at < datagram.Length; at += 7)
            {
                other.SendTo(datagram, pair.B.LocalEndPoint);
                datagram[at] ^= 1;
                other.SendTo(datagram, pair.B.LocalEndPoint);
                datagram[at] ^= 1;
            }
            pair.B.Receive(new Inbox(pair.AtB));
        }
        pair.A.SendToReplica(new ReplicaId(1), Message(600, 2));
        pair.Run(() => pair.AtB.Count > 1);
        Assert.Equal([500, 600], pair.AtB.Select(m => m.Length));
    }
}
