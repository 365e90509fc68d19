using BfsClient.Mount.Async;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsCore;
using BfsCore.FileProtocol;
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

    private readonly LeasingService _service = new() { StepNanos = 50_000_000 };
    private readonly byte[] _body = new byte[Limits.MaxResultBytes];
    private readonly ManualTimers _timers;
    private readonly List<LostMutation?> _lost = [];
    private readonly DriveInBytes _invoker;

    public PredictionTests()
    {
        _timers = new ManualTimers(() => _service.TimeNanos);
        _invoker = new DriveInBytes(_service, timers: _timers);
        EventPump.Drain(_invoker.Stack.Mutator.Mispredictions, _lost.Add);
    }

    public void Dispose() => _service.Dispose();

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
        _service.SpaceLimit = isShared ? null : 60 << 20;
        var random = new SimRandom(seed);
        SimOptions options = SimOptions.Draw(random.Fork()) with { Operations = 60_000, ReadsPerMille = 400, Keys = 6 };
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
            bool readOnly = _service.IsReadOnly(operation);
            bool asksForSpace = (FileOp)BitConverter.ToUInt16(operation) == FileOp.Statfs;
            if (asksForSpace)
            {
                // It does not wait for changes.
                RunLater();
            }
            byte[] result = Invoke(operation, readOnly);
            // Beside another mount, free space may be a second old.
            if (readOnly && !(isShared && asksForSpace))
            {
                // What was changed since the last one is at the replicas now, and nothing else.
                RunLater();
                byte[] expected = _service.Execute(operation, own: true);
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
        Assert.Equal((0, 0), (_invoker.Mispredicted, _lost.Count));
        Assert.InRange(_invoker.Predicted, isShared ? 100 : 500, 60_000);
    }

    /// <summary>Editors and compilers rewrite files that existed before the drive was mounted.</summary>
    [Theory]
    [InlineData(0)]
    [InlineData(1000)]
    public void A_mount_that_creates_no_files_need_not_wait_either(uint user)
    {
        FileHandle file = new WireReader(_service.Execute(TestVolume.Operation(FileOp.Create, (ref WireWriter w) =>
        {
            w.Handle(FileHandle.Root);
            w.Name("a"u8);
            w.U32(0x180);
            w.U8(0);
        }), own: false).AsSpan(sizeof(int) + 1)).Handle();
        _service.Execute(Change(file, SetAttrMask.Uid, uid: user, by: 0), own: false);
        for (int i = 0; i < 50; i++)
        {
            Invoke(Change(file, SetAttrMask.Size, user, by: user), readOnly: false);
            RunLater();
        }
        Assert.InRange(_invoker.Predicted, 35, 50);
        Assert.Equal(0, _invoker.Mispredicted);
    }

    private static byte[] Change(FileHandle file, SetAttrMask what, uint uid, uint by) =>
        TestVolume.Operation(FileOp.SetAttr, (ref WireWriter w) =>
        {
            w.Handle(file);
            w.U32((uint)what);
            w.U32(0);
            w.U32(uid);
            w.Reserve(28).Clear();
        }, by);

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
            _service.Executing = () => asked++;
            Invoke(TestVolume.Operation(FileOp.Statfs, (ref WireWriter w) => w.Handle(directory)), readOnly: true);
            _service.Executing = null;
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
            Assert.Equal(new byte[sizeof(int)], Invoke(TestVolume.Operation(FileOp.SetQuota, (ref WireWriter w) =>
            {
                w.Handle(directory);
                w.U8((byte)QuotaKind.Directory);
                w.U32(0);
                w.U64(1 << 30);
                w.U64(0);
            }), readOnly: false)[..sizeof(int)]);
            _service.DoChores();
            directory = new WireReader(MakeDirectory(directory, 0).AsSpan(sizeof(int))).Handle();
        }
        for (int i = 0; i < 70; i++)
        {
            FileHandle created = new WireReader(MakeDirectory(directory, i).AsSpan(sizeof(int))).Handle();
            byte[] result = Invoke(TestVolume.Operation(FileOp.Statfs, (ref WireWriter w) => w.Handle(created)),
                readOnly: true);
            Assert.Equal(Errno.Ok, (Errno)BitConverter.ToInt32(result));
            RunLater();
        }
        Assert.InRange(_invoker.Predicted, 10, 70);
    }

    private byte[] MakeDirectory(FileHandle parent, int name) =>
        Invoke(TestVolume.Operation(FileOp.Mkdir, (ref WireWriter w) =>
        {
            w.Handle(parent);
            w.Name([(byte)('0' + name)]);
            w.U32(0x1c0);
        }), readOnly: false);

    /// <summary>
    /// What changes the rules for operations that come later: who may do what, and what is inherited.
    /// </summary>
    private void DoRareOperation(SimRandom random, List<FileHandle> handles)
    {
        FileHandle file = handles[random.Below(handles.Count)], other = handles[random.Below(handles.Count)];
        FileOp op = random.Choose(FileOp.SetExtended, FileOp.SetExtended, FileOp.Protect, FileOp.Copy,
            FileOp.CreateUnnamed);
        int choice = random.Below(4);
        byte[] result = Invoke(TestVolume.Operation(op, (ref WireWriter w) =>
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
        }), readOnly: false);
        if (op == FileOp.CreateUnnamed && result.Length > sizeof(int))
        {
            FileHandle unnamed = new WireReader(result.AsSpan(sizeof(int))).Handle();
            if (choice > 0)
            {
                Invoke(TestVolume.Operation(FileOp.Link, (ref WireWriter w) =>
                {
                    w.Handle(unnamed);
                    w.Handle(file);
                    w.Name([(byte)('a' + random.Below(6))]);
                }), readOnly: false);
            }
            Invoke(TestVolume.Operation(FileOp.ReleaseOrphan, (ref WireWriter w) => w.Handle(unnamed)),
                readOnly: false);
        }
    }

    /// <summary>Another mount asks for the drive first, as <see cref="RecallingInvoker"/> does.</summary>
    private byte[] AsAnother(byte[] operation)
    {
        byte[] result;
        while (BitConverter.ToInt32(result = _service.Execute(operation, own: false)) == (int)Errno.EDELEGATED)
        {
            _service.Execute(new Credentials(0, 0, []).Encode(FileOp.Recall), own: false);
        }
        return result;
    }

    /// <summary>Time passes: what was to be done later is due, and changes go to the replicas.</summary>
    private void RunLater() => _timers.Run(early: TimeSpan.FromMilliseconds(20));

    private byte[] Invoke(byte[] operation, bool readOnly)
    {
        ValueTask<InvokeResult> pending = _invoker.InvokeAsync(operation, readOnly, _body);
        Assert.True(pending.IsCompleted);
        InvokeResult result = pending.Result;
        return [.. BitConverter.GetBytes((int)result.Status), .. _body.AsSpan(0, result.BodyBytes)];
    }
}
