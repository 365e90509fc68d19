using BfsCore;
using BfsSim.Mounts.Checks;
using BfsSim.Mounts.Kernel;

namespace BfsSim.Mounts;

/// <summary>
/// Several mounts of one drive in virtual time, from one seed: random programs, a model of the kernel, and the real
/// relay, client, replicas and file service. Each system call is checked against the guarantees of docs/guide/using.md
/// when it returns. See docs/internals/mount-simulation.md.
/// </summary>
internal sealed class MountSimulation : ISimulation
{
    private const long Second = 1_000_000;

    /// <summary>A run in which no system call returns for this long hangs: no fault or pause lasts as long.</summary>
    private const long PatienceMicros = 600 * Second;

    private const int StepsAfterLoss = 12;

    private readonly long _seed;
    private readonly EventQueue _events = new();
    private readonly SimRandom _random;
    private readonly SharedTree _tree;
    private readonly SnapshotChecks _snapshots;
    private readonly Scheduler _scheduler;
    private readonly MountCluster _cluster;
    private readonly MountNode[] _mounts;
    private readonly List<RandomProgram> _programs = [];

    public MountSimulation(long seed, FaultModel tolerates = FaultModel.Byzantine)
    {
        (_seed, _random) = (seed, new SimRandom((ulong)seed));
        var scenario = MountScenario.Draw(seed, _random.Fork());
        if (tolerates == FaultModel.Crashes)
        {
            int replicas = _random.Choose(3, 3, 5);
            scenario = scenario with
            {
                Cluster = scenario.Cluster.CrashOnly() with { Replicas = replicas },
                Data = scenario.Data == DataLayout.Coded ? DataLayout.Copies : scenario.Data,
            };
        }
        _tree = new SharedTree(scenario, _events, _random.Fork());
        _snapshots = new SnapshotChecks(_tree);
        _cluster = new MountCluster(scenario.Cluster, scenario.DriveMegabytes << 20, scenario.Mounts,
            scenario.StallsPerMille, _events, _random, scenario.Caches, scenario.Data, scenario.IsEncrypted);
        (_scheduler, _mounts) = (_cluster.Scheduler, _cluster.Mounts);
        foreach (MountNode mount in _mounts)
        {
            mount.Stopped = () => _scheduler.Spawn(AttendAsync(mount));
        }
        if (scenario.EarlierMount is { } earlier)
        {
            _mounts[earlier].Invoker.IsOfEarlierRelease = true;
        }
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
        using var digests = new DigestCache();
        _scheduler.Spawn(WatchAsync());
        _cluster.Run(RunAsync);
        return Summarise();
    }

    public void Dispose() => _cluster.Dispose();

    private async Task RunAsync()
    {
        if (_tree.Scenario.IsEncrypted)
        {
            await _mounts[0].EncryptDriveAsync(_mounts[1..]);
        }
        await NewProgram(_mounts[0]).SetUpAsync();
        // The delegation is granted again ten seconds after a recall.
        await _scheduler.SleepAsync(_random.Choose(0, 6, 6) * Second);
        Phases phases = new(_mounts, _tree, _cluster.Network, _scheduler, _random.Fork(), mount =>
            _programs.Exists(p => p.Process.Mount == mount && p.Process.Descriptors.Exists(f => f.Held is not null)));
        List<Task> running = [.. _mounts.SelectMany(mount => Enumerable.Range(0, _tree.Scenario.Processes)
            .Select(_ => RunProgramsAsync(mount, phases)))];
        running.ForEach(_scheduler.Spawn);
        Task directing = phases.RunAsync();
        _scheduler.Spawn(ReclaimAsync(directing));
        await directing;
        await AuditAfterAsync(running);
        await _scheduler.WhileAsync(() => _mounts.Any(mount => mount.Leftovers > 0), Second / 10);
        foreach (MountNode mount in _tree.Scenario is { FaultsPerMille: 0, Episodes: [] } ? _mounts : [])
        {
            SimulationException.Require(mount.Mispredicted == 0, $"{mount.Name} has mispredicted without any fault");
        }
        if (_mounts is [MountNode first, MountNode second, ..])
        {
            await new CutOffMove(first, second, _tree, _cluster.Network, _random.Fork()).RunAsync();
            if (first.WasStoppedSince(_events.NowMicros))
            {
                await WorkAfterLossAsync();
            }
            if (_tree.Scenario.IsEncrypted)
            {
                await new PowerFailure(_cluster, _tree, _random.Fork()).RunAsync();
            }
            await new Eviction(first, second, _tree, _cluster, _random.Fork()).RunAsync();
        }
    }

    private async Task AuditAfterAsync(List<Task> running)
    {
        // Not awaited: a task with a second continuation may run that on another thread.
        await _scheduler.WhileAsync(() => running.Exists(program => !program.IsCompleted), Second / 10);
        foreach (MountNode mount in _mounts)
        {
            await NewProgram(mount).AuditAsync();
        }
    }

    /// <summary>Random faults seldom lose a change, so the programs run once more while a mount is read-only.</summary>
    private async Task WorkAfterLossAsync()
    {
        List<Task> running = [];
        foreach (MountNode mount in _mounts.SelectMany(mount => Enumerable.Repeat(mount, _tree.Scenario.Processes)))
        {
            int stepsLeft = StepsAfterLoss;
            running.Add(NewProgram(mount, () => Task.FromResult(stepsLeft-- > 0)).RunAsync());
        }
        running.ForEach(_scheduler.Spawn);
        await AuditAfterAsync(running);
    }

    /// <summary>A mount has become read-only. Its programs go on, and a user resumes it sooner or later.</summary>
    private async Task AttendAsync(MountNode mount)
    {
        foreach (FileHistory file in _tree.Files)
        {
            file.NoteStop(mount.Absences);
        }
        do
        {
            await _scheduler.SleepAsync(_random.Choose(Second / 100, 5 * Second, 30 * Second));
        }
        while (!mount.IsAttended);
        await mount.AcceptLossesAsync();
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
        _programs.Add(new RandomProgram(mount, _tree, _snapshots, _random.Fork(),
            turn ?? (() => Task.FromResult(true))));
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
            TraceHash = _cluster.TraceHash,
            Operations = _tree.Tally[SimResult.OperationsName],
            Messages = _cluster.Network.Sent,
            Lost = _cluster.Network.Lost,
            VirtualMicros = _events.NowMicros,
            HealedMicros = _events.NowMicros,
            StableCheckpoint = _cluster.Replicas.Max(node => node.Replica.StableCheckpoint),
            ClientRetransmissions = _mounts.Sum(mount => mount.Invoker.Client.Retransmissions),
            Tally = _tree.Tally,
        };
    }
}
