using BfsSoak.Checking;
using BfsSoak.Faults;
using BfsSoak.Machines;
using BfsSoak.Programs;
using BfsSoak.Workload;

namespace BfsSoak;

/// <summary>
/// One run: sets a cluster up, plays episodes while the workload runs, and verifies the drive at the end.
/// </summary>
internal sealed class Soak(Run run, Cluster cluster, Fault[] faults)
{
    private const int ReadIntervalMillis = 250;
    private const int RoundIntervalMillis = 1000;
    private const int RoundsPerHomes = 4;

    /// <summary>Faults often keep mounts from holding, and the other rounds need their turns.</summary>
    private const int HolderWaitMillis = 10_000;

    /// <summary>For the present round to end, the refusal of leases to expire, and the next round to begin.</summary>
    private const int MaxLullSeconds = 240;

    /// <summary>The random programs work more slowly than alone, and leave time for the others.</summary>
    private const int RandomPauseMillis = 80;

    /// <summary>The real programs rest this many times as long as their last round took, up to half a minute.</summary>
    private const int RestFactor = 2;

    private readonly Clients _clients = new(run, cluster);
    private volatile bool _finishing;
    private volatile bool _isLull;

    /// <returns>The exit code.</returns>
    public static int Execute(SoakOptions options)
    {
        using IDisposable signals = Sandbox.OnInterrupt(options.Scratch!);
        using var run = new Run(options);
        Environment.SetEnvironmentVariable(Blocks.EncryptedVariable, options.IsEncrypted ? "1" : null);
        if (new[] { "git", "gcc", "make", "sqlite3", "rsync" }.Where(p => !Command.Exists(p)).ToArray()
            is [_, ..] missing)
        {
            throw new SoakFailure($"the workload needs more programs: install {string.Join(", ", missing)}");
        }
        Fault[] faults = PossibleFaults(run);
        run.Say($"seed {options.Seed}; starting {options.Shape} and 3 mounts; data: {options.Data ?? "default"}");
        bool hasDisks = faults.Any(f => f is Fault.Power or Fault.Full)
            || (faults.Contains(Fault.Transfer) && options.Isolated && Disk.IsPossible(run));
        using var cluster = new Cluster(run, new Equipment(Disks: hasDisks,
            Clocks: faults.Contains(Fault.Clock), IPv6: faults.Contains(Fault.Address),
            Nat: faults.Contains(Fault.Nat), Lies: faults.Any(f => f is Fault.Lie or Fault.Transfer)));
        return new Soak(run, cluster, faults).Execute();
    }

    private static Fault[] PossibleFaults(Run run)
    {
        Fault[] possible = run.Options.Faults;
        void LeaveOut(Fault[] needy, string need, Func<bool> isThere)
        {
            if (possible.Intersect(needy).ToArray() is [_, ..] leftOut && !isThere())
            {
                run.Say($"left out, as they need {need}: {string.Join(", ", leftOut.Select(f => f.Name()))}");
                possible = [.. possible.Except(leftOut)];
            }
        }
        LeaveOut([Fault.Cut, Fault.Slow, Fault.Mtu, Fault.Address, Fault.Nat, Fault.Power, Fault.Full, Fault.Names,
            Fault.Tcp, Fault.Force, Fault.Offline], "root, and namespaces with veth devices",
            () => run.Options.Isolated);
        LeaveOut([Fault.Power, Fault.Full], "loop devices and ext4", () => Disk.IsPossible(run));
        LeaveOut([Fault.Fragment, Fault.Forge], "--data copies or coded", () => run.Options.HasChunks);
        LeaveOut([Fault.Rescue, Fault.Visit, Fault.Offline, Fault.Forge], "a drive that is not encrypted",
            () => !run.Options.IsEncrypted);
        LeaveOut([Fault.Rekey], "--encrypted", () => run.Options.IsEncrypted);
        LeaveOut([Fault.Slow], "tc and its tbf queue", () => Network.CanShape);
        LeaveOut([Fault.Address], "IPv6", () => Network.CanUseIPv6);
        LeaveOut([Fault.Nat, Fault.Tcp], "nft", () => Network.CanTranslate);
        return possible.Length > 0 ? possible : throw new SoakFailure("none of the chosen faults is possible here");
    }

    private int Execute()
    {
        Snapshots? snapshots = faults.Any(f => f.UsesSnapshots()) ? new(run, cluster, _clients) : null;
        var nemesis = new Nemesis(run, cluster, _clients, snapshots);
        var programs = new RealPrograms(run, _clients);
        run.Guard(() =>
        {
            using PlaintextSearch? search = run.Options.Searches ? new(run) : null;
            cluster.Start(scheduledRecoveries: faults.Contains(Fault.Watchdog));
            if (faults.Any(f => f is Fault.Rotate or Fault.Keys))
            {
                cluster.Administration.Share();
            }
            _clients.Start();
            _clients.AwaitProgress("at the start");
            Thread[] background =
                [InBackground(AssignReads), InBackground(() => RunPrograms(programs)), InBackground(PlayRounds)];
            PlayEpisodes(nemesis);
            _finishing = true;
            // The writers would slow the last round of the programs down.
            _clients.DropRevoked();
            _clients.Tell(Worker.Finish);
            run.Await("the programs", () => background.Any(t => t.IsAlive) ? "a round is still running" : null);
            Verify(programs, snapshots, search, keptForgeries: snapshots is null ? 0 : nemesis.ForgedChunks);
            if (run.Holders.Problem is { } problem)
            {
                run.Fail(problem);
            }
        });
        return new Report(run, cluster).Write(
            [.. nemesis.Coverage.Table(faults), .. Figures(nemesis, programs.Rounds, snapshots)],
            faults, nemesis.Episodes.Count);
    }

    private void PlayEpisodes(Nemesis nemesis)
    {
        using UndisturbedRecoveries? recoveries = faults is [Fault.Watchdog] ? new(run, cluster) : null;
        var schedule = new Schedule(run.Options.Seed, faults, cluster.Shape);
        for (double began = run.History.Seconds; !IsEnough(nemesis, run.History.Seconds - began);)
        {
            AwaitOverdueHolders();
            nemesis.Play(schedule.Next());
        }
        recoveries?.Finish();
    }

    /// <summary>
    /// A mount that delays others is refused leases for a minute. On a slow machine, the faults and the readers of
    /// other mounts' files cause that all the time, and would leave no partial delegation for a fault to hit.
    /// </summary>
    private void AwaitOverdueHolders()
    {
        if (!run.Holders.AreOverdue)
        {
            return;
        }
        run.Say("only the random programs go on, until several mounts hold partial delegations");
        _isLull = true;
        _clients.Tell(Worker.Rest);
        double end = run.History.Seconds + MaxLullSeconds;
        while (run.Holders.AreOverdue && run.History.Seconds < end)
        {
            run.Sleep(ReadIntervalMillis);
        }
        _clients.Tell(Worker.Work);
        _isLull = false;
    }

    private IEnumerable<string> Figures(Nemesis nemesis, int rounds, Snapshots? snapshots)
    {
        (double End, int Millis)[] syncs = run.Observer.Syncs;
        yield return $"{nemesis.StallsMillis.Count} primaries killed in {run.History.Seconds:F0} s; {rounds} rounds of "
            + $"work; {run.Observer.WrittenBytes >> 20} MiB written; {syncs.Length} writes synced; "
            + $"{run.Observer.Reads} files read";
        if (snapshots is not null)
        {
            yield return snapshots.Summary;
        }
        if (nemesis.TransferSummary is { } transfers)
        {
            yield return transfers;
        }
        if (nemesis.StallsMillis.Order().ToArray() is [_, ..] stalls)
        {
            yield return $"longest write after a kill, ms: minimum {stalls[0]}, median {stalls[stalls.Length / 2]}, "
                + $"maximum {stalls[^1]}";
        }
        if (syncs.Select(s => s.Millis).Order().ToArray() is [_, ..] all)
        {
            yield return $"all writes, ms: median {all[all.Length / 2]}, 99th percentile {all[all.Length * 99 / 100]}";
            yield return "longest write while all replicas were up, ms: " + syncs.Where(s => !nemesis.Episodes.Any(e =>
                s.End >= e.From && s.End - (s.Millis / 1000.0) <= e.To)).Select(s => s.Millis).DefaultIfEmpty().Max();
        }
    }

    private bool IsEnough(Nemesis nemesis, double seconds) => run.Options switch
    {
        { Kills: { } kills } => nemesis.StallsMillis.Count >= kills,
        { Episodes: { } episodes } => nemesis.Episodes.Count >= episodes,
        _ => seconds >= run.Options.Minutes * 60.0,
    };

    private void AssignReads()
    {
        var random = new Random(run.Options.Seed);
        for (; !_finishing; run.Sleep(ReadIntervalMillis))
        {
            if (!_isLull)
            {
                _clients.AssignReads(random);
            }
        }
    }

    private void RunPrograms(RealPrograms programs)
    {
        while (!_finishing || !programs.HasKeptRound)
        {
            double began = run.History.Seconds;
            programs.RunRound();
            double next = run.History.Seconds + Math.Clamp(RestFactor * (run.History.Seconds - began), 1, 30);
            while ((run.History.Seconds < next || _isLull) && !_finishing)
            {
                run.Sleep(ReadIntervalMillis);
            }
            run.ThrowIfOver();
        }
    }

    /// <summary>Other kinds of round need the drive to themselves, or stop processes as the nemesis does.</summary>
    private void PlayRounds()
    {
        RoundPlan plan = (run.Options with { Rounds = [RoundKind.Busy, RoundKind.Idle] }).PlanRounds();
        RoundPlan homes = (run.Options with { Rounds = [RoundKind.Homes] }).PlanRounds();
        var conductor = new Conductor(run, cluster);
        for (int round = 1; !_finishing; round++, run.Sleep(RoundIntervalMillis))
        {
            // A squashed root gets no predicted changes, and its recalls can cost the other mounts their leases.
            Mount[] mounts = _isLull ? [.. _clients.Working.Where(m => !m.Client.IsSquashed)] : _clients.Working;
            if (mounts.Length > 0)
            {
                Round next = run.Holders.AreOverdue ? homes.Next()
                    : (round % RoundsPerHomes == 0 ? homes : plan).Next() with { HolderWaitMillis = HolderWaitMillis };
                conductor.Play(next with { PauseMillis = RandomPauseMillis }, mounts);
            }
        }
    }

    private void Verify(RealPrograms programs, Snapshots? snapshots, PlaintextSearch? search, int keptForgeries)
    {
        Mount[] mounts = _clients.Working;
        run.Await("the writers to finish", () => mounts.FirstOrDefault(m => !m.HasFinished || m.IsReading)
            is { } busy ? $"mount {busy.Name} is busy" : null);
        run.History.Add("soak", Step.Quiet);
        run.Say($"reading {run.Observer.Files.Length} files on every mount");
        ReadEverything(mounts);
        snapshots?.ReadBeforeRestart();
        Run.InParallel(mounts, m => m.Unmount());

        run.Say("restarting the replicas, and reading everything on a fresh mount");
        var inspections = new Inspections(run, cluster);
        // A run that counts kills measures stalls, and is meant to be short.
        bool checksChunks = run.Options is { HasChunks: true, Kills: null };
        if (checksChunks)
        {
            cluster.AwaitRepair();
        }
        search?.SearchMemory(cluster.Replicas);
        Run.InParallel(cluster.Replicas, r => r.Stop());
        search?.SearchFilesAndTraffic(cluster.Replicas);
        if (checksChunks)
        {
            Run.InParallel(cluster.Replicas, r => inspections.CheckComplete(r, keptForgeries));
        }
        else if (faults.Contains(Fault.Fsck))
        {
            Run.InParallel(cluster.Replicas, inspections.Check);
        }
        cluster.StartReplicas();
        Mount fresh = _clients.MountFresh();
        ReadEverything([fresh]);
        programs.Check(fresh);
        snapshots?.ReadAfterRestart(fresh);
        fresh.Unmount();
        _clients.CheckRevoked();
        if (checksChunks)
        {
            Array.ForEach(cluster.Replicas, r => inspections.AwaitNoLeak(r, keptForgeries));
        }
        Func<string?> caughtUp = cluster.CaughtUp();
        run.Await("one stable checkpoint on all replicas", () => caughtUp()
            ?? (cluster.Status!.Replicas.DistinctBy(r => r.Checkpoint).Count() == 1 ? null : $"{cluster.Status}"));
        cluster.Inspect();
        run.ThrowIfOver();
    }

    private void ReadEverything(Mount[] mounts)
    {
        foreach (string[] files in run.Observer.Files.Chunk(200))
        {
            Array.ForEach(mounts, mount => Array.ForEach(files, file => mount.Read(file)));
            run.Await("the readers", () =>
                mounts.FirstOrDefault(m => m.IsReading) is { } busy ? $"mount {busy.Name} still reads" : null);
        }
    }

    private Thread InBackground(Action action)
    {
        var thread = new Thread(() => run.Guard(action)) { IsBackground = true };
        thread.Start();
        return thread;
    }
}
