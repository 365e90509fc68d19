using BfsSim.Mounts.Kernel;
using BfsSim.Network;

namespace BfsSim.Mounts;

/// <summary>
/// A mount is cut off, copies a synced file, and destroys the original if the copy has succeeded. Another mount may
/// get in the copy's way meanwhile. Whatever is refused afterwards, the content must be under one of the two names.
/// </summary>
internal sealed class CutOffMove(MountNode mover, MountNode other, SharedTree tree, VirtualNetwork network,
    SimRandom random)
{
    private const long Second = 1_000_000;
    private const string Home = "move", Archive = "move/archive", Original = "move/report";
    private const string Copy = "move/archive/report";

    private static readonly byte[] s_content = [.. "the only copy"u8], s_other = [.. "something else"u8];

    private readonly PlainFiles _mover = new(mover, tree, random, "move");
    private readonly PlainFiles _other = new(other, tree, random, "move");

    public async Task RunAsync()
    {
        await PrepareAsync();
        long lost = mover.LostMutations;
        // A user resumes a mount only after ending the programs whose changes were lost.
        mover.IsAttended = false;
        network.CutOff(mover.Address);
        Task moving = MoveAsync();
        mover.Kernel.Scheduler.Spawn(moving);
        await InterfereAsync();
        await other.Kernel.Scheduler.SleepAsync(2 * Second);
        network.Reconnect(mover.Address);
        await other.Kernel.Scheduler.WhileAsync(() => !moving.IsCompleted || mover.Invoker.Outstanding > 0, Second);
        mover.IsAttended = true;
        tree.Tally.Add("moves whose copy was lost", mover.LostMutations > lost ? 1 : 0);
        SimulationException.Require(
            await _other.HasAsync(Original, s_content) || await _other.HasAsync(Copy, s_content),
            $"{mover.Name} has destroyed a synced file whose copy is lost");
    }

    private async Task PrepareAsync()
    {
        await _mover.MakeHomeAsync(Home);
        await _mover.Process.SucceedAsync("mkdir", Archive, (calls, thread) => calls.MkdirAsync(thread, Archive));
        SimulationException.Require(await _mover.WriteAsync(Original, PlainFiles.NewFile, s_content, syncs: true),
            $"{mover.Name} cannot write {Original}");
    }

    private async Task MoveAsync()
    {
        if (!await _mover.WriteAsync(Copy, PlainFiles.NewFile, s_content))
        {
            return;
        }
        // The next call joins the copy's batch, follows it in the queue, waits because the lease has ended, or comes
        // long after the mount knows the copy's result.
        await mover.Kernel.Scheduler.SleepAsync(random.Choose(0, Second / 50, 3 * Second / 2, 40 * Second));
        (PathCalls paths, UserProcess process) = (mover.Kernel.Paths, _mover.Process);
        await (random.Below(4) switch
        {
            0 => process.TryAsync("move: remove", Original, _ => paths.RemoveAsync(process.Thread, Original)),
            1 => process.TryAsync("move: replace", Original,
                _ => paths.RenameAsync(process.Thread, $"{Home}/7", Original, exchanges: false)),
            2 => _mover.WriteAsync(Original, OpenFlags.ReadWrite | OpenFlags.Truncate, s_other),
            _ => (Task)_mover.WriteAsync(Original, OpenFlags.ReadWrite, s_other),
        });
    }

    private async Task InterfereAsync()
    {
        await other.Kernel.Scheduler.SleepAsync(Second / 10);
        UserProcess process = _other.Process;
        await (random.Below(3) switch
        {
            0 => process.TryAsync("rmdir", Archive, _ => other.Kernel.Paths.RemoveAsync(process.Thread, Archive)),
            1 => _other.WriteAsync(Copy, PlainFiles.NewFile, s_other),
            _ => (Task)_other.HasAsync(Original, s_content),
        });
    }
}
