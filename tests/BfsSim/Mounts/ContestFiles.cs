using System.Runtime.InteropServices;
using BfsClient.Mount.Fuse;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;
using BfsSim.Mounts.Checks;
using BfsSim.Mounts.Kernel;

namespace BfsSim.Mounts;

/// <summary>A process that runs the commands of a <see cref="Contest"/> in its directory.</summary>
/// <param name="recordBytes">A divisor or a multiple of a page.</param>
internal sealed class ContestFiles(PlainFiles files, string home, int recordBytes)
{
    private const int MaxRecords = 12;

    /// <summary>A regular file that only its owner may use.</summary>
    private const uint PrivateMode = 0x8180;

    private KernelModel Kernel => files.Process.Mount.Kernel;

    private KernelThread Thread => files.Process.Thread;

    public async Task<bool> TryRunAsync(Command command)
    {
        (string path, string to) = ($"{home}/{command.Path}", $"{home}/{command.To}");
        return command.Verb switch
        {
            Verb.Create => await UseAsync(path, PlainFiles.NewFile),
            Verb.Truncate => await UseAsync(path, OpenFlags.ReadWrite | OpenFlags.Truncate),
            Verb.Chmod => await UseAsync(path, OpenFlags.ReadWrite, ChmodAsync),
            Verb.Write => await files.WriteAsync(path, OpenFlags.ReadWrite, RecordOf(command.Value)),
            Verb.Append =>
                await files.WriteAsync(path, OpenFlags.ReadWrite | OpenFlags.Append, RecordOf(command.Value)),
            Verb.Mkdir => await CallAsync(() => Kernel.Paths.MkdirAsync(Thread, path)),
            Verb.Rename => await CallAsync(() => Kernel.Paths.RenameAsync(Thread, path, to, exchanges: false)),
            Verb.Link => await CallAsync(() => Kernel.Paths.LinkAsync(Thread, path, to)),
            _ => await CallAsync(() => Kernel.Paths.RemoveAsync(Thread, path)),
        };

        async Task<bool> CallAsync<T>(Func<Task<Outcome<T>>> call) =>
            !(await files.Process.CallAsync("contest", $"{home}: {command}", _ => call())).Failed;
    }

    /// <summary>Reads the whole tree. A torn record counts as -1.</summary>
    public async Task<DirectoryModel> ReadAsync()
    {
        DirectoryModel found = new();
        await ReadAsync(found, "");
        return found;
    }

    private async Task ReadAsync(DirectoryModel found, string prefix)
    {
        string directory = $"{home}/{prefix}".TrimEnd('/');
        List<string> names =
            await files.Process.SucceedAsync("list", directory, (calls, thread) => calls.ListAsync(thread, directory));
        foreach (string name in names.Where(name => name[0] != '.'))
        {
            if (Outage.IsDirectoryName(name))
            {
                found.Entries[prefix + name] = null;
                await ReadAsync(found, $"{prefix}{name}/");
                continue;
            }
            Outcome<byte[]> read = await files.ReadAsync($"{directory}/{name}", 0, MaxRecords * recordBytes);
            SimulationException.Require(!read.Failed, $"{directory}/{name} cannot be read: {read.Error}");
            found.Entries[prefix + name] = [.. read.Value.Chunk(recordBytes).Select(ValueOf)];
        }
    }

    private long ValueOf(byte[] record) =>
        record.Length == recordBytes && BitConverter.ToInt64(record) is var value
            && record.SequenceEqual(RecordOf(value)) ? value : -1;

    private byte[] RecordOf(long value)
    {
        byte[] record = new byte[recordBytes];
        MemoryMarshal.Cast<byte, long>(record.AsSpan()).Fill(value);
        return record;
    }

    private async Task<bool> UseAsync(string path, OpenFlags flags, Func<KernelFile, Task<bool>>? use = null)
    {
        Outcome<KernelFile> opened = await files.OpenAsync(path, flags);
        if (opened.Failed)
        {
            return false;
        }
        bool isUsed = use is null || await use(opened.Value);
        return await Kernel.Files.CloseAsync(Thread, opened.Value) == Errno.Ok && isUsed;
    }

    private async Task<bool> ChmodAsync(KernelFile file) =>
        !(await Kernel.Connection.CallAsync(Thread, FuseOpcode.SetAttr, file.Inode.Node,
            FuseMessage.Bytes(new FuseSetAttrIn { Valid = FuseAttrValid.Mode, Mode = PrivateMode }))).Failed;
}
