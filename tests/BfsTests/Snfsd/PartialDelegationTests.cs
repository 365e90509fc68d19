using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using BfsDrive.Sessions;
using BfsReplica.FileService.Diagnostics;
using BfsReplica.FileService.Storage;

namespace BfsTests.Snfsd;

/// <summary>Delegations of some inodes: what they exclude, and how they are recalled and bounded.</summary>
public sealed class PartialDelegationTests : IDisposable
{
    private const long Millisecond = 1_000_000, Second = 1000 * Millisecond;
    private static readonly FileHandle Root = FileHandle.Root;

    private readonly TestVolume _volume = new(256 << 20);
    private readonly FileHandle _mine;
    private readonly FileHandle _file;
    private readonly FileHandle _theirs;

    public PartialDelegationTests()
    {
        As(1).ReclaimOrphans();
        _theirs = _volume.NewDirectory(Root, "theirs");
        As(0).ReclaimOrphans();
        _mine = _volume.NewDirectory(Root, "mine");
        _file = _volume.NewFile(_mine, "f");
        Pass(5 * Second);
    }

    private Volume Volume => _volume.Service.Volume;

    public void Dispose()
    {
        Assert.Empty(ConsistencyCheck.Run(_volume.Service));
        _volume.Dispose();
    }

    private TestVolume As(int client)
    {
        _volume.Client = client;
        return _volume;
    }

    private void Pass(long nanos) => _volume.NextTime += nanos;

    private DelegationGrant Hold(int client, params FileHandle[] files)
    {
        DelegationGrant grant = As(client).Request(DelegationRequest.Begin, files)!;
        Assert.Equal(files.Select(_ => (byte)1), grant.Granted);
        return grant;
    }

    private bool Gets(FileHandle file) => As(0).Request(DelegationRequest.Extend, file)!.Granted[0] != 0;

    private Errno Touch(int client, FileHandle file) => As(client).SetAttr(file, SetAttrMask.MtimeNow).Status;

    /// <summary>Polls as a mount does, until the operation is admitted.</summary>
    /// <returns>How long that took.</returns>
    private long Await(Func<Errno> operation)
    {
        long begun = _volume.NextTime;
        while (operation() == Errno.EDELEGATED && _volume.NextTime - begun < 20 * Second)
        {
            Pass(100 * Millisecond);
        }
        return _volume.NextTime - begun;
    }

    private Errno WriteLate(long baseNanos, FileHandle file) =>
        WriteBack(FileLimits.Late + (ulong)baseNanos, () => _volume.Write(file, 0, [1]));

    /// <summary>Sends a Changes of client 0 with one change.</summary>
    private Errno WriteBack(ulong before, Action change)
    {
        byte[] operation = TestVolume.ChangesOperation(new Change(0, default, _volume.Encode(change)));
        BitConverter.TryWriteBytes(operation.AsSpan(12), before);
        Reply reply = As(0).Execute(operation);
        return reply.Status == Errno.Ok ? (Errno)BitConverter.ToInt32(reply.Body, sizeof(long)) : reply.Status;
    }

    /// <summary>Otherwise it could have another mount's change, and lack an earlier one of the requester.</summary>
    [Fact]
    public void A_snapshot_waits_for_the_partial_delegation_of_its_requester_too()
    {
        Hold(0, _mine);
        _volume.CreateSnapshot("a");
        Assert.Equal(SnapshotFlags.Pending, _volume.Reader.Snapshots().Snapshots[0].Flags);
        _volume.Return();
        _volume.FinishBackgroundWork();
        Assert.Equal(SnapshotFlags.None, _volume.Reader.Snapshots().Snapshots[0].Flags);
    }

    [Fact]
    public void The_table_and_a_delegation_fit_their_pages() => Assert.InRange(
        Math.Max(Unsafe.SizeOf<Superblock>(), Unsafe.SizeOf<PartialDelegation>()), 1, Volume.BlockBytes);

    [Fact]
    public void Only_a_client_that_is_alone_gets_the_whole_drive()
    {
        Assert.NotNull(Hold(0).RecallPart);
        Pass(600 * Second);
        Assert.Null(_volume.Request(DelegationRequest.Extend));
        Assert.Null(Hold(0).RecallPart);
        Assert.Equal(Errno.EDELEGATED, As(1).GetAttr(_theirs).Status);
    }

    [Fact]
    public void Holders_work_side_by_side_and_own_what_they_create()
    {
        Hold(0, _mine);
        Assert.Equal([_mine.Inode], _volume.Invalidated());
        Hold(1, _theirs);
        FileHandle made = As(0).NewDirectory(_mine, "d"), below = _volume.NewFile(made, "g");
        Assert.Empty(_volume.Invalidated());
        Assert.Equal(Errno.Ok, As(1).Create(_theirs, "g").Status);
        Assert.Equal(Errno.Ok, As(1).GetAttr(_file).Status);
        Assert.All([_mine, made, below], file => Assert.Equal(Errno.EDELEGATED, As(1).GetAttr(file).Status));
        Assert.False(Gets(_theirs));
    }

    [Fact]
    public void An_ordered_refusal_recalls_only_what_it_touches()
    {
        DelegationGrant grant = Hold(0, _mine, _file);
        Assert.Equal(Errno.EDELEGATED, As(1).GetAttr(_file).Status);
        Assert.Empty(As(0).ReturnRecalled().Released());
        _volume.OrdersReads = true;
        Assert.Equal(Errno.EDELEGATED, As(1).GetAttr(_file).Status);
        Assert.Equal([grant.RecallPart!.Value], _volume.Invalidated());
        Assert.False(Gets(_file));
        Assert.Equal([_file], As(0).ReturnRecalled().Released());
        Assert.False(Gets(_file));
        Assert.Equal((Errno.Ok, Errno.EDELEGATED), (As(1).GetAttr(_file).Status, _volume.GetAttr(_mine).Status));
        Assert.True(Gets(_file));
    }

    [Fact]
    public void A_rename_between_holders_recalls_both_directories_and_files()
    {
        Hold(0, _mine, _file);
        Hold(1, _theirs);
        Assert.Equal(Errno.EDELEGATED, As(1).Rename(_mine, "f", _theirs, "f").Status);
        Assert.Equal([_mine, _file], As(0).ReturnRecalled().Released());
        Assert.Equal(Errno.Ok, As(1).Rename(_mine, "f", _theirs, "f").Status);
    }

    [Fact]
    public void An_inode_that_clients_change_by_turns_is_not_granted_until_that_ends()
    {
        Hold(0);
        for (int i = 0; i < 10; i++)
        {
            Pass(Second);
            Assert.Equal((Errno.Ok, Errno.Ok), (Touch(1, _mine), Touch(0, _mine)));
            Assert.False(Gets(_mine));
        }
        Pass(2100 * Millisecond);
        Assert.True(Gets(_mine));
    }

    [Fact]
    public void A_dead_holder_delays_one_operation_for_ten_seconds_and_only_itself_afterwards()
    {
        Hold(0, _mine, _file);
        Hold(1, _theirs);
        Assert.InRange(Await(() => Touch(1, _file)), 10 * Second, 10200 * Millisecond);
        Assert.Equal((Errno.Ok, Errno.Ok), (Touch(1, _mine), _volume.ReturnRecalled().Status));
        Assert.Equal(Errno.ESTALE, As(0).ReturnRecalled().Status);
        Assert.Null(_volume.Request(DelegationRequest.Extend));
        As(1).Return();
        Pass(60 * Second);
        Assert.Null(As(0).Request(DelegationRequest.Begin));
        Pass(10 * Second);
        Assert.NotNull(_volume.Request(DelegationRequest.Begin));
    }

    [Fact]
    public void An_outage_of_the_replicas_does_not_count_against_a_holder()
    {
        Hold(0, _file);
        Assert.Equal(Errno.EDELEGATED, Touch(1, _file));
        Pass(60 * Second);
        Assert.Equal(Errno.EDELEGATED, Touch(1, _file));
        Assert.Equal([_file], As(0).ReturnRecalled().Released());
    }

    [Fact]
    public void A_holder_that_is_slow_on_purpose_makes_others_wait_an_eighth_of_the_time()
    {
        (long begun, long waited) = (_volume.NextTime, 0);
        while (_volume.NextTime - begun < 800 * Second)
        {
            Pass(3 * Second);
            if (As(0).Request(DelegationRequest.Begin, _file) is { Granted: [1] })
            {
                Assert.Equal(Errno.EDELEGATED, Touch(1, _file));
                Pass(1900 * Millisecond);
                waited += 1900 * Millisecond;
                As(0).Return();
            }
        }
        Assert.InRange(waited, 50 * Second, 105 * Second);
    }

    [Fact]
    public void An_abandoned_delegation_frees_its_slot()
    {
        Hold(0, _mine);
        Pass(31 * Second);
        for (int i = 0; i < 24; i++)
        {
            As(1).Request(DelegationRequest.Begin);
            _volume.Return();
            Pass(Second);
        }
        Assert.Equal(0, Volume.Super.Delegations.Count);
    }

    [Fact]
    public void A_mount_of_an_earlier_release_recalls_everything()
    {
        Hold(0, _mine, _file);
        Assert.Equal((Errno.EAGAIN, Errno.EDELEGATED), (As(1).Delegate().Status, _volume.Recall().Status));
        Assert.Equal([0], As(0).ReturnRecalled().Body);
        Assert.Equal((Errno.Ok, Errno.Ok), (As(1).Recall().Status, _volume.GetAttr(_file).Status));
        Assert.Null(As(0).Request(DelegationRequest.Begin));
        Pass(11 * Second);
        Hold(0, _mine);
    }

    [Fact]
    public void Predicted_times_need_not_follow_other_clients_but_each_inode_s_increase()
    {
        long time = Hold(0, _file).TimeNanos + 10;
        Pass(Millisecond);
        Touch(1, _theirs);
        Change write = new(time, default, _volume.Encode(() => _volume.Write(_file, 0, [1])));
        Assert.Equal([time, time + 1], As(0).Changes(write, write).Replies.Select(r => r.Attributes().CtimeNanos));
    }

    [Fact]
    public void A_late_change_recalls_the_next_holder_and_undoes_nothing_of_it()
    {
        long granted = Hold(0, _file).TimeNanos;
        Await(() => Touch(1, _file));
        Hold(1, _file);
        Assert.Equal(Errno.EDELEGATED, WriteLate(granted, _file));
        Assert.Equal([_file], As(1).ReturnRecalled().Released());
        Assert.Equal(Errno.EOUTDATED, WriteLate(granted, _file));
    }

    [Fact]
    public void A_removed_file_is_retained_unless_no_other_client_has_seen_it()
    {
        Hold(0, _mine, _file);
        FileHandle unseen = _volume.NewFile(_mine, "unseen"), seen = _volume.NewFile(_mine, "seen");
        Assert.Equal(Errno.EDELEGATED, Touch(1, seen));
        As(0).ReturnRecalled();
        Pass(Second);
        Assert.True(Gets(seen));
        Assert.All(["f", "unseen", "seen"], name => Assert.Equal(Errno.Ok, _volume.Unlink(_mine, name).Status));
        Assert.Equal([Errno.Ok, Errno.ESTALE, Errno.Ok],
            new[] { _file, unseen, seen }.Select(file => _volume.GetAttr(file).Status));
    }

    [Fact]
    public void A_mark_whose_serial_number_has_wrapped_does_not_make_a_file_private()
    {
        Hold(0, _mine);
        FileHandle file = _volume.NewFile(_mine, "old");
        for (int i = 0; i < DelegationMark.Serials; i++)
        {
            _volume.Request(DelegationRequest.Begin);
        }
        Assert.Equal(Errno.EDELEGATED, As(1).GetAttr(file).Status);
        for (int i = 0; i < 2; i++)
        {
            Touch(0, file);
            Assert.Equal([file.Inode], _volume.Invalidated());
        }
    }

    [Fact]
    public void Other_clients_cannot_take_the_space_that_a_holder_relies_on()
    {
        Hold(0, _mine);
        FileHandle large = As(1).NewFile(_theirs, "large");
        for (ulong at = 0; _volume.Allocate(large, at, 1 << 19, AllocateChange.Extend).Status == Errno.Ok;)
        {
            at += 1 << 19;
        }
        Assert.InRange(Volume.Space.BlocksAvailable, DelegationWire.SpareBlocks + 1, 2 * DelegationWire.SpareBlocks);
        Assert.Equal(0ul, As(0).Changes().Blocks);
        Assert.Equal([0], _volume.ReturnRecalled().Body);
        Assert.Equal(Errno.Ok, Touch(1, large));
    }

    [Fact]
    public void Another_holder_cannot_take_the_space_that_a_holder_relies_on()
    {
        Hold(0, _mine);
        Hold(1, _theirs);
        FileHandle large = _volume.NewFile(_theirs, "large");
        for (ulong at = 0; _volume.Allocate(large, at, 1 << 19, AllocateChange.Extend).Status == Errno.Ok;)
        {
            at += 1 << 19;
        }
        Assert.InRange(Volume.Space.BlocksAvailable, DelegationWire.SpareBlocks + 1, 2 * DelegationWire.SpareBlocks);
        Assert.Equal(Errno.Ok, As(0).Create(_mine, "g").Status);
    }

    [Fact]
    public void A_new_quota_waits_for_all_holders()
    {
        Hold(0, _mine);
        Assert.Equal(Errno.EDELEGATED, As(1).SetQuota(Root, 1000, 0, 5).Status);
        Assert.Equal([0], As(0).ReturnRecalled().Body);
        Assert.Null(_volume.Request(DelegationRequest.Begin));
        Assert.Equal(Errno.Ok, As(1).SetQuota(Root, 1000, 0, 5).Status);
    }

    [Fact]
    public void A_client_that_mounts_again_holds_nothing()
    {
        Hold(0, _mine);
        _volume.ReclaimOrphans();
        Assert.Equal(Errno.Ok, As(1).GetAttr(_mine).Status);
    }

    [Fact]
    public void Changes_in_turn_are_late_once_a_power_failure_has_undone_the_extension()
    {
        long granted = Hold(0, _mine).TimeNanos;
        Pass(Second);
        Assert.Equal(Errno.Ok, As(1).Write(_file, 0, [2]).Status);
        Assert.Equal(Errno.EAGAIN, WriteBack(before: 0, () => _volume.Write(_file, 0, [1])));
        Assert.Equal(Errno.EAGAIN, WriteBack(before: 0, () => _volume.Unlink(_mine, "f")));
        Assert.Equal(Errno.EOUTDATED, WriteLate(granted, _file));
        Assert.Equal([2], _volume.Read(_file, 0, 1).Body);
        Assert.Equal(Errno.Ok, WriteBack(before: 1, () => _volume.Create(_mine, "g")));
    }

    [Fact]
    public void A_holder_has_only_the_rights_of_its_users()
    {
        _volume.Uid = 1000;
        Hold(0, _mine, _file);
        Assert.Equal(Errno.EACCES, WriteBack(before: 0, () => _volume.Write(_file, 0, [1])));
        Assert.Equal(Errno.EACCES, WriteBack(before: 1, () => _volume.Unlink(_mine, "f")));
    }

    [Fact]
    public void An_inode_that_was_recalled_before_the_serial_number_wrapped_can_be_recalled_again()
    {
        Hold(0, _file);
        Assert.Equal(Errno.EDELEGATED, Touch(1, _file));
        for (int i = 0; i < DelegationMark.Serials; i++)
        {
            As(0).Request(DelegationRequest.Begin);
        }
        Assert.Equal((Errno.EDELEGATED, Errno.EDELEGATED), (Touch(1, _file), Touch(1, _file)));
        Assert.Equal([_file], As(0).ReturnRecalled().Released());
    }

    [Fact]
    public void A_refusal_does_not_tell_a_limited_client_which_names_exist()
    {
        _volume.SetAttr(_mine, SetAttrMask.Mode, 0x1c0);
        Hold(0, _file);
        Assert.All(["f", "none"], name => Assert.Equal(Errno.EACCES, _volume.AsLimited().Lookup(_mine, name).Status));
        _volume.AsRoot().SetAttr(_mine, SetAttrMask.Mode, 0x1c1);
        Assert.Equal(Errno.EDELEGATED, _volume.AsLimited().Lookup(_mine, "f").Status);
    }

    [Fact]
    public void A_quota_is_counted_although_the_holder_that_set_it_has_died()
    {
        Hold(0, _mine);
        Assert.Equal(Errno.Ok, _volume.SetQuota(_mine, null, 0, 5).Status);
        _volume.FinishBackgroundWork();
        Assert.Equal(2ul, Assert.Single(As(1).Quotas()).Files);
        Hold(1, _theirs);
    }

    [Fact]
    public void In_version_9_a_new_mount_does_not_inherit_the_pause_of_a_revoked_one()
    {
        _volume.Version = 9;
        Hold(0, _file);
        Await(() => Touch(1, _file));
        As(0).ReclaimOrphans();
        Pass(15 * Second);
        Assert.Null(_volume.Request(DelegationRequest.Begin));
        Pass(2 * Second);
        Hold(0, _file);
    }

    [Fact]
    public void A_revoked_client_holds_nothing()
    {
        Hold(1, _theirs);
        _volume.Clients[1] = _volume.Clients[1] with { IsRevoked = true };
        _volume.FinishBackgroundWork();
        Assert.Equal((Errno.Ok, 0u), (Touch(0, _theirs), Volume.OrphanHead(1)));
    }

    [Fact]
    public void A_hard_link_leads_to_the_holder_from_any_directory()
    {
        Hold(0, _mine);
        FileHandle made = _volume.NewFile(_mine, "made");
        Assert.Equal(Errno.Ok, _volume.Link(made, _theirs, "link").Status);
        Assert.All([As(1).Lookup(_theirs, "link"), _volume.Readdir(_theirs), _volume.Unlink(_theirs, "link")],
            reply => Assert.Equal(Errno.EDELEGATED, reply.Status));
        Assert.Equal([made], As(0).ReturnRecalled().Released());
    }

    [Fact]
    public void Locks_wait_for_the_holder_which_may_have_unsent_ones()
    {
        Hold(0, _file);
        Assert.Equal(Errno.EDELEGATED, As(1).LockBytes(_file, 1).Status);
        Assert.Equal(Errno.Ok, As(0).LockBytes(_file, 1).Status);
        _volume.ReturnRecalled();
        Assert.Equal(Errno.EAGAIN, As(1).LockBytes(_file, 1).Status);
    }

    [Fact]
    public void Clients_beyond_the_last_slot_work_without_a_delegation_until_one_is_free()
    {
        using var volume = new TestVolume(3L << 30, clientCount: DelegationMark.Slots + 1);
        volume.Client = 1;
        volume.ReclaimOrphans();
        for (volume.Client = 0; volume.Client < DelegationMark.Slots; volume.Client++)
        {
            FileHandle own = volume.NewFile(Root, $"{volume.Client}");
            Assert.Equal([1], volume.Request(DelegationRequest.Begin, own)!.Granted);
        }
        FileHandle last = volume.NewFile(Root, "last");
        Assert.Null(volume.Request(DelegationRequest.Begin, last));
        volume.Client = 7;
        volume.Return();
        volume.Client = DelegationMark.Slots;
        Assert.Equal([1], volume.Request(DelegationRequest.Begin, last)!.Granted);
        volume.Client = 0;
        Assert.Equal([Errno.Ok, Errno.Ok, Errno.EDELEGATED, Errno.EDELEGATED],
            ((string[])["0", "7", "8", "last"]).Select(name => volume.Lookup(Root, name).Status));
    }

    [Fact]
    public void An_earlier_version_knows_only_the_whole_drive()
    {
        using var volume = new TestVolume(256 << 20, version: 7) { Client = 1 };
        Assert.Null(volume.Request(DelegationRequest.Begin, Root)!.RecallPart);
        volume.Client = 0;
        Assert.Equal(Errno.EDELEGATED, volume.Recall().Status);
        Assert.Equal((0, 0), (volume.Service.Volume.Super.Delegations.PausedUntilNanos,
            volume.Service.Volume.Super.Delegations.Count));
    }

    [Fact]
    public void Sessions_show_the_extent_the_changes_and_the_recalls()
    {
        Hold(0, _mine, _file);
        WriteBack(before: 0, () => _volume.Write(_file, 0, [1]));
        Touch(1, _file);
        As(0).ReturnRecalled();
        ClientSession session =
            Assert.Single(((ISessionState)_volume.Service).ReadSessions(withLocks: false, asker: null).Clients);
        Assert.Equal((true, false, 1, 1, null, null, null), (session.HasDelegation, session.HoldsDrive,
            session.DelegatedChanges, session.Recalls, session.Address, session.Host, session.MountPoint));
    }

    [Fact]
    public void The_consistency_check_reports_a_damaged_list_of_recalled_inodes()
    {
        Hold(0, _file);
        Volume.ChangeDelegation(0).RecalledCount = 1;
        Assert.Contains("recalled inodes", Assert.Single(ConsistencyCheck.Run(_volume.Service)));
        Volume.ChangeDelegation(0).RecalledCount = 0;
    }
}
