using BfsCore;
using BfsCore.Crypto;
using BfsCore.Model;
using BfsCore.Model.Configuration;
using BfsCore.State;
using BfsDrive.Chunks;
using BfsDrive.Protocol;
using BfsReplica.FileService;
using BfsSim.Byzantine;
using BfsSim.Chunks;
using BfsSim.Network;
using BfsSim.Nodes;
using BfsSim.Services;

namespace BfsSim.Combined;

/// <summary>
/// Everything that exists in a combined run: machines, clients, the network, the checkers, and the event loop.
/// Addresses: replicas, correct clients, lying clients, the administrator.
/// </summary>
internal sealed class World : IDisposable
{
    /// <summary>Clients that are not members at first.</summary>
    public const int SpareClients = 1;

    /// <summary>Only a replica that moves is unreachable at its former host; a successor has another key.</summary>
    public const string MovedHost = "moved";

    private const int FoundingReplicaKeys = 100, FirstClientsKey = 499;
    private const long MaxEvents = 2_000_000;

    /// <summary>A deserter floods for as long as the run lasts, which says nothing about the correct nodes.</summary>
    private const long EventsPerDesertion = 40;
    private const long SmallServiceBytes = 1 << 20;

    /// <summary>Snapshots reserve about 3 MB.</summary>
    private const long SnapshotServiceBytes = 5 << 20;

    /// <summary>More for bulk writes, which still fill the drive at times.</summary>
    private const long BulkServiceBytes = 2 << 20;

    /// <summary>Each reservation claims room for the fragment of a whole window.</summary>
    private const long ChunkServiceBytes = 10 << 20;

    private readonly ulong _secret;
    private readonly LedgerService[] _services;
    private readonly DriveService[] _files;
    private readonly SimNode[] _nodes;
    private readonly ClaimChecker _claims;
    private readonly Holders? _holders;
    private readonly SnapshotLedger? _snapshots;
    private readonly EncryptionChecker? _encryption;

    /// <param name="founders">Null: one administrator who makes basic changes only, which need no real keys.</param>
    /// <param name="hasHolders">The clients of the file service hold partial delegations.</param>
    /// <param name="hasSnapshots">The drive may get snapshots, and be enlarged.</param>
    /// <param name="hasBulk">Clients write in bulk, the lying one too.</param>
    /// <param name="hasBallast">See <see cref="BallastService"/>; transfers may also be slow then.</param>
    /// <param name="data">The founding layout; null if the replicas have no chunk stores.</param>
    /// <param name="keys">Null if no directory gets encrypted.</param>
    public World(SimOptions options, SimRandom random, bool slowLinks, Administrators? founders, bool hasHolders,
        bool hasSnapshots, bool hasBulk, bool hasBallast, DataLayout? data, SharedKeys? keys = null)
    {
        _encryption = keys is null ? null : new EncryptionChecker(Ledger, keys);
        Chunks = data is null ? null : new ChunkChecker(this);
        BulkFiles = hasBulk ? [] : null;
        _snapshots = hasSnapshots ? new SnapshotLedger(Ledger, Tally) : null;
        _holders = hasHolders ? new Holders(options, random.Fork(), Tally) : null;
        (Options, _secret, HasRealKeys) = (options, random.NextUInt64(), founders is not null);
        Config = options.BuildConfig(
            ServiceBytes + PagedState.PageBytes + (hasBallast ? BallastService.SizeBytes : 0));
        Config = Config with
        {
            Administrators = founders ?? Administrators.Single(AdministratorKey.PublicKey),
            Data = data ?? DataLayout.Pages,
            TransferMegabytesPerSecond = hasBallast ? random.Choose(0, 2, 10) : 0,
            FirstVersion = founders?.Keys.Count > 1 ? ProtocolFeatures.ExtendedChanges : 0,
            Replicas = !HasRealKeys ? Config.Replicas
                : [.. Config.Replicas.Select(r => r with { PublicKey = KeyOf(FoundingReplicaKeys + r.Id.Value) })],
            Clients = [.. Config.Clients.Select((client, i) => i >= options.Clients - SpareClients
                && i < options.Clients ? client with { Name = "" } : client with { PublicKey = FoundersKey(i) })],
        };
        Machines = new Machine[options.Replicas];
        _claims = new ClaimChecker(Config, Machines);
        Network = new VirtualNetwork(options with { FaultyClients = options.FaultyClients + 1 }, random.Fork(), Events)
        {
            Said = _claims.Said,
        };
        Network.Links = SlowLinks = slowLinks
            ? new SlowLinks(Network.Nodes, Config.N, Events, Tally, replica => Machines[replica].Has(Flaws.Lies))
            : null;
        (_services, _files) = (new LedgerService[options.Replicas], new DriveService[options.Replicas]);
        Promises = new PromiseChecker(Ledger, options.Files);
        Executions = new ExecutionChecker(Config, Machines);
        Disks = new DiskChecker(Config, Machines);
        Transfers = new TransferChecker(this);
        for (int i = 0; i < Machines.Length; i++)
        {
            int id = i;
            Machines[i] = new Machine(new ReplicaNode(i, Config, Events, random.Fork(), options, Network, NewKeys,
                () => CreateOuter(id, hasBallast), Executions)
            {
                OpenPart = Chunks is null ? null : SimChunkPart.Open,
            });
            Machines[i].Node.SavesPartial = givesUp => Transfers.OnPartialSave(Machines[id], givesUp);
        }
        Network.IsAt = (replica, host) => (host == MovedHost) == (Machines[replica].Node.Host == MovedHost);
        ServiceSuite suite = options.Files ? new FileSuite() : new KeyValueSuite();
        IWorkload workload = suite.CreateWorkload(options, random.Fork());
        IWorkload lies = BulkFiles is null ? suite.CreateWorkload(options, random.Fork(), faulty: true)
            : new LyingBulkWorkload(new BulkWorkload(random.Fork(), BulkFiles));
        Clients = [.. Enumerable.Range(0, options.Clients).Select(i =>
            new LedgerClient(i, this, random.Fork(), _holders?.CreateWorkload() ?? workload))];
        LyingClients = [.. Enumerable.Range(options.Clients, options.FaultyClients).Select(i => new ClientNode(
            Config.N + i, Config.Clients[i].Id, Config, options, Events, random.Fork(), Network, NewKeys(), lies,
            new Checkers.History()))];
        Admin = new AdminNode(Network.Nodes - 1, this, random.Fork());
        _nodes = [.. Machines.Select(m => m.Node), .. Clients, .. LyingClients, Admin];
    }

    /// <summary>The founding size of the service's state, without the ledger's page.</summary>
    public long ServiceBytes
    {
        get
        {
            long basic = _snapshots is null ? SmallServiceBytes : SnapshotServiceBytes;
            long bulk = BulkFiles is null ? 0 : BulkServiceBytes;
            long chunks = Chunks is null ? 0 : ChunkServiceBytes;
            return basic + bulk + chunks;
        }
    }

    public SimOptions Options { get; }

    /// <summary>Whether replicas and new members have <see cref="NumberedKey"/>s, which can sign changes.</summary>
    public bool HasRealKeys { get; }

    /// <summary>No power failure may undo anything. Before version 9, a cold restart does so all the same.</summary>
    public bool SyncsEveryVote => Options.SyncVotes && Promises.Durable.Version >= ProtocolFeatures.Receipts
        && !Occurred.Has(Feature.VersionSwitch);

    public bool IsVersionDurable => Promises.Durable.Version >= PromiseChecker.SafeVersion;

    public bool MayChange => Admin.IsIdle && IsVersionDurable;

    /// <summary>The founding members.</summary>
    public ClusterConfig Config { get; }
    public EventQueue Events { get; } = new();
    public VirtualNetwork Network { get; }
    public SlowLinks? SlowLinks { get; }
    public Machine[] Machines { get; }
    public LedgerClient[] Clients { get; }
    public ClientNode[] LyingClients { get; }
    public AdminNode Admin { get; }
    public Ledger Ledger { get; } = new();
    public PromiseChecker Promises { get; }
    public ExecutionChecker Executions { get; }
    public DiskChecker Disks { get; }
    public TransferChecker Transfers { get; }

    /// <summary>Null if the run has no chunks.</summary>
    public ChunkChecker? Chunks { get; }
    public FeatureSet Occurred { get; } = new();
    public Tally Tally { get; } = new();
    public TraceHash Hash { get; } = new();

    /// <summary>Messages that do not arrive at present: those of one kind to one node.</summary>
    public List<(int To, BfsCore.Messages.MessageTag Tag)> Filters { get; } = [];

    /// <summary>The files that bulk writes go to; null if there are no such writes.</summary>
    public List<FileHandle>? BulkFiles { get; }

    /// <summary>One bit for each replica that gets no bulk data from clients, until the network heals.</summary>
    public ulong WithoutBulk { get; set; }

    /// <summary>Told of each message that arrives, with the addresses of its sender and its receiver.</summary>
    public Action<int, int, byte[]>? Delivering { get; set; }

    public Action<string>? Trace
    {
        get => Executions.Trace;
        set => Executions.Trace = value;
    }

    /// <summary>A public key as <see cref="SimKeyExchange"/> understands it; 0 is for founding members.</summary>
    public byte[] KeyOf(int number)
    {
        if (HasRealKeys && number != 0)
        {
            return NumberedKey.Of(number).PublicKey;
        }
        byte[] key = new byte[PublicKeys.PointBytes];
        BitConverter.TryWriteBytes(key.AsSpan(1), number);
        return key;
    }

    /// <summary>Like a host's, the counter of a new machine begins with the time.</summary>
    public SimKeyExchange NewKeys()
    {
        var keys = new SimKeyExchange(Config.N, _secret, (ulong)Events.NowMicros);
        foreach (ReplicaInfo founder in HasRealKeys ? Config.Replicas : [])
        {
            keys.Replace(founder.Id.Value, founder.PublicKey);
        }
        keys.Replace(Limits.FirstClientId, FoundersKey(0));
        return keys;
    }

    public ISendStrategy WithBulkLies(FaultyNode liar, ISendStrategy strategy) =>
        BulkFiles is null ? strategy : new BulkWithholder(liar, strategy);

    public ISendStrategy WithChunkLies(FaultyReplica liar, ISendStrategy strategy) =>
        Chunks is null ? strategy : new ChunkLiar(liar, ChunkLiar.Draw(liar.Random), strategy);

    /// <summary>The table of chunks in a replica's present state, from slot 0; null while that is not whole.</summary>
    public SlotState[]? SlotsOf(Machine machine)
    {
        IChunkTable table = _files[machine.Address];
        return machine.Replica.TryRead(
            () => Enumerable.Range(0, (int)table.EndSlot).Select(slot => table.StateOf((uint)slot)).ToArray());
    }

    public LedgerEntry HeadOf(Machine machine) => _services[machine.Address].Head;

    public void VerifySnapshots(Machine machine)
    {
        try
        {
            _snapshots?.Verify(machine.Address, HeadOf(machine));
        }
        catch (DamagedStateException) when (machine.Node.Disk.HasDecayed)
        {
            // Bad sectors are found at their first use, which this was.
            machine.Node.WakeUpSoon();
        }
    }

    /// <summary>A line of the trace, marked so that it can be found among the messages.</summary>
    public void Note(string text) => Trace?.Invoke($"{Events.NowMicros,10} ** {text}");

    /// <returns>Whether it was done within so much virtual time.</returns>
    public bool Run(long micros, Func<bool>? done = null)
    {
        long end = Events.NowMicros + micros;
        while (done?.Invoke() != true)
        {
            if (!Events.TryNext(end, out SimEvent next))
            {
                return false;
            }
            SimulationException.Require(!AreTooMany(Events.Happened, Tally), "the run does not come to an end");
            Hash.Add(Events.NowMicros);
            if (next.Action is { } action)
            {
                action();
            }
            else if (Network.Arrives(next.From, next.To))
            {
                Deliver(next.From, next.To, next.Message!);
            }
        }
        return true;
    }

    public ChunkForger ForgerOf(LedgerClient client, SimRandom random) => new(client.Engine!.PeerKeys, Config.N, random,
        (replica, message) => Network.Send(client, replica, message.Bytes.ToArray()));

    public void Dispose() => Array.ForEach(Machines, m => m.Node.Dispose());

    public static bool AreTooMany(long events, Tally tally) =>
        events >= MaxEvents && events >= MaxEvents + (EventsPerDesertion * tally["lies of Deserter"]);

    /// <summary>The first client can sign for a further place.</summary>
    private byte[] FoundersKey(int client) => KeyOf(client == 0 && HasRealKeys ? FirstClientsKey : 0);

    private void Deliver(int from, int to, byte[] message)
    {
        if (Filters.Count > 0 && Filters.Contains((to, FaultyReplica.TagOf(message))))
        {
            return;
        }
        if (from >= Config.N && (WithoutBulk >> to & 1) != 0 && !Network.Healed && BulkWithholder.HasBulk(message))
        {
            return;
        }
        Hash.Add(message);
        Delivering?.Invoke(from, to, message);
        Trace?.Invoke($"{Events.NowMicros,10} {from,2} > {to,-2} {TraceText.Describe(message, Config)}");
        Network.Hear(from, to, message);
        if (from < Config.N + Clients.Length)
        {
            _claims.Heard(from, message);
        }
        _nodes[to].Deliver(from, message);
    }

    private static bool ReadsBulk(Machine machine) => machine.Node.Speaks >= ProtocolFeatures.BulkRequests;

    private IService CreateInner(int replica, ClusterConfig config)
    {
        if (!Options.Files)
        {
            return new KeyValueService();
        }
        // Reservations leave as much room as holders rely on, which is more than these drives have by default.
        DriveService files =
            _holders is null && Chunks is null ? new DriveService(config) : Holders.CreateService(config);
        _files[replica] = files;
        _snapshots?.Watch(replica, files, config);
        return _holders is null ? files : _holders.Check(files, config, trustsTimes: true);
    }

    private IService CreateOuter(int replica, bool hasBallast)
    {
        IService service = hasBallast ? new BallastService(CreateService(replica)) : CreateService(replica);
        return Chunks is null ? service : new ChunkTableService(service, _files[replica]);
    }

    private LedgerService CreateService(int replica) => _services[replica] = new LedgerService(
        CreateInner(replica, Config with { ServiceStateBytes = ServiceBytes }), Ledger,
        (entry, in context, operation, result) =>
        {
            SimulationException.Require(
                !BulkLimits.IsBulk(operation.Length) || Array.TrueForAll(Machines, ReadsBulk),
                $"{entry} is a bulk request, which the build of some replica cannot read");
            Executions.Executing(replica, entry);
            _claims.Executed(entry);
            _snapshots?.Executed(replica, entry, context, operation, result);
            _encryption?.Executed(entry, _files[replica], operation);
            Chunks?.Executed(entry, _files[replica]);
            if (Machines[replica].IsTrusted)
            {
                Promises.Executed(entry, context.Rights?.Generation ?? 0);
            }
            if (context.Rights is { IsConfined: true })
            {
                ConfinementChecker.Check(_files[replica], operation, result);
                Occurred.Add(Feature.ConfinedClient);
            }
        })
    { MayGrow = _snapshots is not null };

    /// <summary>Its operations are valid, and come whatever the version is.</summary>
    private sealed class LyingBulkWorkload(BulkWorkload inner) : IWorkload
    {
        public int Remaining
        {
            get => inner.Remaining;
            set => inner.Remaining = value;
        }

        public (byte[] Operation, bool ReadOnly) Next() => (LedgerService.Wrap(inner.Next().Operation, 0), false);

        public void Completed(byte[] operation, ReadOnlySpan<byte> result)
        {
            if (!BulkLimits.IsBulk(operation.Length))
            {
                inner.Completed(operation, result);
            }
        }
    }
}
