using BfsCore;
using BfsCore.Host;
using BfsCore.Hosting.Storage;
using BfsCore.State;
using BfsCore.Storage;
using BfsCore.Storage.Image;
using BfsSim.Storage;
using Microsoft.Extensions.Logging.Abstractions;

namespace BfsTests.State;

/// <summary>Pages of zeros keep their claim on the disk, and a disk that is full all the same stops no start.</summary>
public sealed class FullDiskStartTests
{
    private const int PageBytes = PagedState.PageBytes, Megabyte = 1 << 20, StateBytes = 4 * Megabyte;

    private readonly SimulatedMachine _machine = new(1);

    [Fact]
    public void Pages_of_zeros_do_not_raise_the_space_limit()
    {
        const long FreeBytes = 40 * Megabyte;
        using var directory = new TempDirectory();
        using StateFile file = StateFile.Open(directory.Path, StateBytes);
        var host = new StorageHost(SystemStorage.Instance, directory.Path, () => FreeBytes)
        {
            ImageBytes = () => new StateFiles(directory.Path).ImageBytes,
        };
        var watch = new SpaceWatch(host, file, votes: null, libraryBytes: Megabyte);
        new Random(1).NextBytes(file.State.Modify(0, 3 * Megabyte));
        file.State.TakeCheckpoint(new SeqNum(1));
        file.Save(new SeqNum(1));

        long withoutZeros = LimitAfterSave(used: 2 * Megabyte);
        Assert.InRange(withoutZeros, FreeBytes - (3 * Megabyte), FreeBytes - (2 * Megabyte));
        Assert.InRange(LimitAfterSave(used: 32 * Megabyte), withoutZeros - Megabyte, withoutZeros);

        long LimitAfterSave(long used)
        {
            watch.BeginSave(used);
            watch.EndSave();
            watch.Update(used);
            return watch.LimitBytes;
        }
    }

    [Fact]
    public void Fragments_that_the_state_does_not_count_do_not_raise_the_space_limit()
    {
        const long FreeBytes = 16 * Megabyte, CountedBytes = 24 * Megabyte;
        using var directory = new TempDirectory();
        using StateFile file = StateFile.Open(directory.Path, StateBytes);
        Func<long> chunkBytes = () => 1000 * Megabyte;
        var host = new StorageHost(SystemStorage.Instance, directory.Path, () => FreeBytes)
        {
            ChunkBytes = () => chunkBytes(),
        };
        var watch = new SpaceWatch(host, file, votes: null, libraryBytes: Megabyte);
        watch.Update(used: 0, CountedBytes);
        long limit = watch.LimitBytes;
        Assert.InRange(limit, CountedBytes, CountedBytes + FreeBytes);
        chunkBytes = () => throw new UnauthorizedAccessException();
        watch.Update(used: 0, CountedBytes);
        Assert.Equal(limit, watch.LimitBytes);
    }

    [Fact]
    public void A_journal_that_does_not_fit_the_disk_twice_is_replayed_across_power_failures()
    {
        using (StateFile file = Open(_machine.Start()))
        {
            file.State.Modify(StateBytes - 1, 1)[0] = 1;
            file.State.TakeCheckpoint(new SeqNum(1));
            file.Save(new SeqNum(1));
            file.State.Modify(0, 3 * Megabyte).Fill(2);
            file.State.TakeCheckpoint(new SeqNum(2));
            file.BeginSave(new SeqNum(2));
            _machine.Files.FreeBytes = 0;
            file.RunSave();
            Assert.Throws<StateFileException>(file.EndSave);
        }

        bool wasInterrupted = true;
        for (int changes = 0; wasInterrupted; changes += 3)
        {
            _machine.FailPower(PowerLoss.Some);
            _machine.Files.FreeBytes = Megabyte + (16 * PageBytes);
            SimProcess process = _machine.Start();
            wasInterrupted = process.Interrupt(() => Open(process).Dispose(), changes);
        }

        using StateFile again = Open(_machine.Start());
        Assert.Equal((StateFileStatus.UncleanStop, 2), (again.Status, again.SavedCheckpoint.Value));
        Assert.False(again.State.Read(0, 3 * Megabyte).ContainsAnyExcept((byte)2));
    }

    [Fact]
    public void A_log_that_has_filled_its_file_gets_the_space_of_the_other()
    {
        string record = new('x', Megabyte / 2);
        int records = 0;
        using (VoteLogFile log = OpenLog())
        {
            _machine.Files.FreeBytes = 0;
            Assert.Throws<StateFileException>(() =>
            {
                for (; records < 100; records++)
                {
                    VoteLogPowerTests.Append(log, record);
                }
            });
        }

        using VoteLogFile again = OpenLog();
        again.MakeRoomForStart();
        VoteLogPowerTests.Append(again, record);
        Assert.Equal(records + 1, VoteLogPowerTests.Read(again).Count);

        // After a rotation, the truncated file needs the space of the first.
        VoteLogPowerTests.Rotate(again, "first");
        _machine.Files.FreeBytes = 0;
        VoteLogPowerTests.Append(again, [.. Enumerable.Repeat(record, 20)]);
        Assert.Equal(21, VoteLogPowerTests.Read(again).Count);
    }

    [Fact]
    public void A_journal_that_blocks_later_saves_gets_the_space_of_the_spare_log()
    {
        var config = new ClusterConfig
        {
            Mode = ClusterMode.NoRep,
            Replicas = [new ReplicaInfo(default, "", 0, default)],
            Clients = [],
            ServiceStateBytes = StateBytes,
        };
        var posted = new Queue<Action>();
        using var storage = new NoRepStorage(new StorageHost(_machine.Start(), SimulatedMachine.Directory, () => 0),
            config, NullLogger.Instance, posted.Enqueue);
        _ = storage.Saver.Votes!.RequestSync();
        storage.Pages.Modify(StateBytes - 1, 1)[0] = 1;
        Idle(executed: 1, seconds: 10, fillsDisk: false);
        storage.Pages.Modify(0, Megabyte).Fill(2);
        Idle(executed: 2, seconds: 100, fillsDisk: true);

        Assert.False(_machine.Read("state.image", Megabyte).AsSpan().ContainsAnyExcept((byte)2));

        void Idle(long executed, int seconds, bool fillsDisk)
        {
            for (int second = 0; second < seconds; second++)
            {
                storage.OnSecond(executed);
                while (posted.TryDequeue(out Action? action))
                {
                    action();
                }
                if (fillsDisk && _machine.Files.Find("state.journal")!.Length > Megabyte)
                {
                    _machine.Files.FreeBytes ??= 0;
                }
                _machine.LetTimePass(1_000_000);
            }
        }
    }

    private static StateFile Open(SimProcess process) =>
        StateFile.Open(process, SimulatedMachine.Directory, StateBytes, default);

    private VoteLogFile OpenLog() => VoteLogFile.Open(_machine.Start(), SimulatedMachine.Directory);
}
