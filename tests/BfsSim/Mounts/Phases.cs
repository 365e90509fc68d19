using BfsSim.Mounts.Checks;
using BfsSim.Mounts.Kernel;

namespace BfsSim.Mounts;

/// <summary>
/// Divides a run into phases. In each, one mount or all are active for some steps; the programs of the others pause
/// with what they have open and locked. Between phases all may idle, and faults strike during them.
/// </summary>
internal sealed class Phases(MountCluster cluster, SharedTree tree, SimRandom random, Func<MountNode, bool> holdsLock)
{
    private const long Second = 1_000_000;

    /// <summary>After a dropout retransmissions have backed off: the next one must not prolong it.</summary>
    private const long RecoveryMicros = 3 * Second;

    private readonly MountNode[] _mounts = cluster.Mounts;
    private readonly Scheduler _scheduler = cluster.Scheduler;
    private readonly WaitQueue[] _paused = [.. cluster.Mounts.Select(mount => new WaitQueue(mount.Kernel.Scheduler))];
    private int? _only;

    /// <summary>The programs of all other mounts have to exit.</summary>
    private int? _alone;
    private int _stepsLeft;
    private bool _isOver;

    /// <summary>When the mount that is about to go away last had an empty queue.</summary>
    private long _flushedMicros;

    /// <summary>Waits until a program of a mount may take a step; false if it has to exit.</summary>
    public async Task<bool> TurnAsync(int mount)
    {
        await _paused[mount].UntilAsync(() => !MayRun(mount) || (_stepsLeft > 0 && (_only ?? mount) == mount));
        if (MayRun(mount))
        {
            _stepsLeft--;
        }
        return MayRun(mount);
    }

    /// <summary>Waits until a mount may start a program again; false when the run is over.</summary>
    public async Task<bool> AdmitAsync(int mount)
    {
        await _paused[mount].UntilAsync(() => _isOver || MayRun(mount));
        return !_isOver;
    }

    public async Task RunAsync()
    {
        for (int phase = 0; phase < tree.Scenario.Phases; phase++)
        {
            if (tree.Scenario.Episodes.Length > 0 && (tree.Scenario.Phases == 1 || random.PerMille(700)))
            {
                await RunAsync(random.Choose(tree.Scenario.Episodes));
                continue;
            }
            if (random.PerMille(tree.Scenario.FaultsPerMille / 2))
            {
                await StrikeAsync(working: Task.CompletedTask);
            }
            // Only a mount that is alone for a while gets the delegation.
            Task working = WorkAsync(random.PerMille(phase == 0 ? 600 : 300) ? random.Below(_mounts.Length) : null);
            if (random.PerMille(tree.Scenario.FaultsPerMille / 2))
            {
                await _scheduler.SleepAsync(random.Below(random.Choose(20_000, 500_000)));
                await StrikeAsync(working);
            }
            await working;
            await _scheduler.SleepAsync(random.PerMille(tree.Scenario.IdlePerMille)
                ? random.Choose(3, 12, 25, 45) * Second : random.Below(Second / 5));
        }
        _isOver = true;
        Array.ForEach(_paused, programs => programs.WakeAll());
    }

    private bool MayRun(int mount) => !_isOver && (_alone ?? mount) == mount;

    private async Task RunAsync(Episode episode)
    {
        MountNode writer = random.Choose([.. _mounts.Where(mount => mount.Index != tree.Scenario.ReadingMount)]);
        tree.Trace?.Invoke($"episode: {episode}");
        await (episode switch
        {
            Episode.Dropout when tree.Scenario.RacedChange is { } change => RaceAsync(change, _mounts[^1]),
            Episode.Dropout => DropOutAsync(_mounts[random.Below(_mounts.Length)]),
            Episode.LongDelegation => DelegateForLongAsync(writer),
            Episode.InterruptedDelegation => InterruptDelegationAsync(writer),
            Episode.PowerFailure => FailPowerUnderAsync(writer),
            _ => StallDelegationAsync(writer),
        });
    }

    private async Task DropOutAsync(MountNode mount)
    {
        Task working = await BeginWorkAsync(only: null);
        await InterruptAsync(mount);
        await working;
        await _scheduler.SleepAsync(RecoveryMicros);
    }

    /// <summary>A path keeps changing while a slow machine opens it, before a dropout and right after it.</summary>
    private async Task RaceAsync(Step change, MountNode slow)
    {
        (tree.Race, slow.Kernel.Scheduler.IsOverloaded) = (change, true);
        await WorkAsync(null);
        Task working = await BeginWorkAsync(only: null);
        await InterruptAsync(slow);
        await working;
        int waiting = slow.Invoker.Outstanding;
        await _scheduler.WhileAsync(() => waiting > 0 && slow.Invoker.Outstanding >= waiting, Second / 1000);
        await WorkAsync(null);
        (tree.Race, slow.Kernel.Scheduler.IsOverloaded) = (null, false);
        await _scheduler.SleepAsync(RecoveryMicros);
    }

    /// <summary>Longer than names are cached, too short to cost a delegation, a lock or a removed file.</summary>
    private async Task InterruptAsync(MountNode mount)
    {
        bool sleeps = random.PerMille(300);
        Note($"{(mount.Invoker.MayHaveDelegation ? "holders" : "mounts")} away for seconds",
            $"{mount.Name} {(sleeps ? "sleeps" : "is cut off")}");
        cluster.Network.CutOff(mount.Address);
        if (sleeps)
        {
            mount.Suspend();
        }
        await _scheduler.SleepAsync(Absences.HarmlessMicros - random.Below(random.Choose(1, 2 * Second)));
        ComeBack(mount, sleeps);
    }

    private async Task DelegateForLongAsync(MountNode mount)
    {
        await WorkAsync(null);
        LeaveAlone(mount.Index);
        _only = mount.Index;
        await WorkSlowlyAsync(mount);
        LeaveAlone(null);
    }

    /// <summary>Returns while the mount works alone, mostly under the delegation, with the task of the rest.</summary>
    private async Task<Task> BeginDelegationAsync(MountNode mount, bool freezesNames = false)
    {
        LeaveAlone(mount.Index);
        // The delegation is granted again ten seconds after a recall.
        await _scheduler.SleepAsync(11 * Second);
        await WorkAsync(mount.Index);
        await (freezesNames ? FreezeNamesAsync(mount) : Task.CompletedTask);
        return await BeginWorkAsync(mount.Index);
    }

    private async Task StallDelegationAsync(MountNode mount)
    {
        Task working = await BeginDelegationAsync(mount, freezesNames: true);
        if (random.PerMille(200))
        {
            await working;
            await _scheduler.SleepAsync(random.Below(4 * Second));
        }
        await BeAbsentAsync(mount, working);
    }

    private async Task InterruptDelegationAsync(MountNode mount)
    {
        Task working = await BeginDelegationAsync(mount);
        Task away = InterruptAsync(mount);
        await working;
        LeaveAlone(null);
        await WorkAsync(null);
        await away;
        await _scheduler.SleepAsync(RecoveryMicros);
    }

    private async Task FailPowerUnderAsync(MountNode mount)
    {
        Task working = await BeginDelegationAsync(mount);
        await _scheduler.WhileAsync(() => !working.IsCompleted && !mount.HasVolatileChanges, Second / 1000);
        LeaveAlone(null);
        Task failing = FailPowerAsync();
        await working;
        await WorkAsync(null);
        await failing;
    }

    /// <summary>The others may reach the replicas before a mount whose changes are undone.</summary>
    private async Task FailPowerAsync()
    {
        Note("power failures", "all replicas");
        Task late = random.PerMille(600) ? Task.CompletedTask
            : CutOffAsync("mounts cut off in a power failure", [random.Choose(_mounts).Address], 5 * Second);
        await cluster.FailPowerAsync(random);
        await late;
        await WorkAsync(null);
        await _scheduler.SleepAsync(2 * RecoveryMicros);
    }

    /// <summary>Waits until a mount has no unsent changes of names, whose conflicts <see cref="Outage"/> has.</summary>
    private async Task FreezeNamesAsync(MountNode mount)
    {
        tree.AreNamesFrozen = true;
        await UntilAsync(() => tree.NameChanges == 0);
        await UntilAsync(() => mount.IsFlushed);
        _flushedMicros = tree.NowMicros;
    }

    private void LeaveAlone(int? mount)
    {
        _alone = mount;
        Array.ForEach(_paused, programs => programs.WakeAll());
    }

    /// <summary>Returns in the middle of the work, with the task of the rest.</summary>
    private async Task<Task> BeginWorkAsync(int? only)
    {
        Task working = WorkAsync(only);
        int left = random.Below(_stepsLeft);
        await _scheduler.WhileAsync(() => _stepsLeft > left, Second / 2000);
        return working;
    }

    /// <summary>Ends when the steps are taken or the time is up: programs may wait for one that pauses.</summary>
    private async Task WorkAsync(int? only)
    {
        _only = only;
        if (only is not null && random.PerMille(tree.Scenario.IdlePerMille))
        {
            await WorkSlowlyAsync(_mounts[only.Value]);
            return;
        }
        _stepsLeft = random.Choose(10, 30, 60);
        long end = tree.NowMicros + (random.PerMille(tree.Scenario.IdlePerMille) ? 45 * Second : Second);
        tree.Trace?.Invoke($"phase: {_stepsLeft} steps of {(only is { } one ? _mounts[one].Name : "all mounts")}");
        Array.ForEach(_paused, programs => programs.WakeAll());
        await _scheduler.WhileAsync(() => _stepsLeft > 0 && tree.NowMicros < end, Second / 50);
        _stepsLeft = 0;
    }

    /// <summary>Often enough to keep the delegation, and for longer than the replicas keep removed files.</summary>
    private async Task WorkSlowlyAsync(MountNode mount)
    {
        tree.Trace?.Invoke($"phase: slow steps of {mount.Name}");
        for (int i = 0; i < 40; i++)
        {
            _stepsLeft = 3;
            _paused[mount.Index].WakeAll();
            await _scheduler.SleepAsync(2 * Second);
        }
        _stepsLeft = 0;
    }

    private async Task StrikeAsync(Task working)
    {
        // Faults prefer a mount that has something to lose.
        MountNode[] holders = [.. _mounts.Where(holdsLock)];
        MountNode mount = holders.Length > 0 && random.PerMille(800)
            ? random.Choose(holders) : _mounts[random.Below(_mounts.Length)];
        switch (random.Below(7))
        {
            case 0:
                await CutOffAsync("mounts cut off for a moment", [mount.Address], Second / 10 * random.Between(1, 7));
                break;
            case 1:
                await CutOffAsync("outages of the replicas", [0, 1, 2, 3], random.Choose(5, 40, 70) * Second);
                break;
            case 2:
                await CutOffAsync("replicas cut off", [random.Below(4)], random.Choose(1, 10) * Second);
                break;
            case 3:
                await InterruptAsync(mount);
                await _scheduler.SleepAsync(RecoveryMicros);
                break;
            case 4:
                await FailPowerAsync();
                break;
            default:
                await FreezeNamesAsync(mount);
                await BeAbsentAsync(mount, working);
                break;
        }
    }

    private async Task CutOffAsync(string fault, int[] addresses, long micros)
    {
        Note(fault, $"nodes {string.Join(' ', addresses)} for {micros} us");
        Array.ForEach(addresses, cluster.Network.CutOff);
        await _scheduler.SleepAsync(micros);
        Array.ForEach(addresses, cluster.Network.Reconnect);
        tree.Trace?.Invoke("fault ends");
    }

    /// <summary>A mount sleeps or is cut off for longer than the replicas wait, while the others work.</summary>
    private async Task BeAbsentAsync(MountNode mount, Task working)
    {
        bool sleeps = random.PerMille(400), isHolder = mount.Invoker.MayHaveDelegation;
        Note(sleeps ? "mounts suspended for long" : "mounts cut off for long", mount.Name);
        mount.Absences.Begin(tree.NowMicros);
        if (isHolder)
        {
            mount.Absences.DefersWrites = true;
            long since = mount.IsFlushed ? tree.NowMicros : _flushedMicros;
            tree.Files.ToList().ForEach(file => file.DeferWrites(mount.Absences, since));
        }
        cluster.Network.CutOff(mount.Address);
        if (isHolder)
        {
            // It acknowledges changes until its lease ends.
            _stepsLeft += random.Choose(0, 30, 30);
            _paused[mount.Index].WakeAll();
            await _scheduler.SleepAsync(sleeps ? random.Below(Second / 5) : Second);
        }
        if (sleeps)
        {
            mount.Suspend();
        }
        tree.AreNamesFrozen = false;
        LeaveAlone(null);
        await working;
        for (int i = 0; i < 2; i++)
        {
            await WorkAsync(null);
            await _scheduler.SleepAsync(random.Choose(4, 35, 35) * Second);
        }
        await WorkAsync(null);
        mount.Absences.End(tree.NowMicros);
        mount.Absences.DefersWrites = false;
        ComeBack(mount, sleeps);
        // Otherwise its late changes arrive while the others pause with their locks.
        await (random.PerMille(500) ? WorkAsync(null) : Task.CompletedTask);
        await UntilAsync(() => mount.IsFlushed);
        // A file that has lost its last name meanwhile ends with its last descriptor.
        tree.Files.Where(tree.HasName).ToList().ForEach(file => file.NoteDelivery(mount.Absences, tree.NowMicros));
        await _scheduler.SleepAsync(RecoveryMicros);
        await WorkAsync(null);
    }

    private void ComeBack(MountNode mount, bool sleeps)
    {
        tree.Trace?.Invoke("fault ends");
        cluster.Network.Reconnect(mount.Address);
        if (sleeps)
        {
            mount.Resume();
        }
    }

    private Task UntilAsync(Func<bool> condition) => _scheduler.WhileAsync(() => !condition(), Second / 20);

    private void Note(string fault, string details)
    {
        tree.Tally.Add(fault);
        tree.Trace?.Invoke($"fault: {fault}: {details}");
    }
}
