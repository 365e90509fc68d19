using BfsCore;
using BfsCore.Client;
using BfsCore.Messages;
using BfsCore.Model.Configuration;
using BfsTests.Replication;

namespace BfsTests.Hosting;

/// <summary>A client behind a slow link, with real channels to replicas in memory. Time is virtual.</summary>
public sealed class SlowLinkTests : INetwork, ILinkMonitor, IDisposable
{
    private const int Bytes = 60_000;

    private readonly InMemoryCluster _cluster;
    private readonly VirtualLink _up, _down;
    private readonly (VirtualEnd Client, VirtualEnd Replica)[] _ends;
    private long _invoked;
    private bool _asksForKeys;

    /// <summary>Overrides what is reported of replica 0, as a liar can.</summary>
    private LinkState? _lie;

    public SlowLinkTests()
    {
        _cluster = new InMemoryCluster(c => c with { SlotsPerClient = 64 }, clients: 1, clientNetwork: this);
        long Now() => _cluster.NowMicros;
        (_up, _down) = (new VirtualLink(Now), new VirtualLink(Now));
        _ends = [.. Enumerable.Range(0, 4).Select(i => VirtualEnd.Connect(i, _up, _down, Now))];
        for (int i = 0; i < _ends.Length; i++)
        {
            int replica = i;
            _ends[i].Replica.OnMessage = m => _cluster.Inject(replica, Limits.FirstClientId, m);
            _ends[i].Client.OnMessage = m => Client.Step(m, new SourceAddress((ulong)replica + 1));
        }
        _cluster.Filter = Route;
        _cluster.Start();
        Invoke(1, bytes: 16);
    }

    private BftClient Client => _cluster.Clients[0];

    private Dictionary<long, byte[]> Completed => _cluster.Results[0].Completed;

    private bool Route(int to, int from, byte[] message)
    {
        if (to == Limits.FirstClientId)
        {
            _ends[from].Replica.Send(message);
        }
        return to != Limits.FirstClientId;
    }

    private void Step()
    {
        if (_asksForKeys && _cluster.NowMicros % 300_000 == 0)
        {
            byte[] request = new byte[KeyRequest.SizeBytes];
            KeyRequest.Write(request, 3, ulong.MaxValue);
            _ends[3].Replica.Send(request);
        }
        _up.Deliver();
        _down.Deliver();
        _cluster.Pass(1_000, 1_000);
        for (bool more = true; more;)
        {
            more = _ends.Aggregate(false, (any, ends) => any | ends.Client.Pump() | ends.Replica.Pump());
        }
    }

    private void Steps(int millis)
    {
        for (int i = 0; i < millis; i++)
        {
            Step();
        }
    }

    private bool TryInvoke(int bytes, int resultBytes = 0)
    {
        byte[] operation = new byte[bytes];
        (operation[0], operation[1], operation[2]) =
            (resultBytes > 0 ? (byte)'r' : (byte)'a', (byte)resultBytes, (byte)(resultBytes >> 8));
        bool taken = Client.TryInvoke(operation, readOnly: resultBytes > 0, _invoked);
        if (taken)
        {
            _invoked++;
        }
        return taken;
    }

    /// <summary>Keeps all slots busy; reads if there is a result size.</summary>
    /// <returns>How long the operations took.</returns>
    private long Invoke(int count, int bytes, int resultBytes = 0)
    {
        long begin = _cluster.NowMicros, end = _invoked + count;
        while (Completed.Count < end)
        {
            if (_invoked == end || !TryInvoke(bytes, resultBytes))
            {
                Step();
                Assert.True(_cluster.NowMicros - begin < 120_000_000, $"{end - Completed.Count} do not complete");
            }
        }
        return _cluster.NowMicros - begin;
    }

    private void AssertGoodput(long bytes, long micros, VirtualLink link)
    {
        Assert.InRange(100 * bytes * 8 / micros / link.Megabits, 70, 100);
        Assert.All(_cluster.Replicas, replica => Assert.Equal(0, replica.View.Value));
        Assert.Equal(0, Client.Retransmissions);
    }

    /// <summary>At 1 Mbit/s the keys change twice meanwhile.</summary>
    [Theory]
    [Trait("Category", "Slow")]
    [InlineData(1, 200_000, 20)]
    [InlineData(1, 5_000_000, 20)]
    [InlineData(5, 30_000, 30)]
    [InlineData(50, 100_000, 100)]
    public void Writes_fill_a_slow_uplink_and_none_is_sent_twice(int megabits, int bufferMicros, int count)
    {
        (_up.Megabits, _up.BufferMicros) = (megabits, bufferMicros);
        AssertGoodput(4L * count * Bytes, Invoke(count, Bytes), _up);
        Assert.Equal(0, Client.Signatures);
    }

    [Theory]
    [InlineData(1, 200_000)]
    [InlineData(1, 5_000_000)]
    [InlineData(5, 100_000)]
    public void Reads_fill_a_slow_downlink_and_none_is_asked_for_twice(int megabits, int bufferMicros)
    {
        (_down.Megabits, _down.BufferMicros) = (megabits, bufferMicros);
        long micros = Invoke(1, 16, Bytes) + Invoke(80, 16, Bytes);
        AssertGoodput(81L * Bytes, micros, _down);
    }

    /// <summary>They are all sent before anything is known of the link, and the keys change under them.</summary>
    [Fact]
    public void A_first_burst_of_reads_does_not_swamp_a_slow_downlink()
    {
        _down.Megabits = 1;
        Assert.InRange(Invoke(64, 16, Bytes), 0, 64L * Bytes * 8 * 10 / 7);
    }

    [Fact]
    public void A_replica_that_keeps_asking_for_new_keys_does_not_stop_slow_writes()
    {
        _up.Megabits = 1;
        _asksForKeys = true;
        Assert.InRange(Invoke(5, Bytes), 0, 20_000_000);
    }

    [Fact]
    public void A_small_request_does_not_wait_for_a_minute_of_writes()
    {
        _up.Megabits = 1;
        Assert.All(Enumerable.Range(0, 30), _ => Assert.True(TryInvoke(Bytes)));
        Assert.True(TryInvoke(16));
        Steps(5_000);
        Assert.Contains(_invoked - 1, Completed.Keys);
    }

    [Theory]
    [InlineData(16)]
    [InlineData(Bytes)]
    public void A_primary_that_only_seems_busy_is_replaced_in_time(int bytes)
    {
        _cluster.Ended.Add(0);
        _lie = new LinkState(BacklogBytes: 100_000, HasRequests: true, IsQueueing: true, IsReceiving: false, 0);
        Assert.InRange(Invoke(3, bytes), 0, 2_000_000);
    }

    [Fact]
    public void A_replier_that_trickles_delays_a_read_little()
    {
        Invoke(8, 16, Bytes);
        _lie = new LinkState(0, false, IsQueueing: true, IsReceiving: true, TransferMicros: 20_000_000);
        _cluster.Filter = (to, from, m) => !(from == 0 && m[0] == (byte)MessageTag.Reply) && Route(to, from, m);
        Assert.InRange(Invoke(8, 16, Bytes), 0, 500_000);
        Assert.True(Client.Retransmissions > 0);
    }

    [Fact]
    public void A_missing_result_crosses_a_slow_downlink_once()
    {
        const int Reads = 100;
        _down.Megabits = 5;
        Invoke(8, 16, Bytes);
        int withheld = 0, sent = 0;
        _cluster.Filter = (to, from, m) =>
        {
            bool isResult = m[0] == (byte)MessageTag.Reply && m.Length > Bytes;
            if (isResult && from == 0)
            {
                withheld++;
                return false;
            }
            sent += isResult ? 1 : 0;
            return Route(to, from, m);
        };
        Invoke(Reads, 16, Bytes);
        Assert.NotEqual(0, withheld);
        Assert.Equal(Reads, sent);
    }

    /// <summary>A change of keys forgets who has replied, so the same trick would work before each one.</summary>
    [Fact]
    public void A_wrong_result_just_before_new_keys_does_not_restart_the_wait_for_it()
    {
        byte[] withheld = [];
        _lie = new LinkState(0, false, IsQueueing: false, IsReceiving: true, 0);
        _cluster.Filter = (to, from, m) =>
        {
            bool isResult = from == 0 && m[0] == (byte)MessageTag.Reply && m.Length > RequestGate.BulkBytes;
            if (isResult)
            {
                withheld = m;
            }
            return !isResult && Route(to, from, m);
        };
        Steps(300);
        for (int replier = 0; replier < 4; replier++)
        {
            Assert.True(Client.TryInvoke([(byte)'r', 0, 12], readOnly: false, _invoked++));
        }
        byte[] request = new byte[KeyRequest.SizeBytes];
        KeyRequest.Write(request, 0, ulong.MaxValue);
        Client.Step(request, default);
        Steps((_cluster.Config.KeyRefreshMillis / 4) - 1);
        Assert.Equal(_invoked - 1, Completed.Count);
        withheld[Reply.HeaderBytes] ^= 1;
        Client.Step(withheld, default);
        Steps(1_000);
        Assert.Equal(_invoked, Completed.Count);
    }

    bool ILinkMonitor.MonitorsLinks => true;

    LinkState ILinkMonitor.StateOf(ReplicaId replica) => replica.Value == 0 && _lie is { } lie ? lie
        : _ends[replica.Value].Client.Channel.StateAt(_cluster.NowMicros);

    long ILinkMonitor.MicrosSinceDelivery(ReplicaId replica, int slot) => replica.Value == 0 && _lie is not null ? 0
        : _ends[replica.Value].Client.Channel.MicrosSinceDelivery(slot, _cluster.NowMicros);

    void INetwork.SendToReplica(ReplicaId to, ReadOnlySpan<byte> message) => _ends[to.Value].Client.Send(message);

    void INetwork.MulticastToReplicas(ReadOnlySpan<byte> message)
    {
        foreach ((VirtualEnd client, _) in _ends)
        {
            client.Send(message);
        }
    }

    void INetwork.UseSecret(int self, int peer, bool chosenHere, ulong counter, ReadOnlySpan<byte> secret)
    {
        _ends[peer].Client.Channel.UseSecret(chosenHere, counter + 1, secret, _cluster.NowMicros);
        _ends[peer].Replica.Channel.UseSecret(!chosenHere, counter + 1, secret, _cluster.NowMicros);
    }

    void INetwork.SendToClient(ClientId to, ReadOnlySpan<byte> message) => Assert.Fail("only replicas do");

    void INetwork.Answer(SourceAddress to, ReadOnlySpan<byte> message) => Assert.Fail("only replicas do");

    void INetwork.BindClient(ClientId client, SourceAddress address) => Assert.Fail("only replicas do");

    public void Dispose()
    {
        _cluster.Dispose();
        foreach ((VirtualEnd client, VirtualEnd replica) in _ends)
        {
            client.Dispose();
            replica.Dispose();
        }
    }
}
