using BfsDrive.Protocol;

namespace BfsTests.Snfsd;

/// <summary>A restore completes or changes nothing, moves back what was moved, and names what it loses.</summary>
public sealed class RestorePlanTests : IDisposable
{
    private const int Large = 18 << 20;

    private static readonly FileHandle s_root = FileHandle.Root;

    private readonly SnapshotDrive _drive = new();

    private TestVolume Files => _drive.Files;

    public void Dispose() => _drive.Dispose();

    [Fact]
    public void A_renamed_directory_is_moved_back_on_a_drive_without_room_for_a_copy()
    {
        FileHandle photos = Files.NewDirectory(s_root, "photos");
        _drive.Put(photos, "large", Large, 1);
        FileHandle snapshot = _drive.Take("good");
        Files.Rename(s_root, "photos", s_root, "pictures");

        RestoreStatus status = _drive.Restore(snapshot);

        Assert.Equal((Errno.Ok, 0, 1, 0), (status.Error, status.Bytes, _drive.Plan.Moved, _drive.Plan.Removed));
        Assert.Equal(photos, _drive.Find(s_root, "photos"));
        Assert.Equal(Errno.Ok, _drive.Restore(SnapshotWire.HandleOf(status.Undo, 1)).Error);
        Assert.Equal([".", "..", "pictures"], Files.ListAll(s_root).Select(entry => entry.Name));
    }

    [Theory]
    [InlineData("a")]
    [InlineData("b")]
    public void A_removed_hard_link_is_linked_again_on_a_drive_without_room_for_a_copy(string removed)
    {
        FileHandle file = _drive.Put(s_root, "a", Large, 1);
        Files.Link(file, s_root, "b");
        FileHandle snapshot = _drive.Take("good");
        Files.Unlink(s_root, removed);

        Assert.Equal(Errno.Ok, _drive.Restore(snapshot).Error);

        Assert.Equal((file, file), (_drive.Find(s_root, "a"), _drive.Find(s_root, "b")));
        Assert.Empty(_drive.Notes);
    }

    [Fact]
    public void Directories_that_were_turned_inside_out_are_moved_back()
    {
        FileHandle outer = Files.NewDirectory(s_root, "a"), inner = Files.NewDirectory(outer, "b");
        FileHandle file = _drive.Put(inner, "file", 9000, 1);
        List<string> before = _drive.Describe(s_root);
        FileHandle snapshot = _drive.Take("good");
        Files.Rename(outer, "b", s_root, "b");
        Files.Rename(inner, "file", outer, "b");
        Files.Rename(s_root, "a", inner, "file");
        Files.Rename(s_root, "b", s_root, "a");

        Assert.Equal(Errno.Ok, _drive.Restore(snapshot, "a").Error);

        Assert.Equal(before, _drive.Describe(s_root));
        Assert.Equal((3, file), (_drive.Plan.Moved, _drive.Find(s_root, "a/b/file")));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_restore_that_may_not_fit_changes_nothing_and_leaves_no_snapshot(bool areDisksFull)
    {
        _drive.Put(s_root, "large", areDisksFull ? 4 << 20 : Large, 1);
        FileHandle snapshot = _drive.Take("good");
        _drive.Sign(new DriveCommand([], new SnapshotSchedule(0, 0, 0, 0, SnapshotDrive.Hour)));
        Files.Unlink(s_root, "large");
        Files.NewFile(s_root, "new");
        Files.SpaceLimit = areDisksFull ? 9 << 20 : null;
        List<string> before = _drive.Describe(s_root);

        Assert.Equal(Errno.ENOSPC, _drive.Restore(snapshot).Error);

        Assert.Equal(before, _drive.Describe(s_root));
        Assert.Equal(["good"], _drive.Names());
    }

    [Fact]
    public void A_restore_without_enough_inodes_is_refused()
    {
        Files.NewFile(s_root, "old");
        FileHandle snapshot = _drive.Take("good");
        Files.Unlink(s_root, "old");
        for (int i = 0; Files.Service.Volume.Super.InodesFree > 0; i++)
        {
            Files.NewFile(s_root, $"{i}");
        }

        Assert.Equal(Errno.ENOSPC, _drive.Restore(snapshot).Error);
        Assert.Equal((false, 1, 0), (_drive.Plan.HasBegun, _drive.Plan.NeededInodes, _drive.Plan.FreeInodes));
    }

    [Fact]
    public void A_half_restored_file_that_a_client_moves_is_not_taken_for_a_directory()
    {
        FileHandle[] folders = [Files.NewDirectory(s_root, "a"), Files.NewDirectory(s_root, "b")];
        string[] order = [.. Files.ListAll(s_root).Skip(2).Select(entry => entry.Name)];
        FileHandle first = folders[order[0][0] - 'a'], second = folders[order[1][0] - 'a'];
        _drive.Put(first, "large", 6 << 20, 1);
        Files.NewFile(Files.NewDirectory(second, "inner"), "file");
        List<string> before = _drive.Describe(second);
        FileHandle snapshot = _drive.Take("good");
        Files.Unlink(first, "large");
        Files.Rename(second, "inner", s_root, "saved");
        _drive.RequestRestore(snapshot);
        _drive.WorkUntil(() => Files.Lookup(first, "large").Status == Errno.Ok);

        Assert.Equal(Errno.Ok, Files.Rename(first, "large", second, "inner").Status);
        Assert.Equal(Errno.Ok, Files.Rmdir(s_root, order[0]).Status);
        Files.FinishBackgroundWork();

        Assert.Equal(before, _drive.Describe(second));
    }

    [Fact]
    public void A_dry_run_counts_the_changes_and_makes_none()
    {
        FileHandle edited = _drive.Put(s_root, "edited", 9000, 1);
        Files.NewFile(s_root, "moved");
        Files.NewFile(s_root, "removed");
        FileHandle snapshot = _drive.Take("good");
        Files.Write(edited, 0, [2]);
        Files.Rename(s_root, "moved", Files.NewDirectory(s_root, "added"), "elsewhere");
        Files.Unlink(s_root, "removed");
        List<string> before = _drive.Describe(s_root);

        Assert.Equal(Errno.Ok, _drive.Restore(snapshot, "", RestoreOptions.DryRun).Error);

        Assert.Equal((1, 1, 1, 1), (_drive.Plan.Moved, _drive.Plan.Created, _drive.Plan.Changed, _drive.Plan.Removed));
        Assert.Equal(before, _drive.Describe(s_root));
        Assert.Equal(["good"], _drive.Names());
    }

    [Fact]
    public void The_undo_removes_a_path_that_did_not_exist_with_its_new_ancestors()
    {
        FileHandle outer = Files.NewDirectory(s_root, "a");
        Files.NewFile(Files.NewDirectory(outer, "b"), "file");
        FileHandle snapshot = _drive.Take("good");
        Files.Rename(outer, "b", outer, "c");

        FileHandle undo = SnapshotWire.HandleOf(_drive.Restore(snapshot, "a/b/file").Undo, 1);
        string path = "a/b/file"[.._drive.Plan.UndoPathBytes];

        Assert.Equal(Errno.ENOENT, _drive.RequestRestore(undo, path).Status);
        Assert.Equal(Errno.Ok, _drive.Restore(undo, path, RestoreOptions.MayRemovePath).Error);
        Assert.Equal(["/a", "/a/c", "/a/c/file"], _drive.Describe(s_root).Select(line => line.Split(' ')[0]));
    }

    [Fact]
    public void A_quota_does_not_stop_a_restore_which_names_what_quotas_have_cost()
    {
        FileHandle limited = Files.NewDirectory(s_root, "limited"), gone = Files.NewDirectory(s_root, "gone");
        Files.SetQuota(gone, null, 1 << 20, 0);
        Files.FinishBackgroundWork();
        FileHandle file = _drive.Put(s_root, "file", 90_000, 1);
        Files.Link(file, limited, "link");
        FileHandle snapshot = _drive.Take("good");
        Files.Rmdir(s_root, "gone");
        Files.Unlink(limited, "link");
        Files.SetQuota(limited, null, 4096, 0);

        Assert.Equal(Errno.Ok, _drive.Restore(snapshot).Error);

        Assert.Equal([1], Files.Read(_drive.Find(limited, "link"), 89_999, 1).Body);
        Assert.Equal(["OverQuota limited", "QuotaMissing gone", "SeparateCopy limited/link"],
            _drive.Notes.Where(note => note != "SeparateCopy file").Order());
    }

    [Fact]
    public void A_name_outside_the_path_keeps_content_that_differs_only_in_its_bytes()
    {
        FileHandle file = _drive.Put(Files.NewDirectory(s_root, "folder"), "file", 9000, 1);
        Files.Link(file, s_root, "outside");
        long mtime = Files.GetAttr(file).Attributes().MtimeNanos;
        FileHandle snapshot = _drive.Take("good");
        Files.Write(file, 0, [2]);
        Files.SetAttr(file, SetAttrMask.Mtime, mtime: mtime);

        _drive.Restore(snapshot, "folder");

        Assert.Equal([2], Files.Read(_drive.Find(s_root, "outside"), 0, 1).Body);
        Assert.Equal([1], Files.Read(_drive.Find(s_root, "folder/file"), 0, 1).Body);
        Assert.Equal(["SeparateCopy folder/file"], _drive.Notes);
    }

    [Fact]
    public void A_hard_link_that_was_replaced_by_another_file_is_named_as_a_copy()
    {
        FileHandle folder = Files.NewDirectory(s_root, "folder");
        Files.Link(_drive.Put(folder, "file", 9000, 1), s_root, "outside");
        FileHandle snapshot = _drive.Take("good");
        Files.Unlink(folder, "file");
        _drive.Put(folder, "file", 9000, 2);

        Assert.Equal(Errno.Ok, _drive.Restore(snapshot, "folder").Error);

        Assert.NotEqual(_drive.Find(s_root, "outside"), _drive.Find(folder, "file"));
        Assert.Equal(["SeparateCopy folder/file"], _drive.Notes);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_directory_that_was_made_again_is_named_if_it_lacks_its_quota(bool hasQuota)
    {
        Files.SetQuota(Files.NewDirectory(s_root, "limited"), null, 1 << 20, 0);
        Files.FinishBackgroundWork();
        FileHandle snapshot = _drive.Take("good");
        Files.Rmdir(s_root, "limited");
        Files.SetQuota(Files.NewDirectory(s_root, "limited"), null, hasQuota ? 1ul << 20 : 0, 0);

        Assert.Equal(Errno.Ok, _drive.Restore(snapshot).Error);

        string[] expected = hasQuota ? [] : ["QuotaMissing limited"];
        Assert.Equal(expected, _drive.Notes);
    }
}
