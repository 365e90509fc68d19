using BfsDrive.Protocol;
using BfsDrive.Sessions;
using BfsReplica.FileService.Diagnostics;

namespace BfsTests.Snfsd;

/// <summary>Locks on files between clients.</summary>
public sealed class LockTests : IDisposable
{
    private const long Second = 1_000_000_000;
    private readonly TestVolume _volume = new();
    private readonly FileHandle _file;

    public LockTests() => _file = _volume.NewFile(FileHandle.Root, "file");

    public void Dispose()
    {
        Assert.Empty(ConsistencyCheck.Run(_volume.Service));
        _volume.Dispose();
    }

    private Errno Set(int client, params (LockKind Kind, ulong First, ulong Last)[] locks) =>
        Set(client, _file, out _, locks);

    private Errno Set(int client, FileHandle file, out bool others,
        params (LockKind Kind, ulong First, ulong Last)[] locks)
    {
        _volume.Client = client;
        Reply reply = _volume.Call(FileOp.SetLocks, (ref WireWriter w) =>
        {
            w.Handle(file);
            w.U16((ushort)locks.Length);
            foreach ((LockKind kind, ulong first, ulong last) in locks)
            {
                w.U8((byte)kind);
                w.U8(0);
                w.U64(first);
                w.U64(last);
            }
        });
        others = reply.Status == Errno.Ok && reply.Body[0] != 0;
        return reply.Status;
    }

    private int HeldByOthers(int client)
    {
        _volume.Client = client;
        return _volume.Call(FileOp.GetLocks, (ref WireWriter w) => w.Handle(_file)).Body.Length
            / FileLimits.LockBytes;
    }

    [Fact]
    public void Unlocking_needs_no_permission()
    {
        _volume.Uid = 1000;
        Assert.Equal(Errno.Ok, Set(0, (LockKind.Exclusive, 0, 9)));
        _volume.Uid = 0;
        _volume.SetAttr(_file, SetAttrMask.Mode, mode: 0);
        _volume.Uid = 1000;
        Assert.Equal((Errno.EACCES, Errno.Ok), (Set(0, (LockKind.Exclusive, 0, 19)), Set(0)));
        Assert.Equal(0, HeldByOthers(1));
    }

    [Fact]
    public void A_client_gets_any_lock_that_no_other_client_holds()
    {
        Assert.Equal(Errno.Ok, Set(0, _file, out bool others, (LockKind.Exclusive, 0, 9), (LockKind.Shared, 20, 29)));
        Assert.False(others);
        Assert.Equal(Errno.EAGAIN, Set(1, (LockKind.Shared, 9, 9)));
        Assert.Equal(Errno.EAGAIN, Set(1, (LockKind.Exclusive, 0, ulong.MaxValue)));
        Assert.Equal(Errno.Ok, Set(1, _file, out others, (LockKind.Exclusive, 10, 19), (LockKind.Shared, 25, 40)));
        Assert.True(others);
        Assert.Equal((2, 2), (HeldByOthers(0), HeldByOthers(1)));
        Assert.Equal(Errno.Ok, Set(0));
        Assert.Equal(Errno.Ok, Set(1, (LockKind.Exclusive, 0, ulong.MaxValue)));
    }

    [Fact]
    public void A_remount_releases_the_locks_of_its_client()
    {
        Set(0, (LockKind.Exclusive, 0, 9));
        _volume.ReclaimOrphans();
        Assert.Equal(Errno.Ok, Set(1, (LockKind.Exclusive, 0, 9)));
    }

    private int Listed() => ((ISessionState)_volume.Service).ReadSessions(withLocks: true, asker: null).Locks.Count;

    /// <summary>No client sends anything.</summary>
    /// <returns>The steps of background work.</returns>
    private int Idle(int seconds)
    {
        int steps = 0;
        for (int i = 0; i < seconds; i++)
        {
            _volume.NextTime += Second;
            steps += _volume.FinishBackgroundWork();
        }
        return steps;
    }

    [Fact]
    public void A_lock_expires_half_a_minute_after_its_renewal_for_every_way_of_asking()
    {
        Set(0, (LockKind.Exclusive, 0, 9));
        Idle(20);
        Set(0, (LockKind.Exclusive, 0, 9));
        Idle(25);
        Assert.Equal((1, 1, Errno.EAGAIN), (HeldByOthers(1), Listed(), Set(1, (LockKind.Exclusive, 0, 9))));
        Idle(5);
        Assert.Equal(0, Idle(60));
        Assert.Equal((0, 0, Errno.Ok), (HeldByOthers(1), Listed(), Set(1, (LockKind.Exclusive, 0, 9))));
        Assert.Equal(Errno.EAGAIN, Set(0, (LockKind.Exclusive, 0, 9)));
    }

    [Fact]
    public void An_expired_lock_that_no_other_client_has_taken_can_be_renewed()
    {
        Assert.Equal(Errno.Ok, SetNumbered(1, default));
        Idle(60);
        Assert.Equal((Errno.Ok, Errno.Ok), (Fenced(1), SetNumbered(1, new LockFence(1, 0))));
        Assert.Equal(Errno.EAGAIN, Set(1, (LockKind.Exclusive, 0, 9)));
    }

    [Fact]
    public void A_lock_from_version_8_ages_from_the_upgrade()
    {
        _volume.Version = 8;
        Set(0, (LockKind.Exclusive, 0, 9));
        Assert.Equal(0, Idle(60));
        _volume.Version = 9;
        Idle(25);
        Assert.Equal(Errno.EAGAIN, Set(1, (LockKind.Exclusive, 0, 9)));
        Idle(10);
        Assert.Equal(0, HeldByOthers(1));
    }

    [Fact]
    public void An_evicted_client_loses_its_locks_and_is_fenced_until_it_mounts_again()
    {
        for (int round = 0; round < 2; round++)
        {
            Assert.Equal(Errno.Ok, Set(0, (LockKind.Exclusive, 0, 9)));
            _volume.Evict(0);
            Assert.Equal((Errno.EEVICTED, Errno.EEVICTED),
                (_volume.Write(_file, 0, [1]).Status, _volume.GetAttr(_file).Status));
            Assert.Equal((Errno.Ok, Errno.Ok), (Set(1, (LockKind.Exclusive, 0, 9)), Set(1)));
            _volume.Client = 0;
            Assert.Equal((Errno.Ok, Errno.Ok), (_volume.ReclaimOrphans().Status, _volume.Write(_file, 0, [1]).Status));
        }
    }

    [Theory]
    [InlineData(8, 0)]
    [InlineData(9, 2)]
    [InlineData(9, -1)]
    public void An_eviction_before_version_9_or_of_no_client_does_nothing(int version, int client)
    {
        _volume.Version = version;
        Set(0, (LockKind.Exclusive, 0, 9));
        _volume.Evict(client);
        Assert.Equal((Errno.Ok, 1), (_volume.GetAttr(_file).Status, HeldByOthers(1)));
    }

    /// <summary>However long the replicas were unavailable, the client had no chance to renew the lock.</summary>
    [Fact]
    public void Before_version_9_a_lock_is_lost_when_others_have_wanted_it_for_half_a_minute()
    {
        _volume.Version = 8;
        Set(0, (LockKind.Exclusive, 0, 9));
        _volume.NextTime += 3600 * Second;
        Assert.Equal(Errno.EAGAIN, Set(1, (LockKind.Exclusive, 0, 9)));
        _volume.NextTime += 3600 * Second;
        Assert.Equal(Errno.EAGAIN, Set(1, (LockKind.Exclusive, 0, 9)));
        Assert.Equal(Errno.Ok, Set(0, (LockKind.Exclusive, 0, 9)));
        for (int i = 0; i < 30; i++)
        {
            Assert.Equal(Errno.EAGAIN, Set(1, (LockKind.Exclusive, 0, 9)));
            _volume.NextTime += Second;
        }
        Assert.Equal(Errno.Ok, Set(1, (LockKind.Exclusive, 0, 9)));
        Assert.Equal(Errno.EAGAIN, Set(0, (LockKind.Exclusive, 0, 9)));
    }

    [Fact]
    public void Locks_take_blocks_and_give_them_back_and_have_a_limit()
    {
        FileHandle[] files = [.. Enumerable.Range(0, 5).Select(i => _volume.NewFile(FileHandle.Root, $"f{i}"))];
        (LockKind, ulong, ulong)[] many = [.. Enumerable.Range(0, FileLimits.MaxFileLocks).Select(i =>
            (LockKind.Exclusive, 2 * (ulong)i, 2 * (ulong)i))];
        Assert.All(files[..4], f => Assert.Equal(Errno.Ok, Set(0, f, out _, many)));
        Assert.Equal(Errno.ENOLCK, Set(0, files[4], out _, (LockKind.Shared, 0, 0)));
        Assert.Equal(Errno.Ok, Set(1, files[4], out _, (LockKind.Shared, 0, 0)));
        Assert.Empty(ConsistencyCheck.Run(_volume.Service));
        Assert.All(files, f => Assert.Equal(Errno.Ok, Set(0, f, out _)));
        Assert.Equal(Errno.EINVAL, Set(0, files[4], out _, [.. many, (LockKind.Shared, 0, 0)]));
        Assert.Equal(Errno.EINVAL, Set(0, (LockKind.Shared, 1, 0)));
        Assert.Equal(Errno.EINVAL, Set(0, (LockKind.None, 0, 0)));
        Assert.Equal(Errno.EINVAL, Set(0, FileHandle.Root, out _, (LockKind.Shared, 0, 0)));
    }

    private Errno SetNumbered(uint serial, LockFence fence) => _volume.Call(FileOp.SetLocks, (ref WireWriter w) =>
    {
        w.Handle(_file);
        w.U16(1);
        w.Bytes([(byte)LockKind.Shared, .. new byte[FileLimits.LockBytes - 1]]);
        w.U32(serial);
        fence.Write(ref w);
    }).Status;

    private Errno Fenced(uint serial, FileOp op = FileOp.Write) => Fenced(new LockFence(serial, 0), op);

    private Errno Fenced(LockFence fence, FileOp op = FileOp.Write) => _volume.Call(FileOp.Fenced, (ref WireWriter w) =>
    {
        fence.Write(ref w);
        w.U16((ushort)op);
        w.Handle(_file);
        w.Bytes(new byte[10]);
    }).Status;

    [Fact]
    public void A_token_is_good_for_its_client_s_locks_and_later_ones_also_when_the_numbers_wrap()
    {
        Assert.Equal((Errno.ELOCKLOST, Errno.Ok), (Fenced(uint.MaxValue), SetNumbered(uint.MaxValue, default)));
        Assert.Equal((Errno.Ok, Errno.ELOCKLOST), (Fenced(uint.MaxValue), Fenced(1)));
        Assert.Equal(Errno.Ok, SetNumbered(1, new LockFence(uint.MaxValue, 0)));
        Assert.Equal((Errno.Ok, Errno.Ok, Errno.ELOCKLOST), (Fenced(uint.MaxValue), Fenced(1), Fenced(2)));
        _volume.Client = 1;
        Assert.Equal((Errno.ELOCKLOST, Errno.ELOCKLOST), (Fenced(1), SetNumbered(2, new LockFence(1, 0))));
    }

    [Theory]
    [InlineData(false, "nothing", Errno.Ok)]
    [InlineData(true, "nothing", Errno.Ok)]
    [InlineData(false, "lock", Errno.ELOCKLOST)]
    [InlineData(true, "lock", Errno.ELOCKLOST)]
    [InlineData(false, "write", Errno.ELOCKLOST)]
    [InlineData(true, "write", Errno.ELOCKLOST)]
    internal void The_token_of_an_unsent_lock_fails_for_good_once_another_client_has_used_the_file(bool wasLocked,
        string other, Errno status)
    {
        if (wasLocked)
        {
            Assert.Equal((Errno.Ok, Errno.Ok), (Set(1, (LockKind.Shared, 0, 0)), Set(1)));
            _volume.Write(_file, 0, [1]);
            Assert.Equal((Errno.Ok, Errno.Ok), (Set(0, (LockKind.Shared, 0, 0)), Set(0)));
        }
        LockFence unsent = new(0, _volume.GetAttr(_file).Attributes().CtimeNanos);
        _volume.Client = 1;
        Assert.Equal(Errno.Ok, other switch
        {
            "lock" => Set(1, (LockKind.Shared, 0, 0)),
            "write" => _volume.Write(_file, 0, [2]).Status,
            _ => Errno.Ok,
        });
        Assert.Equal(Errno.Ok, Set(1));
        _volume.Client = 0;
        Assert.Equal(Errno.Ok, _volume.SetAttr(_file, SetAttrMask.Mode, 0x180).Status);
        Assert.Equal((status, status), (Fenced(unsent), SetNumbered(1, unsent)));
    }

    [Fact]
    public void Only_changes_of_content_take_a_token() => Assert.All(
        [FileOp.Fenced, FileOp.Changes, FileOp.Read, FileOp.SetAttr, FileOp.Unlink],
        op => Assert.Equal(Errno.EINVAL, Fenced(0, op)));

    [Fact]
    public void Before_version_8_serial_numbers_leave_no_trace()
    {
        _volume.Version = 7;
        Assert.Equal((Errno.Ok, Errno.ENOSYS), (SetNumbered(5, new LockFence(4, 4)), Fenced(5)));
        _volume.Version = 8;
        Assert.Equal(Errno.ELOCKLOST, Fenced(5));
    }

    [Fact]
    public void Locks_conflict_exactly_where_they_overlap_in_whatever_order_they_are_named()
    {
        var random = new BfsSim.SimRandom(1);
        (LockKind Kind, ulong First, ulong Last)[] Some() => [.. Enumerable.Range(0, random.Below(5))
            .Select(_ => (ulong)random.Below(40))
            .Select(first => ((LockKind)(1 + random.Below(2)), first, first + (ulong)random.Below(8)))];
        for (int i = 0; i < 2000; i++)
        {
            (LockKind Kind, ulong First, ulong Last)[] held = Some(), wanted = Some();
            bool conflict = held.Any(h => wanted.Any(w => h.First <= w.Last && w.First <= h.Last
                && (h.Kind == LockKind.Exclusive || w.Kind == LockKind.Exclusive)));
            Assert.Equal((Errno.Ok, conflict ? Errno.EAGAIN : Errno.Ok, Errno.Ok),
                (Set(0, held), Set(1, wanted), Set(1)));
        }
    }

    [Fact]
    public void Locking_needs_permission()
    {
        _volume.SetAttr(_file, SetAttrMask.Mode, mode: 0x180);
        _volume.Uid = 1000;
        Assert.Equal(Errno.EACCES, Set(1, (LockKind.Shared, 0, 0)));
    }
}
