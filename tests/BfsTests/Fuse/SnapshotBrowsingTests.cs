using System.Runtime.InteropServices;
using System.Text;
using BfsClient.Mount.Fuse;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.Windows;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using static BfsTests.Fuse.PartialHolders;
using static BfsTests.Fuse.TimedMount;
using FileAttributes = BfsDrive.Protocol.FileAttributes;

namespace BfsTests.Fuse;

/// <summary>.snapshots on a mount that holds the whole drive, and mounts of a snapshot beside it.</summary>
public sealed class SnapshotBrowsingTests : IDisposable
{
    private const string Hidden = ".snapshots";

    private static readonly Caller s_root = LoopMount.Root;

    private readonly TestDrive _drive = new() { CanLosePower = true };
    private readonly TimedMount _mount;
    private readonly FileHandle _directory;
    private readonly FileHandle _file;

    public SnapshotBrowsingTests()
    {
        _mount = new TimedMount(_drive, delegates: true);
        _directory = _mount.Mkdir("d");
        _file = Save("f", "old");
        Assert.False(_drive.Wait(Files.LinkAsync(s_root, _file, _directory, "link"u8)).Failed);
        _mount.WarmUp();
        Assert.True(_mount.Mutator.HoldsDrive);
    }

    private FileOperations Files => _mount.Files;

    public void Dispose() => _drive.Dispose();

    [Fact]
    public void The_name_is_found_in_a_completely_cached_root_and_never_listed()
    {
        string[] names = List(FileHandle.Root);
        Assert.Equal(Errno.ENOENT, _mount.Find(Hidden).Error);
        _drive.TakeSnapshot("a");
        Assert.Equal(SnapshotWire.Directory, _mount.Find(Hidden).Value.Handle);

        int before = _drive[0].Log.Count;
        Assert.Equal(names, List(FileHandle.Root));
        Assert.Equal(before, _drive[0].Log.Count);
    }

    [Fact]
    public void New_and_deleted_snapshots_are_seen_at_once()
    {
        uint first = _drive.TakeSnapshot("a");
        Assert.Equal(["a"], List(SnapshotWire.Directory));
        Assert.Equal(Errno.ENOENT, _mount.Find("b", SnapshotWire.Directory).Error);
        long ctime = _mount.Stat(SnapshotWire.Directory).CtimeNanos;

        uint second = _drive.TakeSnapshot("b");
        Assert.Equal("old", Load(_mount, Resolve(".snapshots/b/d"), "f"));
        Assert.Equal(["a", "b"], List(SnapshotWire.Directory));
        Assert.NotEqual(ctime, _mount.Stat(SnapshotWire.Directory).CtimeNanos);

        _drive.DeleteSnapshot(second);
        Assert.Equal(Errno.ENOENT, _mount.Find("b", SnapshotWire.Directory).Error);
        _drive.DeleteSnapshot(first);
        Assert.Equal(Errno.ENOENT, _mount.Find(Hidden).Error);
    }

    [Fact]
    public void A_holder_sees_the_snapshot_that_another_mount_has_requested()
    {
        TimedMount other = new(_drive, delegates: true);
        Assert.Equal(Errno.ENOENT, _mount.Find(Hidden).Error);
        _drive.Idle(11);
        for (int i = 0; i < 8; i++)
        {
            Save("f", $"new{i}");
        }
        Assert.True(_mount.Files.IsDelegated(_file));
        _drive.TakeSnapshot("a", client: 1);
        Assert.Equal("new7", Load(_mount, Resolve(".snapshots/a/d"), "f"));
        Assert.Equal("new7", Load(other, Resolve(".snapshots/a/d"), "f"));
    }

    [Fact]
    public void Changes_of_the_name_are_not_predicted()
    {
        List(FileHandle.Root);
        uint id = _drive.TakeSnapshot("a");
        Assert.Equal(Errno.EEXIST, _drive.Wait(Files.MkdirAsync(s_root, FileHandle.Root, Bytes(Hidden), 0x1ed)).Error);
        List(FileHandle.Root);
        Assert.NotEqual(Errno.Ok, _drive.Wait(
            Files.RenameAsync(s_root, _directory, "f"u8, FileHandle.Root, Bytes(Hidden), RenameFlags.None)));
        _drive.DeleteSnapshot(id);

        FileHandle real = _mount.Mkdir(Hidden);
        _drive.TakeSnapshot("b");
        Assert.Equal(real, _mount.Find(Hidden).Value.Handle);
        Assert.Contains(Hidden, List(FileHandle.Root));
        TimedMount backup = new(_drive, delegates: true, snapshot: "b");
        Assert.Equal("old", Load(backup, backup.Find("d", backup.Stack.Root).Value.Handle, "f"));

        Assert.Equal(Errno.Ok, _drive.Wait(Files.RmdirAsync(s_root, FileHandle.Root, Bytes(Hidden))));
        Assert.Equal(SnapshotWire.Directory, _mount.Find(Hidden).Value.Handle);
        Assert.Equal(0, _mount.Mutator.Mispredicted);
    }

    [Fact]
    public void Changes_fail_and_locks_succeed_without_a_request()
    {
        _drive.TakeSnapshot("a");
        (FileHandle directory, FileHandle file) = (Resolve(".snapshots/a/d"), Resolve(".snapshots/a/d/f"));
        _drive.Idle(30);
        OpenFile open = _mount.Open(file, OpenMode.Read);
        int before = _drive[0].Log.Count;

        AttributeChange chmod = new(SetAttrMask.Mode, 0, 0, 0, 0, 0, 0);
        Assert.All((Errno[])
        [
            _drive.Wait(Files.OpenAsync(s_root, file, OpenMode.Write)).Error,
            _drive.Wait(Files.OpenAsync(s_root, file, OpenMode.ReadWrite)).Error,
            _drive.Wait(Files.OpenAsync(s_root, file, OpenMode.Truncate)).Error,
            _drive.Wait(Files.AccessAsync(s_root, file, AccessMask.Write)),
            _drive.Wait(Files.SetAttrAsync(s_root, file, chmod)).Error,
            _drive.Wait(Files.SetXattrAsync(s_root, file, "user.a"u8, ExtendedChange.Remove, default)),
            _drive.Wait(Files.CreateAsync(s_root, directory, "new"u8, 0x1a4, OpenMode.Write)).Error,
            _drive.Wait(Files.CreateTmpFileAsync(s_root, directory, 0x1a4, OpenMode.Write)).Error,
            _drive.Wait(Files.MkdirAsync(s_root, SnapshotWire.Directory, "new"u8, 0x1ed)).Error,
            _drive.Wait(Files.RmdirAsync(s_root, SnapshotWire.Directory, "a"u8)),
            _drive.Wait(Files.UnlinkAsync(s_root, directory, "f"u8)),
            _drive.Wait(Files.LinkAsync(s_root, _file, directory, "new"u8)).Error,
            _drive.Wait(Files.RenameAsync(s_root, directory, "f"u8, _directory, "new"u8, RenameFlags.None)),
            _drive.Wait(Files.RenameAsync(s_root, _directory, "f"u8, directory, "new"u8, RenameFlags.None)),
        ], error => Assert.Equal(Errno.EROFS, error));
        Assert.Equal(Errno.EXDEV, _drive.Wait(Files.LinkAsync(s_root, file, _directory, "new"u8)).Error);

        Assert.Equal(Errno.Ok, _mount.Lock(open, LockKind.Shared));
        FileLock exclusive = new(LockKind.Exclusive, OfWhole: true, Owner: 8, First: 0, Last: ulong.MaxValue);
        Assert.Equal(Errno.EAGAIN, _drive.Wait(Files.SetLockAsync(open, exclusive, waits: false, call: null)));
        _drive.Idle(30);
        Files.Release(open);
        Assert.Equal((before, 0), (_drive[0].Log.Count, _mount.Stack.OpenInodes));

        Assert.Equal(Errno.EXDEV,
            _drive.Wait(Files.CopyAsync(_mount.Open(file, OpenMode.Read), 0, _mount.Open(_file), 0, 3, null)).Error);
    }

    [Fact]
    public void Snapshots_differ_in_content_and_inode_numbers_but_links_do_not()
    {
        _drive.TakeSnapshot("a");
        Save("f", "new");
        _drive.TakeSnapshot("b");
        Save("f", "now");
        string[] directories = [".snapshots/a/d", ".snapshots/b/d", "d"];
        Assert.Equal(["old", "new", "now"], directories.Select(path => Load(_mount, Resolve(path), "f")));

        TestKernel kernel = _mount.NewKernel();
        ulong[] numbers = [.. directories.Select(path => Walk(kernel, $"{path}/f").Attr.Inode)];
        Assert.Distinct(
            (ulong[])[.. numbers, 1, Walk(kernel, Hidden).Attr.Inode, Walk(kernel, ".snapshots/a").Attr.Inode]);
        Assert.All(numbers, number => Assert.InRange(number, 1ul, (1ul << 53) - 1));
        Assert.Equal(_file.Inode, numbers[2]);
        Assert.Equal(numbers, directories.Select(path => Walk(kernel, $"{path}/link").Attr.Inode));
        Assert.Equal(numbers, directories.Select(path => ListNumbers(kernel, Walk(kernel, path).NodeId)["f"]));
    }

    [Fact]
    public void An_open_below_the_directory_looks_no_name_up_again()
    {
        _drive.TakeSnapshot("a");
        TestKernel kernel = _mount.NewKernel();
        ulong node = Walk(kernel, ".snapshots/a/d/f").NodeId;
        int before = _drive[0].Log.Count;
        Open(kernel, FuseOpcode.Open, node);
        Open(kernel, FuseOpcode.Open, node);
        Assert.Equal(before + 1, _drive[0].Log.Count);
    }

    [Fact]
    public void Open_files_of_a_deleted_snapshot_give_ESTALE_and_no_empty_listing()
    {
        uint id = _drive.TakeSnapshot("a");
        TestKernel kernel = _mount.NewKernel();
        ulong directory = Walk(kernel, ".snapshots/a/d").NodeId, file = Walk(kernel, ".snapshots/a/d/f").NodeId;
        FuseReadIn listing = new() { FileHandle = Open(kernel, FuseOpcode.OpenDir, directory), Size = 4096 };
        FuseReadIn read = new() { FileHandle = Open(kernel, FuseOpcode.Open, file), Size = 4096 };
        _drive.DeleteSnapshot(id);
        // What is cached stays readable.
        _mount.Stack.Cache.Inodes.InvalidateAll();

        Assert.All((int[])
        [
            kernel.Ask(FuseOpcode.Read, file, TestKernel.Bytes(read)).Error,
            kernel.Ask(FuseOpcode.ReadDirPlus, directory, TestKernel.Bytes(listing)).Error,
            kernel.Ask(FuseOpcode.Lookup, directory, TestKernel.Name("link")).Error,
            kernel.Ask(FuseOpcode.GetAttr, file).Error,
        ], error => Assert.Equal(Errno.ESTALE, (Errno)(-error)));
        _drive.Idle(15);
        int before = _drive[0].Log.Count;
        _drive.Idle(30);
        Assert.Equal((before, 0), (_drive[0].Log.Count, _mount.Log.Count("")));
    }

    [Fact]
    public void A_mounted_snapshot_has_the_live_inode_numbers_and_recalls_nothing()
    {
        _drive.TakeSnapshot("a");
        Save("f", "new");
        Assert.True(_mount.Mutator.HoldsDrive);

        TimedMount backup = new(_drive, delegates: true, snapshot: "a");
        TestKernel kernel = backup.NewKernel();
        Dictionary<string, ulong> top = ListNumbers(kernel, FileHandle.Root.Packed);
        Assert.Equal((1ul, 1ul, _directory.Inode), (top["."], top[".."], top["d"]));
        Assert.Equal(FileHandle.Root.Packed, Walk(kernel, "d/..").NodeId);
        Assert.Equal(_file.Inode, Walk(kernel, "d/f").Attr.Inode);
        Assert.Equal("old", Load(backup, backup.Find("d", backup.Stack.Root).Value.Handle, "f"));
        Assert.Equal(0, kernel.Ask(FuseOpcode.Statfs, FileHandle.Root.Packed).Error);
        Assert.Equal(-(int)Errno.EROFS, kernel.Ask(FuseOpcode.Ioctl, FileHandle.Root.Packed,
            TestKernel.Bytes(new FuseIoctlIn { Command = QuotaCalls.List }), new byte[sizeof(ulong)]).Error);
        backup.Stack.Cache.Inodes.InvalidateAll();
        Assert.Equal(Errno.Ok, _drive.Wait(backup.Files.WriteBackAsync()));
        Assert.True(_mount.Mutator.HoldsDrive);

        // A mount that had made itself known would leave only a partial delegation.
        _drive.Idle(11);
        Array.ForEach(["g", "h", "i", "j"], name => Save(name, "x"));
        Assert.True(_mount.Mutator.HoldsDrive);
    }

    [Fact]
    public void A_mounted_snapshot_is_cached_beside_writers_until_it_is_deleted()
    {
        uint id = _drive.TakeSnapshot("a");
        TimedMount backup = new(_drive, delegates: true, snapshot: "a");
        FileHandle directory = backup.Find("d", backup.Stack.Root).Value.Handle;
        Assert.Equal("old", Load(backup, directory, "f"));
        Save("f", "new");
        Assert.Equal(Errno.Ok, _drive.Wait(Files.SyncFsAsync()));
        int before = _drive[1].Log.Count;
        Assert.Equal("old", Load(backup, directory, "f"));
        Assert.Equal(before, _drive[1].Log.Count);

        _drive.DeleteSnapshot(id);
        TestKernel kernel = backup.NewKernel();
        // The second attempt is the kernel's retry, whose lookup the cache still serves.
        for (int attempt = 0; attempt < 2; attempt++)
        {
            Assert.Equal(-(int)Errno.ESTALE,
                kernel.Ask(FuseOpcode.Access, Walk(kernel, "d").NodeId, TestKernel.Bytes(default(FuseAccessIn))).Error);
        }
        _drive.Idle(1.1);
        Assert.Equal(Errno.ESTALE, backup.Find("f", directory).Error);
    }

    [Fact]
    public void A_mounted_snapshot_survives_a_power_failure()
    {
        _drive.TakeSnapshot("a");
        TimedMount backup = new(_drive, delegates: true, snapshot: "a");
        _drive.LosePower();
        Assert.Equal("old", Load(backup, backup.Find("d", backup.Stack.Root).Value.Handle, "f"));
    }

    [Fact]
    public void The_option_makes_a_mount_read_only_for_good()
    {
        Assert.True(MountOptions.TryParse("snapshot=a=b c,rw", out MountOptions options, out string error), error);
        Assert.Equal(("a=b c", true), (options.Snapshot, options.ReadOnly));
        Assert.True((options with { ReadOnly = false }).ReadOnly);
    }

    private static FuseEntryOut Walk(TestKernel kernel, string path) =>
        path.Split('/').Aggregate(new FuseEntryOut { NodeId = FileHandle.Root.Packed }, (parent, name) =>
            MemoryMarshal.Read<FuseEntryOut>(Ask(kernel, FuseOpcode.Lookup, parent.NodeId, TestKernel.Name(name))));

    private static ulong Open(TestKernel kernel, FuseOpcode opcode, ulong node) => MemoryMarshal.Read<FuseOpenOut>(
        Ask(kernel, opcode, node, TestKernel.Bytes(default(FuseOpenIn)))).FileHandle;

    private static byte[] Ask(TestKernel kernel, FuseOpcode opcode, ulong node, byte[] arguments)
    {
        (int error, byte[] body) = kernel.Ask(opcode, node, arguments);
        Assert.Equal(Errno.Ok, (Errno)(-error));
        return body;
    }

    private static Dictionary<string, ulong> ListNumbers(TestKernel kernel, ulong directory)
    {
        FuseReadIn read = new() { FileHandle = Open(kernel, FuseOpcode.OpenDir, directory), Size = 4096 };
        Span<byte> rest = Ask(kernel, FuseOpcode.ReadDir, directory, TestKernel.Bytes(read));
        Dictionary<string, ulong> numbers = [];
        for (int head = Marshal.SizeOf<FuseDirent>(); !rest.IsEmpty;)
        {
            FuseDirent entry = MemoryMarshal.Read<FuseDirent>(rest);
            numbers.Add(Encoding.UTF8.GetString(rest.Slice(head, (int)entry.NameLength)), entry.Inode);
            rest = rest[FuseConstants.Align8(head + (int)entry.NameLength)..];
        }
        return numbers;
    }

    private FileHandle Resolve(string path) => path.Split('/').Aggregate(FileHandle.Root, (parent, name) =>
    {
        Outcome<FileAttributes> found = _mount.Find(name, parent);
        Assert.Equal(Errno.Ok, found.Error);
        return found.Value.Handle;
    });

    private string[] List(FileHandle directory)
    {
        List<string> names = [];
        Assert.Equal(Errno.Ok, _drive.Wait(DirectoryListing.ReadAsync(Files, s_root, directory,
            (name, in _, _) => names.Add(name))));
        return [.. names.Order(StringComparer.Ordinal)];
    }

    private FileHandle Save(string name, string text)
    {
        Outcome<FileAttributes> found = _mount.Find(name, _directory);
        OpenFile file = found.Failed ? _mount.Create(name, _directory) : _mount.Open(found.Value.Handle);
        Assert.Equal(Errno.Ok, _drive.Wait(Files.WriteAsync(file, 0, Bytes(text), keepSetId: false)));
        Assert.Equal(Errno.Ok, _mount.Flush(file));
        Files.Release(file);
        return file.Handle;
    }
}
