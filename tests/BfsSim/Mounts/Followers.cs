using BfsClient.Mount.Rpc;
using BfsCore.Model.Configuration;
using BfsDrive.Protocol;
using BfsSim.Mounts.Kernel;

namespace BfsSim.Mounts;

/// <summary>
/// The first mount writes a file in order, while other programs read it. Each byte depends only on its offset and is
/// not zero, so every read must give a part of that one content.
/// </summary>
internal sealed class Followers(MountCluster cluster, SharedTree tree, SimRandom random)
{
    private const long Second = 1_000_000;
    private const string Home = "follow", Path = "follow/file";
    private const int LineBytes = 64, Lines = 24, Rewrites = 24;
    private const int PieceBytes = 16 * Page.Bytes, ReadBytes = 8 * Page.Bytes;

    private bool _isWritten;

    private MountNode Writer => cluster.Mounts[0];

    private MountNode Reader => cluster.Mounts[1];

    public async Task RunAsync()
    {
        PlainFiles files = FilesOf(Writer);
        await files.MakeHomeAsync(Home);
        KernelFile file = await OpenAsync(files,
            OpenFlags.Create | OpenFlags.Exclusive | random.Choose(OpenFlags.WriteOnly, OpenFlags.ReadWrite));
        await WriteAsync(files, file, 0, Page.Bytes);
        switch (random.Below(3))
        {
            case 0:
                await CloseAsync(files, file);
                // The kernel then takes as long to drop the pages as it does for a large log.
                Reader.Kernel.Scheduler.IsOverloaded = true;
                await ReadBesideAsync(AppendLinesAsync, FollowAsync, Reader, Reader, Reader);
                Reader.Kernel.Scheduler.IsOverloaded = false;
                break;
            case 1:
                await ReadBesideAsync(() => DownloadAsync(files, file), FollowAsync, Reader, Reader, Writer);
                break;
            default:
                await CloseAsync(files, file);
                Reader.HasRightDate = true;
                await ReadBesideAsync(RewriteAsync, ReadAgainAndAgainAsync, Reader, Reader, Reader);
                break;
        }
    }

    /// <param name="write">Returns the file's final length, and so does each reader.</param>
    private async Task ReadBesideAsync(Func<Task<long>> write, Func<PlainFiles, Task<long>> read,
        params MountNode[] mounts)
    {
        Task<long>[] readers = [.. mounts.Select(mount => read(FilesOf(mount)))];
        Array.ForEach(readers, cluster.Scheduler.Spawn);
        await cluster.Scheduler.SleepAsync(Second / 10);
        long length = await write();
        _isWritten = true;
        await cluster.Scheduler.WhileAsync(() => readers.Any(reader => !reader.IsCompleted), Second / 10);
        foreach (Task<long> reader in readers)
        {
            Require(await reader == length, "has another length for a reader than for its writer");
        }
        tree.Tally.Add("files that were read while they were written");
    }

    private async Task<long> AppendLinesAsync()
    {
        long end = Page.Bytes;
        for (int i = 0; i < Lines; i++, end += LineBytes)
        {
            await Writer.Kernel.Scheduler.SleepAsync(random.Below(random.Choose(Second / 100, Second / 4)));
            Require(await FilesOf(Writer).WriteAsync(Path, OpenFlags.ReadWrite | OpenFlags.Append,
                ContentAt(end, LineBytes)), "is not appended to");
        }
        return end;
    }

    /// <summary>Many writes are in flight at once. The writer or a backup may be cut off among them.</summary>
    private async Task<long> DownloadAsync(PlainFiles files, KernelFile file)
    {
        Task interrupting = InterruptAsync(random.Choose(Writer.Address, cluster.Replicas[^1].Address));
        cluster.Scheduler.Spawn(interrupting);
        long end = Page.Bytes;
        for (int bytes = tree.Scenario.Data == DataLayout.Pages ? 8 * PieceBytes : 3 * ChunkWire.WindowBytes;
            end < bytes; end += PieceBytes)
        {
            await WriteAsync(files, file, end, PieceBytes);
        }
        await CloseAsync(files, file);
        await cluster.Scheduler.WhileAsync(() => !interrupting.IsCompleted, Second / 10);
        return end;
    }

    private async Task InterruptAsync(int address)
    {
        await cluster.Scheduler.SleepAsync(random.Below(random.Choose(Second / 500, Second / 50)));
        cluster.Network.CutOff(address);
        await cluster.Scheduler.SleepAsync(2 * Second);
        cluster.Network.Reconnect(address);
    }

    private async Task<long> RewriteAsync()
    {
        int length = 0;
        for (int i = 0; i < Rewrites; i++)
        {
            length = random.Between(1, 8) * LineBytes;
            Require(await FilesOf(Writer).WriteAsync(Path, OpenFlags.ReadWrite | OpenFlags.Truncate,
                ContentAt(0, length)), "is not rewritten");
        }
        return length;
    }

    /// <summary>tail -f</summary>
    private async Task<long> FollowAsync(PlainFiles files)
    {
        KernelFile file = await OpenAsync(files, OpenFlags.ReadOnly);
        long end = 0;
        for (long pauseMicros = 1; !_isWritten;)
        {
            await KernelOf(files).Scheduler.SleepAsync(random.Below(pauseMicros));
            int bytes = await ReadAsync(files, file, end);
            end += bytes;
            pauseMicros = bytes > 0 ? 1 : Math.Min(4 * pauseMicros, Second / 20);
            if (random.PerMille(100))
            {
                // As cat does: an open brings new attributes.
                await CloseAsync(files, await OpenAsync(files, OpenFlags.ReadOnly));
            }
        }
        await CloseAsync(files, file);
        return await ReadToEndAsync(files, end);
    }

    /// <summary>cat, in a loop.</summary>
    private async Task<long> ReadAgainAndAgainAsync(PlainFiles files)
    {
        while (!_isWritten)
        {
            await KernelOf(files).Scheduler.SleepAsync(random.Below(Second / 200));
            await ReadToEndAsync(files, 0);
        }
        return await ReadToEndAsync(files, 0);
    }

    private static async Task<long> ReadToEndAsync(PlainFiles files, long end)
    {
        KernelFile file = await OpenAsync(files, OpenFlags.ReadOnly);
        while (await ReadAsync(files, file, end) is > 0 and var bytes)
        {
            end += bytes;
        }
        await CloseAsync(files, file);
        return end;
    }

    /// <returns>How many bytes it has read and checked.</returns>
    private static async Task<int> ReadAsync(PlainFiles files, KernelFile file, long offset)
    {
        Outcome<byte[]> read = await KernelOf(files).Files.ReadAsync(files.Process.Thread, file, offset, ReadBytes);
        Require(!read.Failed, $"gives {read.Error} to a reader");
        int right = read.Value.AsSpan().CommonPrefixLength(ContentAt(offset, read.Value.Length));
        Require(right == read.Value.Length, $"shows bytes that nobody wrote, from offset {offset + right} on");
        return right;
    }

    private static async Task<KernelFile> OpenAsync(PlainFiles files, OpenFlags flags)
    {
        Outcome<KernelFile> opened = await files.OpenAsync(Path, flags);
        Require(!opened.Failed, $"cannot be opened: {opened.Error}");
        return opened.Value;
    }

    private static async Task WriteAsync(PlainFiles files, KernelFile file, long offset, int bytes) =>
        Require(await KernelOf(files).Files.WriteAsync(files.Process.Thread, file, offset, ContentAt(offset, bytes))
            == Errno.Ok, "refuses a write");

    private static async Task CloseAsync(PlainFiles files, KernelFile file) =>
        Require(await KernelOf(files).Files.CloseAsync(files.Process.Thread, file) == Errno.Ok, "fails to close");

    private static KernelModel KernelOf(PlainFiles files) => files.Process.Mount.Kernel;

    private static byte[] ContentAt(long offset, int bytes)
    {
        byte[] content = new byte[bytes];
        for (int i = 0; i < bytes; i++)
        {
            content[i] = (byte)(1 + ((offset + i) % 251));
        }
        return content;
    }

    private static void Require(bool holds, string problem) =>
        SimulationException.Require(holds, $"a file that is written in order {problem}");

    private PlainFiles FilesOf(MountNode mount) => new(mount, tree, random, Home);
}
