using System.Runtime.ExceptionServices;
using BfsCore;
using BfsCore.Replication;
using BfsReplica.Snfsd;
using BfsSim.Mounts.Kernel;
using BfsSim.Network;
using BfsSim.Nodes;

namespace BfsSim.Mounts;

/// <summary>
/// Several mounts of one drive in virtual time, from one seed: random programs, a model of the kernel, and the real
/// relay, client, replicas and file service. Each system call is checked against the guarantees of docs/using.md when
/// it returns. See docs/mount-simulation.md.
/// </summary>
internal sealed class MountSimulation : ISimulation, IReplicaObserver
{
    /// <summary>Mounts use the delegation only with more than 32 MB free.</summary>
    private const long StateBytes = 48 << 20;

    private const long Second = 1_000_000;

    /// <summary>A run in which no system call returns for this long hangs: no fault or pause lasts as long.</summary>
    private const long PatienceMicros = 600 * Second;

    private readonly long _seed;
    private readonly EventQueue _events = new();
    private readonly TraceHash _hash = new();
    private readonly SimRandom _random;
    private readonly SharedTree _tree;
    private readonly Scheduler _scheduler;
    private readonly VirtualNetwork _network;
    private readonly ReplicaNode[] _replicas;
    private readonly MountNode[] _mounts;
    private readonly List<RandomProgram> _programs = [];
    private ExceptionDispatchInfo? _failure;

    public MountSimulation(long seed)
    {
        (_seed, _random) = (seed, new SimRandom((ulong)seed));
        var scenario = MountScenario.Draw(seed, _random.Fork());
        _tree = new SharedTree(scenario, _events, _random.Fork());
        _scheduler = NewScheduler(stallsPerMille: 0);
        _network = new VirtualNetwork(scenario.Cluster, _random.Fork(), _events);
        ClusterConfig config = scenario.Cluster.BuildConfig(StateBytes);
        ulong secret = _random.NextUInt64();
        _replicas = [.. Enumerable.Range(0, config.N).Select(i => new ReplicaNode(i, config, _events, _random.Fork(),
            scenario.Cluster, _network, NewKeys, () => new FileService(config), this))];
        _mounts = [.. scenario.Mounts.Select((options, i) => new MountNode(i, options, config, _network, NewKeys(),
            _events, new KernelModel(NewScheduler(scenario.StallsPerMille), _random.Fork()), _random.Fork()))];

        IKeyExchange NewKeys() => new SimKeyExchange(config.N, secret);
    }

    public string Description => _tree.Scenario.ToString();

    public Action<string>? Trace
    {
        get => _tree.Trace;
        set
        {
            _tree.Trace = value is null ? null : line => value($"{_events.NowMicros,10} {line}");
            Array.ForEach(_mounts, mount => mount.TraceTo(line => _tree.Trace?.Invoke(line)));
        }
    }

    public SimResult Run()
    {
        // Awaiters resume inside the event that completes their wait.
        SynchronizationContext.SetSynchronizationContext(null);
        Array.ForEach(_replicas, replica => replica.Start());
        Task run = RunAsync();
        _scheduler.Spawn(run);
        _scheduler.Spawn(WatchAsync());
        SimNode[] nodes = [.. _replicas, .. _mounts];
        while (!run.IsCompleted && _failure is null && _events.TryNext(long.MaxValue, out SimEvent next))
        {
            _hash.Add(_events.NowMicros);
            if (next.Action is { } action)
            {
                action();
            }
            else if (_network.Arrives(next.From, next.To))
            {
                _hash.Add(next.Message);
                nodes[next.To].Deliver(next.From, next.Message!);
            }
        }
        _failure?.Throw();
        return Summarise();
    }

    public void Dispose() => Array.ForEach(_replicas, replica => replica.Dispose());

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

    private async Task RunAsync()
    {
        while (_replicas.Any(node => node.Replica.VersionInForce < ProtocolVersion.Latest))
        {
            await _scheduler.SleepAsync(Second / 10);
        }
        foreach (MountNode mount in _mounts)
        {
            await mount.MountAsync();
        }
        await NewProgram(_mounts[0]).SetUpAsync();
        // The delegation is granted again ten seconds after a recall.
        await _scheduler.SleepAsync(_random.Choose(0, 6, 6) * Second);
        Phases phases = new(_mounts, _tree, _network, _scheduler, _random.Fork(), mount => _programs.Exists(p =>
            p.Process.Mount == mount && p.Process.Descriptors.Exists(file => file.Held is not null)));
        List<Task> running = [.. _mounts.SelectMany(mount => Enumerable.Range(0, _tree.Scenario.Processes)
            .Select(_ => RunProgramsAsync(mount, phases)))];
        running.ForEach(_scheduler.Spawn);
        Task directing = phases.RunAsync();
        _scheduler.Spawn(ReclaimAsync(directing));
        await directing;
        // Not awaited: a task with a second continuation may run that on another thread.
        while (!running.TrueForAll(program => program.IsCompleted))
        {
            await _scheduler.SleepAsync(Second / 10);
        }
        foreach (MountNode mount in _mounts)
        {
            await NewProgram(mount).AuditAsync();
        }
        while (_mounts.Any(mount => mount.Leftovers > 0))
        {
            await _scheduler.SleepAsync(Second / 10);
        }
    }

    private async Task RunProgramsAsync(MountNode mount, Phases phases)
    {
        do
        {
            await NewProgram(mount, () => phases.TurnAsync(mount.Index)).RunAsync();
        }
        while (await phases.AdmitAsync(mount.Index));
    }

    private RandomProgram NewProgram(MountNode mount, Func<Task<bool>>? turn = null)
    {
        _programs.Add(new RandomProgram(mount, _tree, _random.Fork(), turn ?? (() => Task.FromResult(true))));
        return _programs[^1];
    }

    /// <summary>Now and then a kernel is short of memory.</summary>
    private async Task ReclaimAsync(Task until)
    {
        SimRandom random = _random.Fork();
        for (int pauseMicros = random.Choose(100_000, 10_000_000); !until.IsCompleted;)
        {
            await _scheduler.SleepAsync(random.Below(pauseMicros));
            KernelModel kernel = random.Choose(_mounts).Kernel;
            await kernel.Scheduler.SleepAsync(0);
            await kernel.ReclaimAsync();
        }
    }

    private async Task WatchAsync()
    {
        for (long calls = -1; calls < _tree.Tally[SimResult.OperationsName];)
        {
            calls = _tree.Tally[SimResult.OperationsName];
            await _scheduler.SleepAsync(PatienceMicros);
        }
        throw new NoProgressException("the mounts hang: " + string.Join("; ",
            _programs.Select(p => p.Process).Where(p => p.Call is not null).Select(p => $"{p} in {p.Call}").Concat(
                _mounts.Where(m => m.Leftovers > 0).Select(m => $"{m.Name} has {m.Leftovers} files and requests "
                    + string.Join(", ", m.Kernel.Connection.Unanswered)))));
    }

    private SimResult Summarise()
    {
        foreach (MountNode mount in _mounts)
        {
            _tree.Tally.Add(mount.Kernel.Connection.Tally);
            _tree.Tally.Add(mount.Invoker.Tally);
        }
        return new SimResult
        {
            Seed = _seed,
            TraceHash = _hash.Value,
            Operations = _tree.Tally[SimResult.OperationsName],
            Messages = _network.Sent,
            Lost = _network.Lost,
            VirtualMicros = _events.NowMicros,
            HealedMicros = _events.NowMicros,
            StableCheckpoint = _replicas.Max(node => node.Replica.StableCheckpoint),
            ClientRetransmissions = _mounts.Sum(mount => mount.Invoker.Client.Retransmissions),
            Tally = _tree.Tally,
        };
    }
}
