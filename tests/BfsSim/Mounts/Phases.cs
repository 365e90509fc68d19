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

    private readonly WaitQueue[] _paused = [.. mounts.Select(mount => new WaitQueue(mount.Kernel.Scheduler))];
    private int? _only;
    private int _stepsLeft;
    private bool _isOver;

    /// <summary>Waits until a program of a mount may take a step; false when the run is over.</summary>
    public async Task<bool> TurnAsync(int mount)
    {
        await _paused[mount].UntilAsync(() => _isOver || (_stepsLeft > 0 && (_only ?? mount) == mount));
        _stepsLeft--;
        return !_isOver;
    }

    public async Task RunAsync()
    {
        for (int phase = 0; phase < tree.Scenario.Phases; phase++)
        {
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
        while (_stepsLeft > 0 && tree.NowMicros < end)
        {
            await scheduler.SleepAsync(Second / 50);
        }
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
    /// under a delegation then: the manual lets those be refused, which the checks do not model.
    /// </summary>
    private async Task BeAbsentAsync(MountNode mount, Task working)
    {
        await UntilAsync(() => mount.IsDrained);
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
        await WorkAsync(null);
    }

    private async Task UntilAsync(Func<bool> condition)
    {
        while (!condition())
        {
            await scheduler.SleepAsync(Second / 20);
        }
    }

    private void Note(string fault, string details)
    {
        tree.Tally.Add(fault);
        tree.Trace?.Invoke($"fault: {fault}: {details}");
    }
}
