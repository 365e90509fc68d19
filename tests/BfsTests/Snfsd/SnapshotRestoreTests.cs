using BfsDrive.Protocol;

namespace BfsTests.Snfsd;

public sealed class SnapshotRestoreTests : IDisposable
{
    private static readonly FileHandle s_root = FileHandle.Root;

    private readonly SnapshotDrive _drive = new(64 << 20);
    private readonly FileHandle _folder;
    private readonly FileHandle _large;
    private readonly FileHandle _snapshot;
    private readonly List<string> _before;

    public SnapshotRestoreTests()
    {
        _folder = Files.NewDirectory(Files.NewDirectory(s_root, "a", 0x1c8), "b");
        _large = _drive.Put(_folder, "large", 6 << 20, 1);
        Files.Allocate(_large, 8192, 65536, AllocateChange.Free);
        FileHandle linked = _drive.Put(_folder, "linked", 9000, 2, 0xded);
        Files.SetAttr(linked, SetAttrMask.Uid | SetAttrMask.Gid, uid: 7, gid: 8);
        Files.SetAttr(linked, SetAttrMask.Mode, 0xded);
        Files.SetExtended(linked, "user.colour", [1, 2]);
        Files.Link(linked, s_root, "link");
        Files.SetExtended(_folder, "system.posix_acl_default", TestVolume.Acl((2, 5, 7), 0));
        Files.Symlink(s_root, "symbolic", "a/b");
        Files.SetAttr(_drive.Find(s_root, "symbolic"), SetAttrMask.Mode, 0x1c0);
        Files.Mknod(s_root, "device", ModeBits.CharDevice | 0x180, 0x103);
        Protect(_drive.Put(s_root, "immutable", 10, 3), AttributeFlags.IsImmutable);
        _before = _drive.Describe(s_root);
        _snapshot = _drive.Take("good");
    }

    private TestVolume Files => _drive.Files;

    public void Dispose() => _drive.Dispose();

    private void Protect(FileHandle file, AttributeFlags flags) => Files.Call(FileOp.Protect, (ref WireWriter w) =>
    {
        w.Handle(file);
        w.U32((uint)flags);
    });

    private void RemoveAll(FileHandle directory)
    {
        foreach (Entry entry in Files.ListAll(directory).Skip(2))
        {
            Protect(entry.Attributes.Handle, AttributeFlags.None);
            if (Files.Unlink(directory, entry.Name).Status == Errno.EISDIR)
            {
                RemoveAll(entry.Attributes.Handle);
                Files.Rmdir(directory, entry.Name);
            }
        }
    }

    [Fact]
    public void A_restore_brings_back_the_whole_tree_and_its_undo_snapshot_reverses_it()
    {
        RemoveAll(s_root);
        FileHandle deep = Enumerable.Range(0, 700).Aggregate(s_root, (at, _) => Files.NewDirectory(at, "x"));
        Protect(_drive.Put(deep, "ransom", 10, 9), AttributeFlags.IsImmutable);
        Protect(deep, AttributeFlags.IsImmutable);
        _drive.Put(s_root, "a", 10, 9);
        Files.NewFile(Files.NewDirectory(s_root, "link"), "inside");
        List<string> damaged = _drive.Describe(s_root);

        RestoreStatus status = _drive.Restore(_snapshot);
        Assert.Equal((RestorePhase.Ended, Errno.Ok, 8), (status.Phase, status.Error, status.Files));
        Assert.Equal(_before, _drive.Describe(s_root));
        Assert.Equal(_drive.Find(s_root, "link"), _drive.Find(s_root, "a/b/linked"));

        Assert.Equal(Errno.Ok, _drive.Restore(SnapshotWire.HandleOf(status.Undo, 1)).Error);
        Assert.Equal(damaged, _drive.Describe(s_root));
    }

    [Fact]
    public void Only_the_blocks_that_differ_are_written()
    {
        Files.Write(_large, 5 << 20, [9]);
        Files.Write(_large, 16_384, [9]);
        Files.Write(_large, 1L << 40, [9]);
        Assert.Equal(4096, _drive.Restore(_snapshot).Bytes);
        Assert.Equal(_before, _drive.Describe(s_root));
        Assert.Equal(_large, _drive.Find(s_root, "a/b/large"));
    }

    [Fact]
    public void A_path_comes_back_with_its_ancestors_and_nothing_else()
    {
        RemoveAll(s_root);
        Files.NewFile(s_root, "newer");
        Assert.Equal(Errno.Ok, _drive.Restore(_snapshot, "a/b/large").Error);
        List<string> after = _drive.Describe(s_root);
        Assert.Equal(["/a", "/a/b", "/a/b/large", "/newer"], after.Select(line => line.Split(' ')[0]).Order());
        Assert.Contains(_before.Single(line => line.StartsWith("/a/b/large", StringComparison.Ordinal)), after);
        Assert.Equal(ModeBits.Directory | 0x1c8, Files.Lookup(s_root, "a").Attributes().Mode);

        Assert.Equal(Errno.Ok, _drive.Restore(_snapshot, "a").Error);
        Assert.Equal(5, _drive.Describe(s_root).Count);
    }

    [Fact]
    public void A_name_outside_the_path_keeps_its_content()
    {
        Files.Write(_large, 0, [9]);
        // As "cp -al" saves the present state.
        Files.Link(_large, s_root, "saved");
        Assert.Equal(Errno.Ok, _drive.Restore(_snapshot, "a").Error);
        Assert.Equal([9], Files.Read(_drive.Find(s_root, "saved"), 0, 1).Body);
        Assert.Equal([1], Files.Read(_drive.Find(s_root, "a/b/large"), 0, 1).Body);
        // An unchanged file is not copied, and keeps its links.
        Assert.Equal(_drive.Find(s_root, "link"), _drive.Find(s_root, "a/b/linked"));
    }

    /// <summary>Replicas withhold a reply only if it shares a part with an unacknowledged invalidation.</summary>
    [Fact]
    public void The_sync_after_a_restore_depends_on_each_of_its_steps()
    {
        Files.Call(FileOp.Fsync, (ref WireWriter w) => w.Handle(SnapshotWire.Directory));
        uint part = Assert.Single(Files.Parts.Touched.ToArray()) >> 1;
        Files.SetAttr(_large, SetAttrMask.Size, size: 0);
        _drive.RequestRestore(_snapshot, "a/b/large");
        _drive.WorkUntil(() => _drive.Plan.HasBegun);
        for (int step = 0; step < 3; step++)
        {
            Files.DoBackgroundWork();
            Assert.True(Files.Parts.AnyChanged);
            Assert.Contains(Files.Parts.Touched.ToArray(), touched => touched >> 1 == part);
        }
    }

    [Theory]
    [InlineData("missing", Errno.ENOENT)]
    [InlineData("link/x", Errno.ENOTDIR)]
    [InlineData("a/../link", Errno.EINVAL)]
    [InlineData("a//b", Errno.EINVAL)]
    internal void A_wrong_path_takes_no_snapshot(string path, Errno expected)
    {
        Assert.Equal(expected, _drive.RequestRestore(_snapshot, path).Status);
        Assert.Equal(["good"], _drive.Names());
    }

    [Fact]
    public void Version_8_stops_on_a_full_drive_and_goes_on_when_there_is_room()
    {
        Files.Version = 8;
        Files.Unlink(_folder, "large");
        _drive.Fill(Files.NewFile(s_root, "junk"), 64 << 20, 9);
        Files.SetAttr(_drive.Find(s_root, "junk"), SetAttrMask.Size, size: 46 << 20);
        Files.FinishBackgroundWork();
        RestoreStatus failed = _drive.Restore(_snapshot);
        Assert.Equal(Errno.ENOSPC, failed.Error);
        _drive.Delete(SnapshotWire.HandleOf(failed.Undo, 1));
        Assert.Equal(Errno.Ok, _drive.Restore(_snapshot).Error);
        Assert.Equal(_before, _drive.Describe(s_root));
    }

    [Fact]
    public void A_restore_of_version_8_ends_under_version_9()
    {
        RemoveAll(s_root);
        Files.Version = 8;
        _drive.RequestRestore(_snapshot);
        Files.DoBackgroundWork();
        Assert.Equal(RestorePhase.Running, _drive.List().Restore.Phase);
        Files.Version = 9;
        Files.FinishBackgroundWork();
        Assert.Equal(_before, _drive.Describe(s_root));
        Assert.Equal(2, _drive.Names().Length);
    }

    [Fact]
    public void A_restore_recalls_a_delegation_before_it_changes_anything()
    {
        Files.Unlink(s_root, "link");
        _drive.RequestRestore(_snapshot);
        Files.Delegate();
        Files.DoBackgroundWork();
        Assert.Equal(Errno.ENOENT, Files.Lookup(s_root, "link").Status);
        Assert.NotEqual(0, Files.Service.Volume.Super.RecalledNanos);
        Files.Return();
        Files.FinishBackgroundWork();
        Assert.Equal(_before, _drive.Describe(s_root));
    }

    [Fact]
    public void A_directory_that_is_moved_away_leads_a_restore_to_no_other_files()
    {
        FileHandle extra = Files.NewDirectory(_folder, "extra"), inner = Files.NewDirectory(extra, "inner");
        Enumerable.Range(0, 500).ToList().ForEach(i => Files.NewFile(inner, $"f{i}"));
        _drive.RequestRestore(_snapshot, "a");
        _drive.WorkUntil(() => Files.ListAll(inner).Count < 500);
        Assert.Equal(Errno.Ok, Files.Rename(extra, "inner", s_root, "saved").Status);
        Files.NewFile(extra, "more");
        Files.FinishBackgroundWork();
        Assert.Equal(_before, _drive.Describe(s_root).Where(l => !l.StartsWith("/saved", StringComparison.Ordinal)));
        Assert.InRange(Files.ListAll(inner).Count, 300, 499);
    }

    [Fact]
    public void A_restore_can_be_cancelled_and_ends_when_its_source_is_deleted()
    {
        _drive.RequestRestore(_snapshot);
        Assert.Equal(Errno.EBUSY, _drive.RequestRestore(_snapshot).Status);
        Assert.Equal(Errno.EINTR, _drive.Restore(default).Error);
        _drive.RequestRestore(_snapshot);
        _drive.Delete(_snapshot);
        Assert.Equal(Errno.ESTALE, _drive.List().Restore.Error);
    }
}
