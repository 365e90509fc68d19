using System.Collections.Concurrent;
using System.Security.Cryptography;
using BfsCore;
using BfsCore.Client;
using BfsCore.Crypto;
using BfsCore.Engine.Core;
using BfsCore.Model;
using BfsCore.Model.Configuration;
using BfsCore.Replication;
using BfsCore.State;
using BfsSim.Nodes;
using ExecutionContext = BfsCore.ExecutionContext;

namespace BfsTests.Replication;

/// <summary>
/// Replicas and clients in one process, with a first-in first-out network whose messages a test can watch, drop or
/// change. Time stands still unless the test moves it.
/// </summary>
internal sealed class InMemoryCluster : IDisposable
{
    private readonly Queue<(int To, int From, byte[] Bytes)> _wire = new();
    private readonly List<KeySigner> _signers = [];
    private readonly List<IKeyExchange> _exchanges = [];
    private readonly Func<int, IService> _service;

    /// <summary>For <see cref="QuickKeyExchange"/>; null if the real exchange is used.</summary>
    private readonly ConcurrentDictionary<Digest, bool>? _signed;

    /// <summary>What every replica's monitor reports of every link; null for no monitor.</summary>
    private readonly LinkState? _links;

    /// <summary>What every client's monitor reports of the link to a replica; null for no monitor.</summary>
    private readonly Func<int, LinkState>? _clientLinks;
    private readonly Func<int, ClusterConfig, IReplicaEvents>? _events;
    private int _restarts;
    private readonly long _start = 1_700_000_000_000_000_000;

    public InMemoryCluster(Func<ClusterConfig, ClusterConfig>? adjust = null, int n = 4, int clients = 2,
        Func<int, IService>? service = null, int speaks = 1, INetwork? clientNetwork = null,
        LinkState? links = null, Func<int, ClusterConfig, IReplicaEvents>? events = null, bool realKeys = false,
        Func<int, LinkState>? clientLinks = null)
    {
        (_links, _clientLinks, _events, _signed) = (links, clientLinks, events, realKeys ? null : new());
        ECParameters[] keys = [.. Enumerable.Range(0, n + clients).Select(_ => NewKeyPair())];
        var config = new ClusterConfig
        {
            Replicas = [.. Enumerable.Range(0, n).Select(i =>
                new ReplicaInfo(new ReplicaId(i), "127.0.0.1", 7000 + i, PublicKeys.ToPoint(keys[i].Q)))],
            Clients = [.. Enumerable.Range(0, clients).Select(i =>
                new ClientInfo(new ClientId(Limits.FirstClientId + i), $"c{i}", PublicKeys.ToPoint(keys[n + i].Q),
                    false, []))],
            ServiceStateBytes = 1 << 20,
            SlotsPerClient = 8,
            // So that tests can choose any protocol version.
            Generation = 0,
        };
        Config = adjust?.Invoke(config) ?? config;
        Assert.Null(Config.FirstProblem());
        _service = service ?? (_ => new EchoService());
        Speaks = [.. Enumerable.Repeat(speaks, Config.N)];
        for (int i = 0; i < Config.N; i++)
        {
            Logs.Add(new MemoryVoteLog());
            _exchanges.Add(Exchange(keys[i]));
            Stores.Add(new MemoryStore());
            Pages.Add(new PagedState(Replica.StateBytes(Config)));
            Replicas.Add(NewReplica(i));
        }
        for (int i = 0; i < clients; i++)
        {
            var results = new ClientResults();
            Results.Add(results);
            _exchanges.Add(Exchange(keys[n + i]));
            Clients.Add(new BftClient(Config.Clients[i].Id, Config,
                clientNetwork ?? new Port(this, Config.Clients[i].Id.Value),
                new TestEntropy((ulong)(100 + i)), _exchanges[^1], results)
            {
                MaxOperationBytes = BulkLimits.MaxOperationBytes,
            });
            results.Client = Clients[i];
        }
    }

    private Replica NewReplica(int i) => new(new ReplicaId(i), MembersAtStart?.Invoke(i) ?? Config, Pages[i],
        _service(i), new Port(this, i), new TestEntropy((ulong)(i + (1000 * _restarts))), _exchanges[i], Stores[i],
        Logs[i], Observer, Speaks[i], _events?.Invoke(i, Config))
    {
        MembersChanged = change => MembersChanged?.Invoke(i, change),
    };

    /// <summary>The members that a replica knows when it starts; by default <see cref="Config"/>.</summary>
    public Func<int, ClusterConfig>? MembersAtStart { get; set; }

    /// <summary>A replica asks its host to store a member change.</summary>
    public Action<int, MemberChange>? MembersChanged { get; set; }

    /// <summary>Where a node finds a replica, if it must use that host; answers reach their source anyway.</summary>
    public Dictionary<(int Node, int Replica), string> RequiredHosts { get; } = [];

    /// <summary>Crashes a replica, and restarts it with only its log and, if one was saved, its image.</summary>
    public void Restart(int i, PagedState? image = null, bool silently = false, bool recover = false, bool vote = false)
    {
        Pages[i].Dispose();
        Pages[i] = image ?? new PagedState(Replica.StateBytes(Config));
        _restarts++;
        Ended.Add(i);
        Replicas[i] = NewReplica(i);
        if (silently)
        {
            Replicas[i].RejoinSilently();
        }
        if (recover)
        {
            Replicas[i].BeginRecovery();
        }
        if (vote)
        {
            Replicas[i].VoteAnyway();
        }
        Assert.Null(Replicas[i].RestoreLog());
        Ended.Remove(i);
        Replicas[i].Start(Now);
    }

    /// <summary>
    /// Restarts the running replicas and client 0 with this generation's build. The other clients keep the earlier one.
    /// </summary>
    public void Upgrade()
    {
        Config = Config with { Generation = ProtocolVersion.Generation };
        Array.Fill(Speaks, ProtocolVersion.Latest);
        foreach (int replica in Enumerable.Range(0, Config.N).Except(Ended).ToArray())
        {
            Restart(replica);
        }
        ClientId id = Config.Clients[0].Id;
        Results[0].Client = Clients[0] =
            new BftClient(id, Config, new Port(this, id.Value), new TestEntropy(99), ExchangeOf(0), Results[0]);
        Clients[0].Start(Now);
        Run();
    }

    /// <summary>A replica has lost its log, and is non-voting.</summary>
    public void LoseLog(int i)
    {
        Logs[i] = new MemoryVoteLog();
        Restart(i, silently: true);
    }

    /// <summary>
    /// A replica loses its log and resumes voting. If it loses it again within 10 s, the others propose no null batches
    /// for it, so it stays non-voting while the cluster is idle.
    /// </summary>
    public void LoseLogAndRecover(int i)
    {
        LoseLog(i);
        Pass(500_000);
        Assert.False(Replicas[i].IsSilent);
    }

    /// <summary>Replaces a replica with a machine that knows only the members.</summary>
    public void Replace(int i, ECParameters key, ClusterConfig members)
    {
        Config = members;
        _exchanges[i] = Exchange(key);
        Stores[i] = new MemoryStore();
        LoseLog(i);
    }

    /// <summary>A client's keys, for simulating a faulty client.</summary>
    public IKeyExchange ExchangeOf(int client) => _exchanges[Config.N + client];

    /// <summary>A replica's keys, for simulating a faulty replica.</summary>
    public IKeyExchange KeysOf(int replica) => _exchanges[replica];

    public ClusterConfig Config { get; private set; }
    public List<MemoryVoteLog> Logs { get; } = [];
    public List<IStableStore> Stores { get; } = [];
    public List<Replica> Replicas { get; } = [];
    public List<PagedState> Pages { get; } = [];
    public List<BftClient> Clients { get; } = [];
    public List<ClientResults> Results { get; } = [];
    public RecordingObserver Observer { get; } = new();
    /// <summary>The time that passes after every <see cref="Invoke"/>, so that commits are sent.</summary>
    public bool Settle { get; set; } = true;

    public long NowMicros { get; private set; }

    /// <summary>Looks at each message (to, from, bytes); false drops it.</summary>
    public Func<int, int, byte[], bool> Filter { get; set; } = (_, _, _) => true;

    /// <summary>What each node's network reports of all its links.</summary>
    public Dictionary<int, long> RoundTripsMicros { get; } = [];

    public Instant Now => new(NowMicros, _start + (NowMicros * 1000));

    /// <summary>The version that each replica supports from its next start on.</summary>
    public int[] Speaks { get; }

    /// <summary>Replicas that do not run.</summary>
    public HashSet<int> Ended { get; } = [];

    /// <summary>By how much the wall clock of each replica is ahead.</summary>
    public long[] AheadNanos { get; } = new long[Limits.MaxReplicas];

    private IKeyExchange Exchange(ECParameters key)
    {
        ulong counter = 0;
        var signer = new KeySigner(key, () => ++counter);
        _signers.Add(signer);
        return _signed is null ? new KeyExchange(Config, signer) : new QuickKeyExchange(Config, signer, _signed);
    }

    public KeySigner SignerOf(ReadOnlyMemory<byte> publicKey) =>
        _signers.First(signer => publicKey.Span.SequenceEqual(signer.PublicKey));

    public static ECParameters NewKeyPair()
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        return key.ExportParameters(true);
    }

    public InMemoryCluster Start()
    {
        Replicas.ForEach(r => r.Start(Now));
        Clients.ForEach(c => c.Start(Now));
        Run();
        return this;
    }

    /// <summary>Delivers messages until none is in flight.</summary>
    public void Run()
    {
        do
        {
            while (_wire.TryDequeue(out (int To, int From, byte[] Bytes) message))
            {
                Deliver(message.To, message.From, message.Bytes);
            }
            for (int i = 0; i < Replicas.Count; i++)
            {
                if (!Ended.Contains(i))
                {
                    Replicas[i].Tick(Now with { WallNanos = Now.WallNanos + AheadNanos[i] });
                }
            }
            Clients.ForEach(c => c.Tick(Now));
        }
        while (_wire.Count > 0);
    }

    /// <summary>Lets time pass in steps, delivering everything in each.</summary>
    public void Pass(long micros, long stepMicros = 10_000)
    {
        for (long end = NowMicros + micros; NowMicros < end;)
        {
            NowMicros += stepMicros;
            Run();
        }
    }

    /// <summary>
    /// Invokes an operation and runs until no message is in flight; returns the result, or null if there is none yet.
    /// </summary>
    public byte[]? Invoke(byte[] operation, bool readOnly = false, int client = 0)
    {
        long tag = Results[client].NextTag++;
        Assert.True(Clients[client].TryInvoke(operation, readOnly, tag));
        Run();
        if (Settle)
        {
            Pass(Voter.CommitDelayMicros, Voter.CommitDelayMicros);
        }
        return Results[client].Completed.GetValueOrDefault(tag);
    }

    /// <summary>Adds one to the counter of <see cref="EchoService"/>, and waits for the result.</summary>
    public long Add(long maxMicros = 20_000_000)
    {
        long tag = Results[0].NextTag;
        Invoke([(byte)'a', 0, 0]);
        for (long waited = 0; waited < maxMicros && !Results[0].Completed.ContainsKey(tag); waited += 20_000)
        {
            Pass(20_000);
        }
        return BitConverter.ToInt64(Assert.Contains(tag, Results[0].Completed));
    }

    /// <summary>Replaces the filter with one that collects the matching messages, whether they pass or not.</summary>
    public List<byte[]> Record(Func<int, int, byte[], bool> matches, Func<int, int, byte[], bool>? passes = null)
    {
        List<byte[]> messages = [];
        Filter = (to, from, message) =>
        {
            if (matches(to, from, message))
            {
                messages.Add(message);
            }
            return passes?.Invoke(to, from, message) ?? true;
        };
        return messages;
    }

    public void Inject(int to, int from, byte[] bytes) => _wire.Enqueue((to, from, bytes));

    private void Deliver(int to, int from, byte[] bytes)
    {
        if (!Filter(to, from, bytes) || Ended.Contains(to))
        {
            return;
        }
        if (to < Config.N)
        {
            Replicas[to].Step(bytes, new SourceAddress((ulong)from + 1));
        }
        else
        {
            Clients[to - Limits.FirstClientId].Step(bytes, new SourceAddress((ulong)from + 1));
        }
    }

    public void Dispose()
    {
        Pages.ForEach(p => p.Dispose());
        _signers.ForEach(s => s.Dispose());
    }

    private sealed class Port(InMemoryCluster cluster, int self) : INetwork, ILinkMonitor
    {
        private readonly Dictionary<int, string> _movedTo = [];

        private bool IsReplica => self < cluster.Config.N;

        public bool MonitorsLinks => IsReplica ? cluster._links is not null : cluster._clientLinks is not null;

        public LinkState StateOf(ReplicaId replica) =>
            (IsReplica ? cluster._links : cluster._clientLinks?.Invoke(replica.Value)) ?? default;

        public bool CarriesBulk => true;

        public long RoundTripMicros(ReplicaId replica) => cluster.RoundTripsMicros.GetValueOrDefault(self);

        public long MicrosSinceDelivery(ReplicaId replica, int slot) => long.MaxValue;

        public void SendToReplica(ReplicaId to, ReadOnlySpan<byte> message)
        {
            if (!cluster.RequiredHosts.TryGetValue((self, to.Value), out string? host)
                || host == _movedTo.GetValueOrDefault(to.Value))
            {
                cluster.Inject(to.Value, self, message.ToArray());
            }
        }

        public void Move(ReplicaId replica, string host, int port) => _movedTo[replica.Value] = host;

        public void MulticastToReplicas(ReadOnlySpan<byte> message)
        {
            for (int i = 0; i < cluster.Config.N; i++)
            {
                if (i != self)
                {
                    SendToReplica(new ReplicaId(i), message);
                }
            }
        }

        public void SendToClient(ClientId to, ReadOnlySpan<byte> message) =>
            cluster.Inject(to.Value, self, message.ToArray());

        public void Answer(SourceAddress to, ReadOnlySpan<byte> message) =>
            cluster.Inject((int)to.Value - 1, self, message.ToArray());

        public void BindClient(ClientId client, SourceAddress address) =>
            Assert.True(client.Value == (int)address.Value - 1, "a client was bound to another one's address");
    }
}

internal sealed class ClientResults : IClientHandler
{
    public long NextTag { get; set; } = 1;
    public Dictionary<long, byte[]> Completed { get; } = [];
    public BftClient? Client { get; set; }

    /// <summary>Whether the last result may be cached under a lease.</summary>
    public bool LastMayBeKept { get; private set; }

    void IClientHandler.Completed(long tag, ReadOnlySpan<byte> result)
    {
        Completed.Add(tag, result.ToArray());
        LastMayBeKept = Client!.ResultMayBeKept;
    }
}

/// <summary>Records what the replicas executed, and asserts that they never differ (agreement, §2.2).</summary>
internal sealed class RecordingObserver : IReplicaObserver
{
    private readonly Dictionary<long, Digest> _committed = [];
    private readonly Dictionary<long, Digest> _checkpoints = [];

    /// <summary>What had committed may be lost, and its numbers used again.</summary>
    public void Forget()
    {
        _committed.Clear();
        _checkpoints.Clear();
    }

    /// <summary>False where a replica is meant to execute on top of a history that the others have discarded.</summary>
    public bool ComparesCheckpoints { get; set; } = true;

    public long StableCheckpoints { get; private set; }
    public long TentativeExecutions { get; private set; }

    public void OnExecuted(ReplicaId replica, View view, SeqNum seq, Digest batch, bool tentative) =>
        TentativeExecutions += tentative ? 1 : 0;

    public void OnCommitted(ReplicaId replica, SeqNum seq, Digest batch)
    {
        _committed.TryAdd(seq.Value, batch);
        Assert.True(_committed[seq.Value] == batch, "replicas committed different batches");
    }

    public void OnCheckpoint(ReplicaId replica, SeqNum seq, Digest state, bool stable)
    {
        if (ComparesCheckpoints)
        {
            _checkpoints.TryAdd(seq.Value, state);
            Assert.Equal(_checkpoints[seq.Value], state);
        }
        StableCheckpoints += stable ? 1 : 0;
    }
}

internal sealed class TestEntropy(ulong seed) : IEntropy
{
    private ulong _state = seed;

    public void Fill(Span<byte> bytes)
    {
        foreach (ref byte b in bytes)
        {
            _state = (_state * 6364136223846793005) + 1442695040888963407;
            b = (byte)(_state >> 56);
        }
    }
}

internal sealed class MemoryStore : IStableStore
{
    private readonly Dictionary<int, ulong> _counters = [];

    public ulong LoadCounter(int principal) => _counters.GetValueOrDefault(principal);

    public void SaveCounter(int principal, ulong counter) => _counters[principal] = counter;

    private View _view;

    public View LoadView() => _view;

    public void SaveView(View view) => _view = view;
}

/// <summary>
/// Counts: operation byte 0 'r' reads, 'a' adds one to a counter; the result is the counter and the agreed time, padded
/// to the length that bytes 1 and 2 of the operation ask for.
/// </summary>
internal sealed class EchoService : IService
{
    private StateRegion _state = null!;

    public void Open(StateRegion state) => _state = state;

    public void StateReplaced() { }

    public bool IsReadOnly(ReadOnlySpan<byte> operation) => operation.Length > 0 && operation[0] == (byte)'r';

    public int Execute(in ExecutionContext context, ReadOnlySpan<byte> operation, Span<byte> result)
    {
        if (operation.Length < 3)
        {
            return 0;
        }
        if (operation[0] == (byte)'a')
        {
            _state.Modify<long>(0)++;
        }
        int length = Math.Max(16, operation[1] | (operation[2] << 8));
        result[..length].Clear();
        BitConverter.TryWriteBytes(result, _state.Get<long>(0));
        BitConverter.TryWriteBytes(result[8..], context.TimeNanos);
        return length;
    }
}
