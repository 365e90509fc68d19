using System.Runtime.ExceptionServices;
using BfsClient.Mount.Vfs;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Messages;
using BfsCore.Model.Configuration;
using BfsDrive.Encryption;
using BfsDrive.Protocol;
using BfsReplica.FileService;
using BfsSim.Chunks;
using BfsSim.Combined;
using BfsSim.Mounts.Kernel;
using BfsSim.Network;
using BfsSim.Nodes;
using BfsSim.Storage;

namespace BfsSim.Mounts;

/// <summary>Replicas with the file service, and machines that mount their drive, in virtual time.</summary>
internal sealed class MountCluster : IDisposable
{
    private readonly EventQueue _events;
    private readonly SimRandom _random;
    private readonly TraceHash _hash = new();
    private readonly Func<int, MountClient, MountNode> _newMount;
    private ExceptionDispatchInfo? _failure;

    /// <param name="stallsPerMille">How often a thread of a mount's machine waits for milliseconds.</param>
    /// <param name="linkMegabits">See <see cref="MountScenario.LinkMegabits"/>.</param>
    public MountCluster(SimOptions options, long driveBytes, IEnumerable<MountOptions> mounts, int stallsPerMille,
        EventQueue events, SimRandom random, CacheLimits? caches = null, DataLayout data = DataLayout.Pages,
        bool hasKeys = false, int[]? linkMegabits = null)
    {
        (_events, _random) = (events, random);
        Scheduler = NewScheduler(stallsPerMille: 0);
        Network = new VirtualNetwork(options, random.Fork(), events);
        if (linkMegabits is [_, ..])
        {
            // Before the nodes exist: only then do they watch their links.
            SlowLinks links = new(Network.Nodes, options.Replicas, events, Tally, lies: _ => false);
            foreach ((int mount, int megabits) in linkMegabits.Index().Where(link => link.Item > 0))
            {
                links.LimitNode(options.Replicas + mount, megabits);
            }
            Network.Links = links;
        }
        // The administrator evicts. The file service also takes snapshots only if an administrator could delete them.
        ClusterConfig config = options.BuildConfig(driveBytes);
        KeySigner?[] keys = [.. config.Clients.Select(_ => hasKeys ? RecoveryKey.Generate(random).CreatePair() : null)];
        config = config with
        {
            Administrator = AdministratorKey.PublicKey,
            // The state begins with version 0, as after an upgrade.
            Generation = ProtocolVersion.Generation,
            Data = data,
            // A place without a key counts as free. To the simulated key exchange, zeros are a founding key.
            Clients = [.. config.Clients.Select((client, i) =>
                client with { PublicKey = keys[i]?.PublicKey ?? new byte[PublicKeys.PointBytes] })],
        };
        ulong secret = random.NextUInt64();
        // The other profiles check the replicas' agreement.
        Replicas = [.. Enumerable.Range(0, config.N).Select(i => new ReplicaNode(i, config, events, random.Fork(),
            options, Network, NewKeys, () => new DriveService(config), observer: null)
        {
            OpenPart = SimChunkPart.Open,
        })];
        MountOptions[] each = [.. mounts];
        _newMount = (i, client) => new MountNode(i, each[i], config, Network, client, events,
            new KernelModel(NewScheduler(stallsPerMille), random.Fork()), random.Fork(), caches ?? new());
        Mounts = [.. each.Select((_, i) => _newMount(i, new MountClient(NewKeys(), keys[i])))];

        IKeyExchange NewKeys()
        {
            SimKeyExchange exchange = new(config.N, secret);
            foreach (ClientInfo client in config.Clients)
            {
                exchange.Replace(client.Id.Value, client.PublicKey);
            }
            return exchange;
        }
    }

    /// <summary>For threads that belong to no machine.</summary>
    public Scheduler Scheduler { get; }

    public VirtualNetwork Network { get; }

    public ReplicaNode[] Replicas { get; }

    public MountNode[] Mounts { get; }

    /// <summary>What the links have counted.</summary>
    public Tally Tally { get; } = new();

    public ulong TraceHash => _hash.Value;

    /// <summary>Starts the replicas, mounts the drive, and runs until the work ends or a thread fails.</summary>
    public void Run(Func<Task> work)
    {
        // Awaiters resume inside the event that completes their wait.
        SynchronizationContext.SetSynchronizationContext(null);
        Array.ForEach(Replicas, replica => replica.Start());
        Task run = RunAsync(work);
        Scheduler.Spawn(run);
        while (!run.IsCompleted && _failure is null && _events.TryNext(long.MaxValue, out SimEvent next))
        {
            _hash.Add(_events.NowMicros);
            if (next.Action is { } action)
            {
                action();
            }
            else if (Network.Arrives(next.From, next.To))
            {
                _hash.Add(next.Message);
                SimNode to = next.To < Replicas.Length ? Replicas[next.To] : Mounts[next.To - Replicas.Length];
                to.Deliver(next.From, next.Message!);
            }
        }
        _failure?.Throw();
    }

    /// <summary>Puts a new process and kernel in the place of a mount that has ended, and mounts the drive.</summary>
    public async Task MountAgainAsync(MountNode ended)
    {
        MountNode mount = Mounts[ended.Index] = _newMount(ended.Index, ended.Client);
        mount.Succeed(ended);
        await mount.MountAsync();
    }

    /// <summary>All replicas lose power at once, and start again within two seconds.</summary>
    public async Task FailPowerAsync(SimRandom random)
    {
        foreach (ReplicaNode replica in Replicas)
        {
            replica.Crash();
            replica.Disk.FailPower(random.Choose(PowerLoss.Some, PowerLoss.All, PowerLoss.All, PowerLoss.All));
        }
        foreach (ReplicaNode replica in Replicas)
        {
            await Scheduler.SleepAsync(random.Below(2_000_000 / Replicas.Length));
            replica.Restart();
        }
    }

    /// <summary>As "bfs client evict" does: repeats the signed change until a quorum has it in force.</summary>
    /// <param name="from">The address of the administrator's machine.</param>
    public async Task EvictAsync(MountNode mount, int from)
    {
        ClusterConfig members = Replicas[0].Replica.MembersInForce;
        MemberChange change = AdministratorKey.Sign(
            ChangeOf.Command(new EvictCommand(members.Clients[mount.Index].Id).Encode()).ProposedTo(members));
        byte[] buffer = new byte[MemberMessage.MaxExtendedBytes];
        byte[] message = buffer[..MemberMessage.Write(buffer, null, 0, default, change.Bytes.Span)];
        while (Replicas.Count(node => node.Replica.MembersInForce.Changes.Count == change.Number) < members.Quorum)
        {
            Array.ForEach(Replicas, node => Network.Carry(from, node.Address, message));
            await Scheduler.SleepAsync(100_000);
        }
    }

    public void Dispose() => Array.ForEach(Replicas, replica => replica.Dispose());

    private Scheduler NewScheduler(int stallsPerMille) =>
        new(_events, _random.Fork(), stallsPerMille, e => _failure ??= ExceptionDispatchInfo.Capture(e));

    private async Task RunAsync(Func<Task> work)
    {
        foreach (MountNode mount in Mounts)
        {
            await mount.MountAsync();
        }
        await work();
    }
}
