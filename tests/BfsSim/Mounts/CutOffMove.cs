using BfsClient.Rpc;
using BfsCore.FileProtocol;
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
    private const OpenFlags NewFile = OpenFlags.ReadWrite | OpenFlags.Create | OpenFlags.Exclusive;

    private static readonly byte[] s_content = [.. "the only copy"u8], s_other = [.. "something else"u8];

    private readonly UserProcess _mover = new(mover, tree, random) { GetsSignals = false };
    private readonly UserProcess _other = new(other, tree, random) { GetsSignals = false };

    public async Task RunAsync()
    {
        await PrepareAsync();
        long lost = mover.LostMutations;
        network.CutOff(mover.Address);
        Task moving = MoveAsync();
        mover.Kernel.Scheduler.Spawn(moving);
        await InterfereAsync();
        await other.Kernel.Scheduler.SleepAsync(2 * Second);
        network.Reconnect(mover.Address);
        while (!moving.IsCompleted || mover.Invoker.Outstanding > 0)
        {
            await other.Kernel.Scheduler.SleepAsync(Second);
        }
        tree.Tally.Add("moves whose copy was lost", mover.LostMutations > lost ? 1 : 0);
        SimulationException.Require(await HasContentAsync(Original) || await HasContentAsync(Copy),
            $"{mover.Name} has destroyed a synced file whose copy is lost");
    }

    /// <summary>Enough work that the mount gets a delegation, unless faults have barred it.</summary>
    private async Task PrepareAsync()
    {
        // The delegation is granted again ten seconds after a recall.
        await mover.Kernel.Scheduler.SleepAsync(11 * Second);
        await _mover.SucceedAsync("mkdir", Home, (calls, thread) => calls.MkdirAsync(thread, Home));
        for (int i = 0; i < 8; i++)
        {
            await WriteAsync(_mover, $"{Home}/{i}", NewFile, s_other);
        }
        await _mover.SucceedAsync("mkdir", Archive, (calls, thread) => calls.MkdirAsync(thread, Archive));
        SimulationException.Require(await WriteAsync(_mover, Original, NewFile, s_content, syncs: true),
            $"{mover.Name} cannot write {Original}");
    }

    private async Task MoveAsync()
    {
        if (!await WriteAsync(_mover, Copy, NewFile, s_content))
        {
            return;
        }
        // The next call joins the copy's batch, follows it in the queue, or waits because the lease has ended.
        await mover.Kernel.Scheduler.SleepAsync(random.Choose(0, Second / 50, 3 * Second / 2));
        PathCalls paths = mover.Kernel.Paths;
        await (random.Below(4) switch
        {
            0 => _mover.CallAsync("move: remove", Original, _ => paths.RemoveAsync(_mover.Thread, Original)),
            1 => _mover.CallAsync("move: replace", Original,
                _ => paths.RenameAsync(_mover.Thread, $"{Home}/7", Original, exchanges: false)),
            2 => WriteAsync(_mover, Original, OpenFlags.ReadWrite | OpenFlags.Truncate, s_other),
            _ => (Task)WriteAsync(_mover, Original, OpenFlags.ReadWrite, s_other),
        });
    }

    private async Task InterfereAsync()
    {
        await other.Kernel.Scheduler.SleepAsync(Second / 10);
        await (random.Below(3) switch
        {
            0 => _other.CallAsync("rmdir", Archive, _ => other.Kernel.Paths.RemoveAsync(_other.Thread, Archive)),
            1 => WriteAsync(_other, Copy, NewFile, s_other),
            _ => (Task)HasContentAsync(Original),
        });
    }

    /// <returns>Whether every call has succeeded.</returns>
    private static async Task<bool> WriteAsync(UserProcess process, string path, OpenFlags flags, byte[] data,
        bool syncs = false)
    {
        Outcome<KernelFile> opened = await OpenAsync(process, path, flags);
        if (opened.Failed)
        {
            return false;
        }
        FileCalls calls = process.Mount.Kernel.Files;
        bool isWritten = await calls.WriteAsync(process.Thread, opened.Value, 0, data) == Errno.Ok
            && (!syncs || await calls.SyncAsync(process.Thread, opened.Value) == Errno.Ok);
        return await calls.CloseAsync(process.Thread, opened.Value) == Errno.Ok && isWritten;
    }

    private async Task<bool> HasContentAsync(string path)
    {
        Outcome<KernelFile> opened = await OpenAsync(_other, path, OpenFlags.ReadOnly);
        if (opened.Failed)
        {
            return false;
        }
        Outcome<byte[]> read = await other.Kernel.Files.ReadAsync(_other.Thread, opened.Value, 0, Page.Bytes);
        await other.Kernel.Files.CloseAsync(_other.Thread, opened.Value);
        return !read.Failed && read.Value.SequenceEqual(s_content);
    }

    private static Task<Outcome<KernelFile>> OpenAsync(UserProcess process, string path, OpenFlags flags) =>
        process.CallAsync("move: open", $"{path} {flags}",
            _ => process.Mount.Kernel.Paths.OpenAsync(process.Thread, path, flags));
}
