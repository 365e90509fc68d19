using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;
using BfsSim.Mounts.Checks;
using BfsSim.Mounts.Kernel;

namespace BfsSim.Mounts;

/// <summary>Unwinds a program whose process was killed.</summary>
internal sealed class KilledException() : Exception("the process was killed");

/// <summary>A process on a mount: it makes system calls, and checks what those on paths return.</summary>
internal sealed class UserProcess(MountNode mount, SharedTree tree, SimRandom random)
{
    private long _longestCallMicros;

    public MountNode Mount => mount;

    public SharedTree Tree => tree;

    public KernelThread Thread { get; } = mount.Kernel.NewThread((uint)tree.Unique());

    public List<Descriptor> Descriptors { get; } = [];

    /// <summary>Not while it changes a name: the checker would not know afterwards what that refers to.</summary>
    public bool MayBeKilled { get; set; } = true;

    /// <summary>Not while it sets the run up, checks its outcome or exits.</summary>
    public bool GetsSignals { get; set; } = true;

    /// <summary>The system call that it is in; null if none.</summary>
    public string? Call { get; private set; }

    /// <summary>Makes a system call, after a moment of thought.</summary>
    /// <param name="call">Gets the time at which it begins.</param>
    public async Task<Outcome<T>> CallAsync<T>(string name, string arguments, Func<long, Task<Outcome<T>>> call)
    {
        await mount.Kernel.Scheduler.SleepAsync(1 + random.Below(random.PerMille(200)
            ? tree.Scenario.LongestThinkMicros : 20));
        if (Thread.IsKilled)
        {
            throw new KilledException();
        }
        Thread.HandleSignal();
        if (GetsSignals && random.PerMille(tree.Scenario.SignalsPerMille))
        {
            mount.Kernel.Scheduler.Spawn(SignalAsync(random.Below(random.Choose(200, 2_000, 20_000))));
        }
        (long began, Call) = (tree.NowMicros, $"{name} {arguments}");
        tree.Trace?.Invoke($"{this} calls {Call}");
        Outcome<T> outcome = await call(began);
        tree.Trace?.Invoke($"{this} ends {Call}: {outcome.Error}");
        tree.Tally.Add($"call {name}");
        tree.Tally.Add(SimResult.OperationsName);
        (_longestCallMicros, Call) = (Math.Max(_longestCallMicros, tree.NowMicros - began), null);
        return outcome;
    }

    /// <summary>A call on paths that no other process is changing: it must succeed.</summary>
    public async Task<T> SucceedAsync<T>(string name, string arguments,
        Func<PathCalls, KernelThread, Task<Outcome<T>>> call)
    {
        Outcome<T> outcome = await CallAsync(name, arguments, _ => call(mount.Kernel.Paths, Thread));
        SimulationException.Require(!outcome.Failed || Thread.IsKilled,
            $"{name} gives {outcome.Error} for a path that exists throughout: {arguments}, {this}");
        return outcome.Failed ? throw new KilledException() : outcome.Value;
    }

    /// <summary>Opens a path, which must lead to a file that it has led to during the call.</summary>
    /// <returns>Null if the path may not exist, or with O_EXCL if it does.</returns>
    public async Task<Descriptor?> OpenAsync(SharedPath path, OpenFlags flags)
    {
        long began = 0;
        Outcome<KernelFile> opened = await CallAsync("open", $"{path} {flags}", now =>
        {
            began = now;
            return mount.Kernel.Paths.OpenAsync(Thread, path.ToString(), flags);
        });
        if (opened.Failed)
        {
            if (!(opened.Error == Errno.EEXIST && flags.HasFlag(OpenFlags.Exclusive)))
            {
                CheckFailure("open", path, opened.Error, flags.HasFlag(OpenFlags.Create) ? null : began);
            }
            return null;
        }
        DriveNode? node = tree.Identify(opened.Value.Inode.Node, path.Since(began));
        SimulationException.Require(node is not null,
            $"open reaches a file that the path no longer leads to: {path}, node {opened.Value.Inode.Node:x}, {this}");
        SimulationException.Require(!flags.HasFlag(OpenFlags.Exclusive) || node.TryWin(began),
            $"O_EXCL has a second winner: {path}, {this}");
        node.OpenedMicros = Math.Min(node.OpenedMicros, tree.NowMicros);
        tree.Trace?.Invoke($"{this} has {node.Content}, node {node.Id:x}");
        Opening opening = new(ToString(), mount.Absences, node.Content!, began) { EndedMicros = tree.NowMicros };
        Descriptor descriptor = new(this, opened.Value, opening);
        descriptor.File.NoteRevalidated(mount.Absences, began, tree.NowMicros);
        Descriptors.Add(descriptor);
        return descriptor;
    }

    /// <summary>It may go by names as old as entry_timeout, so only its errors are checked.</summary>
    public async Task StatAsync(SharedPath path)
    {
        long began = tree.NowMicros;
        Outcome<long> found = await CallAsync("stat", path.ToString(),
            _ => mount.Kernel.Paths.StatAsync(Thread, path.ToString()));
        if (found.Failed && !mount.Absences.AnySince(OldestNameMicros(began)))
        {
            CheckFailure("stat", path, found.Error, OldestNameMicros(began));
        }
    }

    /// <summary>Closes all that it has open, as the kernel does when it ends.</summary>
    public async Task ExitAsync()
    {
        Thread.BeginExit();
        GetsSignals = false;
        while (Descriptors.Count > 0)
        {
            await Descriptors[0].CloseAsync();
        }
    }

    public override string ToString() => $"{mount.Name} process {Thread.Pid}";

    private async Task SignalAsync(long afterMicros)
    {
        await mount.Kernel.Scheduler.SleepAsync(afterMicros);
        bool kills = GetsSignals && MayBeKilled && random.PerMille(30);
        tree.Trace?.Invoke($"{this} {(kills ? "is killed" : "gets a signal")}");
        Thread.Signal(kills);
    }

    /// <summary>The relay and the kernel may each have cached a name for one TTL.</summary>
    private long OldestNameMicros(long beganMicros) =>
        mount.ByKernelClock(beganMicros - (2000 * mount.Options.EntryMillis) - _longestCallMicros);

    /// <param name="sinceMicros">The call may fail if the path was missing since then; null if it may not.</param>
    private void CheckFailure(string call, SharedPath path, Errno error, long? sinceMicros) =>
        SimulationException.Require((error == Errno.EINTR && Thread.IsKilled)
            || (error is Errno.ENOENT or Errno.ESTALE && sinceMicros is { } since && path.Since(since).Contains(null)),
            $"{call} gives {error} for a path that exists throughout: {path}, {this}");
}
