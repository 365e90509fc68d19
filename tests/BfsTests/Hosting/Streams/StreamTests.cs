using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using BfsCore;
using BfsCore.Messages;
using BfsCore.Model;
using BfsCore.Net.Channels;
using BfsCore.Net.Streams;
using BfsCore.Platform;
using BfsTests.Replication;

namespace BfsTests.Hosting;

/// <summary>Streams to replica 0, through a proxy that plays the network.</summary>
public sealed class StreamTests : IDisposable
{
    private const int Large = 100_000;

    private static readonly ClusterConfig Config = NewConfig();
    private static readonly int ClientId = Config.Clients[0].Id.Value;

    private readonly PortRange _ports = new();
    private readonly List<StreamEnd> _ends = [];
    private readonly List<IDisposable> _owned = [];
    private readonly TcpProxy _proxy;
    private int _messages;

    public StreamTests() => _owned.Add(_proxy = new TcpProxy(At(1), At(0)));

    public void Dispose()
    {
        _ends.ForEach(end => end.Dispose());
        _owned.ForEach(owned => owned.Dispose());
        _ports.Dispose();
    }

    [Theory]
    [InlineData(Encryption.Always, false, false)]
    [InlineData(Encryption.Never, false, true)]
    [InlineData(Encryption.Never, true, true)]
    public void Messages_of_all_sizes_pass_in_order_and_encryption_hides_them(Encryption encryption, bool onOneMachine,
        bool isReadable)
    {
        (StreamEnd client, StreamEnd replica) = Connected(Config with { Encryption = encryption }, onOneMachine);
        const int Segment = RecordHeader.SegmentBytes;
        int[] sizes = [Large, 100, Segment, Segment + 1, BulkLimits.MaxMessageBytes];
        byte[][] requests = [.. sizes.Select(size => Message(size))];
        byte[] reply = Message(Large, MessageTag.Reply);

        Assert.All(requests, request => Assert.True(client.TrySend(replica, request)));
        Assert.True(replica.TrySend(client, reply));
        Until(() => replica.Received.Count == sizes.Length && client.Received.Count == 1);

        Assert.True(requests.Zip(replica.Received).All(pair => pair.First.AsSpan().SequenceEqual(pair.Second)));
        Assert.Equal(reply, client.Received[0]);
        Assert.Equal(isReadable, _proxy.Recorded.AsSpan().IndexOf(requests[0].AsSpan(1_000, 32)) >= 0);
    }

    [Fact]
    public void Votes_and_reads_never_wait_in_a_stream()
    {
        (StreamEnd client, StreamEnd replica) = Connected();
        Assert.False(client.TrySend(replica, Message(100)));
        Assert.True(client.TrySend(replica, Message(Large)));
        Assert.True(replica.TrySend(client, Message(Large, MessageTag.Reply)));

        Assert.False(client.TrySend(replica, Message(100, kind: RequestKind.ReadOnly)));
        Assert.False(client.TrySend(replica, Message(100, MessageTag.NewKey)));
        Assert.False(replica.TrySend(client, Message(100, MessageTag.Reply)));
        Assert.All([MessageTag.PrePrepare, MessageTag.ViewChange, MessageTag.NewView, MessageTag.StatusPending],
            tag => Assert.False(replica.TrySend(client, Message(Large, tag))));
    }

    [Theory]
    [InlineData(Encryption.Always, 10)]
    [InlineData(Encryption.Always, Large / 2)]
    [InlineData(Encryption.Never, Large / 2)]
    public void A_damaged_record_is_not_delivered_and_goes_in_datagrams(Encryption encryption, int at)
    {
        (StreamEnd client, StreamEnd replica) = Connected(Config with { Encryption = encryption });
        byte[] message = Message(Large);

        _proxy.Damage(at);
        Assert.True(client.TrySend(replica, message));
        Until(() => client.InDatagrams.Count > 0);

        Assert.Equal([message], client.InDatagrams);
        Assert.Empty(replica.Received);
        Passes(client, replica);
    }

    [Fact]
    public void A_black_hole_is_noticed_and_the_stream_comes_back()
    {
        (StreamEnd client, StreamEnd replica) = Connected();
        byte[][] messages = [Message(Large), Message(100)];

        client.Link = default;
        _proxy.Swallows = true;
        Assert.All(messages, message => Assert.True(client.TrySend(replica, message)));
        Until(() => client.InDatagrams.Count > 0);

        Assert.Equal(messages, client.InDatagrams);
        Assert.False(client.TrySend(replica, Message(Large)));
        _proxy.Swallows = false;
        Passes(client, replica);
    }

    [Fact]
    public void A_slow_channel_defers_a_new_stream_but_not_one_that_is_in_use()
    {
        (StreamEnd client, StreamEnd replica) = Connected();
        client.IsSlow = true;
        Assert.False(client.TrySend(replica, Message(Large)));

        client.IsSlow = false;
        Assert.True(client.TrySend(replica, Message(Large)));
        client.IsSlow = true;
        Assert.True(client.TrySend(replica, Message(Large)));
    }

    [Theory]
    [InlineData(MessageTag.Request, false)]
    [InlineData(MessageTag.Batch, false)]
    [InlineData(MessageTag.Relay, false)]
    [InlineData(MessageTag.Data, true)]
    internal void Repairs_stay_in_a_slow_channel_although_the_stream_is_in_use(MessageTag tag, bool isStreamed)
    {
        StreamEnd receiver = End(0, At(0)), sender = End(1, At(2));
        sender.Remote = At(0);
        NewKey(receiver, sender, 1);
        NewKey(sender, receiver, 2);
        Until(() => sender.IsOpenTo(receiver));
        Assert.True(sender.TrySend(receiver, Message(Large, tag)));

        sender.IsSlow = true;
        Assert.Equal(isStreamed, sender.TrySend(receiver, Message(Large, tag)));
    }

    [Fact]
    public void A_slow_channel_defers_a_stream_for_half_a_minute_at_most()
    {
        StreamEnd host = End(ClientId, null), replica = End(0, host.Remote = At(0));
        host.IsSlow = true;
        replica.Streams.UseSecret(0, ClientId, chosenHere: false, 1, Secret(1));
        var peer = new StreamPeer(new StreamKeys(ClientId, 0), host,
            new StreamSettings(RecordProtection.Encrypted, ToleranceMicros: 0, Changed: () => { }));
        try
        {
            peer.UseSecret(chosenHere: true, 1, Secret(1), nowMicros: 0);
            Until(() =>
            {
                peer.Maintain(mayAccept: true, WaitSet.ClockMicros);
                return peer.Connection is { IsOpen: true };
            });
            long now = WaitSet.ClockMicros;

            Assert.False(peer.IsUsable(now));
            Assert.False(peer.IsUsable(now + 29_000_000));
            Assert.True(peer.IsUsable(now + 30_000_000));
        }
        finally
        {
            peer.Close();
        }
    }

    [Fact]
    public void A_stream_opens_once_the_port_is_free_and_again_after_a_cut()
    {
        using var squatter = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        squatter.Bind(At(2));
        squatter.Listen();
        StreamEnd client = End(ClientId, null), replica = End(0, At(2));
        client.Remote = At(2);
        NewKey(client, replica, 1);
        client.Step();

        Assert.Contains($"TCP port {At(2).Port}", replica.Streams.Problem, StringComparison.Ordinal);
        Assert.False(client.TrySend(replica, Message(Large)));
        squatter.Dispose();
        Passes(client, replica);

        replica.IsCut = true;
        replica.Streams.Review();
        Until(() => !client.IsOpenTo(replica));
        replica.IsCut = false;
        Passes(client, replica);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public void Replicas_have_a_stream_if_either_can_connect(int connecting)
    {
        StreamEnd[] replicas = [End(0, At(0)), End(1, At(2))];
        replicas[connecting].Remote = At(connecting == 0 ? 2 : 0);
        NewKey(replicas[0], replicas[1], 1);
        NewKey(replicas[1], replicas[0], 2);

        Passes(replicas[0], replicas[1]);
        NewKey(replicas[0], replicas[1], 3);
        Passes(replicas[1], replicas[0]);
    }

    [Fact]
    public void A_recorded_stream_cannot_be_replayed()
    {
        (StreamEnd client, StreamEnd replica) = Connected();
        Passes(client, replica);
        StreamConnection? before = replica.Streams.To(ClientId);

        Socket replayer = Stranger();
        replayer.Send(_proxy.Recorded.AsSpan(0, 1_000));
        Until(() => IsClosed(replayer));

        Assert.Single(replica.Received);
        Assert.Same(before, replica.Streams.To(ClientId));
    }

    [Fact]
    public void A_stream_follows_a_change_of_keys_and_drops_what_has_the_old_ones()
    {
        (StreamEnd client, StreamEnd replica) = Connected();
        byte[] message = Message(Large);
        Assert.True(client.TrySend(replica, message));
        Until(() => _proxy.Recorded.Length > Large, client);

        // The request is retransmitted, and overtakes the NEW-KEY.
        NewKey(client, null, 2);
        message[^1] ^= 1;
        Assert.True(client.TrySend(replica, message));
        Until(() => _proxy.Recorded.Length > 2 * Large, client);
        replica.Streams.UseSecret(0, ClientId, chosenHere: false, 2, Secret(2));
        Until(() => replica.Received.Count > 0);

        Assert.Equal([message], replica.Received);
        Assert.Equal(1, _proxy.Connections);
    }

    [Fact]
    public void A_hello_under_an_expired_key_does_not_hold_up_the_next_key()
    {
        StreamEnd host = End(ClientId, null);
        _ = End(0, host.Remote = At(0));
        var peer = new StreamPeer(new StreamKeys(ClientId, 0), host,
            new StreamSettings(RecordProtection.Encrypted, ToleranceMicros: 0, Changed: () => { }));
        peer.UseSecret(chosenHere: true, 1, Secret(1), nowMicros: 0);
        peer.Maintain(mayAccept: true, nowMicros: 0);
        StreamConnection? unanswered = peer.Connection;

        peer.UseSecret(chosenHere: true, 2, Secret(2), nowMicros: 1);
        peer.Maintain(mayAccept: true, nowMicros: 1);
        StreamConnection? next = peer.Connection;
        peer.Close();

        Assert.NotNull(next);
        Assert.NotSame(unanswered, next);
    }

    [Fact]
    public void An_idle_client_stops_connecting_until_it_sends_again()
    {
        StreamEnd host = End(ClientId, null);
        _ = End(0, host.Remote = At(0));
        var peer = new StreamPeer(new StreamKeys(ClientId, 0), host,
            new StreamSettings(RecordProtection.Encrypted, ToleranceMicros: 0, Changed: () => { }));
        peer.UseSecret(chosenHere: true, 1, Secret(1), nowMicros: 0);
        int second = 0;

        Assert.InRange(AttemptsWithin(seconds: 60), 2, 10);
        Assert.Equal(0, AttemptsWithin(seconds: 60));
        peer.OnTraffic();
        Assert.Equal(1, AttemptsWithin(seconds: 60));

        int AttemptsWithin(int seconds)
        {
            HashSet<StreamConnection?> attempts = [null];
            for (int end = second + seconds; second < end; second++)
            {
                peer.Maintain(mayAccept: true, second * 1_000_000L);
                attempts.Add(peer.Connection);
            }
            return attempts.Count - 1;
        }
    }

    [Fact]
    public void A_former_key_expires()
    {
        var keys = new StreamKeys(0, 1);
        keys.Use(chosenHere: true, 1, Secret(1), nowMicros: 0);
        keys.Use(chosenHere: true, 2, Secret(2), nowMicros: 100);
        keys.Use(chosenHere: false, 3, Secret(3), nowMicros: 100);

        Assert.NotNull(keys.Opening(1, StreamKeys.GraceMicros));
        Assert.Null(keys.Opening(1, StreamKeys.GraceMicros + 100));
        Assert.NotNull(keys.Opening(2, long.MaxValue - 1));
        Assert.Null(keys.Opening(3, 100));
        Assert.Equal(3u, keys.Sealing!.Id);
    }

    [Fact]
    public void A_revoked_client_loses_its_stream_and_its_successor_gets_one()
    {
        (StreamEnd revoked, StreamEnd replica) = Connected();
        Assert.True(revoked.TrySend(replica, Message(Large)));
        Until(() => _proxy.Recorded.Length > Large, revoked);

        replica.Streams.Forget(ClientId);
        // The successor's counters start again.
        StreamEnd successor = End(ClientId, null);
        successor.Streams.UseSecret(ClientId, 0, chosenHere: true, 1, Secret(9));
        replica.Streams.UseSecret(0, ClientId, chosenHere: false, 1, Secret(9));
        Until(() => _proxy.Connections > 2);

        Assert.False(revoked.IsOpenTo(replica) || replica.IsOpenTo(revoked));
        Assert.Empty(replica.Received);
        successor.Remote = At(0);
        Passes(successor, replica);
    }

    [Fact]
    public void Strangers_have_a_bounded_number_of_places_and_keep_no_member_out()
    {
        StreamEnd client = End(ClientId, null), replica = End(0, At(0));
        Socket[] strangers = [.. Enumerable.Range(0, StreamListener.MaxStrangers + 10).Select(_ => Stranger())];
        Until(() => strangers.Take(10).All(IsClosed));
        strangers[^1].Send(new byte[StreamHandshake.SizeBytes]);

        client.Remote = At(0);
        NewKey(client, replica, 1);
        Passes(client, replica);
    }

    [Fact]
    public void An_engine_that_takes_nothing_bounds_memory_on_both_sides_and_keeps_its_stream()
    {
        (StreamEnd client, StreamEnd replica) = Connected(direct: true);
        client.Link = default;
        for (int i = 0; i < 40; i++)
        {
            Assert.True(client.TrySend(replica, Message(1 << 20)));
        }
        StreamConnection stream = client.Streams.To(0)!;
        Until(() => stream.ArrivedBytes == StreamOutbox.CreditBytes, client);
        long end = Environment.TickCount64 + 2_000;
        Until(() => Environment.TickCount64 > end, client);

        Assert.Equal(StreamOutbox.CreditBytes, stream.ArrivedBytes);
        Assert.True(stream.StateAt(0).BacklogBytes > 0);
        Assert.Equal(0, stream.MicrosSinceDelivery(slot: 0, 0));
        Until(() => !stream.HasUnhandled);
        Assert.Equal(32, replica.Received.Count);
        Assert.Empty(client.InDatagrams);
    }

    [Theory]
    [InlineData("credit")]
    [InlineData("acknowledgment")]
    [InlineData("length")]
    public void A_member_that_breaks_the_rules_loses_its_stream(string rule)
    {
        StreamEnd replica = End(0, At(0));
        var keys = new StreamKeys(ClientId, 0);
        keys.Use(chosenHere: true, 1, Secret(1), 0);
        replica.Streams.UseSecret(0, ClientId, chosenHere: false, 1, Secret(1));
        using var liar = new RecordSocket(AddressFamily.InterNetwork, keys);
        liar.Connect(At(0));
        Until(() => replica.Streams.To(ClientId) is not null);
        StreamConnection stream = replica.Streams.To(ClientId)!;
        byte[] message = new byte[rule == "length" ? BulkLimits.MaxMessageBytes + 1 : 1 << 20];

        // The engine takes nothing meanwhile.
        _ = Record.Exception(() =>
        {
            for (int i = 0; i < (rule == "credit" ? 9 : 1); i++)
            {
                liar.Write(keys.Sealing!, RecordProtection.None,
                    new StreamAck(rule == "acknowledgment" ? 1u : 0, 0, 0), message);
            }
        });

        Assert.True(SpinWait.SpinUntil(() => stream.IsClosed, 60_000));
    }

    [Fact]
    public void A_long_path_is_streamed_only_after_datagrams_have_shown_little_loss()
    {
        (StreamEnd client, StreamEnd replica) = Connected();

        client.Link = new LinkReport(Sent: 10_000, SentAgain: 100, 0) { LeastRoundTripMicros = 20_000 };
        Assert.False(client.TrySend(replica, Message(Large)));
        client.Link = client.Link with { Sent = 40_000 };
        Assert.True(client.TrySend(replica, Message(Large)));
    }

    [Fact]
    public async Task The_probe_tells_a_replica_from_a_closed_port_and_from_another_replica()
    {
        _ = End(0, At(0));
        var timeout = TimeSpan.FromSeconds(30);

        Assert.Equal(StreamPath.Open, await StreamProbe.RunAsync(At(0), new ReplicaId(0), timeout));
        Assert.Equal(StreamPath.Closed, await StreamProbe.RunAsync(At(0), new ReplicaId(1), timeout));
        Assert.Equal(StreamPath.Closed, await StreamProbe.RunAsync(At(2), new ReplicaId(0), timeout));
    }

    [Fact]
    public async Task The_probe_needs_more_than_the_greeting()
    {
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        Task<StreamPath> probe =
            StreamProbe.RunAsync((IPEndPoint)listener.LocalEndpoint, default, TimeSpan.FromSeconds(30));
        using Socket peer = await listener.AcceptSocketAsync();
        byte[] onePacket = new byte[1_400];
        StreamHandshake.WriteGreeting(onePacket, 0);
        await peer.SendAsync(onePacket);
        peer.Shutdown(SocketShutdown.Send);

        Assert.Equal(StreamPath.Stalled, await probe);
    }

    private static ClusterConfig NewConfig()
    {
        using InMemoryCluster cluster = new();
        return cluster.Config with { Encryption = Encryption.Always };
    }

    private static byte[] Secret(int seed) => [(byte)seed, .. new byte[15]];

    private static void NewKey(StreamEnd sender, StreamEnd? receiver, int counter)
    {
        sender.Streams.UseSecret(sender.Self, receiver?.Self ?? 0, chosenHere: true, (ulong)counter, Secret(counter));
        receiver?.Streams.UseSecret(receiver.Self, sender.Self, chosenHere: false, (ulong)counter, Secret(counter));
    }

    /// <summary>Reads what has come.</summary>
    private static bool IsClosed(Socket socket)
    {
        while (socket.Poll(0, SelectMode.SelectRead))
        {
            if (socket.Receive(new byte[100], SocketFlags.None, out _) <= 0)
            {
                return true;
            }
        }
        return false;
    }

    private IPEndPoint At(int port) => new(IPAddress.Loopback, _ports.First + port);

    private Socket Stranger()
    {
        var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        _owned.Add(socket);
        socket.Connect(At(0));
        Assert.Equal(StreamHandshake.GreetingBytes, socket.Receive(new byte[100]));
        return socket;
    }

    private StreamEnd End(int self, IPEndPoint? address, ClusterConfig? config = null, bool onOneMachine = false)
    {
        _ends.Add(new StreamEnd(config ?? Config, self, address, onOneMachine));
        return _ends[^1];
    }

    private (StreamEnd Client, StreamEnd Replica) Connected(ClusterConfig? config = null, bool onOneMachine = false,
        bool direct = false)
    {
        StreamEnd client = End(ClientId, null, config, onOneMachine), replica = End(0, At(0), config, onOneMachine);
        client.Remote = At(direct ? 0 : 1);
        NewKey(client, replica, 1);
        Until(() => client.IsOpenTo(replica) && replica.IsOpenTo(client));
        return (client, replica);
    }

    private byte[] Message(int bytes, MessageTag tag = MessageTag.Request, RequestKind kind = RequestKind.Ordered)
    {
        byte[] message = new byte[bytes];
        new Random(++_messages).NextBytes(message);
        MessageHeader.Write(message, tag, 0, bytes);
        BinaryPrimitives.WriteUInt32LittleEndian(message.AsSpan(52), (uint)kind << 16);
        return message;
    }

    /// <summary>Sends a large message again and again until it has come through the stream.</summary>
    private void Passes(StreamEnd from, StreamEnd to)
    {
        byte[] message = Message(Large);
        Until(() =>
        {
            bool hasCome = to.Received.Exists(m => m.AsSpan().SequenceEqual(message));
            if (!hasCome)
            {
                _ = from.TrySend(to, message);
            }
            return hasCome;
        });
    }

    /// <param name="only">The only party whose loop runs; null for all.</param>
    private void Until(Func<bool> condition, StreamEnd? only = null)
    {
        for (long end = Environment.TickCount64 + 60_000; !condition();)
        {
            Assert.True(Environment.TickCount64 < end, "it did not happen");
            (only is null ? _ends : [only]).ForEach(party => party.Step());
        }
    }
}
