using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;
using BfsSim.Mounts.Kernel;

namespace BfsSim.Mounts;

/// <summary>A process of a scripted episode. Its files have no histories: the script judges the results.</summary>
/// <param name="episode">Names its calls in the trace.</param>
internal sealed class PlainFiles(MountNode mount, SharedTree tree, SimRandom random, string episode)
{
    public const OpenFlags NewFile = OpenFlags.ReadWrite | OpenFlags.Create | OpenFlags.Exclusive;

    private const long Second = 1_000_000;

    public UserProcess Process { get; } = new(mount, tree, random) { GetsSignals = false };

    /// <summary>Makes a directory with the files 0 to 7: enough work for a delegation, unless faults bar it.</summary>
    public async Task MakeHomeAsync(string home)
    {
        // The delegation is granted again ten seconds after a recall.
        await mount.Kernel.Scheduler.SleepAsync(11 * Second);
        await Process.SucceedAsync("mkdir", home, (calls, thread) => calls.MkdirAsync(thread, home));
        for (int i = 0; i < 8; i++)
        {
            await WriteAsync($"{home}/{i}", NewFile, [.. "something else"u8]);
        }
    }

    /// <returns>Whether every call has succeeded.</returns>
    public async Task<bool> WriteAsync(string path, OpenFlags flags, byte[] data, bool syncs = false, long offset = 0)
    {
        Outcome<KernelFile> opened = await OpenAsync(path, flags);
        if (opened.Failed)
        {
            return false;
        }
        FileCalls calls = mount.Kernel.Files;
        bool isWritten = await calls.WriteAsync(Process.Thread, opened.Value, offset, data) == Errno.Ok
            && (!syncs || await calls.SyncAsync(Process.Thread, opened.Value) == Errno.Ok);
        return await calls.CloseAsync(Process.Thread, opened.Value) == Errno.Ok && isWritten;
    }

    public async Task<bool> HasAsync(string path, byte[] content) =>
        await ReadAsync(path, 0, Page.Bytes) is { Failed: false } read && read.Value.SequenceEqual(content);

    public async Task<Outcome<byte[]>> ReadAsync(string path, long offset, int count)
    {
        Outcome<KernelFile> opened = await OpenAsync(path, OpenFlags.ReadOnly);
        if (opened.Failed)
        {
            return opened.Error;
        }
        Outcome<byte[]> read = await mount.Kernel.Files.ReadAsync(Process.Thread, opened.Value, offset, count);
        await mount.Kernel.Files.CloseAsync(Process.Thread, opened.Value);
        return read;
    }

    public Task<Outcome<KernelFile>> OpenAsync(string path, OpenFlags flags) =>
        Process.CallAsync($"{episode}: open", $"{path} {flags}",
            _ => mount.Kernel.Paths.OpenAsync(Process.Thread, path, flags));
}
