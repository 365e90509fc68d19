using BfsClient.Mount.Fuse;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;
using BfsSim.Mounts.Checks;
using BfsSim.Mounts.Kernel;

namespace BfsSim.Mounts;

/// <summary>
/// Takes snapshots, and reads them through .snapshots. A snapshot must show what an open at the time of its request
/// would have shown on a mount that has written nothing, and the same on every mount ever after.
/// </summary>
internal sealed class SnapshotChecks(SharedTree tree)
{
    private readonly List<Snapshot> _taken = [];

    /// <summary>A process of its own takes a snapshot, and reads that and an earlier one.</summary>
    public async Task StepAsync(MountNode mount, SimRandom random)
    {
        UserProcess process = new(mount, tree, random) { GetsSignals = false };
        Snapshot snapshot = new($"s{tree.Unique()}", tree.NowMicros);
        Outcome<bool> taken = await process.CallAsync<bool>("snapshot", snapshot.Name,
            async _ => await mount.TakeSnapshotAsync(snapshot.Name));
        SimulationException.Require(taken.Error is Errno.Ok or Errno.EBUSY, $"a snapshot gives {taken.Error}");
        if (!taken.Failed)
        {
            _taken.Add(snapshot);
            await CheckAsync(process, snapshot);
            await CheckAsync(process, _taken[random.Below(_taken.Count)]);
        }
    }

    private async Task CheckAsync(UserProcess process, Snapshot snapshot)
    {
        foreach (NameHistory name in tree.Names)
        {
            string path = $".snapshots/{snapshot.Name}/{name.Path}";
            Outcome<KernelFile> opened = await process.CallAsync("open", path,
                _ => process.Mount.Kernel.Paths.OpenAsync(process.Thread, path, OpenFlags.ReadOnly));
            DriveNode?[] expected = [.. name.Since(snapshot.RequestedMicros)];
            SimulationException.Require(!opened.Failed || (opened.Error == Errno.ENOENT && expected.Contains(null)),
                $"open gives {opened.Error} for a file that a snapshot must have: {path}, {process}");
            byte[]? content = opened.Failed ? null : await ReadAsync(process, opened.Value, snapshot, expected);
            SimulationException.Require(snapshot.Contents.TryAdd(name, content)
                || (snapshot.Contents[name] is { } first ? content?.SequenceEqual(first) == true : content is null),
                $"a snapshot has changed: {path}, {process}");
        }
    }

    /// <summary>Reads the whole file, checks its records, and closes it.</summary>
    private async Task<byte[]> ReadAsync(UserProcess process, KernelFile file, Snapshot snapshot, DriveNode?[] expected)
    {
        FileCalls calls = process.Mount.Kernel.Files;
        uint inode = FileHandle.Unpack(file.Inode.Node).LiveInode();
        // A file that no program has opened yet may have any number, and numbers are reused.
        DriveNode[] matching = [.. expected.OfType<DriveNode>().Distinct()
            .Where(node => node.Id == 0 || FileHandle.Unpack(node.Id).Inode == inode)];
        SimulationException.Require(matching.Length > 0,
            $"{snapshot.Name} has a file that its path no longer led to: node {file.Inode.Node:x}, {process}");
        if (matching is [{ Content: { } history }])
        {
            Descriptor descriptor =
                new(process, file, new Opening($"{process}", new Absences(), history, snapshot.RequestedMicros));
            await (history.Discipline == Discipline.Appends ? descriptor.ReadAppendedAsync()
                : descriptor.ReadAsync(0, FileHistory.Records - 1, isSendfile: false));
            tree.Tally.Add("files checked in snapshots");
        }
        // Only the log has data before the first record.
        long start = matching[0].Content?.Discipline == Discipline.Appends ? 0 : tree.Scenario.FirstByte;
        Outcome<byte[]> content = await calls.ReadAsync(process.Thread, file, start, FuseConstants.MaxTransferBytes);
        SimulationException.Require(!content.Failed && await calls.CloseAsync(process.Thread, file) == Errno.Ok,
            $"a file of {snapshot.Name} cannot be read: {process}");
        return content.Value;
    }

    private sealed record Snapshot(string Name, long RequestedMicros)
    {
        /// <summary>As they were first read; null for a name that does not exist.</summary>
        public Dictionary<NameHistory, byte[]?> Contents { get; } = [];
    }
}
