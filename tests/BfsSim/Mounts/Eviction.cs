using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using BfsSim.Mounts.Kernel;

namespace BfsSim.Mounts;

/// <summary>
/// The administrators evict a mount that holds a lock, and may hold a delegation with queued changes. Another mount
/// must get the lock at once, and nothing that the evicted mount does afterwards may reach the drive.
/// </summary>
internal sealed class Eviction(MountNode victim, MountNode other, SharedTree tree, MountCluster cluster,
    SimRandom random)
{
    private const long Second = 1_000_000;
    private const string Home = "evict", Locked = "evict/locked", Unlocked = "evict/unlocked", Late = "evict/late";

    private static readonly byte[] s_content = [.. "before"u8], s_fenced = [.. "fenced"u8];
    private static readonly FileLock s_lock = new(LockKind.Exclusive, OfWhole: true, Owner: 0, 0, long.MaxValue);

    private readonly PlainFiles _victim = new(victim, tree, random, "evict");
    private readonly PlainFiles _other = new(other, tree, random, "evict");

    public async Task RunAsync()
    {
        (KernelFile locked, KernelFile unlocked) = await PrepareAsync();
        bool isCutOff = random.PerMille(600);
        if (isCutOff)
        {
            cluster.Network.CutOff(victim.Address);
        }
        // A mount that is cut off does not learn of its eviction, and may queue these changes under its delegation.
        Task evicting = cluster.EvictAsync(victim, other.Address);
        await (isCutOff && random.PerMille(500) ? Task.CompletedTask : evicting);
        Task<bool> changing = TryChangesAsync(locked, unlocked);
        await other.Kernel.Scheduler.WhileAsync(() => !evicting.IsCompleted, Second / 100);
        SimulationException.Require(await LockAsync(_other, await OpenAsync(_other, Locked)) == Errno.Ok,
            $"{victim.Name} keeps its lock after its eviction");
        if (isCutOff)
        {
            cluster.Network.Reconnect(victim.Address);
        }
        await other.Kernel.Scheduler.WhileAsync(() => !changing.IsCompleted || victim.Invoker.Outstanding > 0, Second);
        // Heartbeats and background syncs must not begin a new session.
        await other.Kernel.Scheduler.SleepAsync(12 * Second);
        SimulationException.Require(!await changing && !await TryChangesAsync(locked, unlocked),
            $"an fsync succeeds on {victim.Name} after its eviction");
        SimulationException.Require(await _other.HasAsync(Locked, s_content)
            && await _other.HasAsync(Unlocked, s_content)
            && (await _other.OpenAsync(Late, OpenFlags.ReadOnly)).Error == Errno.ENOENT,
            $"{victim.Name} has changed the drive after its eviction");
        tree.Tally.Add("evictions");
    }

    private async Task<(KernelFile Locked, KernelFile Unlocked)> PrepareAsync()
    {
        await _victim.MakeHomeAsync(Home);
        SimulationException.Require(await _victim.WriteAsync(Locked, PlainFiles.NewFile, s_content)
            && await _victim.WriteAsync(Unlocked, PlainFiles.NewFile, s_content, syncs: true),
            $"{victim.Name} cannot write in {Home}");
        KernelFile locked = await OpenAsync(_victim, Locked);
        SimulationException.Require(await LockAsync(_victim, locked) == Errno.Ok, $"{victim.Name} gets no lock");
        // A lock on a held file reaches the replicas after a second.
        await victim.Kernel.Scheduler.SleepAsync(random.Choose(0, 2 * Second));
        return (locked, await OpenAsync(_victim, Unlocked));
    }

    /// <returns>Whether an fsync has confirmed any of them.</returns>
    private async Task<bool> TryChangesAsync(KernelFile locked, KernelFile unlocked)
    {
        (FileCalls calls, KernelThread thread) = (victim.Kernel.Files, _victim.Process.Thread);
        await victim.Kernel.Scheduler.SleepAsync(1);
        bool isLockedWritten = await calls.WriteAsync(thread, locked, 0, s_fenced) == Errno.Ok;
        bool isUnlockedWritten = await calls.WriteAsync(thread, unlocked, 0, s_fenced) == Errno.Ok;
        await _victim.WriteAsync(Late, PlainFiles.NewFile, s_fenced);
        await victim.Kernel.Paths.RemoveAsync(thread, Unlocked);
        return (isLockedWritten && await calls.SyncAsync(thread, locked) == Errno.Ok)
            || (isUnlockedWritten && await calls.SyncAsync(thread, unlocked) == Errno.Ok);
    }

    private static async Task<KernelFile> OpenAsync(PlainFiles files, string path)
    {
        Outcome<KernelFile> opened = await files.OpenAsync(path, OpenFlags.ReadWrite);
        SimulationException.Require(!opened.Failed, $"open gives {opened.Error}: {path}, {files.Process}");
        return opened.Value;
    }

    private static Task<Errno> LockAsync(PlainFiles files, KernelFile file) =>
        files.Process.Mount.Kernel.Files.LockAsync(files.Process.Thread, file, s_lock, waits: false);
}
