using BfsClient.Mount.WriteBack;
using BfsCore.FileProtocol;

namespace BfsTests.Fuse;

/// <summary>A mount outlives a power failure of the replicas, which undoes its last operations.</summary>
public sealed class RollbackTests : IDisposable
{
    private readonly TestDrive _drive = new(TestDrive.SmallBytes) { CanLosePower = true };
    private TimedMount _mount = null!;
    private OpenFile _file = null!;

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

    private void LoseAWrite()
    {
        _mount.Write(_file, 4, "two ");
        _drive.LosePower();
    }

    private void Idle() => _drive.Idle(1.2 * Syncer.SyncDelay.TotalSeconds);

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Fsync_fails_once_for_each_descriptor_of_a_file_with_a_hole(bool delegates)
    {
        Start(delegates);
        OpenFile second = _mount.Open(_file.Handle, OpenMode.Read), untouched = _mount.Create("untouched");
        Assert.Equal(Errno.Ok, _mount.Fsync(untouched));
        LoseAWrite();
        _mount.Write(_file, 8, "three");
        Assert.Equal([Errno.Ok, Errno.EIO, Errno.Ok, Errno.EIO, Errno.Ok],
            new[] { untouched, _file, _file, second, second }.Select(_mount.Fsync));
        Assert.Equal("one \0\0\0\0three", _mount.Read(_file));
        _mount.Write(_file, 4, "two ");
        Assert.Equal((Errno.Ok, Errno.Ok), (_mount.Fsync(_file), _mount.Flush(_file)));
        _drive.LosePower();
        Assert.Equal("one two three", _mount.Read(_file));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Neither_a_close_nor_a_background_sync_takes_the_error_from_fsync(bool delegates)
    {
        Start(delegates);
        LoseAWrite();
        _mount.Files.Release(_file);
        Assert.Equal(Errno.Ok, _drive.Wait(_mount.Files.WriteBackAsync()));
        Idle();
        OpenFile writer = _mount.Open(_file.Handle);
        Assert.Equal((Errno.EIO, Errno.Ok), (_mount.Flush(writer), _mount.Flush(writer)));
        _mount.Files.Release(writer);
        OpenFile reader = _mount.Open(_file.Handle, OpenMode.Read);
        Assert.Equal((Errno.EIO, Errno.Ok), (_mount.Fsync(reader), _mount.Fsync(reader)));
        Assert.Equal((Errno.EIO, Errno.Ok),
            (_drive.Wait(_mount.Files.SyncFsAsync()), _drive.Wait(_mount.Files.SyncFsAsync())));
    }

    [Fact]
    public void A_file_that_is_rewritten_after_its_close_failed_is_whole()
    {
        Start(delegates: false);
        LoseAWrite();
        _mount.Write(_file, 8, "three");
        Assert.Equal(Errno.EIO, _mount.Flush(_file));
        OpenFile again = _mount.Open(_file.Handle, OpenMode.Write | OpenMode.Truncate);
        _mount.Write(again, 0, "one two three");
        Assert.Equal(Errno.Ok, _mount.Fsync(again));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Directories_that_lost_a_rename_report_it_and_so_does_the_root(bool delegates)
    {
        Start(delegates);
        FileHandle from = _mount.Mkdir("from"), to = _mount.Mkdir("to"), other = _mount.Mkdir("other");
        Assert.Equal(Errno.Ok, _mount.Fsync(_mount.Create("name", from)));
        Assert.Equal(Errno.Ok, _drive.Wait(
            _mount.Files.RenameAsync(LoopMount.Root, from, "name"u8, to, "name"u8, RenameFlags.None)));
        LoseAWrite();
        Assert.Equal([Errno.Ok, Errno.EIO, Errno.EIO, Errno.EIO, Errno.Ok, Errno.Ok],
            new[] { other, from, to, FileHandle.Root, from, FileHandle.Root }.Select(_mount.FsyncDirectory));
        Assert.Equal((Errno.Ok, Errno.ENOENT), (_mount.Find("name", from).Error, _mount.Find("name", to).Error));
    }

    [Fact]
    public void A_change_seconds_before_the_failure_survives()
    {
        Start(delegates: true);
        OpenFile early = _mount.Create("early");
        _mount.Write(early, 0, "safe");
        Idle();
        LoseAWrite();
        Assert.Equal((Errno.EIO, Errno.Ok, "safe"), (_mount.Fsync(_file), _mount.Fsync(early), _mount.Read(early)));
    }

    [Theory]
    [InlineData(false, 0)]
    [InlineData(true, 0)]
    [InlineData(false, -2)]
    public void The_handle_of_a_lost_file_names_no_other(bool delegates, int clockHours)
    {
        Start(delegates);
        _drive.MoveClock(TimeSpan.FromHours(clockHours));
        Assert.Equal(Errno.Ok, _mount.Fsync(_mount.Create("after the clock was set")));
        OpenFile lost = _mount.Create("lost");
        LoseAWrite();
        TimedMount other = new(_drive, delegates: false);
        OpenFile theirs = other.Create("theirs");
        other.Write(theirs, 0, "synced");
        Assert.Equal(Errno.Ok, other.Fsync(theirs));
        Assert.Equal(!delegates, theirs.Handle.Inode == lost.Handle.Inode);
        _mount.Write(lost, 0, "stale");
        Assert.Equal((Errno.EIO, "synced"), (_mount.Fsync(lost), other.Read(theirs)));
        _mount.Write(lost, 0, "stale");
        Assert.Equal(Errno.ESTALE, _mount.Fsync(lost));
    }

    [Fact]
    public void A_holder_whose_delegation_is_undone_spares_the_files_of_others_and_gets_it_again()
    {
        _mount = new TimedMount(_drive, delegates: true);
        _file = _mount.Create("file");
        Assert.Equal(Errno.Ok, _mount.Fsync(_file));
        TimedMount other = new(_drive, delegates: false);
        OpenFile theirs = other.Open(_file.Handle);
        Assert.Equal(Errno.Ok, other.Fsync(theirs));
        _drive.Pass(TimeSpan.FromSeconds(3));
        _mount.WarmUp();
        long predicted = _mount.Mutator.Predicted;
        _mount.Stat(_file.Handle);
        _drive.Wait(_mount.Files.WriteAsync(_file, 0, "late"u8, keepSetId: false));
        Assert.Equal((Errno.Ok, predicted + 1), (_mount.Flush(_file), _mount.Mutator.Predicted));
        _drive.LosePower();
        // The other mount's write is then dated before the delegation, and executed before the holder's.
        _drive.MoveClock(TimeSpan.FromSeconds(-3));
        other.Write(theirs, 0, "mine");
        Assert.Equal((Errno.Ok, Errno.EIO, "mine"), (other.Fsync(theirs), _mount.Fsync(_file), other.Read(theirs)));
        Idle();
        _mount.WarmUp();
        OpenFile later = _mount.Create("later");
        Assert.Equal((Errno.Ok, true), (_mount.Fsync(later), _mount.Mutator.HasDelegation));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void An_idle_mount_takes_its_lock_again_and_releases_what_came_back(bool delegates)
    {
        Start(delegates);
        TimedMount other = new(_drive, delegates: false);
        OpenFile released = _mount.Create("released");
        Assert.Equal((Errno.Ok, Errno.Ok), (_mount.Lock(released), _mount.Fsync(released)));
        _mount.Files.Release(released);
        Assert.Equal(Errno.Ok, _mount.Lock(_file));
        _drive.LosePower();
        Idle();
        Assert.Equal((Errno.EAGAIN, Errno.Ok),
            (other.Lock(other.Open(_file.Handle)), other.Lock(other.Open(released.Handle))));
        Assert.Equal((Errno.Ok, Errno.Ok), (_mount.Write(_file, 4, "two "), _mount.Fsync(_file)));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_holder_whose_lock_another_mount_took_gets_an_error(bool isReleasedAgain)
    {
        Start(delegates: false);
        TimedMount other = new(_drive, delegates: false);
        OpenFile theirs = other.Open(_file.Handle);
        Assert.Equal((Errno.Ok, Errno.Ok), (other.Fsync(theirs), _mount.Lock(_file)));
        _drive.LosePower();
        Assert.Equal((Errno.Ok, Errno.Ok), (other.Lock(theirs), other.Write(theirs, 0, "mine")));
        Assert.Equal(Errno.Ok, other.Lock(theirs, isReleasedAgain ? LockKind.None : LockKind.Exclusive));
        Assert.Equal(Errno.EIO, _mount.Fsync(_file));
        Assert.Equal(Errno.EIO, _mount.Write(_file, 4, "two "));
        Assert.Equal((Errno.Ok, Errno.Ok), (other.Lock(theirs, LockKind.None), _mount.Lock(_file)));
        Assert.Equal((Errno.Ok, Errno.Ok), (_mount.Write(_file, 4, "two "), _mount.Fsync(_file)));
    }

    [Fact]
    public void Locks_count_on_a_new_drive_whose_first_mounting_was_undone()
    {
        _mount = new TimedMount(_drive, delegates: false);
        TimedMount other = new(_drive, delegates: false);
        _drive.LosePower();
        Idle();
        _file = _mount.Create("file");
        Assert.Equal((Errno.Ok, Errno.EAGAIN), (_mount.Lock(_file), other.Lock(other.Open(_file.Handle))));
    }

    [Fact]
    public void The_background_sync_leaves_another_mount_its_delegation()
    {
        TimedMount other = new(_drive, delegates: false);
        _drive.Pass(0.8 * Syncer.SyncDelay);
        Start(delegates: true);
        _drive.Pass(0.4 * Syncer.SyncDelay);
        _mount.Write(_file, 4, "two ");
        Assert.False(other.Stack.Syncer.Unsynced!.Contains(other.Stack.Syncer.Unsynced.Last));
        Assert.True(_mount.Mutator.HasDelegation);
    }
}
