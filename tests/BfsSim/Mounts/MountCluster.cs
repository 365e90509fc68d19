using System.Runtime.ExceptionServices;
using BfsClient;
using BfsCore;
using BfsCore.Replication;
using BfsReplica.Snfsd;
using BfsSim.Mounts.Kernel;
using BfsSim.Network;
using BfsSim.Nodes;

namespace BfsSim.Mounts;

/// <summary>Replicas with the file service, and machines that mount their drive, in virtual time.</summary>
internal sealed class MountCluster : IReplicaObserver, IDisposable
{
    private readonly EventQueue _events;
    private readonly SimRandom _random;
    private readonly TraceHash _hash = new();
    private ExceptionDispatchInfo? _failure;

    /// <param name="stallsPerMille">How often a thread of a mount's machine waits for milliseconds.</param>
    public MountCluster(SimOptions options, long driveBytes, IEnumerable<MountOptions> mounts, int stallsPerMille,
        EventQueue events, SimRandom random)
    {
        (_events, _random) = (events, random);
        Scheduler = NewScheduler(stallsPerMille: 0);
        Network = new VirtualNetwork(options, random.Fork(), events);
        ClusterConfig config = options.BuildConfig(driveBytes);
        // The file service takes snapshots only if an administrator could delete them.
        ClusterConfig service = config with { Administrator = AdministratorKey.PublicKey };
        ulong secret = random.NextUInt64();
        Replicas = [.. Enumerable.Range(0, config.N).Select(i => new ReplicaNode(i, config, events, random.Fork(),
            options, Network, NewKeys, () => new FileService(service), this))];
        Mounts = [.. mounts.Select((mount, i) => new MountNode(i, mount, config, Network, NewKeys(), events,
            new KernelModel(NewScheduler(stallsPerMille), random.Fork()), random.Fork()))];

        IKeyExchange NewKeys() => new SimKeyExchange(config.N, secret);
    }

    /// <summary>For threads that belong to no machine.</summary>
    public Scheduler Scheduler { get; }

    public VirtualNetwork Network { get; }

    public ReplicaNode[] Replicas { get; }

    public MountNode[] Mounts { get; }

    public ulong TraceHash => _hash.Value;

    /// <summary>Starts the replicas, mounts the drive, and runs until the work ends or a thread fails.</summary>
    public void Run(Func<Task> work)
    {
        // Awaiters resume inside the event that completes their wait.
        SynchronizationContext.SetSynchronizationContext(null);
        Array.ForEach(Replicas, replica => replica.Start());
        Task run = RunAsync(work);
        Scheduler.Spawn(run);
        SimNode[] nodes = [.. Replicas, .. Mounts];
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
                nodes[next.To].Deliver(next.From, next.Message!);
            }
        }
        _failure?.Throw();
    }

    public void Dispose() => Array.ForEach(Replicas, replica => replica.Dispose());

    // The other profiles check the replicas' agreement.
    void IReplicaObserver.OnExecuted(ReplicaId replica, View view, SeqNum seq, Digest batch, bool tentative)
    {
    }

    void IReplicaObserver.OnCommitted(ReplicaId replica, SeqNum seq, Digest batch)
    {
    }

    void IReplicaObserver.OnCheckpoint(ReplicaId replica, SeqNum seq, Digest state, bool stable)
    {
    }

    private Scheduler NewScheduler(int stallsPerMille) =>
        new(_events, _random.Fork(), stallsPerMille, e => _failure ??= ExceptionDispatchInfo.Capture(e));

    private async Task RunAsync(Func<Task> work)
    {
        while (Replicas.Any(node => node.Replica.VersionInForce < ProtocolVersion.Latest))
        {
            await Scheduler.SleepAsync(100_000);
        }
        foreach (MountNode mount in Mounts)
        {
            await mount.MountAsync();
        }
        await work();
    }
}
