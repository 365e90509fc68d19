using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using static BfsTests.Fuse.PartialHolders;
using static BfsTests.Fuse.TimedMount;
using FileAttributes = BfsDrive.Protocol.FileAttributes;

namespace BfsTests.Fuse;

/// <summary>Several mounts with partial delegations: what spans them stays right.</summary>
public sealed class PartialHolderTests : IDisposable
{
    private static readonly Caller s_root = LoopMount.Root;

    private readonly PartialHolders _holders = new();
    private readonly TestDrive _drive;
    private readonly TimedMount[] _mounts;
    private readonly FileHandle[] _homes;

    public PartialHolderTests() => (_drive, _mounts, _homes) = (_holders.Drive, _holders.Mounts, _holders.Homes);

    private TimedMount First => _mounts[0];

    private TimedMount Second => _mounts[1];

    public void Dispose() => _holders.Dispose();

    private long Fill(int mount, string prefix, int files) => _holders.Fill(mount, prefix, files);

    private void Save(TimedMount mount, FileHandle directory, string name, string text) =>
        _holders.Save(mount, directory, name, text);

    [Fact]
    public void A_reader_sees_unsent_changes_and_the_writer_keeps_the_rest()
    {
        OpenFile other = First.Create("other", _homes[0]);
        Assert.Equal(20, Fill(0, "new", 10));
        Assert.Equal("x", Load(Second, _homes[0], "new9"));
        Assert.Equal((false, true), (First.Files.IsDelegated(_homes[0]), First.Files.IsDelegated(other.Handle)));
        _drive.Idle(0.3);
        Assert.InRange(Fill(0, "later", 20), 30, 40);
    }

    [Fact]
    public void A_write_to_a_file_that_is_not_held_is_visible_elsewhere_after_the_close()
    {
        Assert.Equal("x", Load(Second, _homes[0], "warm7"));
        Assert.True(First.Mutator.HasDelegation);
        Save(First, _homes[0], "warm7", "a");
        Assert.Equal("a", Load(Second, _homes[0], "warm7"));
    }

    [Fact]
    public void Only_one_mount_creates_a_name_in_a_directory_that_is_not_held()
    {
        Assert.Equal(Errno.ENOENT, Second.Find("new", _homes[0]).Error);
        Assert.Equal((Errno.ENOENT, true), (First.Find("new", _homes[0]).Error, First.Mutator.HasDelegation));
        Assert.Equal((Errno.Ok, Errno.EEXIST), (Make(First), Make(Second)));
        _drive.Idle(0.3);
        _holders.AssertNoLoss();

        Errno Make(TimedMount mount) =>
            _drive.Wait(mount.Files.MkdirAsync(s_root, _homes[0], Bytes("new"), 0x1ed)).Error;
    }

    [Fact]
    public void A_new_delegation_does_not_cover_the_files_of_the_last()
    {
        // After a pause the holder answers a recall with all that it has.
        FileHandle former = _homes[0];
        _drive.Idle(0.6);
        Assert.Equal(("x", false), (Load(Second, former, "warm6"), First.Mutator.HasDelegation));
        _homes[0] = First.Mkdir("again");
        Assert.InRange(Fill(0, "after", 20), 25, 40);
        Assert.Equal("x", Load(Second, former, "warm7"));
        Save(First, former, "warm7", "a");
        Assert.Equal("a", Load(Second, former, "warm7"));
    }

    [Fact]
    public void A_handle_works_elsewhere_before_the_creation_has_been_sent()
    {
        OpenFile file = First.Create("queued", _homes[0]);
        Assert.Equal(file.Handle, Second.Stat(file.Handle).Handle);
    }

    [Fact]
    public void A_local_lock_reaches_the_replicas_before_another_mount_has_the_file()
    {
        OpenFile file = First.Create("locked", _homes[0]);
        int operations = _drive[0].Log.Count;
        Assert.Equal((Errno.Ok, operations), (First.Lock(file), _drive[0].Log.Count));
        OpenFile same = Second.Open(Second.Find("locked", _homes[0]).Value.Handle);
        Assert.Equal(Errno.EAGAIN, Second.Lock(same));
    }

    [Fact]
    public void A_file_that_is_not_held_is_locked_at_the_replicas()
    {
        OpenFile file = First.Create("locked", _homes[0]);
        OpenFile same = Second.Open(Second.Find("locked", _homes[0]).Value.Handle);
        Assert.Equal((Errno.Ok, true), (Second.Lock(same), First.Mutator.HasDelegation));
        Assert.Equal(Errno.EAGAIN, First.Lock(file));
    }

    [Fact]
    public void A_file_stays_open_on_one_mount_when_its_holder_removes_it()
    {
        OpenFile file = Second.Open(Second.Find("warm7", _homes[0]).Value.Handle);
        _drive.Idle(0.3);
        long predicted = First.Mutator.Predicted;
        for (int i = 0; i < 8; i++)
        {
            First.Find($"warm{i}", _homes[0]);
            Assert.Equal(Errno.Ok, _drive.Wait(First.Files.UnlinkAsync(s_root, _homes[0], Bytes($"warm{i}"))));
        }
        Assert.InRange(First.Mutator.Predicted - predicted, 3, 8);
        Assert.Equal(Errno.ENOENT, Second.Find("warm7", _homes[0]).Error);
        Assert.Equal("x", Second.Read(file));
    }

    [Fact]
    public void A_mount_that_was_cut_off_delays_only_those_that_need_its_files()
    {
        _drive[0].IsCutOff = true;
        Save(First, _homes[0], "warm6", "a");
        Save(First, _homes[0], "warm7", "a");
        long begun = _drive.ClockNanos;
        Assert.Equal(20, Fill(1, "beside", 10));
        Assert.InRange(_drive.ClockNanos - begun, 0, 100_000_000);
        Save(Second, _homes[0], "warm7", "b");
        _drive[0].Reconnect();
        _drive.Idle(0.5);
        Assert.Equal(("a", "b"), (Load(_mounts[2], _homes[0], "warm6"), Load(First, _homes[0], "warm7")));
        Assert.Single(First.Conflicts);
    }

    /// <summary>The rename is refused, so the removal would meet the file that it was to replace. That stays.</summary>
    [Fact]
    public void A_late_removal_spares_the_file_that_a_skipped_rename_was_to_replace()
    {
        FileHandle replaced = First.Find("warm6", _homes[0]).Value.Handle;
        _drive[0].IsCutOff = true;
        Assert.Equal(Errno.Ok, _drive.Wait(
            First.Files.RenameAsync(s_root, _homes[0], "warm7"u8, _homes[0], "warm6"u8, RenameFlags.None)));
        Assert.Equal(Errno.Ok, _drive.Wait(First.Files.UnlinkAsync(s_root, _homes[0], "warm6"u8)));
        Save(Second, _homes[0], "warm7", "b");
        _drive[0].Reconnect();
        _drive.Idle(0.5);
        Assert.Equal(replaced, Second.Find("warm6", _homes[0]).Value.Handle);
        Assert.Equal(1, First.Log.Count("warm6: the rename of warm7 to this name was skipped"));
    }

    [Fact]
    public void Two_mounts_together_get_exactly_a_directory_s_quota()
    {
        FileHandle tree = First.Mkdir("tree");
        Assert.Equal(Errno.Ok, _drive.Wait(First.Files.SetQuotaAsync(s_root, tree, QuotaKind.Directory, 0, 0, 41)));
        _drive.DoChores();
        _drive.Idle(2.5);
        FileHandle[] directories = [.. _mounts[..2].Select((mount, i) =>
            _drive.Wait(mount.Files.MkdirAsync(s_root, tree, Bytes($"{i}"), 0x1ed)).Value.Handle)];
        int made = Enumerable.Range(0, 60).Count(i => _mounts[i % 2].Find($"{i}", directories[i % 2]).Failed
            && !_drive.Wait(_mounts[i % 2].Files.MkdirAsync(s_root, directories[i % 2], Bytes($"{i}"), 0x1ed)).Failed);
        _drive.Idle(0.1);
        Assert.Equal((38, 0), (made, _mounts.Sum(mount => mount.Mutator.Mispredicted)));
        Assert.InRange(Fill(0, "outside", 20), 30, 40);
    }

    [Fact]
    public void A_holder_replays_its_changes_after_a_power_failure_and_holds_again()
    {
        OpenFile file = First.Create("undone", _homes[0]);
        First.Write(file, 0, "a");
        _drive.LosePower();
        Assert.Equal((Errno.Ok, "a"), (First.Fsync(file), Load(Second, _homes[0], "undone")));
        _drive.Idle(2.5);
        _homes[0] = First.Mkdir("again");
        Assert.InRange(Fill(0, "after", 20), 25, 40);
        Assert.Equal("x", Load(Second, _homes[0], "after19"));
    }

    [Fact]
    public void An_fsync_covers_what_another_mount_has_closed_and_still_has_queued()
    {
        OpenFile file = Second.Open(Second.Find("warm7", _homes[0]).Value.Handle);
        Assert.Equal(Errno.Ok, Second.Fsync(file));
        for (int i = 0; !First.Files.IsDelegated(file.Handle); i++)
        {
            Assert.InRange(i, 0, 100);
            Save(First, _homes[0], "warm7", "a");
            Fill(1, $"busy{i}-", 1);
            _drive.Idle(0.05);
        }
        Save(First, _homes[0], "warm7", "b");
        Assert.Equal(2, Fill(1, "queued", 1));
        Assert.Equal(Errno.Ok, Second.Fsync(file));
        _drive[0].IsCutOff = true;
        _drive.LosePower();
        Assert.Equal("b", Load(_mounts[2], _homes[0], "warm7"));
    }

    [Fact]
    public void A_holder_that_has_finished_returns_everything_at_the_first_recall()
    {
        _drive.Idle(0.6);
        Assert.Equal("x", Load(Second, _homes[0], "warm6"));
        int operations = _drive[0].Log.Count;
        Assert.Equal(("x", "x"), (Load(Second, _homes[0], "warm7"), Load(Second, _homes[0], "warm5")));
        Assert.Equal((operations, false), (_drive[0].Log.Count, First.Mutator.HasDelegation));
    }

    /// <summary>On a slow uplink they could outlast the recall, and the delegation would be revoked.</summary>
    [Fact]
    public void A_return_overtakes_writes_that_wait_for_a_slot()
    {
        Assert.Equal("x", Load(Second, _homes[0], "warm7"));
        Assert.Contains(FileOp.Return, _drive[0].Urgent);
    }

    [Fact]
    public void A_file_that_one_mount_keeps_locking_is_soon_locked_without_the_replicas()
    {
        _drive.Idle(11);
        OpenFile file = First.Open(First.Find("warm0", _homes[0]).Value.Handle);
        int operations = 0;
        for (int i = 0; i < 20; i++)
        {
            if (i == 10)
            {
                operations = _drive[0].Log.Count;
            }
            Assert.Equal((Errno.Ok, Errno.Ok), (First.Lock(file, LockKind.Shared), First.Lock(file, LockKind.None)));
        }
        Assert.Equal(operations, _drive[0].Log.Count);
    }

    [Fact]
    public void Two_holders_that_need_each_other_s_inodes_do_not_wait_for_a_revocation()
    {
        Assert.Equal((2, 2), (Fill(0, "a", 1), Fill(1, "b", 1)));
        long begun = _drive.ClockNanos;
        ValueTask<Errno> there =
            First.Files.RenameAsync(s_root, _homes[0], Bytes("a0"), _homes[1], Bytes("warm7"), RenameFlags.None);
        ValueTask<Errno> back =
            Second.Files.RenameAsync(s_root, _homes[1], Bytes("b0"), _homes[0], Bytes("warm7"), RenameFlags.None);
        Assert.Equal((Errno.Ok, Errno.Ok), (_drive.Wait(there), _drive.Wait(back)));
        Assert.InRange(_drive.ClockNanos - begun, 0, 100_000_000);
        _holders.AssertNoLoss();
    }

    [Fact]
    public void A_call_that_waits_for_a_dead_holder_does_not_slow_its_mount_s_other_programs()
    {
        _drive[1].IsCutOff = true;
        ValueTask<Outcome<FileAttributes>> waiting = First.Files.MkdirAsync(s_root, _homes[1], Bytes("new"), 0x1ed);
        Assert.Equal((20, false), (Fill(0, "beside", 10), waiting.IsCompleted));
        Assert.Equal(Errno.Ok, _drive.Wait(waiting).Error);
        _holders.AssertNoLoss();
    }

    [Fact]
    public void A_change_of_a_held_file_is_not_predicted_while_its_removal_is_in_flight()
    {
        OpenFile file = First.Create("removed", _homes[0]);
        Assert.Equal(Errno.ENOENT, Second.Find("missing", _homes[0]).Error);
        _drive[0].IsCutOff = true;
        ValueTask<Errno> removing = First.Files.UnlinkAsync(s_root, _homes[0], Bytes("removed"));
        long predicted = First.Mutator.Predicted;
        First.Write(file, 0, "a");
        Assert.Equal((true, predicted), (First.Files.IsDelegated(file.Handle), First.Mutator.Predicted));
        _drive[0].Reconnect();
        Assert.Equal((Errno.Ok, "a"), (_drive.Wait(removing), First.Read(file)));
        _holders.AssertNoLoss();
    }

    [Fact]
    public void Another_mount_that_fills_the_drive_fails_no_acknowledged_change()
    {
        OpenFile large = Second.Create("large", _homes[1]);
        const int step = 8 << 20;
        for (ulong at = 0; ; at += step)
        {
            // Its changes stay queued until a recall, as on a slow uplink.
            _drive[0].IsCutOff = true;
            if (First.Mutator.HasDelegation && First.Files.IsDelegated(_homes[0]))
            {
                Fill(0, $"{at}-", 1);
            }
            ValueTask<Errno> filling = Second.Files.AllocateAsync(large, at, step, AllocateChange.Extend, call: null);
            _drive.Idle(0.1);
            _drive[0].Reconnect();
            if (_drive.Wait(filling) is not Errno.Ok and var failure)
            {
                Assert.Equal(Errno.ENOSPC, failure);
                break;
            }
        }
        _drive.Idle(0.1);
        Assert.InRange(First.Mutator.Predicted, 30, 100);
        _holders.AssertNoLoss();
    }
}
