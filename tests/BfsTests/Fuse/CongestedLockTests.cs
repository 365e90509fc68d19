using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsTests.Fuse;

/// <summary>On a slow uplink, a mount's queued mutations take longer to arrive than its locks last.</summary>
public sealed class CongestedLockTests : IDisposable
{
    private const int OutlastingSeconds = 45;

    private static readonly FileLock s_first = new(LockKind.Exclusive, OfWhole: false, Owner: 7, 0, 9);
    private static readonly FileLock s_second = s_first with { First = 20, Last = 29 };

    private readonly TestDrive _drive = new(TestDrive.SmallBytes);
    private readonly TimedMount _mount;
    private readonly TimedMount _other;
    private readonly OpenFile _file;

    public CongestedLockTests()
    {
        _mount = new TimedMount(_drive, delegates: true);
        _other = new TimedMount(_drive, delegates: false);
        _mount.WarmUp();
        _file = _mount.Create("file");
    }

    public void Dispose() => _drive.Dispose();

    [Fact]
    public void A_lock_outlasts_the_queued_writes_to_its_file()
    {
        Lock(_file);
        QueueWrite();
        _drive.Idle(OutlastingSeconds);
        Assert.Equal(Errno.EAGAIN, LockThere(_file));
        AssertWriteArrives();
    }

    /// <param name="isLocal">The change is granted under the delegation, and waits to be sent.</param>
    [Theory]
    [InlineData(true, true)]
    [InlineData(true, false)]
    [InlineData(false, true)]
    [InlineData(false, false)]
    public void A_lock_lasts_while_a_change_of_the_locks_waits_for_queued_writes(bool unlocks, bool isLocal)
    {
        Lock(_file);
        QueueWrite();
        if (!isLocal)
        {
            _drive[0].BreakLease();
        }
        ValueTask<Errno> change = SetAsync(_mount, _file, unlocks ? s_first with { Kind = LockKind.None } : s_second);
        _drive.Idle(OutlastingSeconds);
        Assert.Equal((isLocal, Errno.EAGAIN), (change.IsCompleted, LockThere(_file)));
        AssertWriteArrives();
        Assert.Equal((Errno.Ok, unlocks ? Errno.Ok : Errno.EAGAIN), (_drive.Wait(change), LockThere(_file)));
    }

    [Fact]
    public void A_file_whose_first_lock_waits_for_queued_writes_does_not_delay_the_renewals_of_others()
    {
        OpenFile bystander = _mount.Create("bystander");
        Lock(bystander);
        QueueWrite();
        Assert.Equal(Errno.Ok, _drive.Wait(SetAsync(_mount, _file, s_first)));
        _drive.Idle(OutlastingSeconds);
        Assert.Equal(Errno.EAGAIN, LockThere(bystander));
        AssertWriteArrives();
    }

    [Fact]
    public void A_renewal_does_not_bring_back_a_lock_whose_release_has_failed()
    {
        Lock(_file);
        Assert.Equal(Errno.Ok, _drive.Wait(SetAsync(_mount, _file, s_second)));
        Assert.Equal(Errno.EAGAIN, LockThere(_file));
        _drive[0].FailNext(FileOp.SetLocks, Errno.EIO);
        Assert.Equal(Errno.EIO, _drive.Wait(SetAsync(_mount, _file, s_first with { Kind = LockKind.None })));
        _drive.Idle(11);
        Assert.Equal(Errno.Ok, LockThere(_file));
    }

    private static ValueTask<Errno> SetAsync(TimedMount mount, OpenFile file, FileLock wanted) =>
        mount.Files.SetLockAsync(file, wanted, waits: false, call: null);

    /// <summary>The replicas have the lock afterwards.</summary>
    private void Lock(OpenFile file)
    {
        Assert.Equal(Errno.Ok, _drive.Wait(SetAsync(_mount, file, s_first)));
        _drive.Idle(1.1);
    }

    private Errno LockThere(OpenFile file) => _drive.Wait(SetAsync(_other, _other.Open(file.Handle), s_first));

    private void QueueWrite()
    {
        long predicted = _mount.Mutator.Predicted;
        _drive[0].IsCongested = true;
        Assert.Equal((Errno.Ok, predicted + 1), (_mount.Write(_file, 0, "text"), _mount.Mutator.Predicted));
    }

    private void AssertWriteArrives()
    {
        _drive[0].Reconnect();
        Assert.Equal((Errno.Ok, "text"), (_mount.Fsync(_file), _other.Read(_other.Open(_file.Handle))));
        Assert.Equal(0, _mount.Log.Count("were lost to another machine"));
    }
}
