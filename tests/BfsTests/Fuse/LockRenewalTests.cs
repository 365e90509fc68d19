using BfsClient.Mount.Async;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using BfsSim;

namespace BfsTests.Fuse;

/// <summary>Renewals of locks that meet unlocks, closes, write-backs, errors and power failures.</summary>
public sealed class LockRenewalTests : IDisposable
{
    private const int OutlastingSeconds = 45;

    private static readonly FileLock s_first = new(LockKind.Exclusive, OfWhole: false, Owner: 7, 0, 9);
    private static readonly FileLock s_second = s_first with { First = 20, Last = 29 };
    private static readonly FileLock s_unlock = s_first with { Kind = LockKind.None };

    private readonly TestDrive _drive = new(TestDrive.SmallBytes) { CanLosePower = true };
    private TimedMount _mount = null!;
    private TimedMount _other = null!;
    private OpenFile _file = null!;

    private int LockLosses => _mount.Log.Count("were lost to another machine");

    public void Dispose() => _drive.Dispose();

    /// <summary>As with flock(1), whose file may be the last one that is open on the mount.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_lock_that_ends_with_its_file_outlasts_the_queued_writes(bool isAnotherOpen)
    {
        Start();
        if (isAnotherOpen)
        {
            _mount.Create("another");
        }
        Lock(s_first);
        QueueWrite();
        Assert.Equal(Errno.Ok, _mount.Flush(_file));
        _mount.Files.Release(_file);
        _drive.Idle(OutlastingSeconds);
        Errno early = LockThere(s_first);
        Reconnect();
        Assert.Equal((Errno.EAGAIN, "text", 0), (early, ReadThere(), _mount.Conflicts.Count));
    }

    /// <summary>Under the delegation an unlock leaves the dirty pages of a memory map with the kernel.</summary>
    [Fact]
    public void A_heartbeat_does_not_send_a_release_ahead_of_the_pages_under_the_lock()
    {
        Start();
        Assert.Equal(Errno.Ok, _mount.Write(_file, 0, "old"));
        Lock(s_first);
        Assert.True(_mount.Files.BeforeUnlockAsync(_file, s_first.Owner).AsTask().IsCompleted);
        Assert.Equal(Errno.Ok, Set(s_unlock));
        Latch written = new();
        EventPump.Serve(_mount.Files.Events.PageWriteBacks, _ => written.WaitAsync());
        _drive[0].IsCutOff = true;
        Assert.Equal(Errno.EAGAIN, LockThere(s_first));
        Reconnect();
        _drive.Idle(12);
        Errno early = LockThere(s_first);
        _mount.Write(_file, 0, "new");
        Errno synced = _mount.Fsync(_file);
        written.Set();
        _drive.Idle(1);
        Assert.Equal((Errno.EAGAIN, Errno.Ok, "new"), (early, synced, ReadThere()));
        Assert.Equal(Errno.Ok, LockThere(s_first));
    }

    [Fact]
    public void A_renewal_that_meets_another_holder_reports_the_loss()
    {
        OpenFile there = LoseLockWhileCutOff();
        _drive[0].Reconnect();
        _drive[0].IsCutOff = true;
        Assert.Equal(Errno.Ok, _drive.Wait(SetAsync(_other, there, s_unlock)));
        Reconnect();
        _drive.Idle(11);
        Assert.Equal(1, LockLosses);
    }

    [Fact]
    public void A_lock_that_waits_behind_a_failing_renewal_is_refused()
    {
        OpenFile there = LoseLockWhileCutOff();
        Task<Errno> second = SetAsync(_mount, _file, s_second).AsTask();
        // Only the renewal arrives while the other mount has the lock.
        _drive[0].Sending = op => _drive[0].IsCutOff |= (FileOp)op.Span[0] == FileOp.SetLocks;
        _drive[0].Reconnect();
        _drive[0].IsCutOff = true;
        _drive.Idle(0.1);
        _drive[0].Sending = null;
        Assert.Equal(Errno.Ok, _drive.Wait(SetAsync(_other, there, s_unlock)));
        Reconnect();
        Assert.Equal(Errno.EIO, _drive.Wait(new ValueTask<Errno>(second)));
        _drive.Idle(1);
        Assert.Equal((1, Errno.Ok), (LockLosses, LockThere(s_second)));
    }

    [Fact]
    public void Failed_renewals_of_many_files_are_repeated_a_few_at_a_time()
    {
        const int Files = 200;
        Start(delegates: false);
        for (int i = 0; i < Files; i++)
        {
            Assert.Equal(Errno.Ok, _mount.Lock(_mount.Create($"many{i}")));
        }
        // The first request for each file times out, and the next one waits.
        HashSet<string> seen = [];
        _drive[0].Sending = operation =>
        {
            bool isLock = (FileOp)operation.Span[0] == FileOp.SetLocks;
            bool isFirst = isLock && seen.Add(Convert.ToHexString(operation.Span));
            _drive[0].IsCutOff = isLock && !isFirst;
            if (isFirst)
            {
                _drive[0].FailNext(FileOp.SetLocks, Errno.EIO);
            }
        };
        _drive.Idle(25);
        Assert.InRange(_drive[0].Outstanding, 1, 32);
    }

    [Fact]
    public void A_lock_that_another_mount_takes_before_it_is_sent_is_reported_lost()
    {
        Start();
        Assert.Equal(Errno.Ok, _mount.Fsync(_file));
        QueueWrite();
        Lock(s_first);
        _drive.Idle(10);
        Errno early = LockThere(s_first);
        Reconnect();
        Assert.Equal((Errno.Ok, 1), (early, LockLosses));
    }

    /// <summary>On a soft mount, an operation that has timed out may still be executed.</summary>
    [Fact]
    public void A_lock_that_a_late_renewal_has_undone_is_fenced_and_reported_lost()
    {
        Start(delegates: false);
        Lock(s_first);
        byte[] late = [];
        _drive[0].Sending = operation => late = (FileOp)operation.Span[0] == FileOp.SetLocks
            ? operation.ToArray() : late;
        _drive[0].FailNext(FileOp.SetLocks, Errno.EIO);
        _drive.Idle(11);
        _drive[0].Sending = null;
        Lock(s_second);
        _drive[0].Execute(late);
        Assert.Equal(Errno.Ok, LockThere(s_second));
        _mount.Write(_file, s_second.First, "text");
        Assert.Equal((Errno.EIO, 1, ""), (_mount.Fsync(_file), LockLosses, ReadThere()));
    }

    [Fact]
    public void A_lock_in_a_snapshot_is_not_sent()
    {
        Start(delegates: false);
        _drive.TakeSnapshot("then");
        TimedMount past = new(_drive, delegates: false, snapshot: "then");
        OpenFile file = past.Open(past.Find("file", past.Stack.Root).Value.Handle, OpenMode.Read);
        Assert.Equal(Errno.Ok, past.Lock(file, LockKind.Shared));
        _drive.Idle(25);
        Assert.DoesNotContain(FileOp.SetLocks, _drive[2].Log);
    }

    /// <summary>No other mount uses the file meanwhile, so no lock may be lost.</summary>
    [Theory]
    [InlineData(false, false)]
    [InlineData(true, false)]
    [InlineData(false, true)]
    [InlineData(true, true)]
    public void Renewals_in_any_order_with_changes_leave_the_locks_that_programs_hold(bool delegates,
        bool losesPower)
    {
        Start(delegates);
        Assert.Equal(Errno.Ok, _mount.Fsync(_file));
        SimRandom random = new(1);
        for (int round = 0; round < 60; round++)
        {
            List<Task<Errno>> calls = [];
            for (int step = 0; step < 30; step++)
            {
                TakeStep(random, calls, losesPower);
            }
            Reconnect();
            calls.ForEach(call => Assert.Equal(Errno.Ok, _drive.Wait(new ValueTask<Errno>(call))));
            _drive.Idle(losesPower ? 11 : 0);
            Assert.Equal((round, 0), (round, LockLosses));
            AssertReplicasAgree();
            OpenInode inode = _file.Inode;
            _mount.Files.Release(_file);
            _drive.Idle(6);
            _file = _mount.Open(inode.Handle);
            Assert.NotSame(inode, _file.Inode);
            AssertReplicasAgree();
        }
    }

    private static ValueTask<Errno> SetAsync(TimedMount mount, OpenFile file, FileLock wanted) =>
        mount.Files.SetLockAsync(file, wanted, waits: false, call: null);

    private void TakeStep(SimRandom random, List<Task<Errno>> calls, bool losesPower)
    {
        FileLock range = random.Below(2) == 0 ? s_first : s_second;
        switch (random.Below(10))
        {
            case 0 or 1:
                calls.Add(SetAsync(_mount, _file, range).AsTask());
                break;
            case 2:
                calls.Add(SetAsync(_mount, _file, range with { Kind = LockKind.None }).AsTask());
                break;
            case 3 when !losesPower:
                calls.Add(_mount.Files.WriteAsync(_file, 0, TimedMount.Bytes("text"), keepSetId: false).AsTask());
                break;
            case 3 when _drive[0].Outstanding == 0:
                _drive.Idle(0.05);
                _drive.LosePower();
                break;
            case 4:
                (_drive[0].IsCutOff, _drive[0].IsCongested) = (random.Below(2) == 0, random.Below(2) == 0);
                break;
            case 5:
                _drive.Pass(TimeSpan.FromSeconds(4));
                break;
            case 6 or 7 when _drive[0].Outstanding > 0:
                _drive[0].Advance(random);
                break;
            default:
                _drive.Idle(0.02);
                break;
        }
    }

    private void AssertReplicasAgree()
    {
        _drive[0].BreakLease();
        _drive.Idle(0.2);
        OpenFile there = _other.Open(_file.Handle);
        foreach (FileLock range in (FileLock[])[s_first, s_second])
        {
            Assert.Equal(_file.Inode.Locked?.Locks.FindConflict(range with { Owner = 8 }) is not null,
                _drive.Wait(_other.Files.FindLockAsync(there, range)).Value is not null);
        }
        _other.Files.Release(there);
    }

    private void Start(bool delegates = true)
    {
        _mount = new TimedMount(_drive, delegates);
        _other = new TimedMount(_drive, delegates: false);
        _mount.WarmUp();
        _file = _mount.Create("file");
    }

    private Errno Set(FileLock wanted) => _drive.Wait(SetAsync(_mount, _file, wanted));

    /// <summary>The lock is due to be sent afterwards.</summary>
    private void Lock(FileLock wanted)
    {
        Assert.Equal(Errno.Ok, Set(wanted));
        _drive.Idle(1.1);
    }

    private Errno LockThere(FileLock wanted) => _drive.Wait(SetAsync(_other, _other.Open(_file.Handle), wanted));

    private string ReadThere() => _other.Read(_other.Open(_file.Handle));

    private void QueueWrite()
    {
        long predicted = _mount.Mutator.Predicted;
        _drive[0].IsCongested = true;
        Assert.Equal((Errno.Ok, predicted + 1), (_mount.Write(_file, 0, "text"), _mount.Mutator.Predicted));
    }

    private void Reconnect()
    {
        _drive[0].Reconnect();
        _drive.Idle(1);
    }

    /// <returns>The file on the other mount, which has the lock now.</returns>
    private OpenFile LoseLockWhileCutOff()
    {
        Start(delegates: false);
        Lock(s_first);
        OpenFile there = _other.Open(_file.Handle);
        _drive.Idle(6);
        _drive[0].IsCutOff = true;
        Assert.Equal(Errno.Ok, _drive.Wait(_other.Files.SetLockAsync(there, s_first, waits: true, call: null)));
        return there;
    }
}
