using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics;
using BfsReplica.FileService.Files;
using FileAttributes = BfsDrive.Protocol.FileAttributes;

namespace BfsTests.Snfsd;

/// <summary>How the delegation is granted, excludes other clients, and ends.</summary>
public sealed class DelegationTests : IDisposable
{
    private const long Second = 1_000_000_000;
    private static readonly FileHandle Root = FileHandle.Root;
    private readonly TestVolume _volume = new();

    public void Dispose()
    {
        Assert.Empty(ConsistencyCheck.Run(_volume.Service));
        _volume.Dispose();
    }

    /// <summary>The same drive for another client.</summary>
    private TestVolume As(int client)
    {
        _volume.Client = client;
        return _volume;
    }

    [Fact]
    public void A_delegated_drive_refuses_other_clients()
    {
        FileHandle file = As(1).NewFile(Root, "f");
        Assert.Equal(Errno.Ok, As(0).Delegate().Status);
        foreach (FileOp op in Enum.GetValues<FileOp>().Except([FileOp.Recall, FileOp.Return, FileOp.KeepOpen,
            FileOp.CreateSnapshot, FileOp.RestoreSnapshot, FileOp.GetSnapshots, FileOp.CountChanges,
            FileOp.FindGrants]))
        {
            Reply reply = As(1).Call(op, (ref WireWriter w) => w.Handle(file));
            Assert.Equal((op, Errno.EDELEGATED, 0), (op, reply.Status, reply.Body.Length));
            Assert.Equal([0u], _volume.Parts.Touched.ToArray());
        }
        Assert.Equal(Errno.EDELEGATED, As(1).Create(Root, "g").Status);
        Assert.Equal(Errno.ENOENT, As(0).Lookup(Root, "g").Status);
        Assert.Equal(Errno.Ok, As(0).Create(Root, "g").Status);
    }

    [Fact]
    public void A_delegation_invalidates_other_clients_caches_and_reports_the_free_space()
    {
        Reply reply = As(0).Delegate(5);
        Assert.True(_volume.Parts.IsAll && _volume.Parts.AnyChanged);
        var reader = new WireReader(reply.Body);
        Assert.Equal(_volume.NextTime - 1, reader.I64());
        Assert.Equal((ulong)_volume.Service.Volume.Space.BlocksAvailable, reader.U64());
        Assert.Equal(5, TestVolume.Reserved(reply).Distinct().Count());
        Assert.Empty(TestVolume.Reserved(_volume.Delegate()));
        Assert.False(_volume.Parts.IsAll || _volume.Parts.AnyChanged);
        Assert.Equal(Errno.EINVAL, _volume.Delegate(FileLimits.MaxReserved + 1).Status);
        Assert.Equal(Errno.EINVAL, _volume.Call(FileOp.Delegate, TestVolume.NoArguments).Status);
    }

    [Fact]
    public void Reserved_inodes_are_empty_files_that_go_with_the_session()
    {
        (ulong, ulong) free = _volume.Free();
        FileHandle[] reserved = TestVolume.Reserved(_volume.Delegate(FileLimits.MaxReserved));
        Assert.Equal(FileLimits.MaxReserved, reserved.Length);
        foreach (FileHandle handle in reserved)
        {
            _volume.Version = 7;
            Assert.Equal(new FileAttributes { Handle = handle, Mode = 0x8000 }, _volume.GetAttr(handle).Attributes());
            _volume.Version = 8;
            Assert.Equal((Errno.ESTALE, Errno.ESTALE),
                (_volume.GetAttr(handle).Status, _volume.Write(handle, 0, [1]).Status));
        }
        Assert.Equal(2, _volume.ListAll(Root).Count);
        Assert.Equal(Errno.Ok, _volume.ReleaseOrphan(reserved[3]).Status);
        Assert.Equal(Errno.Ok, _volume.ReclaimOrphans().Status);
        Assert.Equal(free, _volume.Free());
    }

    [Fact]
    public void A_quarter_of_the_inodes_is_left_for_others()
    {
        using var small = new TestVolume(1 << 20);
        (_, ulong free) = small.Free();
        Assert.Equal(127u, free);
        Assert.Equal(64, TestVolume.Reserved(small.Delegate(64)).Length);
        Assert.Equal(127 - 64 - 32, TestVolume.Reserved(small.Delegate(64)).Length);
        Assert.Empty(TestVolume.Reserved(small.Delegate(64)));
        Assert.Equal(32u, small.Free().InodesFree);
        Assert.Equal(Errno.Ok, small.Create(Root, "f").Status);
        Assert.Empty(TestVolume.Reserved(small.Delegate(64)));
    }

    [Fact]
    public void A_delegation_that_was_returned_without_a_recall_is_free_for_the_next_client()
    {
        Assert.Equal(Errno.Ok, As(0).Delegate().Status);
        Assert.Equal(Errno.ESTALE, As(1).Return().Status);
        Assert.Equal(Errno.EDELEGATED, As(1).GetAttr(Root).Status);
        Assert.Equal(Errno.Ok, As(0).Return().Status);
        Assert.Contains(1u, _volume.Parts.Touched.ToArray());
        Assert.Equal(Errno.ESTALE, As(0).Return().Status);
        Assert.Equal(Errno.Ok, As(1).GetAttr(Root).Status);
        Assert.Equal(Errno.Ok, As(1).Delegate().Status);
    }

    [Fact]
    public void The_holder_is_notified_once_of_a_recall()
    {
        Assert.Equal(Errno.Ok, As(1).Recall().Status);
        As(0).Delegate();
        Assert.Equal(Errno.Ok, As(0).Recall().Status);
        Assert.False(_volume.Parts.AnyChanged);
        Assert.Equal(Errno.EDELEGATED, As(1).Recall().Status);
        Assert.Equal([1u], _volume.Parts.Touched.ToArray());
        Assert.Equal(Errno.EDELEGATED, As(1).Recall().Status);
        Assert.False(_volume.Parts.AnyChanged);
        Assert.Equal(Errno.EAGAIN, As(0).Delegate(1).Status);
        Assert.Equal(Errno.Ok, As(0).Create(Root, "f").Status);
        Assert.Single(
            _volume.Changes(
            new Change(0, default, TestVolume.Operation(FileOp.Fsync, (ref WireWriter w) => w.Handle(Root)))).Replies);
    }

    [Fact]
    public void After_a_recall_the_drive_is_shared_for_a_while()
    {
        As(0).Delegate();
        As(1).Recall();
        long returned = _volume.NextTime;
        As(0).Return();
        Assert.Equal(Errno.Ok, As(1).Recall().Status);
        Assert.Equal(Errno.Ok, As(1).Create(Root, "f").Status);
        ComesAfter(returned + (10 * Second));
    }

    [Fact]
    public void A_slow_return_lengthens_the_pause()
    {
        As(0).Delegate();
        As(1).Recall();
        long returned = _volume.NextTime += 19 * Second / 10;
        As(0).Return();
        ComesAfter(returned + (100 * (19 * Second / 10)) + 100);
    }

    /// <summary>Else one client could have it again and again, and others would wait each time.</summary>
    [Fact]
    public void A_new_session_does_not_end_the_time_in_which_the_drive_is_shared()
    {
        As(0).Delegate();
        As(1).Recall();
        long returned = _volume.NextTime;
        Assert.Equal(Errno.Ok, As(0).ReclaimOrphans().Status);
        ComesAfter(returned + (10 * Second));
    }

    [Fact]
    public void An_unreturned_delegation_is_revoked_with_a_long_pause()
    {
        As(0).Delegate(1);
        long recalled = _volume.NextTime;
        for (int i = 0; i < 20; i++)
        {
            _volume.NextTime = recalled + (i * Second / 2);
            Assert.Equal(Errno.EDELEGATED, As(1).Recall().Status);
        }
        _volume.NextTime = recalled + (10 * Second) - 1;
        Assert.Equal(Errno.EDELEGATED, As(1).Recall().Status);
        Assert.Equal(Errno.EDELEGATED, As(1).Create(Root, "f").Status);
        long revoked = _volume.NextTime = recalled + (10 * Second);
        Assert.Equal(Errno.Ok, As(1).Recall().Status);
        Assert.Equal([1u], _volume.Parts.Touched.ToArray());
        Assert.Equal(Errno.Ok, As(1).Create(Root, "f").Status);
        Assert.Equal(Errno.Ok, As(0).Execute(TestVolume.ChangesOperation()).Status);
        Assert.Equal(Errno.ESTALE, As(0).Return().Status);
        ComesAfter(revoked + (600 * Second));
    }

    /// <summary>Asserts that no delegation is granted before a time.</summary>
    private void ComesAfter(long timeNanos)
    {
        foreach (int client in new[] { 0, 1 })
        {
            _volume.NextTime = timeNanos - 1;
            Assert.Equal(Errno.EAGAIN, As(client).Delegate().Status);
        }
        Assert.Equal(timeNanos, _volume.NextTime);
        Assert.Equal(Errno.Ok, As(0).Delegate().Status);
        Assert.Equal(Errno.Ok, As(0).Delegate().Status);
    }

    [Fact]
    public void A_new_session_ends_the_delegation_of_the_one_before_it()
    {
        As(0).Delegate(1);
        Assert.Equal(Errno.Ok, As(0).ReclaimOrphans().Status);
        Assert.Equal(Errno.Ok, As(1).GetAttr(Root).Status);
        Assert.Equal(Errno.Ok, As(0).Delegate().Status);
    }

    [Fact]
    public void Other_clients_do_not_wait_until_all_orphans_of_a_dead_session_are_freed()
    {
        using var volume = new TestVolume(64 << 20);
        for (int i = 0; i <= WorkBudget.MaxFreedFiles / FileLimits.MaxReserved; i++)
        {
            volume.Delegate(FileLimits.MaxReserved);
        }
        Assert.Equal(Errno.EAGAIN, volume.ReclaimOrphans().Status);
        volume.Client = 1;
        Assert.Equal(Errno.Ok, volume.GetAttr(Root).Status);
        volume.Client = 0;
        Assert.Equal(Errno.Ok, volume.ReclaimOrphans().Status);
    }
}
