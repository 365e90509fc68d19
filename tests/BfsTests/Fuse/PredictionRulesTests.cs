using BfsClient.Mount.Async;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsCore;
using BfsDrive.Protocol;
using BfsSim;
using BfsTests.Snfsd;
using FileAttributes = BfsDrive.Protocol.FileAttributes;

namespace BfsTests.Fuse;

/// <summary>
/// Predicted results equal the file service's: for users with groups, in sticky and setgid directories, at the sizes
/// where data leaves the inode or needs an indirect block, close to quotas, and whatever is in flight meanwhile.
/// </summary>
public sealed class PredictionRulesTests : IDisposable
{
    private static readonly (uint Uid, uint Gid, uint[] Groups)[] s_users =
        [(0, 0, []), (1000, 100, []), (1001, 100, [2000, 3000]), (1002, 102, [3000])];
    private static readonly ulong[] s_sizes = [0, 1, 100, 415, 416, 417, 1000, 4095, 4096, 4097, 12 * 4096,
        (12 * 4096) + 1, 14 * 4096, 60_000, 256 * 1024, 1_000_000];

    private readonly TestDrive _drive = TestDrive.Started(stepNanos: 50_000);
    private readonly List<Conflict> _lost = [];
    private readonly EncodedMount _mount;
    private readonly List<FileHandle> _directories = [FileHandle.Root];
    private readonly List<FileHandle> _files = [FileHandle.Root];

    // The latest change time that was returned for each inode.
    private readonly Dictionary<FileHandle, long> _told = [];

    public PredictionRulesTests()
    {
        _drive.Skip(TimeSpan.FromHours(1));
        _drive.Own.Execute(Ops.SetAttr(FileHandle.Root, SetAttrMask.Mode, 0x1ff));
        _mount = new EncodedMount(_drive, delegates: true);
        EventPump.Drain(_mount.Stack.Conflicts, _lost.Add);
    }

    public void Dispose() => _drive.Dispose();

    private sealed record Pending(byte[] Operation, byte[] Body, Task<InvokeResult> Result,
        Dictionary<FileHandle, long> ToldBefore);

    private static byte[] Operation(SimRandom random, FileOp op, TestVolume.WriteArguments write)
    {
        (uint uid, uint gid, uint[] groups) = s_users[random.Below(s_users.Length)];
        return TestVolume.Operation(op, write, uid, gid, groups);
    }

    /// <summary>
    /// The seed, how many operations overlap, the least number of predictions in 20 000 operations, and whether there
    /// are quotas.
    /// </summary>
    public static TheoryData<ulong, int, int, bool> Runs => new()
    {
        { 1, 1, 800, false }, { 2, 1, 800, false }, { 3, 1, 800, false },
        { 4, 5, 100, false }, { 5, 5, 100, false }, { 6, 12, 20, false },
        { 7, 1, 500, true }, { 8, 1, 500, true }, { 9, 1, 500, true },
        { 10, 5, 50, true }, { 11, 5, 50, true }, { 12, 12, 10, true },
        { 13, 1, 800, false }, { 14, 5, 100, false },
    };

    [Theory]
    [MemberData(nameof(Runs))]
    public void Results_are_as_predicted_and_no_mount_sees_less_than_was_acknowledged(ulong seed, int together,
        int minPredicted, bool hasLimits) => Run(seed, together, minPredicted, hasLimits, 2000);

    /// <summary>Seed 238 once failed, and keeps its length.</summary>
    [Theory]
    [MemberData(nameof(Runs))]
    [InlineData(238, 1, 300, true)]
    [Trait("Category", "Long")]
    public void Results_stay_as_predicted_in_long_runs(ulong seed, int together, int minPredicted, bool hasLimits) =>
        Run(seed, together, minPredicted, hasLimits, TestSize.Of(seed == 238 ? 20_000 : 8_000, 20_000));

    private void Run(ulong seed, int together, int minPredicted, bool hasLimits, int operations)
    {
        var random = new SimRandom(seed);
        for (int i = 0; i < operations; i += together)
        {
            _drive.Own.IsCutOff = true;
            Pending[] pending = [.. Enumerable.Range(0, 1 + random.Below(together))
                .Select(_ => Begin(Next(random), random))];
            for (int turns = 0; Array.Exists(pending, p => !p.Result.IsCompleted); turns++)
            {
                Assert.InRange(turns, 0, 1000);
                _drive.Own.CompleteInAnyOrder(random);
                Pass(random.Below(8));
            }
            Array.ForEach(pending, Learn);
            _drive.Own.IsCutOff = false;
            if (hasLimits && random.PerMille(3))
            {
                SetLimit(random);
            }
            if (random.PerMille(30))
            {
                _drive.Own.CompleteInAnyOrder(random);
                CompareAll();
            }
        }
        Assert.Equal((0, 0), (_mount.Mispredicted, _lost.Count));
        Assert.InRange(_mount.Predicted, minPredicted * operations / 20_000, 2 * operations);
    }

    private void SetLimit(SimRandom random)
    {
        byte[] limit = TestVolume.Operation(FileOp.SetQuota, (ref WireWriter w) =>
        {
            w.Handle(_directories[random.Below(_directories.Count)]);
            w.U8((byte)random.Below(2));
            w.U32(s_users[random.Between(1, 3)].Uid);
            w.U64(random.Choose(0ul, 100_000ul, 1_000_000ul, 100_000_000ul));
            w.U64(random.Choose(0ul, 5ul, 20ul, 1000ul));
        });
        Task<InvokeResult> set = _mount.InvokeAsync(limit, new byte[Limits.MaxResultBytes]).AsTask();
        for (int turns = 0; !set.IsCompleted; turns++)
        {
            Assert.InRange(turns, 0, 1000);
            _drive.Own.CompleteInAnyOrder(random);
            Pass(1);
        }
        _drive.DoChores();
    }

    private void Pass(int millis) => _drive.Pass(TimeSpan.FromMilliseconds(millis));

    private Pending Begin(byte[] operation, SimRandom random)
    {
        byte[] body = new byte[Limits.MaxResultBytes];
        Pending pending = new(operation, body, _mount.InvokeAsync(operation, body).AsTask(), new(_told));
        if (pending.Result.IsCompleted)
        {
            // Programs know it from now on.
            Learn(pending);
        }
        else if (random.PerMille(300) && _drive.Own.Outstanding > 0)
        {
            _drive.Own.Advance(random);
        }
        return pending;
    }

    /// <summary>The cache agrees with the replicas once they have all mutations.</summary>
    private void CompareAll()
    {
        Pass(10);
        _drive.DoChores();
        foreach (FileHandle handle in _files.Concat(_directories))
        {
            Compare(Ops.GetAttr(handle));
            Compare(Ops.Open(handle));
        }
        foreach (FileHandle handle in _directories)
        {
            Compare(Ops.Readdir(handle));
        }
    }

    private void Compare(byte[] operation)
    {
        byte[] known = _mount.Execute(operation);
        Assert.Equal(_drive.Own.Execute(operation), known);
    }

    private void Learn(Pending pending)
    {
        var op = (FileOp)BitConverter.ToUInt16(pending.Operation);
        InvokeResult result = pending.Result.Result;
        if (result.Status != Errno.Ok)
        {
            return;
        }
        WireReader body = new(pending.Body.AsSpan(0, result.BodyBytes));
        if (op is FileOp.GetAttr or FileOp.Lookup or FileOp.Open)
        {
            FileAttributes attributes = body.Attributes();
            Assert.True(attributes.CtimeNanos >= pending.ToldBefore.GetValueOrDefault(attributes.Handle));
            Tell(attributes);
        }
        else if (!_drive.IsReadOnly(pending.Operation))
        {
            MutationResult changed = MutationResult.Read(op, ref body);
            if (changed.Created.Handle != default)
            {
                List<FileHandle> known = (changed.Created.Mode & ModeBits.TypeMask) == ModeBits.Directory
                    ? _directories : _files;
                known.Remove(changed.Created.Handle);
                known.Add(changed.Created.Handle);
                if (known.Count > 12)
                {
                    _told.Remove(known[1]);
                    known.RemoveAt(1);
                }
            }
            Tell(changed.Created);
            Tell(changed.First);
            Tell(changed.Second);
        }
    }

    private void Tell(in FileAttributes attributes)
    {
        if (_files.Contains(attributes.Handle) || _directories.Contains(attributes.Handle))
        {
            _told[attributes.Handle] = Math.Max(attributes.CtimeNanos, _told.GetValueOrDefault(attributes.Handle));
        }
    }

    private byte[] Next(SimRandom random)
    {
        FileOp op = random.Choose(FileOp.Lookup, FileOp.GetAttr, FileOp.Open, FileOp.Readdir, FileOp.Create,
            FileOp.Create, FileOp.Mkdir, FileOp.Symlink,
            FileOp.Mknod, FileOp.Write, FileOp.Write, FileOp.Write, FileOp.WriteParts, FileOp.SetAttr, FileOp.SetAttr,
                FileOp.Unlink, FileOp.Rmdir, FileOp.Rename,
            FileOp.Link, FileOp.ReleaseOrphan);
        FileHandle directory = random.PerMille(400) ? FileHandle.Root : _directories[random.Below(_directories.Count)];
        FileHandle second = random.PerMille(400) ? directory : _directories[random.Below(_directories.Count)];
        FileHandle file = random.PerMille(150) ? directory : _files[random.Below(_files.Count)];
        return Operation(random, op, (ref WireWriter w) =>
        {
            w.Handle(op is FileOp.GetAttr or FileOp.Open or FileOp.Write or FileOp.WriteParts or FileOp.SetAttr
                or FileOp.Link or FileOp.ReleaseOrphan ? file : directory);
            switch (op)
            {
                case FileOp.Lookup or FileOp.Create or FileOp.Mkdir or FileOp.Symlink or FileOp.Mknod or FileOp.Unlink
                    or FileOp.Rmdir or FileOp.Rename:
                    Name(random, ref w);
                    break;
            }
            switch (op)
            {
                case FileOp.Create:
                    w.U32(Mode(random));
                    w.U8((byte)random.Below(2));
                    break;
                case FileOp.Mkdir:
                    w.U32(random.Choose(0x1ffu, 0x1ffu, 0x3ffu, 0x5ffu, 0x1edu, 0x1f8u));
                    break;
                case FileOp.Symlink:
                    w.Name(new byte[random.Choose(1, 415, 416, 417)]);
                    break;
                case FileOp.Mknod:
                    w.U32(random.Choose(ModeBits.Regular, ModeBits.Fifo, 0u) | Mode(random));
                    w.U32(0);
                    break;
                case FileOp.Unlink or FileOp.Rmdir:
                    Held(random, ref w);
                    break;
                case FileOp.Rename:
                    w.Handle(second);
                    Name(random, ref w);
                    w.U32(random.PerMille(700) ? 0 : (uint)random.Below(3));
                    Held(random, ref w);
                    break;
                case FileOp.Link:
                    w.Handle(second);
                    Name(random, ref w);
                    break;
                case FileOp.Open:
                    w.U32((uint)random.Below(FileLimits.MaxTransferBytes));
                    break;
                case FileOp.Readdir:
                    w.U64(0);
                    w.U32(FileLimits.MaxTransferBytes);
                    break;
                case FileOp.Write:
                    w.U64(random.PerMille(500) ? 0 : Size(random));
                    w.U8((byte)random.Choose(0, 0, 0, 1, 2));
                    random.Fill(w.Reserve((int)Math.Min(Size(random), FileLimits.MaxTransferBytes)));
                    break;
                case FileOp.WriteParts:
                    Parts(random, ref w);
                    break;
                case FileOp.SetAttr:
                    w.U32(random.PerMille(500) ? (uint)SetAttrMask.Size : (uint)random.Below(256));
                    w.U32(Mode(random));
                    w.U32(s_users[random.Below(s_users.Length)].Uid);
                    w.U32(random.Choose(0u, 100u, 102u, 2000u, 3000u));
                    w.U64(Size(random));
                    w.I64(random.Below(1000));
                    w.I64(random.Below(1000));
                    break;
            }
        });
    }

    private static void Name(SimRandom random, ref WireWriter w) => w.Name([(byte)('a' + random.Below(8))]);

    private static uint Mode(SimRandom random) =>
        random.PerMille(50) ? (uint)random.Below(0x1000) : random.Choose(0x1b6u, 0x1a4u, 0x1b0u, 0x1ffu, 0u);

    private static ulong Size(SimRandom random) => s_sizes[random.Below(s_sizes.Length)];

    private void Held(SimRandom random, ref WireWriter w)
    {
        int count = random.Below(4);
        w.U16((ushort)(count == 3 ? 0xFFFF : count));
        for (int i = 0; i < count && count < 3; i++)
        {
            w.Handle(random.PerMille(800)
                ? _files[random.Below(_files.Count)] : _directories[random.Below(_directories.Count)]);
        }
    }

    /// <summary>Mostly one after the other, as a program writes them.</summary>
    private static void Parts(SimRandom random, ref WireWriter w)
    {
        int count = 1 + random.Below(5);
        ulong offset = random.PerMille(700) ? 0 : Size(random);
        w.U8((byte)random.Choose(0, 0, 2));
        w.U8((byte)count);
        int total = 0;
        for (int i = 0; i < count; i++)
        {
            int bytes = random.Choose(1, 200, 416, 4096, 11_000);
            w.U64(offset);
            w.U16((ushort)bytes);
            offset = random.PerMille(800) ? offset + (ulong)bytes : offset / 2;
            total += bytes;
        }
        random.Fill(w.Reserve(total));
    }
}
