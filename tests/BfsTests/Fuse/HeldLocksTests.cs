using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsTests.Fuse;

/// <summary>Locks and open files last for as long as programs hold them, in virtual time.</summary>
public sealed class HeldLocksTests : IDisposable
{
    private static readonly FileLock s_flock = new(LockKind.Exclusive, OfWhole: true, Owner: 7, 0, ulong.MaxValue);

    private readonly TestDrive _drive = new(TestDrive.SmallBytes) { CanLosePower = true };
    private readonly TimedMount _mount;
    private readonly TimedMount _other;

    public HeldLocksTests() => (_mount, _other) = (new(_drive, delegates: true), new(_drive, delegates: false));

    public void Dispose() => _drive.Dispose();

    private void OtherIsKeptOutForAMinute(FileHandle file)
    {
        OpenFile there = _other.Open(file);
        for (int i = 0; i < 60; i++)
        {
            Assert.Equal(Errno.EAGAIN, _other.Lock(there));
            _drive.Idle(1);
        }
    }

    [Fact]
    public void A_file_that_is_opened_while_this_mount_removes_it_is_not_handed_out_freed()
    {
        OpenFile made = _other.Create("file");
        _other.Files.Release(made);
        // No other mount has used the drive for so long that the replicas keep no removed file.
        _drive.Idle(60);
        _other.Files.Release(_other.Open(made.Handle));
        _drive[1].IsCutOff = true;
        ValueTask<Errno> removal = _other.Files.UnlinkAsync(LoopMount.Root, FileHandle.Root, "file"u8);
        ValueTask<Outcome<OpenFile>> opening = _other.Files.OpenAsync(LoopMount.Root, made.Handle, OpenMode.Read);
        _drive[1].Reconnect();
        Assert.Equal((Errno.Ok, Errno.ESTALE), (_drive.Wait(removal), _drive.Wait(opening).Error));
    }

    [Fact]
    public void A_removal_that_meets_an_unexpected_file_does_not_free_it_under_an_open()
    {
        (OpenFile expected, OpenFile other) = (_other.Create("file"), _other.Create("other"));
        _other.Files.Release(expected);
        _other.Files.Release(other);
        Assert.Equal(Errno.Ok, _drive.Wait(_mount.Files.RenameAsync(LoopMount.Root, FileHandle.Root, "other"u8,
            FileHandle.Root, "file"u8, RenameFlags.None)));
        // No other mount has used the drive for so long that the replicas keep no removed file.
        _drive.Idle(60);
        _other.Files.Release(_other.Open(other.Handle));
        _drive[1].IsCutOff = true;
        ValueTask<Errno> removal = _other.Files.UnlinkAsync(LoopMount.Root, FileHandle.Root, "file"u8, expected.Handle);
        ValueTask<Outcome<OpenFile>> opening = _other.Files.OpenAsync(LoopMount.Root, other.Handle, OpenMode.ReadWrite);
        _drive[1].Reconnect();
        Outcome<OpenFile> opened = _drive.Wait(opening);
        Assert.Equal((Errno.Ok, Errno.Ok), (_drive.Wait(removal), opened.Error));
        _drive.Idle(60);
        Assert.Equal((Errno.Ok, Errno.Ok), (_other.Write(opened.Value, 0, "text"), _other.Fsync(opened.Value)));
        _other.Files.Release(opened.Value);
        _drive.Idle(1);
        Assert.Equal(Errno.ESTALE, _drive.Wait(_other.Files.GetAttrAsync(LoopMount.Root, other.Handle)).Error);
    }

    private void RemoveThere(string name) => Assert.Equal(Errno.Ok,
        _drive.Wait(_other.Files.UnlinkAsync(LoopMount.Root, FileHandle.Root, TimedMount.Bytes(name))));

    /// <summary>Only the replicas can tell.</summary>
    private void IsUsable(OpenFile file) =>
        Assert.Equal((Errno.Ok, Errno.Ok), (_mount.Write(file, 0, "text"), _mount.Fsync(file)));

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_lock_on_a_file_that_a_quiet_mount_has_created_is_renewed(bool takesLong)
    {
        _drive.Idle(12);
        _drive[0].IsCutOff = true;
        ValueTask<Outcome<OpenFile>> creating =
            _mount.Files.CreateAsync(LoopMount.Root, FileHandle.Root, "lock"u8, 0x1a4, OpenMode.ReadWrite);
        _drive.Idle(takesLong ? 15 : 0);
        _drive[0].Reconnect();
        OpenFile file = _drive.Wait(creating).Value;
        Assert.Equal(Errno.Ok, _mount.Lock(file));
        OtherIsKeptOutForAMinute(file.Handle);
    }

    [Fact]
    public void A_lock_is_renewed_after_its_user_has_lost_access_to_the_file()
    {
        FileHandle handle = _other.Create("lock").Handle;
        OpenFile file = _drive.Wait(_mount.Files.OpenAsync(new Caller(1000, 1000), handle, OpenMode.Read)).Value;
        Assert.Equal(Errno.Ok, _mount.Lock(file));
        Assert.False(_drive.Wait(_other.Files.SetAttrAsync(LoopMount.Root, handle,
            new AttributeChange(SetAttrMask.Mode, 0, 0, 0, 0, 0, 0))).Failed);
        OtherIsKeptOutForAMinute(handle);
    }

    [Fact]
    public void Writes_under_a_lock_are_sent_before_the_delegation_is_returned()
    {
        _mount.WarmUp();
        OpenFile file = _mount.Create("file");
        Assert.Equal((Errno.Ok, true), (_mount.Lock(file), _mount.Mutator.HasDelegation));
        // Out of order, so that it waits longest.
        _drive.Wait(_mount.Files.WriteAsync(file, 2, "xt"u8, keepSetId: false));
        _drive.Wait(_mount.Files.WriteAsync(file, 0, "te"u8, keepSetId: false));
        Assert.Equal(Errno.Ok, _mount.Lock(file, LockKind.None));
        OpenFile there = _other.Open(file.Handle);
        Assert.Equal((Errno.Ok, "text"), (_other.Lock(there), _other.Read(there)));
    }

    [Fact]
    public void Two_programs_that_upgrade_a_flock_do_not_wait_for_each_other()
    {
        OpenFile file = _mount.Create("file"), there = _other.Open(file.Handle);
        Assert.Equal((Errno.Ok, Errno.Ok), (_mount.Lock(file, LockKind.Shared), _other.Lock(there, LockKind.Shared)));
        ValueTask<Errno> first = _mount.Files.SetLockAsync(file, s_flock, waits: true, call: null);
        _drive.Idle(0.1);
        Assert.Equal(Errno.Ok, _drive.Wait(_other.Files.SetLockAsync(there, s_flock, waits: true, call: null)));
        Assert.False(first.IsCompleted);
        Assert.Equal((Errno.Ok, Errno.Ok), (_other.Lock(there, LockKind.None), _drive.Wait(first)));
    }

    [Fact]
    public void A_file_that_a_quiet_mount_has_created_stays_when_another_removes_it()
    {
        _drive.Idle(40);
        OpenFile file = _mount.Create("file");
        RemoveThere("file");
        _drive.Idle(70);
        _other.Mkdir("frees what has expired");
        IsUsable(file);
    }

    [Fact]
    public void A_file_that_another_mount_removed_stays_while_this_one_holds_the_delegation()
    {
        OpenFile file = _mount.Create("file");
        _other.Files.Release(_other.Create("new"));
        FileHandle handle = _other.Find("new").Value.Handle;
        OpenFile removed = _mount.Open(handle);
        RemoveThere("new");
        for (int i = 0; i < 70; i++)
        {
            _mount.Write(file, 0, "busy");
            _drive.Idle(1);
        }
        Assert.True(_mount.Mutator.HasDelegation);
        IsUsable(removed);
    }

    /// <summary>An outage of the replicas counts for ten seconds, and the other mount may be back first.</summary>
    [Fact]
    public void A_removed_file_and_a_lock_outlast_25_seconds_without_a_heartbeat()
    {
        OpenFile file = _mount.Create("file"), locked = _mount.Create("lock"), there = _other.Open(locked.Handle);
        RemoveThere("file");
        Assert.Equal(Errno.Ok, _mount.Lock(locked));
        _drive.Idle(10.1);
        Assert.Equal(Errno.EAGAIN, _other.Lock(there));
        _drive[0].IsCutOff = true;
        for (int i = 0; i < 5; i++)
        {
            _drive.Idle(5);
            Assert.Equal(Errno.EAGAIN, _other.Lock(there));
        }
        _drive[0].Reconnect();
        OtherIsKeptOutForAMinute(locked.Handle);
        IsUsable(file);
    }
}
