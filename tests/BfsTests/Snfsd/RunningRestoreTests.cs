using BfsDrive.Protocol;
using BfsReplica.FileService.Storage;

namespace BfsTests.Snfsd;

/// <summary>What other clients do while a restore runs does not leave it unfinished.</summary>
public sealed class RunningRestoreTests : IDisposable
{
    private static readonly FileHandle s_root = FileHandle.Root;

    private readonly SnapshotDrive _drive = new();
    private readonly FileHandle _folder;

    public RunningRestoreTests() => _folder = Files.NewDirectory(s_root, "folder");

    private TestVolume Files => _drive.Files;

    private RestoreStatus Status => _drive.List().Restore;

    public void Dispose() => _drive.Dispose();

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Other_writers_cannot_take_a_restore_s_space_even_with_names(bool areDisksFull)
    {
        _drive.Put(_folder, "large", 6 << 20, 1);
        List<string> before = _drive.Describe(_folder);
        FileHandle snapshot = _drive.Take("good");
        Files.Unlink(_folder, "large");
        Files.SpaceLimit = areDisksFull ? 17 << 20 : null;
        Begin(snapshot);

        FillDrive();
        Files.FinishBackgroundWork();

        RequireDone(before);
    }

    [Fact]
    public void Snapshots_during_a_restore_reserve_the_copies_that_they_cause()
    {
        // Consecutive inodes have names all over the directory, so each step changes many pages of both.
        FileHandle[] files = [.. Enumerable.Range(0, 3000).Select(i => Files.NewFile(_folder, $"{i}"))];
        List<string> before = _drive.Describe(_folder);
        FileHandle snapshot = _drive.Take("good");
        Array.ForEach(files, file => Files.SetAttr(file, SetAttrMask.Mode, 0x180));
        Begin(snapshot);

        List<Errno> requests = [];
        for (; Files.HasBackgroundWork; Files.DoBackgroundWork())
        {
            requests.Add(Files.CreateSnapshot($"s{requests.Count}").Status);
            if (requests.Count == 20)
            {
                FillDrive();
            }
        }

        RequireDone(before);
        Assert.Equal([Errno.Ok, Errno.ENOSPC], requests.Distinct());
    }

    [Fact]
    public void No_directory_gains_or_loses_a_quota_until_the_restore_ends()
    {
        FileHandle limited = Files.NewDirectory(s_root, "limited");
        Files.SetQuota(limited, null, 1 << 20, 0);
        Files.FinishBackgroundWork();
        _drive.RequestRestore(_drive.Take("good"));

        Assert.Equal(Errno.EBUSY, Files.SetQuota(_folder, null, 1 << 20, 0).Status);
        Assert.Equal(Errno.EBUSY, Files.SetQuota(limited, null, 0, 0).Status);
        Assert.Equal(Errno.Ok, Files.SetQuota(limited, null, 4096, 0).Status);
        Assert.Equal(Errno.Ok, Files.SetQuota(s_root, 1000, 4096, 0).Status);
        Files.FinishBackgroundWork();

        Assert.Equal(Errno.Ok, Files.SetQuota(_folder, null, 1 << 20, 0).Status);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Files_with_a_restore_s_temporary_names_neither_stop_it_nor_are_removed(bool isInTheWay)
    {
        Files.NewFile(s_root, "file");
        FileHandle snapshot = _drive.Take("good");
        if (isInTheWay)
        {
            Files.Unlink(s_root, "file");
            Files.NewDirectory(s_root, "file");
        }
        uint undo = BitConverter.ToUInt32(_drive.RequestRestore(snapshot, "file").Body);
        string[] names = [.. Enumerable.Range(0, 20).Select(number => $".restore-by-bfs-{undo:x}-{number:x}")];
        Array.ForEach(names, name => Files.NewFile(s_root, name));
        Files.FinishBackgroundWork();

        Assert.Equal((RestorePhase.Ended, Errno.Ok), (Status.Phase, Status.Error));
        Assert.Equal(ModeBits.Regular, Files.Lookup(s_root, "file").Attributes().Mode & ModeBits.TypeMask);
        Assert.Equal(names.Order(),
            Files.ListAll(s_root).Skip(2).Select(entry => entry.Name).Where(name => name[0] == '.').Order());
    }

    [Fact]
    public void A_restore_pauses_while_the_disks_are_full_and_then_continues()
    {
        _drive.Put(_folder, "large", 6 << 20, 1);
        List<string> before = _drive.Describe(_folder);
        FileHandle snapshot = _drive.Take("good");
        Files.Unlink(_folder, "large");
        Begin(snapshot);

        Files.SpaceLimit = 1 << 20;
        _drive.Wait(SnapshotDrive.Minute);
        Assert.True(Status.IsPaused);
        Assert.False(Files.HasBackgroundWork);

        Files.SpaceLimit = null;
        _drive.Jump(5 * SnapshotDrive.Second);
        RequireDone(before);
    }

    [Fact]
    public void A_restore_pauses_for_a_file_that_a_client_removes_and_new_files_can_then_be_removed()
    {
        _drive.Put(_folder, "kept", 6 << 20, 1);
        List<string> before = _drive.Describe(_folder);
        _drive.RequestRestore(_drive.Take("good"), "folder");
        Files.Unlink(_folder, "kept");
        _drive.Put(s_root, "junk", 19 << 20, 9);
        Files.FinishBackgroundWork();
        Assert.True(Status.IsPaused);

        Assert.Equal(Errno.Ok, Files.Unlink(s_root, "junk").Status);
        _drive.Jump(5 * SnapshotDrive.Second);

        RequireDone(before);
    }

    [Fact]
    public void A_file_that_is_removed_while_the_plan_compares_it_does_not_hide_changes_of_the_next()
    {
        Files.SetQuota(_folder, null, 20 << 20, 0);
        Files.FinishBackgroundWork();
        FileHandle inner = Files.NewDirectory(_folder, "inner");
        Files.NewFile(inner, "a");
        Files.NewFile(inner, "b");
        Entry[] entries = [.. Files.ListAll(inner).Skip(2)];
        (FileHandle large, FileHandle linked) = (entries[0].Attributes.Handle, entries[1].Attributes.Handle);
        _drive.Fill(large, 4 << 20, 1);
        _drive.Fill(linked, 9000, 1);
        Files.Link(linked, _folder, "outside");
        FileHandle snapshot = _drive.Take("good");
        _drive.Fill(large, 4 << 20, 1);
        Files.Rename(inner, entries[0].Name, inner, "moved");
        Files.Write(linked, 0, [2]);
        _drive.RequestRestore(snapshot, "folder/inner");
        _drive.WorkUntil(() => RestoreJobs.Get(Files.Service.Volume).Offset > 0);

        Files.Unlink(inner, "moved");
        Files.FinishBackgroundWork();

        Assert.Equal([2], Files.Read(_drive.Find(_folder, "outside"), 0, 1).Body);
        Assert.Equal([1], Files.Read(_drive.Find(inner, entries[1].Name), 0, 1).Body);
    }

    private void Begin(FileHandle snapshot)
    {
        _drive.RequestRestore(snapshot, "folder");
        _drive.WorkUntil(() => _drive.Plan.HasBegun);
        Assert.Equal(RestorePhase.Running, Status.Phase);
    }

    /// <summary>With content, and then with long links, which may use the reserves for names.</summary>
    private void FillDrive()
    {
        Assert.Equal(Errno.ENOSPC, _drive.Fill(Files.NewFile(s_root, "junk"), 32 << 20, 9));
        for (int i = 0; Files.Symlink(s_root, $"{i}", new string('x', 1000)).Status == Errno.Ok; i++)
        {
        }
    }

    private void RequireDone(List<string> before)
    {
        Assert.Equal((RestorePhase.Ended, Errno.Ok), (Status.Phase, Status.Error));
        Assert.Equal(before, _drive.Describe(_drive.Find(s_root, "folder")));
    }
}
