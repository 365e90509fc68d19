using BfsCore.FileProtocol;
using BfsSim.Mounts.Kernel;
using BfsSim.Nodes;
using BfsSim.Storage;

namespace BfsSim.Mounts;

/// <summary>
/// All replicas lose power while mounts write neighboring records of one file, and the first may be cut off. Afterwards
/// each mount must read the same, and each byte must be from its record's last synced write, or from a later one.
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
    private readonly byte[] _synced = [.. Enumerable.Repeat((byte)1, Records)];
    private bool _isOver;

    private long FirstByte => tree.Scenario.FirstByte;

    public async Task RunAsync()
    {
        MountNode[] writers = random.PerMille(300) ? cluster.Mounts[..1] : cluster.Mounts;
        await PrepareAsync(writers[0]);
        Task[] writing = [.. writers.Select(mount => WriteAsync(mount, writers.Length))];
        Array.ForEach(writing, cluster.Scheduler.Spawn);
        await cluster.Scheduler.SleepAsync(random.Below(random.Choose(Second / 10, Second)));
        await FailPowerAsync(cutOff: random.PerMille(400) ? writers[0] : null);
        await cluster.Scheduler.SleepAsync(Second);
        _isOver = true;
        await cluster.Scheduler.WhileAsync(() => writing.Any(writer => !writer.IsCompleted), Second / 10);
        // A mount detects a rollback within 5 s.
        await cluster.Scheduler.SleepAsync(12 * Second);
        await cluster.Scheduler.WhileAsync(() => cluster.Mounts.Any(m => m.WasStoppedSince(tree.NowMicros)), Second);
        byte[] first = await ReadAsync(cluster.Mounts[0]);
        foreach (MountNode mount in cluster.Mounts[1..])
        {
            SimulationException.Require((await ReadAsync(mount)).SequenceEqual(first),
                $"{mount.Name} and mount 0 read different records after a power failure");
        }
        tree.Tally.Add("power failures");
    }

    private PlainFiles FilesOf(MountNode mount) => new(mount, tree, random, "power");

    private async Task PrepareAsync(MountNode mount)
    {
        await cluster.Scheduler.WhileAsync(() => cluster.Mounts.Any(m => m.WasStoppedSince(tree.NowMicros)), Second);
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
            await cluster.Scheduler.SleepAsync(random.Below(random.Choose(Second / 10, 5 * Second)));
        }
        tree.Trace?.Invoke("all replicas lose power");
        Array.ForEach(cluster.Mounts, mount => mount.ExpectPowerFailure());
        foreach (ReplicaNode replica in cluster.Replicas)
        {
            replica.Crash();
            replica.Disk.FailPower(random.Choose(PowerLoss.Some, PowerLoss.All, PowerLoss.All));
        }
        foreach (ReplicaNode replica in cluster.Replicas)
        {
            await cluster.Scheduler.SleepAsync(random.Below(Second / 2));
            replica.Restart();
        }
        if (cutOff is not null)
        {
            await cluster.Scheduler.SleepAsync(random.Below(5 * Second));
            cluster.Network.Reconnect(cutOff.Address);
        }
    }

    /// <summary>Each mount has records of its own. Any call may fail, and a failed fsync confirms nothing.</summary>
    private async Task WriteAsync(MountNode mount, int writers)
    {
        PlainFiles files = FilesOf(mount);
        (FileCalls calls, KernelThread thread) = (mount.Kernel.Files, files.Process.Thread);
        Outcome<KernelFile> opened = await files.OpenAsync(Path, OpenFlags.ReadWrite);
        SimulationException.Require(!opened.Failed, $"{mount.Name} cannot open {Path}: {opened.Error}");
        List<(int Record, byte Value)> unsynced = [];
        while (!_isOver)
        {
            await mount.Kernel.Scheduler.SleepAsync(random.Below(random.Choose(Second / 500, Second / 10)));
            int record = (random.Below(BusyRecords / writers) * writers) + mount.Index;
            if (_written[record] < byte.MaxValue)
            {
                byte value = ++_written[record];
                unsynced.Add((record, value));
                if (await calls.WriteAsync(thread, opened.Value, FirstByte + (record * RecordBytes),
                    [.. Enumerable.Repeat(value, RecordBytes)]) != Errno.Ok)
                {
                    // It may have reported the failure of an earlier write.
                    unsynced.Clear();
                }
            }
            if (random.PerMille(100))
            {
                if (await calls.SyncAsync(thread, opened.Value) == Errno.Ok)
                {
                    unsynced.ForEach(write => _synced[write.Record] = write.Value);
                }
                unsynced.Clear();
            }
        }
        _ = await calls.CloseAsync(thread, opened.Value);
    }

    private async Task<byte[]> ReadAsync(MountNode mount)
    {
        Outcome<byte[]> read = await FilesOf(mount).ReadAsync(Path, FirstByte, Records * RecordBytes);
        SimulationException.Require(!read.Failed && read.Value.Length == Records * RecordBytes,
            $"{mount.Name} cannot read {Path} after a power failure: {read.Error}");
        foreach ((int record, byte[] values) in read.Value.Chunk(RecordBytes).Index())
        {
            SimulationException.Require(values.Min() >= _synced[record] && values.Max() <= _written[record],
                $"{mount.Name} reads {values.Min()} to {values.Max()} in record {record} after a power failure, but "
                + $"{_synced[record]} was synced and {_written[record]} written");
        }
        return read.Value;
    }
}
