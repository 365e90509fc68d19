using BfsDrive.Chunks;
using BfsDrive.Protocol;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Storage;
using BfsSim.Services;
using FileAttributes = BfsDrive.Protocol.FileAttributes;

namespace BfsTests.Snfsd;

/// <summary>What the operations on chunks show, and whom they refuse.</summary>
public sealed class ChunkOperationTests : IDisposable
{
    private const int Window = ChunkWire.WindowBytes, Unit = ChunkWire.UnitBytes;
    private static readonly FileHandle Root = FileHandle.Root;

    private readonly SnapshotDrive _drive = new(256 << 20);
    private readonly FileHandle _file;

    public ChunkOperationTests() => _file = Files.NewFile(Root, "f");

    private TestVolume Files => _drive.Files;

    public void Dispose() => _drive.Dispose();

    private ChunkAttachment NewChunk(ulong offset = 0, int bytes = Window) =>
        Files.Reserve().Reservations()[0].At(offset, bytes);

    [Fact]
    public void An_earlier_mount_reads_what_was_written_over_a_chunk_and_gets_EREMOTE_for_the_rest()
    {
        Files.AddChunks(_file, windows: 1, bytes: 50_000);
        Files.Write(_file, Unit - 2, [1, 2, 3, 4]);
        Files.Write(_file, 50_001, [5]);
        Assert.Equal([1, 2, 3, 4], Files.Read(_file, Unit - 2, 4).Body);
        Assert.Equal([0, 5], Files.Read(_file, 50_000, 9).Body);
        Assert.Equal(Errno.EREMOTE, Files.Read(_file, Unit - 3, 5).Status);
        Assert.Equal(Errno.EREMOTE, Files.Read(_file, Unit - 2, 5).Status);
        Assert.Equal(Errno.EREMOTE, Files.Read(_file, 49_999, 9).Status);
        Assert.Equal(Errno.EREMOTE, Files.Copy(_file, 0, Files.NewFile(Root, "g"), 0, 10).Status);
        Assert.Empty(Files.Open(_file, FileLimits.MaxTransferBytes).Content);
    }

    [Fact]
    public void A_file_that_is_truncated_and_extended_has_zeros_where_its_chunk_was()
    {
        ChunkAttachment chunk = NewChunk();
        Files.Attach(_file, chunk);
        Files.SetAttr(_file, SetAttrMask.Size, size: 100);
        Files.SetAttr(_file, SetAttrMask.Size, size: 200);
        Assert.Equal([.. ChunkContent.Of(chunk.Digest, 0, 100), .. new byte[100]],
            ChunkContent.Merge(new WireReader(Files.ReadMasked(_file, 0).Body), 0).Data);
    }

    [Fact]
    public void Attach_needs_the_callers_own_unused_reservation()
    {
        ChunkAttachment chunk = NewChunk();
        Assert.Equal(Errno.EAGAIN, Files.Attach(_file, chunk with { ReservedNanos = 1 }).Status);
        Assert.Equal(Errno.EAGAIN, Files.Attach(_file, chunk with { Slot = 0 }).Status);
        Assert.Equal(Errno.EAGAIN, Files.Attach(_file, chunk with { Slot = uint.MaxValue }).Status);
        Files.Client = 1;
        Assert.Equal(Errno.EAGAIN, Files.Attach(_file, chunk).Status);
        (Files.Client, Files.DataFragments) = (0, 1);
        Assert.Equal(Errno.EAGAIN, Files.Attach(_file, chunk).Status);
        Files.DataFragments = 2;
        Assert.Equal(Errno.Ok, Files.Attach(_file, chunk).Status);
        Assert.Equal(Errno.EAGAIN, Files.Attach(_file, chunk).Status);
        Assert.Equal(Errno.EBUSY, Files.Attach(_file, NewChunk(bytes: Window - 1)).Status);
        Files.DataFragments = 0;
        Assert.Equal(Errno.EOPNOTSUPP, Files.Reserve().Status);
    }

    [Fact]
    public void A_clients_further_reservation_ends_its_oldest()
    {
        ChunkReservation[] all = [.. Enumerable.Range(0, 5)
            .SelectMany(_ => Files.Reserve(ChunkWire.MaxReserved).Reservations())];
        Assert.Equal((long)ReservationRing.Places * ChunkShape.Full(2).DiskBytes,
            Files.Service.Volume.Super.FragmentBytes);
        Assert.Equal(Errno.EAGAIN, Files.Attach(_file, all[^(ReservationRing.Places + 1)].At(0, 1)).Status);
        Assert.Equal(Errno.Ok, Files.Attach(_file, all[^ReservationRing.Places].At(0, 1)).Status);
    }

    [Fact]
    public void Reservations_end_when_their_client_has_made_none_for_two_minutes()
    {
        ChunkReservation[] slots = Files.Reserve(2).Reservations();
        _drive.Wait(100 * SnapshotDrive.Second);
        Assert.Equal(Errno.Ok, Files.Attach(_file, slots[0].At(0, 1)).Status);
        _drive.Wait(SnapshotDrive.Minute);
        Assert.Equal(Errno.EAGAIN, Files.Attach(_file, slots[1].At(0, 1)).Status);
        Assert.Equal(new ChunkShape(2, 1).DiskBytes, Files.Service.Volume.Super.FragmentBytes);
        Files.NextTime += SnapshotDrive.Hour;
        Assert.False(Files.HasBackgroundWork);
    }

    [Fact]
    public void A_freed_slot_rests_for_a_minute()
    {
        Files.AddChunks(_file, windows: 1);
        Files.SetAttr(_file, SetAttrMask.Size, size: 0);
        Assert.Equal(2u, NewChunk().Slot);
        Files.NextTime += SnapshotDrive.Minute;
        Assert.Equal(1u, NewChunk().Slot);
    }

    [Fact]
    public void Only_a_user_who_may_read_a_file_learns_or_clones_its_chunks()
    {
        FileHandle secret = Files.NewFile(Root, "secret", 0x180), open = Files.NewFile(Root, "open", 0x1b6);
        FileHandle unreachable = Files.NewFile(Files.NewDirectory(Root, "closed", 0x1c0), "f", 0x1b6);
        Array.ForEach([secret, unreachable, _file], file => Files.AddChunks(file, windows: 1));
        FileHandle snapshot = _drive.Take("s");
        FileHandle[] refused =
            [secret, unreachable, _drive.Find(snapshot, "secret"), _drive.Find(snapshot, "closed/f")];
        Files.AsLimited();
        Assert.All(refused, file => Assert.Equal((Errno.EACCES, Errno.EACCES, Errno.EACCES), (
            Files.MapChunks(file, 0).Status, Files.ReadMasked(file, 0).Status,
            Files.Clone(file, 0, open, 0, Window).Status)));
        Assert.Equal(Window, Files.Clone(_drive.Find(snapshot, "f"), 0, open, 0, Window).Copied());
        Assert.Equal(Errno.EACCES, Files.Clone(open, 0, _file, 0, Window).Status);
        Assert.Equal(Errno.EACCES, Files.Attach(_file, NewChunk()).Status);
        Assert.Equal(Errno.EROFS, Files.Attach(_drive.Find(snapshot, "open"), NewChunk()).Status);
    }

    [Theory]
    [InlineData(AttributeFlags.IsImmutable, Errno.EPERM)]
    [InlineData(AttributeFlags.IsAppendOnly, Errno.Ok)]
    internal void A_protected_file_takes_chunks_as_it_takes_writes(AttributeFlags flags, Errno ofAppending)
    {
        FileHandle source = Files.NewFile(Root, "source");
        Array.ForEach([source, _file], file => Files.AddChunks(file, windows: 1));
        Files.Protect(_file, flags);
        Assert.Equal(Errno.EPERM, Files.Attach(_file, NewChunk()).Status);
        Assert.Equal(Errno.EPERM, Files.Clone(source, 0, _file, 0, Window).Status);
        Assert.Equal(ofAppending, Files.Attach(_file, NewChunk(Window)).Status);
        Assert.Equal(ofAppending, Files.Clone(source, 0, _file, 2 * Window, Window).Status);
    }

    [Theory]
    [InlineData(0u, true)]
    [InlineData(1000u, false)]
    public void Only_the_owner_may_store_content_again_without_changing_its_time_and_mode(uint uid, bool isBelieved)
    {
        Files.Write(_file, 0, new byte[5000]);
        FileAttributes before = Files.SetAttr(_file, SetAttrMask.Mode, ModeBits.SetUid | 0x1ff).Attributes();
        Files.Uid = Files.Gid = uid;
        ChunkAttachment same = NewChunk(bytes: 5000) with { UnchangedNanos = before.CtimeNanos };
        Assert.Equal(Errno.EBUSY, Files.Attach(_file, same with { UnchangedNanos = 1 }).Status);
        FileAttributes after = Files.Attach(_file, same).Attributes();
        Assert.Equal((isBelieved, isBelieved), (after.MtimeNanos == before.MtimeNanos, after.Mode == before.Mode));
        Assert.True(after.CtimeNanos > before.CtimeNanos);
    }

    [Fact]
    public void Storing_content_again_cannot_extend_a_file()
    {
        long ctime = Files.Protect(_file, AttributeFlags.IsAppendOnly).Attributes().CtimeNanos;
        Assert.Equal(Errno.EINVAL, Files.Attach(_file, NewChunk() with { UnchangedNanos = ctime }).Status);
    }

    [Fact]
    public void A_short_file_is_inline_again_once_a_copied_hole_has_replaced_its_chunk()
    {
        FileHandle sparse = Files.NewFile(Root, "sparse");
        Files.SetAttr(sparse, SetAttrMask.Size, size: Window);
        Files.AddChunks(_file, windows: 1, bytes: 10);
        Assert.Equal(10, Files.Copy(sparse, 0, _file, 0, 10).Copied());
        Assert.True(Files.Service.Volume.GetInode(_file.Inode).IsInline);
    }

    [Fact]
    public void Changes_of_chunks_invalidate_leases_and_respect_delegations()
    {
        FileHandle copy = Files.NewFile(Root, "copy");
        Files.AddChunks(_file, windows: 1);
        uint[] ofAttach = Files.Invalidated();
        Files.Write(_file, 0, [1]);
        Assert.Equal(Files.Invalidated(), ofAttach);
        Files.Client = 1;
        Files.ReclaimOrphans();
        Files.Client = 0;
        Files.NextTime += 5 * SnapshotDrive.Second;
        Assert.Equal([1], Files.Request(DelegationRequest.Begin, _file)!.Granted);
        Files.Client = 1;
        Assert.All([Files.Attach(_file, NewChunk()), Files.Clone(_file, 0, copy, 0, Window), Files.MapChunks(_file, 0),
            Files.Clone(copy, 0, _file, 0, Window), Files.ReadMasked(_file, 0)],
            reply => Assert.Equal(Errno.EDELEGATED, reply.Status));
    }

    [Fact]
    public void Attach_and_Clone_can_be_fenced_but_not_batched()
    {
        ChunkAttachment chunk = NewChunk();
        byte[][] operations = [Files.Encode(() => Files.Attach(_file, chunk)),
            Files.Encode(() => Files.Clone(_file, 0, _file, Window, Window))];
        Assert.All(operations, operation =>
        {
            Assert.Equal([Errno.ENOSYS], Files.Batch(new Change(0, default, operation)));
            Assert.Equal(Errno.ELOCKLOST, Files.Execute(Fenced(operation, new LockFence(1, 0))).Status);
            Assert.Equal(Errno.Ok, Files.Execute(Fenced(operation, default)).Status);
        });
    }

    [Theory]
    [InlineData(FileOp.Reserve)]
    [InlineData(FileOp.Attach)]
    [InlineData(FileOp.Clone)]
    [InlineData(FileOp.MapChunks)]
    [InlineData(FileOp.ReadMasked)]
    internal void Version_8_executes_an_operation_on_chunks_like_an_unknown_one(FileOp op) =>
        Assert.Equal(TraceInVersion8((FileOp)200), TraceInVersion8(op));

    /// <summary>Results and states with snapshots, a partial holder, and at last a full drive.</summary>
    private static List<string> TraceInVersion8(FileOp op)
    {
        using var volume = new TestVolume(256 << 20, version: 8) { OrdersReads = true };
        (FileHandle held, FileHandle free) = (volume.NewFile(Root, "held"), volume.NewFile(Root, "free"));
        FileHandle old = SnapshotWire.HandleOf(BitConverter.ToUInt32(volume.CreateSnapshot("s").Body), held.Inode);
        volume.Client = 1;
        volume.ReclaimOrphans();
        (volume.Client, volume.NextTime) = (0, volume.NextTime + (5 * SnapshotDrive.Second));
        Assert.Equal([1], volume.Request(DelegationRequest.Begin, held)!.Granted);
        volume.Client = 1;
        List<string> trace = [];
        foreach (long? limit in (long?[])[null, 0])
        {
            volume.SpaceLimit = limit;
            foreach (FileHandle first in (FileHandle[])[free, old, held])
            {
                byte[] plain = volume.Encode(() => volume.Clone(held, 0, first, 0, Window));
                BitConverter.TryWriteBytes(plain, (ushort)op);
                byte[][] forms =
                    [plain, Fenced(plain, default), TestVolume.ChangesOperation(new Change(0, default, plain))];
                trace.AddRange(forms.Select(form => volume.Execute(form)).Select(reply =>
                    $"{reply.Status} {Convert.ToHexString(reply.Body)} {Work.Checkpoint(volume.Pages)}"));
            }
        }
        return trace;
    }

    /// <param name="operation">Of a caller without supplementary groups.</param>
    private static byte[] Fenced(byte[] operation, LockFence fence) =>
        TestVolume.Operation(FileOp.Fenced, (ref WireWriter w) =>
        {
            fence.Write(ref w);
            w.Bytes([.. operation[..sizeof(ushort)], .. operation[12..]]);
        });

    [Fact]
    public void The_numbers_and_sizes_of_chunks_are_frozen()
    {
        FileOp[] ops = [FileOp.Reserve, FileOp.Attach, FileOp.Clone, FileOp.MapChunks, FileOp.ReadMasked];
        Assert.Equal([44, 45, 46, 47, 48], ops.Select(op => (int)op));
        Assert.Equal((66, 64, 3, 1L << 35, 33), ((int)Errno.EREMOTE, (int)AttributeFlags.HasChunks,
            (int)AnnexPage.Chunks, ChunkReferences.First, ChunkWindows.IndexesPerWindow));
        Assert.Equal((64, 24, 528, 728), (Unsafe.SizeOf<ChunkRecord>(), Unsafe.SizeOf<ChunkReference>(),
            Unsafe.SizeOf<ReservationRing>(), Unsafe.SizeOf<ChunkRoots>()));
        Assert.InRange(Unsafe.SizeOf<Superblock>(), 0, Volume.BlockBytes);
        ChunkAttachment chunk = NewChunk();
        Assert.Equal(12 + FileHandle.SizeBytes + 65, Files.Encode(() => Files.Attach(_file, chunk)).Length);
        Files.Attach(_file, chunk);
        Assert.Equal(sizeof(ulong) + 49, Files.MapChunks(_file, 0).Body.Length);
        ReadOnlySpan<byte> inode = Files.Pages.Read(Files.Service.Volume.InodeAt(_file.Inode), Inode.SizeBytes);
        Assert.Equal((ChunkReferences.First + 1, 256),
            (BitConverter.ToInt64(inode[280..]), BitConverter.ToInt32(inode[464..])));
    }
}
