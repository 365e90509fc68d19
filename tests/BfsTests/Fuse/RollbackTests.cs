using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsTests.Fuse;

/// <summary>A mount outlives a power failure of the replicas, and its programs notice only a pause.</summary>
public sealed class RollbackTests : IDisposable
{
    private static readonly Caller s_root = LoopMount.Root;

    private readonly TestDrive _drive = new(TestDrive.SmallBytes) { CanLosePower = true };
    private TimedMount _mount = null!;
    private OpenFile _file = null!;

    private int Replays => _mount.Log.Count("which it sends again");

    public void Dispose() => _drive.Dispose();

    /// <summary>A file with "one " in it is on the disks.</summary>
    private void Start(bool delegates)
    {
        _mount = new TimedMount(_drive, delegates);
        _mount.WarmUp();
        _file = _mount.Create("file");
        _mount.Write(_file, 0, "one ");
        Assert.Equal((Errno.Ok, delegates), (_mount.Fsync(_file), _mount.Mutator.HasDelegation));
    }

    private void WriteAndLosePower()
    {
        _mount.Write(_file, 4, "two ");
        _drive.LosePower();
    }

    private string? ReadElsewhere(string name) =>
        PartialHolders.Load(new TimedMount(_drive, delegates: false), FileHandle.Root, name);

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_file_that_is_written_across_the_failure_is_whole(bool delegates)
    {
        Start(delegates);
        WriteAndLosePower();
        _mount.Write(_file, 8, "three");
        Assert.Equal((Errno.Ok, Errno.Ok), (_mount.Flush(_file), _mount.Fsync(_file)));
        Assert.Equal(("one two three", delegates ? 1 : 0), (ReadElsewhere("file"), Replays));
    }

    [Fact]
    public void A_read_does_not_see_the_drive_before_the_replay()
    {
        Start(delegates: true);
        FileHandle made = _mount.Mkdir("made");
        WriteAndLosePower();
        Assert.Equal((made, 8UL), (_mount.Find("made").Value.Handle, _mount.Stat(_file.Handle).SizeBytes));
    }

    [Fact]
    public void A_change_does_not_execute_before_the_replay()
    {
        Start(delegates: true);
        _mount.Mkdir("lock");
        WriteAndLosePower();
        Assert.Equal(Errno.EEXIST, _drive.Wait(_mount.Files.MkdirAsync(s_root, FileHandle.Root, "lock"u8, 0)).Error);
    }

    [Fact]
    public void Another_mount_waits_for_the_replay()
    {
        Start(delegates: true);
        _mount.Mkdir("lock");
        WriteAndLosePower();
        TimedMount other = new(_drive, delegates: false);
        Assert.Equal(Errno.EEXIST, _drive.Wait(other.Files.MkdirAsync(s_root, FileHandle.Root, "lock"u8, 0)).Error);
        Assert.Empty(_mount.Conflicts);
    }

    [Fact]
    public void An_idle_mount_replays_within_seconds_and_survives_a_second_failure()
    {
        Start(delegates: true);
        WriteAndLosePower();
        _drive.Idle(2);
        _drive[0].IsCutOff = true;
        _drive.LosePower();
        Assert.Equal("one two ", ReadElsewhere("file"));
    }

    [Fact]
    public void Changes_that_were_not_predicted_are_replayed_with_their_handles()
    {
        Start(delegates: true);
        FileHandle from = _mount.Mkdir("from");
        long predicted = _mount.Mutator.Predicted;
        Assert.Equal(Errno.Ok, _drive.Wait(
            _mount.Files.RenameAsync(s_root, FileHandle.Root, "from"u8, FileHandle.Root, "to"u8, RenameFlags.None)));
        FileHandle pipe = _drive.Wait(_mount.Files.MknodAsync(s_root, from, "pipe"u8, ModeBits.Fifo, 0)).Value.Handle;
        Assert.Equal(predicted, _mount.Mutator.Predicted);
        _drive.LosePower();
        Assert.Equal((from, pipe), (_mount.Find("to").Value.Handle, _mount.Find("pipe", from).Value.Handle));
        Assert.Equal(1, Replays);
    }

    [Fact]
    public void A_change_that_has_failed_is_not_replayed()
    {
        Start(delegates: true);
        FileHandle full = _mount.Mkdir("full");
        _mount.Files.Release(_mount.Create("name", full));
        Assert.Equal(Errno.ENOTEMPTY, _drive.Wait(_mount.Files.RmdirAsync(s_root, FileHandle.Root, "full"u8)));
        WriteAndLosePower();
        Assert.Equal((Errno.Ok, Errno.Ok), (_mount.Fsync(_file), _mount.Find("name", full).Error));
        Assert.Equal((1, 0), (Replays, _mount.Conflicts.Count));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Locks_and_unlocks_stay(bool delegates)
    {
        Start(delegates);
        OpenFile released = _mount.Create("released");
        Assert.Equal((Errno.Ok, Errno.Ok), (_mount.Lock(released), _mount.Fsync(released)));
        _mount.Files.Release(released);
        Assert.Equal(Errno.Ok, _mount.Lock(_file));
        _drive.LosePower();
        TimedMount other = new(_drive, delegates: false);
        Assert.Equal((Errno.EAGAIN, Errno.Ok),
            (other.Lock(other.Open(_file.Handle)), other.Lock(other.Open(released.Handle))));
        Assert.Equal((Errno.Ok, Errno.Ok), (_mount.Write(_file, 4, "two "), _mount.Fsync(_file)));
    }

    [Fact]
    public void A_holder_does_not_wait_for_the_disks()
    {
        Start(delegates: true);
        _drive[0].DiskTime = TimeSpan.FromMilliseconds(250);
        long start = _drive.NowMicros();
        for (int i = 0; i < 20; i++)
        {
            _mount.Mkdir($"new{i}");
            Assert.Equal(Errno.Ok, _drive.Wait(_mount.Files.RenameAsync(s_root, FileHandle.Root,
                TimedMount.Bytes($"new{i}"), FileHandle.Root, TimedMount.Bytes($"moved{i}"), RenameFlags.None)));
        }
        Assert.InRange(_drive.NowMicros() - start, 0, 249_000);
    }
}
