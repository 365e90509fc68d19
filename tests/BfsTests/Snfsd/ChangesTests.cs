using BfsCore;
using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics;
using FileAttributes = BfsDrive.Protocol.FileAttributes;

namespace BfsTests.Snfsd;

/// <summary>
/// Changes: many operations of the client that has the delegation in one, by example. <see cref="ModelTests"/> have
/// them at random.
/// </summary>
public sealed class ChangesTests : IDisposable
{
    private const long Second = 1_000_000_000;
    private static readonly FileHandle Root = FileHandle.Root;
    private readonly TestVolume _volume = new();
    private readonly FileHandle[] _reserved;

    public ChangesTests() => _reserved = TestVolume.Reserved(_volume.Delegate(8));

    public void Dispose()
    {
        Assert.Empty(ConsistencyCheck.Run(_volume.Service));
        _volume.Dispose();
    }

    private static byte[] Create(string name, FileHandle? parent = null, bool exclusive = false, uint uid = 0) =>
        TestVolume.Operation(FileOp.Create, (ref WireWriter w) =>
        {
            w.Handle(parent ?? Root);
            w.Name(TestVolume.Bytes(name));
            w.U32(0x1a4);
            w.U8(exclusive ? (byte)1 : (byte)0);
        }, uid);

    private static byte[] Mkdir(string name) => TestVolume.Operation(FileOp.Mkdir, (ref WireWriter w) =>
    {
        w.Handle(Root);
        w.Name(TestVolume.Bytes(name));
        w.U32(0x1ed);
    });

    private static byte[] Write(FileHandle file, byte[] data) =>
        TestVolume.Operation(FileOp.Write, (ref WireWriter w) =>
    {
        w.Handle(file);
        w.U64(0);
        w.U8(0);
        w.Bytes(data);
    });

    private Reply Alone(byte[] operation, FileHandle made = default, long timeNanos = 0) =>
        _volume.Changes(new Change(timeNanos, made, operation)).Replies[0];

    [Fact]
    public void A_tree_is_made_on_inodes_that_the_client_chose()
    {
        (ulong blocks, Reply[] replies) = _volume.Changes(
            new Change(0, _reserved[2], Mkdir("d")),
            new Change(0, _reserved[0], Create("f", _reserved[2])),
            new Change(0, default, Write(_reserved[0], new byte[10_000])),
            new Change(0, default, Create("f", _reserved[3])),
            new Change(0, default, Create("g", uid: 1000)),
            new Change(0, default, Create("h")));
        Assert.Equal([Errno.Ok, Errno.Ok, Errno.Ok, Errno.ESTALE, Errno.EACCES, Errno.Ok],
            replies.Select(r => r.Status));
        Assert.Equal([192, 193, 96, 0, 0, 193], replies.Select(r => r.Body.Length));
        Assert.Equal((ulong)_volume.Service.Volume.Space.BlocksAvailable, blocks);
        Assert.Equal(_reserved[2], _volume.Lookup(Root, "d").Handle);
        Assert.Equal(_reserved[0], _volume.Lookup(_reserved[2], "f").Handle);
        Assert.Equal(replies[2].Attributes(), _volume.GetAttr(_reserved[0]).Attributes());
        Assert.DoesNotContain(_volume.Lookup(Root, "h").Handle, _reserved);
    }

    [Fact]
    public void A_reserved_inode_can_become_any_type_of_file()
    {
        byte[] link = TestVolume.Operation(FileOp.Symlink, (ref WireWriter w) =>
        {
            w.Handle(Root);
            w.Name("link"u8);
            w.Name("target"u8);
        });
        byte[] device = TestVolume.Operation(FileOp.Mknod, (ref WireWriter w) =>
        {
            w.Handle(Root);
            w.Name("device"u8);
            w.U32(0x2000);
            w.U32(5);
        });
        Assert.Equal(_reserved[0], Alone(link, _reserved[0]).Handle);
        Assert.Equal(_reserved[7], Alone(device, _reserved[7]).Handle);
        Assert.Equal(TestVolume.Bytes("target"), _volume.Readlink(_reserved[0]).Body);
        FileAttributes made = _volume.GetAttr(_reserved[7]).Attributes();
        Assert.Equal((0x2000u, 1u, 5u), (made.Mode, made.Nlink, made.Rdev));
        Assert.Equal(Errno.Ok, _volume.ReclaimOrphans().Status);
        Assert.Equal(Errno.Ok, _volume.GetAttr(_reserved[0]).Status);
        Assert.Equal(Errno.ESTALE, _volume.GetAttr(_reserved[1]).Status);
    }

    [Fact]
    public void A_file_in_a_batch_needs_a_reserved_inode()
    {
        FileHandle file = _volume.NewFile(Root, "file");
        FileHandle directory = _volume.NewDirectory(Root, "directory");
        FileHandle fifo = _volume.Mknod(Root, "fifo", 0x1000).Handle;
        _volume.Remove(FileOp.Rmdir, Root, "directory", directory);
        _volume.Unlink(Root, "fifo", fifo);
        // Only earlier versions let a reserved inode be written.
        _volume.Version = 7;
        _volume.Write(_reserved[0], 0, [1]);
        _volume.Version = 8;
        Alone(Create("used"), _reserved[1]);
        _volume.ReleaseOrphan(_reserved[2]);
        FileHandle other = _reserved[3] with { Generation = _reserved[3].Generation + 1 };
        FileHandle foreign = ReservedByAnother();
        foreach (FileHandle wrong in new[] { file, directory, fifo, _reserved[0], _reserved[1], _reserved[2], other,
            foreign, Root, new(0, 5), new(uint.MaxValue, 0) })
        {
            Assert.Equal((wrong, Errno.ESTALE), (wrong, Alone(Create("new"), wrong).Status));
        }
        Assert.Equal(Errno.ENOENT, _volume.Lookup(Root, "new").Status);
        Assert.Equal(_reserved[3], Alone(Create("new"), _reserved[3]).Attributes(1).Handle);
    }

    private FileHandle ReservedByAnother()
    {
        _volume.Return();
        _volume.Client = 1;
        FileHandle foreign = TestVolume.Reserved(_volume.Delegate(1))[0];
        _volume.Return();
        _volume.Client = 0;
        _volume.Delegate();
        return foreign;
    }

    [Fact]
    public void An_inode_stays_reserved_when_nothing_is_made()
    {
        FileHandle file = _volume.NewFile(Root, "f");
        Reply existing = Alone(Create("f"), _reserved[0]);
        Assert.Equal((Errno.Ok, 1, file), (existing.Status, existing.Body[0], existing.Attributes(1).Handle));
        Assert.Equal(Errno.EEXIST, Alone(Create("f", exclusive: true), _reserved[0]).Status);
        Assert.Equal(Errno.EINVAL, Alone(Write(file, [1]), _reserved[0]).Status);
        Assert.Equal(0ul, _volume.GetAttr(file).Attributes().SizeBytes);
        Assert.Equal(_reserved[0], Alone(Create("g"), _reserved[0]).Attributes(1).Handle);
    }

    [Fact]
    public void A_change_happens_when_the_client_says_but_never_before_the_last_one_or_far_ahead()
    {
        FileHandle file = _volume.NewFile(Root, "f");
        long last = _volume.GetAttr(file).Attributes().CtimeNanos;
        long agreed = _volume.NextTime += 5 * Second;
        (_, Reply[] replies) =
            _volume.Changes(new[] { last + 1, last + 1, agreed + 7, agreed - 7, agreed + Second + 1, agreed + Second }
            .Select(time => new Change(time, default, Write(file, [1]))).ToArray());
        Assert.Equal([last + 1, agreed, agreed + 7, agreed + 8, agreed + 9, agreed + Second],
            replies.Select(r => r.Attributes().CtimeNanos));
        Assert.Equal(agreed + Second + 1, _volume.Write(file, 0, [1]).Attributes().CtimeNanos);
    }

    [Fact]
    public void Reserving_inodes_does_not_alter_the_times_of_changes_in_flight()
    {
        long now = _volume.NextTime;
        _volume.NextTime += Second;
        _volume.Delegate(1);
        Assert.Equal(now, Alone(Create("f"), _reserved[0], now).Attributes(1).CtimeNanos);
    }

    [Fact]
    public void A_batch_refuses_operations_that_are_not_changes()
    {
        foreach (FileOp op in new[] { FileOp.Lookup, FileOp.GetAttr, FileOp.Readlink, FileOp.Read, FileOp.Readdir,
            FileOp.Statfs, FileOp.Access,
            FileOp.Open, FileOp.Changes, FileOp.Return, FileOp.Recall, FileOp.ReclaimOrphans, (FileOp)99 })
        {
            Assert.Equal((op, Errno.ENOSYS), (op, Alone(TestVolume.Operation(op, TestVolume.NoArguments)).Status));
        }
        Assert.Equal(Errno.EINVAL, Alone([]).Status);
        Assert.Equal(Errno.Ok, Alone(Create("new"), _reserved[0]).Status);
        Assert.Equal(Errno.Ok, _volume.Execute(TestVolume.ChangesOperation()).Status);
    }

    [Fact]
    public void A_batch_that_arrives_before_its_turn_is_not_executed()
    {
        byte[] first = InTurn(0, Create("a")), second = InTurn(1, Create("b"));
        Assert.Equal(Errno.EAGAIN, _volume.Execute(second).Status);
        Assert.Equal(Errno.ENOENT, _volume.Lookup(Root, "b").Status);
        Assert.Equal(Errno.Ok, _volume.Execute(first).Status);
        Assert.Equal(Errno.EAGAIN, _volume.Execute(first).Status);
        Assert.Equal(Errno.Ok, _volume.Execute(second).Status);
        // A Changes without a turn takes the next one.
        _volume.Changes(new Change(0, default, Create("c")));
        Assert.Equal(Errno.Ok, _volume.Execute(InTurn(3, Create("d"))).Status);
        _volume.Return();
        Assert.Equal(Errno.EAGAIN, _volume.Execute(InTurn(4, Create("e"))).Status);
        _volume.Delegate();
        Assert.Equal(Errno.Ok, _volume.Execute(InTurn(0, Create("e"))).Status);
    }

    private static byte[] InTurn(ulong before, byte[] operation)
    {
        byte[] changes = TestVolume.ChangesOperation(new Change(0, default, operation));
        BitConverter.TryWriteBytes(changes.AsSpan(changes.Length - operation.Length - 28), before);
        return changes;
    }

    [Fact]
    public void Changes_that_arrive_after_the_delegation_are_executed()
    {
        _volume.Return();
        Assert.Equal(Errno.Ok,
            _volume.Execute(TestVolume.ChangesOperation(new Change(0, _reserved[0], Create("f")))).Status);
        Assert.Equal(Errno.Ok, _volume.Lookup(Root, "f").Status);
    }

    [Fact]
    public void A_malformed_batch_changes_nothing()
    {
        var good = new Change(0, default, Create("f"));
        byte[] right = TestVolume.ChangesOperation(good, good);
        for (int length = right.Length - 1; length > TestVolume.ChangesOperation(good).Length; length--)
        {
            Assert.Equal(Errno.EINVAL, _volume.Execute(right.AsSpan(0, length)).Status);
        }
        foreach (uint wrong in new uint[] { uint.MaxValue, 1u << 31, int.MaxValue, (uint)good.Operation.Length + 1 })
        {
            byte[] damaged = [.. right];
            BitConverter.TryWriteBytes(damaged.AsSpan(right.Length - good.Operation.Length - 4), wrong);
            Assert.Equal(Errno.EINVAL, _volume.Execute(damaged).Status);
        }
        Assert.Equal(Errno.EINVAL,
            _volume.Execute(
            TestVolume.ChangesOperation([.. Enumerable.Repeat(good, FileLimits.MaxChanges + 1)])).Status);
        Assert.Equal(Errno.ENOENT, _volume.Lookup(Root, "f").Status);
        Assert.Equal(Errno.Ok, _volume.Execute(right).Status);
    }

    [Fact]
    public void The_largest_results_fit()
    {
        // Later versions reserve fewer inodes.
        using var volume = new TestVolume(64 << 20, version: 7);
        volume.Delegate();
        byte[] most = TestVolume.Operation(FileOp.Delegate, (ref WireWriter w) => w.U16(FileLimits.MaxReserved));
        Reply reply =
            volume.Execute(
            TestVolume.ChangesOperation([.. Enumerable.Repeat(new Change(0, default, most), FileLimits.MaxChanges)]));
        Assert.Equal((Errno.Ok, 34_176 + 8), (reply.Status, reply.Body.Length));
        Assert.True(reply.Body.Length + 4 <= Limits.MaxResultBytes);
        Assert.Empty(ConsistencyCheck.Run(volume.Service));
    }

    /// <summary>
    /// Operations of every kind with arguments that are often handles of something; the drive stays without
    /// contradictions.
    /// </summary>
    [Fact]
    public void Arbitrary_bytes_as_a_change_never_throw()
    {
        var entropy = new Replication.TestEntropy(31);
        byte[] operation = new byte[120];
        var errors = new HashSet<Errno>();
        for (int i = 0; i < 20_000; i++)
        {
            entropy.Fill(operation);
            operation[0] = (byte)(operation[0] % 28);
            operation.AsSpan(1, 11).Clear();
            uint inode = (uint)(operation[12] % 16);
            BitConverter.TryWriteBytes(operation.AsSpan(12), inode);
            BitConverter.TryWriteBytes(operation.AsSpan(16), operation[16] % 4 == 0 ? 0 : inode - 1u);
            operation[20] = (byte)(1 + (operation[20] % 2));
            operation[21] = 0;
            FileHandle made = operation[118] % 3 == 0 ? default : _reserved[operation[118] % 8];
            Reply reply = Alone(operation[..(20 + (operation[119] % 100))], made, operation[117]);
            errors.Add(reply.Status);
        }
        Assert.Superset(new HashSet<Errno> { Errno.Ok, Errno.EINVAL, Errno.ENOSYS, Errno.ESTALE }, errors);
    }
}
