using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;
using BfsSim.Mounts.Kernel;

namespace BfsSim.Mounts;

/// <summary>
/// All replicas lose power while mounts write neighboring records of one file, and the first may be cut off. No call
/// may fail, and afterwards each mount must read the last write of each record.
/// </summary>
internal sealed class PowerFailure(MountCluster cluster, SharedTree tree, SimRandom random)
{
    private const long Second = 1_000_000;
    private const string Home = "power", Path = "power/records";

    /// <summary>Some records cross the borders of blocks. All of them together make a chunk.</summary>
    private const int RecordBytes = 512, Records = 160;

    /// <summary>The writes go to the first records, so that mounts meet in blocks.</summary>
    private const int BusyRecords = 18;

    // Each write fills its record with a higher value.
    private readonly byte[] _written = [.. Enumerable.Repeat((byte)1, Records)];
    private bool _isOver;

    private long FirstByte => tree.Scenario.FirstByte;

    public async Task RunAsync()
    {
        MountNode[] writers = random.PerMille(300) ? cluster.Mounts[..1] : cluster.Mounts;
        int[] conflicts = [.. cluster.Mounts.Select(mount => mount.Conflicts.Count)];
        await PrepareAsync(writers[0]);
        Task[] writing = [.. writers.Select(mount => WriteAsync(mount, writers.Length))];
        Array.ForEach(writing, cluster.Scheduler.Spawn);
        await cluster.Scheduler.SleepAsync(random.Below(random.Choose(Second / 10, Second)));
        await FailPowerAsync(cutOff: random.PerMille(400) ? writers[0] : null);
        await cluster.Scheduler.SleepAsync(Second);
        _isOver = true;
        await cluster.Scheduler.WhileAsync(() => writing.Any(writer => !writer.IsCompleted), Second / 10);
        foreach (MountNode mount in cluster.Mounts)
        {
            await CheckAsync(mount);
            SimulationException.Require(mount.Conflicts.Count == conflicts[mount.Index],
                $"{mount.Name} has a conflict after a power failure");
        }
        tree.Tally.Add("power failures");
    }

    private PlainFiles FilesOf(MountNode mount) => new(mount, tree, random, "power");

    private async Task PrepareAsync(MountNode mount)
    {
        PlainFiles files = FilesOf(mount);
        await files.MakeHomeAsync(Home);
        SimulationException.Require(await files.WriteAsync(Path, PlainFiles.NewFile,
            [.. Enumerable.Repeat((byte)1, Records * RecordBytes)], syncs: true, FirstByte),
            $"{mount.Name} cannot write {Path}");
    }

    private async Task FailPowerAsync(MountNode? cutOff)
    {
        if (cutOff is not null)
        {
            cluster.Network.CutOff(cutOff.Address);
            await cluster.Scheduler.SleepAsync(random.Below(random.Choose(Second / 10, 2 * Second)));
        }
        tree.Trace?.Invoke("all replicas lose power");
        await cluster.FailPowerAsync(random);
        if (cutOff is not null)
        {
            await cluster.Scheduler.SleepAsync(random.Below(3 * Second));
            cluster.Network.Reconnect(cutOff.Address);
        }
    }

    /// <summary>Each mount has records of its own.</summary>
    private async Task WriteAsync(MountNode mount, int writers)
    {
        PlainFiles files = FilesOf(mount);
        (FileCalls calls, KernelThread thread) = (mount.Kernel.Files, files.Process.Thread);
        Outcome<KernelFile> opened = await files.OpenAsync(Path, OpenFlags.ReadWrite);
        SimulationException.Require(!opened.Failed, $"{mount.Name} cannot open {Path}: {opened.Error}");
        while (!_isOver)
        {
            await mount.Kernel.Scheduler.SleepAsync(random.Below(random.Choose(Second / 500, Second / 10)));
            int record = (random.Below(BusyRecords / writers) * writers) + mount.Index;
            if (_written[record] < byte.MaxValue)
            {
                Check("write", await calls.WriteAsync(thread, opened.Value, FirstByte + (record * RecordBytes),
                    [.. Enumerable.Repeat(++_written[record], RecordBytes)]));
            }
            if (random.PerMille(100))
            {
                Check("fsync", await calls.SyncAsync(thread, opened.Value));
            }
        }
        Check("close", await calls.CloseAsync(thread, opened.Value));

        void Check(string call, Errno status) =>
            SimulationException.Require(status == Errno.Ok, $"{call} gives {status} in a power failure: {mount.Name}");
    }

    private async Task CheckAsync(MountNode mount)
    {
        Outcome<byte[]> read = await FilesOf(mount).ReadAsync(Path, FirstByte, Records * RecordBytes);
        SimulationException.Require(!read.Failed && read.Value.Length == Records * RecordBytes,
            $"{mount.Name} cannot read {Path} after a power failure: {read.Error}");
        foreach ((int record, byte[] values) in read.Value.Chunk(RecordBytes).Index())
        {
            SimulationException.Require(Array.TrueForAll(values, value => value == _written[record]),
                $"{mount.Name} reads {values.Min()} to {values.Max()} in record {record} after a power failure, but "
                + $"{_written[record]} was written");
        }
    }
}
