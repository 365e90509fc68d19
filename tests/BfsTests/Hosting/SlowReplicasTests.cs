using BfsCore;
using BfsCore.Messages;
using BfsCore.Model.Configuration;
using BfsCore.Net.Channels;
using BfsCore.Replication;
using BfsCore.State;
using BfsTests.Replication;

namespace BfsTests.Hosting;

/// <summary>Every replica has a slow link, and all parties have real channels. Time is virtual.</summary>
public sealed class SlowReplicasTests : IDisposable
{
    private const int N = 4;
    private const int Bytes = 60_000;
    private const int InFlight = 16;

    private readonly InMemoryCluster _cluster;

    /// <summary>The client's is last.</summary>
    private readonly Host[] _hosts;

    public SlowReplicasTests()
    {
        long Now() => _cluster?.NowMicros ?? 0;
        _hosts = [.. Enumerable.Range(0, N + 1).Select(i => new Host(i < N ? i : Limits.FirstClientId, Now))];
        _cluster = new InMemoryCluster(c => c with { SlotsPerClient = InFlight }, clients: 1, clientNetwork: _hosts[N]);
        for (int i = 0; i <= N; i++)
        {
            Array.ForEach(_hosts[..i], other => _hosts[i].Connect(other, _cluster));
        }
        for (int i = 0; i < N; i++)
        {
            _cluster.Replicas[i] = new Replica(new ReplicaId(i), _cluster.Config, _cluster.Pages[i], new EchoService(),
                _hosts[i], new TestEntropy((ulong)i), _cluster.KeysOf(i), _cluster.Stores[i], _cluster.Logs[i],
                _cluster.Observer, _cluster.Speaks[i]);
        }
        _cluster.Start();
        Write(1, bytes: 16);
    }

    public void Dispose()
    {
        _cluster.Dispose();
        Array.ForEach(_hosts, host => host.Dispose());
    }

    /// <summary>One backup is a little slower than the others, so pre-prepares overtake its copies.</summary>
    [Theory]
    [InlineData(1, 16)]
    [InlineData(5, 60)]
    public void Writes_fill_the_links_and_no_replica_passes_them_on(int megabits, int count)
    {
        _hosts[1].Down.DelayMicros = 40_000;
        Write(1, bytes: 16);
        AssertGoodput(megabits, count);
    }

    /// <summary>A replica's key refresh discards the messages that are in flight to it.</summary>
    [Theory]
    [InlineData(1, 20)]
    [InlineData(5, 60)]
    public void A_lost_pre_prepare_is_repaired_without_its_request(int megabits, int count)
    {
        int prePrepares = 0;
        _cluster.Filter = (to, _, m) => !(to == 2 && m[0] == (byte)MessageTag.PrePrepare && ++prePrepares == 4);
        AssertGoodput(megabits, count);
    }

    [Fact]
    public void A_request_that_backups_really_lack_is_passed_on()
    {
        int requests = 0;
        _cluster.Filter = (to, from, m) => !(to is 1 or 2 && from == Limits.FirstClientId && m.Length > Bytes
            && ++requests is 7 or 8);
        Throttle(megabits: 1);
        Write(10, Bytes);
        Assert.All(_cluster.Replicas, replica => Assert.Equal(0, replica.View.Value));
        Assert.Contains(_hosts, host => host.PassedOn > 0);
    }

    /// <summary>The timeouts of a state transfer are extended while large messages arrive.</summary>
    [Fact]
    public void Meta_data_counts_as_a_large_message()
    {
        SendToLast(MessageTag.MetaData, PagedState.Fanout * Digest.SizeBytes);
        Write(1, bytes: 16);
        Assert.True(_hosts[3].StateOf(new ReplicaId(0)).IsReceiving);
    }

    [Theory]
    [InlineData(1, 2_000, true)]
    [InlineData(1, 7_000, false)]
    [InlineData(100, 2_000, false)]
    public void A_large_message_counts_as_arriving_for_a_while_when_votes_overtake_it(int megabits, int millis,
        bool isReceiving)
    {
        Throttle(megabits);
        SendToLast(MessageTag.Data, Bytes);
        for (int i = 0; i < millis; i++)
        {
            if (i >= 100)
            {
                SendToLast(MessageTag.Commit, bytes: 160);
            }
            PassMillisecond();
        }
        Assert.Equal(isReceiving, _hosts[3].StateOf(new ReplicaId(0)).IsReceiving);
    }

    private void SendToLast(MessageTag tag, int bytes)
    {
        byte[] message = new byte[bytes];
        MessageHeader.Write(message, tag, 0, message.Length);
        // A full channel drops the copies of a message.
        BitConverter.TryWriteBytes(message.AsSpan(^sizeof(long)), _cluster.NowMicros);
        _hosts[0].SendToReplica(new ReplicaId(3), message);
    }

    private void PassMillisecond()
    {
        Array.ForEach(_hosts, host => host.Deliver());
        _cluster.Pass(1_000, 1_000);
        Array.ForEach(_hosts, host => host.Pump());
    }

    private void Throttle(int megabits) =>
        Array.ForEach(_hosts[..N], host => host.Up.Megabits = host.Down.Megabits = megabits);

    private void AssertGoodput(int megabits, int count)
    {
        Throttle(megabits);
        long micros = Write(count, Bytes);
        Assert.All(_cluster.Replicas, replica => Assert.Equal(0, replica.View.Value));
        Assert.Equal(0, _hosts.Sum(host => host.PassedOn));
        Assert.InRange(100L * count * Bytes * 8 / micros / megabits, 70, 100);
    }

    /// <returns>How long the operations took.</returns>
    private long Write(int count, int bytes)
    {
        ClientResults results = _cluster.Results[0];
        long begin = _cluster.NowMicros, end = results.Completed.Count + count;
        while (results.Completed.Count < end)
        {
            while (results.NextTag <= end && _cluster.Clients[0].FreeSlots > 0)
            {
                Assert.True(_cluster.Clients[0].TryInvoke([(byte)'a', 100, .. new byte[bytes]], readOnly: false,
                    results.NextTag++));
            }
            PassMillisecond();
            Assert.True(_cluster.NowMicros - begin < 120_000_000, $"{end - results.Completed.Count} do not complete");
        }
        return _cluster.NowMicros - begin;
    }

    /// <summary>A machine with one link to a switch, and a channel to each other machine.</summary>
    private sealed class Host(int self, Func<long> nowMicros) : INetwork, ILinkMonitor, IDisposable
    {
        private readonly int _self = self;
        private readonly BulkActivity _bulk = new();
        private readonly Dictionary<int, VirtualEnd> _ends = [];

        public VirtualLink Up { get; } = new(nowMicros) { DelayMicros = 1_000 };

        public VirtualLink Down { get; } = new(nowMicros) { DelayMicros = 1_000 };

        /// <summary>The large messages that have come from replicas.</summary>
        public int PassedOn { get; private set; }

        public bool MonitorsLinks => true;

        public void Connect(Host other, InMemoryCluster cluster) =>
            VirtualEnd.Join(Open(other, cluster), other.Open(this, cluster));

        public void Deliver()
        {
            Up.Deliver();
            Down.Deliver();
        }

        public void Pump()
        {
            for (bool more = true; more;)
            {
                more = _ends.Values.Aggregate(false, (any, end) => any | end.Pump());
            }
        }

        public LinkState StateOf(ReplicaId replica) =>
            _ends.GetValueOrDefault(replica.Value)?.Channel.StateAt(nowMicros()) ?? default;

        public long MicrosSinceDelivery(ReplicaId replica, int slot) =>
            _ends[replica.Value].Channel.MicrosSinceDelivery(slot, nowMicros());

        public void SendToReplica(ReplicaId to, ReadOnlySpan<byte> message) =>
            _ends.GetValueOrDefault(to.Value)?.Send(message);

        public void MulticastToReplicas(ReadOnlySpan<byte> message)
        {
            for (int i = 0; i < N; i++)
            {
                SendToReplica(new ReplicaId(i), message);
            }
        }

        public void SendToClient(ClientId to, ReadOnlySpan<byte> message) => _ends[to.Value].Send(message);

        public void Answer(SourceAddress to, ReadOnlySpan<byte> message) => _ends[(int)to.Value - 1].Send(message);

        public void BindClient(ClientId client, SourceAddress address) =>
            Assert.Equal(client.Value, (int)address.Value - 1);

        public void Dispose() => _ends.Values.ToList().ForEach(end => end.Dispose());

        private VirtualEnd Open(Host other, InMemoryCluster cluster) => _ends[other._self] =
            new VirtualEnd(_self, other._self, _bulk, nowMicros,
                (bytes, deliver) => Up.Send(bytes, () => other.Down.Send(bytes, deliver)))
            {
                OnMessage = message =>
                {
                    if (other._self < N && message.Length > Bytes)
                    {
                        PassedOn++;
                    }
                    cluster.Inject(_self, other._self, message);
                },
            };
    }
}
