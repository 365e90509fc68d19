using BfsClient.Mount.Async;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using BfsSim;
using BfsSim.Nodes;
using BfsTests.Snfsd;

namespace BfsTests.Fuse;

/// <summary>Predicted results equal the real ones, and no mount sees less than was acknowledged.</summary>
public sealed class PredictionTests : IDisposable
{
    /// <summary>u::rwx u:1000:rwx g::r-x m::r-x o::---</summary>
    private static readonly byte[] s_accessList = Convert.FromHexString(
        "02000000" + "01000700FFFFFFFF" + "02000700E8030000" + "04000500FFFFFFFF"
            + "10000500FFFFFFFF" + "20000000FFFFFFFF");

    private readonly TestDrive _drive = TestDrive.Started(stepNanos: 50_000_000);
    private readonly List<Conflict> _lost = [];
    private readonly EncodedMount _mount;

    public PredictionTests()
    {
        _mount = new EncodedMount(_drive, delegates: true);
        EventPump.Drain(_mount.Stack.Conflicts, _lost.Add);
    }

    public void Dispose() => _drive.Dispose();

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    [InlineData(4)]
    [InlineData(5, true)]
    [InlineData(6, true)]
    [InlineData(7, true, true)]
    public void Results_are_as_predicted_and_others_see_all_that_was_acknowledged(ulong seed,
        bool hasRareOperations = false, bool isShared = false)
    {
        // Too little space for partial delegations.
        _drive.SpaceLimit = isShared ? null : 60 << 20;
        var random = new SimRandom(seed);
        int operations = TestSize.Of(20_000, longRun: 60_000);
        SimOptions options =
            SimOptions.Draw(random.Fork()) with { Operations = operations, ReadsPerMille = 400, Keys = 6 };
        var mine = new FileWorkload(options, random.Fork());
        var others = new FileWorkload(options, random.Fork());
        List<FileHandle> handles = [FileHandle.Root];
        while (mine.Remaining > 0)
        {
            if (isShared && mine.Remaining % 1000 == 0)
            {
                // The other mount counts as present, so delegations are partial.
                AsAnother([.. new Credentials(0, 0, []).Encode(FileOp.KeepOpen), 0, 0]);
            }
            if (hasRareOperations && random.PerMille(20))
            {
                DoRareOperation(random, handles);
            }
            byte[] operation = ClientCacheTests.SameCaller(mine.Next().Operation);
            bool readOnly = _drive.IsReadOnly(operation);
            bool asksForSpace = (FileOp)BitConverter.ToUInt16(operation) == FileOp.Statfs;
            if (asksForSpace)
            {
                // It does not wait for changes.
                RunLater();
            }
            byte[] result = _mount.Execute(operation);
            // Beside another mount, free space may be a second old.
            if (readOnly && !(isShared && asksForSpace))
            {
                // What was changed since the last one is at the replicas now, and nothing else.
                RunLater();
                byte[] expected = _drive.Own.Execute(operation);
                // How many inodes are free may be what it was a second ago.
                int unsure = asksForSpace && expected.Length > sizeof(int) ? sizeof(ulong) : 0;
                Assert.Equal(expected.Length, result.Length);
                Assert.Equal(expected[..^unsure], result[..^unsure]);
            }
            mine.Completed(operation, result);
            if (result.Length > sizeof(int)
                && (FileOp)BitConverter.ToUInt16(operation) is FileOp.Lookup or FileOp.Mkdir)
            {
                handles.Add(new WireReader(result.AsSpan(sizeof(int))).Handle());
            }
            if (random.PerMille(2))
            {
                operation = ClientCacheTests.SameCaller(others.Next().Operation);
                others.Completed(operation, AsAnother(operation));
            }
        }
        Assert.Equal((0, 0), (_mount.Mispredicted, _lost.Count));
        Assert.InRange(_mount.Predicted, (isShared ? 100 : 500) * operations / 60_000, operations);
    }

    /// <summary>Editors and compilers rewrite files that existed before the drive was mounted.</summary>
    [Theory]
    [InlineData(0)]
    [InlineData(1000)]
    public void A_mount_that_creates_no_files_need_not_wait_either(uint user)
    {
        FileHandle file = _drive.Other.HandleFrom(Ops.Create(FileHandle.Root, "a", 0x180));
        _drive.Other.Execute(Ops.SetAttr(file, SetAttrMask.Uid, uid: user));
        for (int i = 0; i < 50; i++)
        {
            _mount.Execute(Ops.SetAttr(file, SetAttrMask.Size, uid: user).By(user));
            RunLater();
        }
        Assert.InRange(_mount.Predicted, 35, 50);
        Assert.Equal(0, _mount.Mispredicted);
    }

    /// <summary>.NET asks for it with each file that it opens for writing.</summary>
    [Fact]
    public void Free_space_is_asked_for_seldom_while_nobody_else_can_change_it()
    {
        FileHandle directory = new WireReader(MakeDirectory(FileHandle.Root, 0).AsSpan(sizeof(int))).Handle();
        int asked = 0;
        for (int i = 0; i < 50; i++)
        {
            MakeDirectory(directory, i);
            RunLater();
            _drive.Own.Executing = () => asked++;
            _mount.Execute(Ops.On(FileOp.Statfs, directory));
            _drive.Own.Executing = null;
        }
        Assert.InRange(asked, 2, 20);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Statfs_works_on_a_file_whose_creation_is_still_queued(bool hasQuota)
    {
        FileHandle directory = new WireReader(MakeDirectory(FileHandle.Root, 0).AsSpan(sizeof(int))).Handle();
        if (hasQuota)
        {
            byte[] setQuota = Ops.SetQuota(directory, QuotaKind.Directory, 0, bytes: 1 << 30, files: 0);
            Assert.Equal(Errno.Ok, Ops.StatusOf(_mount.Execute(setQuota)));
            _drive.DoChores();
            directory = new WireReader(MakeDirectory(directory, 0).AsSpan(sizeof(int))).Handle();
        }
        for (int i = 0; i < 70; i++)
        {
            FileHandle created = new WireReader(MakeDirectory(directory, i).AsSpan(sizeof(int))).Handle();
            byte[] result = _mount.Execute(Ops.On(FileOp.Statfs, created));
            Assert.Equal(Errno.Ok, (Errno)BitConverter.ToInt32(result));
            RunLater();
        }
        Assert.InRange(_mount.Predicted, 10, 70);
    }

    private byte[] MakeDirectory(FileHandle parent, int name) =>
        _mount.Execute(Ops.Mkdir(parent, $"{(char)('0' + name)}", 0x1c0));

    /// <summary>
    /// What changes the rules for operations that come later: who may do what, and what is inherited.
    /// </summary>
    private void DoRareOperation(SimRandom random, List<FileHandle> handles)
    {
        FileHandle file = handles[random.Below(handles.Count)], other = handles[random.Below(handles.Count)];
        FileOp op = random.Choose(FileOp.SetExtended, FileOp.SetExtended, FileOp.Protect, FileOp.Copy,
            FileOp.CreateUnnamed);
        int choice = random.Below(4);
        byte[] result = _mount.Execute(TestVolume.Operation(op, (ref WireWriter w) =>
        {
            w.Handle(file);
            switch (op)
            {
                case FileOp.SetExtended:
                    w.Name(choice % 2 == 0 ? "system.posix_acl_access"u8 : "system.posix_acl_default"u8);
                    w.U8((byte)(choice < 2 ? ExtendedChange.Set : ExtendedChange.Remove));
                    w.Bytes(choice < 2 ? s_accessList : []);
                    break;
                case FileOp.Protect:
                    // Mostly none, so that not all ends up protected.
                    w.U32(choice == 0 ? 8u << random.Below(2) : 0);
                    break;
                case FileOp.Copy:
                    w.U64((ulong)random.Below(10_000));
                    w.Handle(other);
                    w.U64((ulong)random.Below(10_000));
                    w.U32((uint)random.Below(20_000));
                    break;
                default:
                    w.U32(0x1a4);
                    break;
            }
        }));
        if (op == FileOp.CreateUnnamed && result.Length > sizeof(int))
        {
            FileHandle unnamed = new WireReader(result.AsSpan(sizeof(int))).Handle();
            if (choice > 0)
            {
                _mount.Execute(Ops.Link(unnamed, file, $"{(char)('a' + random.Below(6))}"));
            }
            _mount.Execute(Ops.On(FileOp.ReleaseOrphan, unnamed));
        }
    }

    /// <summary>Another mount asks for the drive first, as <see cref="RecallingInvoker"/> does.</summary>
    private byte[] AsAnother(byte[] operation)
    {
        byte[] result;
        while (BitConverter.ToInt32(result = _drive.Other.Execute(operation)) == (int)Errno.EDELEGATED)
        {
            _drive.Other.Execute(new Credentials(0, 0, []).Encode(FileOp.Recall));
        }
        return result;
    }

    /// <summary>Time passes: what was to be done later is due, and changes go to the replicas.</summary>
    private void RunLater() => _drive.Timers.Run(early: TimeSpan.FromMilliseconds(20));
}
