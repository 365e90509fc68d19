using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics;
using BfsReplica.FileService.Storage;

namespace BfsTests.Snfsd;

/// <summary>Taking, reading and deleting snapshots, and what they do to a full drive.</summary>
public sealed class SnapshotTests : IDisposable
{
    private static readonly FileHandle s_root = FileHandle.Root;

    private readonly SnapshotDrive _drive = new();

    private TestVolume Files => _drive.Files;

    public void Dispose() => _drive.Dispose();

    [Fact]
    public void The_stored_structures_have_their_frozen_sizes()
    {
        Assert.InRange(Unsafe.SizeOf<Superblock>(), 0, Volume.BlockBytes);
        Assert.Equal((128, 32, 32), (Unsafe.SizeOf<Snapshot>(), Unsafe.SizeOf<PageVersion>(),
            Unsafe.SizeOf<RestoredInode>()));
        Assert.Equal((40, 80, 8), (Unsafe.SizeOf<PlannedInode>(), Unsafe.SizeOf<RestorePlan>(),
            Unsafe.SizeOf<SilentHolder>()));
    }

    [Fact]
    public void A_snapshot_keeps_what_is_overwritten_and_removed_and_its_deletion_frees_that()
    {
        ulong empty = Files.Free().BlocksFree;
        FileHandle folder = Files.NewDirectory(s_root, "folder");
        FileHandle large = _drive.Put(folder, "large", 6 << 20, 1), small = _drive.Put(s_root, "small", 100, 2);
        List<string> before = _drive.Describe(s_root);
        FileHandle snapshot = _drive.Take("monday");
        Assert.Equal(0, _drive.List().HeldBlocks);

        _drive.Fill(large, 1 << 20, 3);
        _drive.Fill(small, 5000, 4);
        Files.Unlink(folder, "large");
        Files.Unlink(s_root, "small");
        Files.Rmdir(s_root, "folder");
        Files.FinishBackgroundWork();
        _drive.Put(s_root, "reuses", 8 << 20, 5);
        Assert.Equal(before, _drive.Describe(_drive.Find(s_root, ".snapshots/monday")));
        Assert.InRange(_drive.List().Snapshots[0].ExclusiveBlocks, 1536, 1545);

        Files.Unlink(s_root, "reuses");
        _drive.Delete(snapshot);
        Assert.Equal(empty, Files.Free().BlocksFree);
        Assert.Equal(Errno.ESTALE, Files.GetAttr(snapshot).Status);
        Assert.Equal(Errno.ENOENT, Files.Lookup(s_root, ".snapshots").Status);
    }

    [Fact]
    public void Taking_a_snapshot_reads_no_inode_but_the_root()
    {
        Enumerable.Range(0, 1000).ToList().ForEach(i => Files.NewFile(s_root, $"f{i}"));
        long before = Files.Service.Volume.InodeReads + Files.Service.Volume.BlockReads;
        Assert.Equal(Errno.Ok, _drive.Request("a").Status);
        Assert.Equal(1, Files.Service.Volume.InodeReads + Files.Service.Volume.BlockReads - before);
    }

    [Fact]
    public void Each_of_many_snapshots_has_its_own_version_whatever_is_deleted()
    {
        FileHandle file = _drive.Put(s_root, "file", 5000, 0);
        List<(FileHandle Root, byte Value)> all = [];
        for (byte value = 1; value <= 200; value++)
        {
            _drive.Fill(file, 5000, value);
            all.Add((_drive.Take($"s{value}"), value));
        }
        Assert.Equal(202, Files.ListAll(SnapshotWire.Directory).Count);
        for (var random = new Random(1); all.Count > 0;)
        {
            Assert.All(all, s => Assert.Equal([s.Value], Files.Read(_drive.Find(s.Root, "file"), 4999, 9).Body));
            var deleted = all.OrderBy(_ => random.Next()).Take(30).ToList();
            all.RemoveAll(deleted.Contains);
            _drive.Delete([.. deleted.Select(s => s.Root)]);
            Assert.Empty(ConsistencyCheck.Run(Files.Service));
        }
        Assert.Equal(0, _drive.List().HeldBlocks);
    }

    [Fact]
    public void A_snapshot_is_read_only()
    {
        FileHandle live = _drive.Put(s_root, "file", 10, 1), snapshot = _drive.Take("a");
        FileHandle file = _drive.Find(snapshot, "file");
        Assert.All([Files.Write(file, 0, [2]), Files.SetAttr(file, SetAttrMask.Mode), Files.Unlink(snapshot, "file"),
            Files.Mkdir(snapshot, "new"), Files.Rmdir(SnapshotWire.Directory, "a"), Files.Access(file, 2),
            Files.Rename(s_root, "file", snapshot, "file")], reply => Assert.Equal(Errno.EROFS, reply.Status));
        Assert.Equal(Errno.EXDEV, Files.Link(file, s_root, "link").Status);
        Assert.Equal(Errno.EXDEV, Files.Copy(file, 0, live, 0, 10).Status);
        Assert.Equal(Errno.ENOENT, Files.Rmdir(s_root, ".snapshots").Status);
        Assert.Equal(Errno.EEXIST, Files.Mkdir(s_root, ".snapshots").Status);
        Assert.Equal(Errno.EEXIST, Files.Rename(s_root, "file", s_root, ".snapshots").Status);
        Assert.Equal([".", "..", "file"], Files.ListAll(s_root).Select(entry => entry.Name));
    }

    [Fact]
    public void A_real_entry_of_the_reserved_name_stays()
    {
        FileHandle real = Files.NewDirectory(s_root, ".snapshots");
        _drive.Take("a");
        Assert.Equal(real, Files.Lookup(s_root, ".snapshots").Handle);
        Assert.True(_drive.List().IsHidden);
    }

    [Fact]
    public void A_snapshot_has_the_permissions_of_its_time_and_no_later_file()
    {
        FileHandle closed = Files.NewDirectory(s_root, "closed", 0x1c0), secret = _drive.Put(closed, "secret", 9, 1);
        FileHandle snapshot = _drive.Take("a"), later = _drive.Put(s_root, "later", 9, 2);
        Files.SetAttr(closed, SetAttrMask.Mode, 0x1ff);
        Files.AsLimited();
        Assert.Equal(Errno.Ok, Files.Read(secret, 0, 9).Status);
        Assert.Equal(Errno.EACCES, Files.Read(SnapshotWire.HandleOf(snapshot.Generation, secret.Inode), 0, 9).Status);
        Assert.Equal(Errno.ESTALE, Files.Read(SnapshotWire.HandleOf(snapshot.Generation, later.Inode), 0, 9).Status);
        Assert.Equal(Errno.EPERM, _drive.Request("b").Status);
        Assert.Equal(Errno.EPERM, _drive.RequestRestore(snapshot).Status);
    }

    [Theory]
    [InlineData("a", Errno.EEXIST)]
    [InlineData("", Errno.EINVAL)]
    [InlineData("..", Errno.EINVAL)]
    [InlineData("a/b", Errno.EINVAL)]
    [InlineData("a\u001b", Errno.EINVAL)]
    [InlineData("auto-1", Errno.EINVAL)]
    [InlineData("vor dem Ändern", Errno.Ok)]
    internal void Names_are_checked(string name, Errno expected)
    {
        _drive.Take("a");
        Assert.Equal(expected, _drive.Request(name).Status);
    }

    [Fact]
    public void A_snapshot_waits_for_the_changes_of_a_holder_which_then_continues_at_once()
    {
        Files.Delegate();
        Files.Client = 1;
        Assert.Equal(Errno.Ok, _drive.Request("a").Status);
        Assert.Equal(Errno.EBUSY, _drive.Request("b").Status);
        Files.Client = 0;
        Files.NewFile(s_root, "queued");
        Files.Return();
        // The snapshot would lack what it queues next, but have what other mounts do after that.
        Assert.Equal(Errno.EAGAIN, Files.Delegate().Status);
        Files.DoBackgroundWork();
        Assert.Equal(Errno.Ok, Files.Delegate().Status);

        Files.Client = 1;
        Assert.Equal(SnapshotFlags.None, _drive.List().Snapshots[0].Flags);
        _drive.Find(SnapshotWire.Directory, "a/queued");
    }

    [Fact]
    public void A_dead_holder_delays_a_snapshot_for_five_seconds()
    {
        Files.Delegate();
        Files.Client = 1;
        _drive.Request("a");
        Files.NextTime += 4 * SnapshotDrive.Second;
        Files.DoBackgroundWork();
        Assert.Equal(SnapshotFlags.Pending, _drive.List().Snapshots[0].Flags);
        _drive.Jump(SnapshotDrive.Second);
        Assert.Equal(SnapshotFlags.MissesMount, _drive.List().Snapshots[0].Flags);
    }

    [Fact]
    public void The_reserve_of_snapshots_does_not_count_as_used()
    {
        long Used()
        {
            var statfs = new WireReader(Files.Call(FileOp.Statfs, (ref WireWriter w) => w.Handle(s_root)).Body);
            statfs.U64();
            return statfs.I64() - statfs.I64();
        }
        long before = Used();
        _drive.Take("a");
        // The list of snapshots takes one block.
        Assert.Equal(before + 1, Used());
    }

    [Fact]
    public void Each_entry_of_the_directory_has_the_date_of_its_snapshot()
    {
        _drive.Take("a");
        _drive.Jump(SnapshotDrive.Hour);
        _drive.Take("b");
        Assert.Equal(_drive.List().Snapshots.Select(snapshot => snapshot.TimeNanos),
            Files.ListAll(SnapshotWire.Directory).Skip(2).Select(entry => entry.Attributes.MtimeNanos));
    }

    [Fact]
    public void A_full_drive_refuses_changes_keeps_the_snapshot_and_can_be_emptied()
    {
        FileHandle[] files = [.. Enumerable.Range(0, 3000).Select(i => Files.NewFile(s_root, $"f{i}"))];
        FileHandle large = _drive.Put(s_root, "large", 12 << 20, 1), open = _drive.Put(s_root, "open", 5 << 20, 1);
        List<string> before = _drive.Describe(s_root);
        FileHandle snapshot = _drive.Take("a");
        Files.Unlink(s_root, "open", open);
        Assert.Equal(Errno.ENOSPC, _drive.Fill(Files.NewFile(s_root, "junk"), 32 << 20, 2));
        Assert.Equal(Errno.ENOSPC, _drive.Fill(large, 12 << 20, 2));
        Assert.Contains(files, file => Files.SetAttr(file, SetAttrMask.Mode).Status == Errno.ENOSPC);
        Assert.Equal(Errno.ENOSPC, Files.Unlink(s_root, "large").Status);
        Assert.Equal(Errno.ENOSPC, _drive.Request("b").Status);

        Assert.Equal(Errno.Ok, Files.ReclaimOrphans().Status);
        Files.FinishBackgroundWork();
        Assert.Equal(before, _drive.Describe(snapshot));
        Assert.Equal(Errno.Ok, Files.Unlink(s_root, "junk").Status);
        Assert.Equal(Errno.Ok, Files.Unlink(s_root, "large").Status);
    }

    [Fact]
    public void Earlier_versions_have_no_snapshots()
    {
        Files.Version = 7;
        Assert.Equal(Errno.ENOSYS, _drive.Request("a").Status);
        Assert.Equal(Errno.ESTALE, Files.GetAttr(SnapshotWire.Directory).Status);
    }
}
