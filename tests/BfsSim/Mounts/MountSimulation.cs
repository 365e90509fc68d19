using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsCore;
using BfsCore.Model.Configuration;
using BfsDrive.Protocol;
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
            scenario.StallsPerMille, _events, _random, scenario.Caches, scenario.Data, scenario.IsEncrypted,
            scenario.LinkMegabits);
        (_scheduler, _mounts) = (_cluster.Scheduler, _cluster.Mounts);
        foreach (MountNode mount in _mounts)
        {
            mount.Reported = conflict => _scheduler.Spawn(NoteConflictAsync(mount, conflict));
        }
        _tree.Tally.Add("runs with slow syncs",
            scenario.Cluster.SlowestDiskMicros == MountScenario.SlowSyncMicros ? 1 : 0);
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
        Phases phases = new(_cluster, _tree, _random.Fork(), mount =>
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
        // The scripts judge their own conflicts.
        Array.ForEach(_mounts, mount => mount.Reported = null);
        if (_tree.Scenario.IsEncrypted || _random.PerMille(200))
        {
            await new PowerFailure(_cluster, _tree, _random.Fork()).RunAsync();
        }
        if (_mounts.Length > 1)
        {
            if (_random.PerMille(400))
            {
                await new Followers(_cluster, _tree, _random.Fork()).RunAsync();
            }
            await new Outage(_cluster, _tree, _random.Fork()).RunAsync();
            await new Eviction(_mounts[0], _mounts[1], _tree, _cluster, _random.Fork()).RunAsync();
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
        foreach (FileHistory file in _tree.Files)
        {
            foreach (ConflictFile copy in file.ConflictFiles)
            {
                await CheckConflictFileAsync(file, copy);
            }
        }
    }

    private async Task CheckConflictFileAsync(FileHistory original, ConflictFile copy)
    {
        PlainFiles files = new(_random.Choose(_mounts), _tree, _random.Fork(), "audit");
        UserProcess process = files.Process;
        foreach (string path in PresentPathsOf(copy))
        {
            Outcome<KernelFile> opened = await files.OpenAsync(path, OpenFlags.ReadOnly);
            if (opened.Failed)
            {
                SimulationException.Require(opened.Error == Errno.ENOENT, $"{path} gives {opened.Error}");
                continue;
            }
            bool isCopy = opened.Value.Inode.Node == copy.Id;
            Descriptor file = new(process, opened.Value, new Opening($"{process}", new Absences(), original, 0));
            await (isCopy ? file.CheckConflictFileAsync(copy) : Task.CompletedTask);
            await file.CloseAsync();
            if (isCopy)
            {
                return;
            }
        }
        throw new SimulationException($"the conflict file {copy.Path} was not there when it was reported");
    }

    /// <summary>Where a conflict file can be now, if its path was right when it was reported.</summary>
    private IEnumerable<string> PresentPathsOf(ConflictFile copy) => copy.Directories is null ? [copy.Path[1..]]
        : _tree.MovedDirectories.Where(name => copy.Directories.Contains(name.Current))
            .Select(name => $"{name.Path}/{Path.GetFileName(copy.Path)}");

    /// <summary>A task, because the relay would catch an exception.</summary>
    private Task NoteConflictAsync(MountNode mount, Conflict conflict)
    {
        if (!mount.Absences.AnySince(0) || conflict.Resolution != Resolution.Diverted
            || _tree.HistoryOf(conflict.File.Packed) is not { } file)
        {
            return Task.FromException(new SimulationException($"{mount.Name} has a needless conflict: {conflict}"));
        }
        NameHistory? directory =
            _tree.MovedDirectories.FirstOrDefault(name => $"/{name.Path}" == Path.GetDirectoryName(conflict.CopyPath));
        file.NoteConflict(new ConflictFile(conflict.CopyPath, conflict.Copy.Packed, mount.Absences, _events.NowMicros)
        {
            Directories = directory?.Since(mount.Absences.ReturnedMicros).OfType<DriveNode>().ToArray(),
        });
        return Task.CompletedTask;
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
        _tree.Tally.Add(_cluster.Tally);
        foreach (MountNode mount in _mounts)
        {
            _tree.Tally.Add(mount.Summarise());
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
