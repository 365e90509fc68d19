using BfsSim.Mounts.Kernel;
using BfsSim.Network;

namespace BfsSim.Mounts;

/// <summary>
/// Divides a run into phases. In each, one mount or all are active for some steps; the programs of the others pause
/// with what they have open and locked. Between phases all may idle, and faults strike during them.
/// </summary>
internal sealed class Phases(IReadOnlyList<MountNode> mounts, SharedTree tree, VirtualNetwork network,
    Scheduler scheduler, SimRandom random, Func<MountNode, bool> holdsLock)
{
    private const long Second = 1_000_000;

    /// <summary>After a dropout retransmissions have backed off: the next one must not prolong it.</summary>
    private const long RecoveryMicros = 3 * Second;

    private readonly WaitQueue[] _paused = [.. mounts.Select(mount => new WaitQueue(mount.Kernel.Scheduler))];
    private int? _only;

    /// <summary>The programs of all other mounts have to exit.</summary>
    private int? _alone;
    private int _stepsLeft;
    private bool _isOver;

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
            if (tree.Scenario.Episodes.Length > 0 && random.PerMille(700))
            {
                await RunAsync(random.Choose(tree.Scenario.Episodes));
                continue;
            }
            if (random.PerMille(tree.Scenario.FaultsPerMille / 2))
            {
                await StrikeAsync(working: Task.CompletedTask);
            }
            // Only a mount that is alone for a while gets the delegation.
            Task working = WorkAsync(random.PerMille(phase == 0 ? 600 : 300) ? random.Below(mounts.Count) : null);
            if (random.PerMille(tree.Scenario.FaultsPerMille / 2))
            {
                await scheduler.SleepAsync(random.Below(random.Choose(20_000, 500_000)));
                await StrikeAsync(working);
            }
            await working;
            await scheduler.SleepAsync(random.PerMille(tree.Scenario.IdlePerMille)
                ? random.Choose(3, 12, 25, 45) * Second : random.Below(Second / 5));
        }
        _isOver = true;
        Array.ForEach(_paused, programs => programs.WakeAll());
    }

    private bool MayRun(int mount) => !_isOver && (_alone ?? mount) == mount;

    private async Task RunAsync(Episode episode)
    {
        MountNode writer = random.Choose([.. mounts.Where(mount => mount.Index != tree.Scenario.ReadingMount)]);
        tree.Trace?.Invoke($"episode: {episode}");
        await (episode switch
        {
            Episode.Dropout when tree.Scenario.RacedChange is { } change => RaceAsync(change, mounts[^1]),
            Episode.Dropout => DropOutAsync(mounts[random.Below(mounts.Count)]),
            Episode.LongDelegation => DelegateForLongAsync(writer),
            _ => StallDelegationAsync(writer),
        });
    }

    private async Task DropOutAsync(MountNode mount)
    {
        Task working = await BeginWorkAsync(only: null);
        await CutOffForSecondsAsync(mount);
        await working;
        await scheduler.SleepAsync(RecoveryMicros);
    }

    /// <summary>A path keeps changing while a slow machine opens it, before a dropout and right after it.</summary>
    private async Task RaceAsync(Step change, MountNode slow)
    {
        (tree.Race, slow.Kernel.Scheduler.IsOverloaded) = (change, true);
        await WorkAsync(null);
        Task working = await BeginWorkAsync(only: null);
        await CutOffForSecondsAsync(slow);
        await working;
        int waiting = slow.Invoker.Outstanding;
        await scheduler.WhileAsync(() => waiting > 0 && slow.Invoker.Outstanding >= waiting, Second / 1000);
        await WorkAsync(null);
        (tree.Race, slow.Kernel.Scheduler.IsOverloaded) = (null, false);
        await scheduler.SleepAsync(RecoveryMicros);
    }

    /// <summary>Longer than names are cached, too short to cost a lock or a removed file.</summary>
    private Task CutOffForSecondsAsync(MountNode mount) => mount.Invoker.MayHaveDelegation ? Task.CompletedTask
        : CutOffAsync("mounts cut off for seconds", [mount.Address], random.Between(5, 7) * Second);

    private async Task DelegateForLongAsync(MountNode mount)
    {
        await WorkAsync(null);
        LeaveAlone(mount.Index);
        _only = mount.Index;
        await WorkSlowlyAsync(mount);
        LeaveAlone(null);
    }

    private async Task StallDelegationAsync(MountNode mount)
    {
        LeaveAlone(mount.Index);
        // The delegation is granted again ten seconds after a recall.
        await scheduler.SleepAsync(11 * Second);
        await WorkAsync(mount.Index);
        if (tree.Scenario.FreezesNames)
        {
            tree.AreNamesFrozen = true;
            await scheduler.SleepAsync(Second / 3);
        }
        Task working = await BeginWorkAsync(mount.Index);
        if (random.PerMille(500))
        {
            await working;
            await scheduler.SleepAsync(random.Below(4 * Second));
        }
        await UntilAsync(() => mount.AreNamesDrained);
        if (!mount.IsDrained)
        {
            tree.Tally.Add("absences with unsent writes");
            tree.Files.ToList().ForEach(file => file.DoubtWrites(mount.Absences, mount.DrainedMicros));
        }
        LeaveAlone(null);
        tree.AreNamesFrozen = false;
        await BeAbsentAsync(mount, working);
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
        await scheduler.WhileAsync(() => _stepsLeft > left, Second / 2000);
        return working;
    }

    /// <summary>Ends when the steps are taken or the time is up: programs may wait for one that pauses.</summary>
    private async Task WorkAsync(int? only)
    {
        _only = only;
        if (only is not null && random.PerMille(tree.Scenario.IdlePerMille))
        {
            await WorkSlowlyAsync(mounts[only.Value]);
            return;
        }
        _stepsLeft = random.Choose(10, 30, 60);
        long end = tree.NowMicros + (random.PerMille(tree.Scenario.IdlePerMille) ? 45 * Second : Second);
        tree.Trace?.Invoke($"phase: {_stepsLeft} steps of {(only is { } one ? mounts[one].Name : "all mounts")}");
        Array.ForEach(_paused, programs => programs.WakeAll());
        await scheduler.WhileAsync(() => _stepsLeft > 0 && tree.NowMicros < end, Second / 50);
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
            await scheduler.SleepAsync(2 * Second);
        }
        _stepsLeft = 0;
    }

    private async Task StrikeAsync(Task working)
    {
        // Faults prefer a mount that has something to lose.
        MountNode[] holders = [.. mounts.Where(holdsLock)];
        MountNode mount = holders.Length > 0 && random.PerMille(800)
            ? random.Choose(holders) : mounts[random.Below(mounts.Count)];
        switch (random.Below(5))
        {
            case 0:
                await CutOffAsync("mounts cut off for a moment", [mount.Address], Second / 10 * random.Between(1, 7));
                break;
            case 1:
                await UntilAsync(() => mounts.All(m => m.IsDrained));
                await CutOffAsync("outages of the replicas", [0, 1, 2, 3], random.Choose(5, 40, 70) * Second);
                break;
            case 2:
                await CutOffAsync("replicas cut off", [random.Below(4)], random.Choose(1, 10) * Second);
                break;
            default:
                await UntilAsync(() => mount.IsDrained);
                await BeAbsentAsync(mount, working);
                break;
        }
    }

    private async Task CutOffAsync(string fault, int[] addresses, long micros)
    {
        Note(fault, $"nodes {string.Join(' ', addresses)} for {micros} us");
        Array.ForEach(addresses, network.CutOff);
        await scheduler.SleepAsync(micros);
        Array.ForEach(addresses, network.Reconnect);
        tree.Trace?.Invoke("fault ends");
    }

    /// <summary>
    /// A mount sleeps or is cut off for longer than the replicas wait, while the others work. It has no unsent changes
    /// of names then: the manual lets those be refused, which the checks do not model.
    /// </summary>
    private async Task BeAbsentAsync(MountNode mount, Task working)
    {
        bool sleeps = mount.Invoker.MayHaveDelegation || random.PerMille(500);
        Note(sleeps ? "mounts suspended" : "mounts cut off for long", mount.Name);
        mount.Absences.Begin(tree.NowMicros);
        network.CutOff(mount.Address);
        if (sleeps)
        {
            mount.Suspend();
        }
        await working;
        for (int i = 0; i < 2; i++)
        {
            await WorkAsync(null);
            await scheduler.SleepAsync(random.Choose(4, 35, 35) * Second);
        }
        await WorkAsync(null);
        tree.Trace?.Invoke("fault ends");
        network.Reconnect(mount.Address);
        mount.Absences.End(tree.NowMicros);
        if (sleeps)
        {
            mount.Resume();
        }
        if (tree.Scenario.Episodes.Length > 0 && random.PerMille(700))
        {
            // Its late changes arrive while the others pause with their locks.
            await scheduler.SleepAsync(4 * Second);
        }
        await WorkAsync(null);
    }

    private Task UntilAsync(Func<bool> condition) => scheduler.WhileAsync(() => !condition(), Second / 20);

    private void Note(string fault, string details)
    {
        tree.Tally.Add(fault);
        tree.Trace?.Invoke($"fault: {fault}: {details}");
    }
}
