using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Chunks;
using BfsDrive.Protocol;
using BfsReplica.FileService.Storage;
using BfsSim;

namespace BfsTests.Snfsd;

/// <summary>Draws operations with arguments at the limits of inodes, blocks and maps, on files that exist.</summary>
/// <param name="calls">Encodes them, as its present user.</param>
internal sealed class RandomOperations(SimRandom random, TestVolume calls, bool hasChunks)
{
    private const ulong Block = Volume.BlockBytes;

    private readonly List<FileHandle> _files = [FileHandle.Root];
    private readonly List<FileHandle> _directories = [FileHandle.Root];
    private readonly List<FileHandle> _reserved = [default];
    private readonly List<(int Client, ChunkReservation Slot)> _slots = [];

    public T Pick<T>(params T[] choices) => choices[random.Below(choices.Length)];

    public FileHandle AnyFile() => Recent(_files, Pick(3, 30));

    public FileHandle AnyDirectory() => random.PerMille(250) ? FileHandle.Root : Recent(_directories, Pick(2, 8));

    /// <summary>One operation, or a Changes; now and then damaged.</summary>
    /// <param name="anyInode">Changes may name any file as their reserved inode.</param>
    public byte[] Next(bool anyInode)
    {
        byte[] operation = random.PerMille(900) ? Encode(Kind()) : Batch(anyInode, Pick(1, 3, FileLimits.MaxChanges));
        if (random.PerMille(20))
        {
            operation[random.Below(Math.Min(operation.Length, 80))] = (byte)random.Below(256);
        }
        return random.PerMille(10) ? operation[..(1 + random.Below(operation.Length))] : operation;
    }

    /// <summary>An operation on a partial delegation, or a Changes under it.</summary>
    /// <param name="turn">The changes that were sent under it; null if there is none.</param>
    public byte[] OfHolder(ulong? turn)
    {
        if (turn is null || random.PerMille(400))
        {
            return DelegationGrant.Request(new Credentials(calls.Uid, calls.Gid, []), Pick(0, 0, 3),
                turn is null ? DelegationRequest.Begin : DelegationRequest.Extend,
                [.. _files.TakeLast(Pick(0, 2, 30)), .. _directories.TakeLast(Pick(0, 2, 8))]);
        }
        // The other holder is revoked now and then.
        if (calls.Client == 0 && random.PerMille(500))
        {
            return random.PerMille(800)
                ? calls.Encode(() => calls.ReturnRecalled()) : calls.Encode(() => calls.Return());
        }
        byte[] changes = Batch(anyInode: false, Pick(1, 1, 2));
        BitConverter.TryWriteBytes(changes.AsSpan(12), turn.Value);
        return changes;
    }

    /// <summary>Makes a file the likeliest to be used next.</summary>
    public void Prefer(FileHandle file, bool isDirectory) => (isDirectory ? _directories : _files).Add(file);

    /// <summary>Remembers what a successful operation has made or found.</summary>
    public void Learn(FileOp op, byte[] operation, Reply reply)
    {
        if (op is FileOp.Create or FileOp.Mkdir or FileOp.Symlink or FileOp.Mknod or FileOp.CreateUnnamed
            or FileOp.Lookup)
        {
            var made = reply.Attributes(op == FileOp.Create ? 1 : 0);
            ((made.Mode & ModeBits.TypeMask) == ModeBits.Directory ? _directories : _files).Add(made.Handle);
        }
        else if (op == FileOp.Reserve)
        {
            _slots.RemoveAll(slot => slot.Client == calls.Client);
            _slots.AddRange(reply.Reservations().Take(6).Select(slot => (calls.Client, slot)));
        }
        else if (op == FileOp.Delegate)
        {
            // The count follows the caller and seven bytes of arguments.
            var request = new WireReader(operation.AsSpan(2));
            request.Bytes(((2 + request.U16()) * sizeof(uint)) + 7);
            _reserved.AddRange(DelegationGrant.Read(new WireReader(reply.Body), request.U16()).Reserved);
        }
    }

    private FileHandle Recent(List<FileHandle> all, int among) => all[^(1 + random.Below(Math.Min(all.Count, among)))];

    private string Name() => new((char)('a' + random.Below(6)), Pick(1, 1, 1, 1, 200, 255));

    private uint Mode() => Pick(0x1ffu, 0x1ffu, 0x1ffu, 0x1edu, 0x1c0u, 0x1f8u, 0xfffu, 0xdfdu);

    private ulong Offset() => Pick<ulong>(0, 0, 0, 400, 12 * Block, 150 * Block, 524 * Block, 1036 * Block,
        (1036 + (1 << 20)) * Block, BlockMap.MaxBlocks * Block) + (ulong)Pick(0, 0, random.Below(99_000) - 30_000);

    private FileHandle[] Held() => random.PerMille(700) ? [] : [.. _files.TakeLast(30), .. _directories.TakeLast(30)];

    private byte[] Data(int bytes) => [.. Enumerable.Repeat((byte)(1 + random.Below(255)), bytes)];

    private byte[] Batch(bool anyInode, int count)
    {
        var changes = new List<Change>();
        bool repeats = random.PerMille(300);
        int kind = Kind();
        for (int left = count, bytes = 0; left > 0; left--)
        {
            byte[] operation = Encode(repeats ? kind : Kind());
            if ((bytes += operation.Length + 20) <= FileLimits.MaxTransferBytes)
            {
                FileHandle Made() => anyInode && random.PerMille(500) ? AnyFile() : Recent(_reserved, 8);
                changes.Add(new Change(0, random.PerMille(700) ? default : Made(), operation));
            }
        }
        byte[] all = TestVolume.ChangesOperation([.. changes]);
        BitConverter.TryWriteBytes(all.AsSpan(4), calls.Uid);
        return all;
    }

    /// <summary>Some locks, and some changes of content, carry a fencing token.</summary>
    private byte[] Encode(int kind)
    {
        byte[] plain = calls.Encode(() => Call(kind));
        var op = (FileOp)BitConverter.ToUInt16(plain);
        var fence = new LockFence(Pick(0u, 0u, 1u, 2u), Pick(0, 0, 1));
        int head = 12 + (sizeof(uint) * calls.Groups.Length);
        bool isLock = op == FileOp.SetLocks;
        int ofOthers = kind is (>= 14 and <= 23) or > 36 ? 100 : 0;
        if (!random.PerMille(isLock ? 500 : ofOthers))
        {
            return plain;
        }
        return calls.Encode(() => calls.Call(isLock ? op : FileOp.Fenced, (ref WireWriter w) =>
        {
            w.Bytes(isLock ? [.. plain[head..], Pick<byte>(1, 2), 0, 0, 0] : []);
            fence.Write(ref w);
            w.Bytes(isLock ? [] : [.. plain[..sizeof(ushort)], .. plain[head..]]);
        }));
    }

    /// <summary>Two are bulk writes, which only version 8 takes.</summary>
    private int WriteBytes() => Pick(1, 300, 5000, 61_440, 200_000, FileLimits.MaxBulkWriteBytes);

    private int Kind() => random.Below(hasChunks ? 48 : 34);

    private Reply Call(int kind) => kind switch
    {
        0 or 1 or 2 => calls.Create(AnyDirectory(), Name(), Mode()),
        3 or 4 => calls.Mkdir(AnyDirectory(), Name(), Mode()),
        5 => random.PerMille(500) ? calls.Symlink(AnyDirectory(), Name(), new string('t', Pick(1, 416, 417, 4095)))
            : calls.Mknod(AnyDirectory(), Name(), Pick(ModeBits.CharDevice, ModeBits.Fifo) | Mode(), Pick(0u, 5u)),
        6 or 7 => calls.Unlink(AnyDirectory(), Name(), Held()),
        8 => calls.Remove(FileOp.Rmdir, AnyDirectory(), Name(), Held()),
        9 or 10 or 11 => calls.Rename(AnyDirectory(), Name(), AnyDirectory(), Name(), (RenameFlags)Pick(0, 0, 1, 2, 4),
            Held()),
        12 or 13 => calls.Link(AnyFile(), AnyDirectory(), Name()),
        14 or 15 => calls.Write(AnyFile(), Offset(), Data(WriteBytes()), (byte)random.Below(4)),
        16 => calls.WriteParts(AnyFile(), Pick<byte>(0, 2), [.. Enumerable.Range(0, Pick(2, FileLimits.MaxParts))
            .Select(_ => (((ulong)random.Below(1 << 20) << Pick(12, 22)) + Block - 1, Data(2)))]),
        17 or 18 => calls.Allocate(AnyFile(), Offset(), Pick(1u, 5000u, 1u << 19, 1u << 19),
            (AllocateChange)random.Below(3)),
        19 or 20 => calls.SetAttr(AnyFile(), SetAttrMask.Size, size: Offset()),
        21 or 22 => calls.SetAttr(Pick(AnyFile(), AnyDirectory()), (SetAttrMask)Pick(1, 1, 4, random.Below(1024)),
            Mode(), Pick(0u, 1000u, 1001u), Pick(0u, 50u, 60u)),
        23 => calls.Copy(AnyFile(), (int)Offset(), AnyFile(), (int)Offset(), Pick(10, 5000, 1 << 19)),
        24 => calls.SetExtended(Pick(AnyFile(), AnyDirectory(), AnyDirectory()),
            Pick("system.posix_acl_default", "system.posix_acl_default", "system.posix_acl_access"),
            TestVolume.Acl((Pick<ushort>(2, 8), Pick(50u, 1000u), Pick<ushort>(0, 7, 7)), Pick<ushort>(0, 7, 7)),
            (ExtendedChange)Pick(0, 0, 3)),
        25 => calls.SetExtended(AnyFile(), Pick("user.a", "user.b", "security.capability"), Data(Pick(0, 20, 4050)),
            (ExtendedChange)Pick(0, 0, random.Below(4))),
        26 => calls.CreateUnnamed(AnyDirectory()),
        27 => calls.ReleaseOrphan(AnyFile()),
        28 => calls.SetQuota(AnyDirectory(), Pick<uint?>(null, null, 1000, 1001), Pick(0ul, 0ul, 40_000ul, 1ul << 20),
            Pick(0ul, 0ul, 20ul)),
        29 => random.PerMille(900) ? calls.KeepOpen(AnyFile(), AnyFile()) : calls.ReclaimOrphans(),
        30 when random.PerMille(200) => calls.DelegateKnowingAll(Pick(3, 64)),
        30 when random.PerMille(500) => calls.Return(),
        30 => random.PerMille(200) ? calls.Recall() : calls.RecallDrive(),
        31 => calls.LockBytes(AnyFile(), Pick(0, 0, 1, 200)),
        32 => random.PerMille(700) ? calls.Lookup(AnyDirectory(), Pick(Name(), Name(), ".."))
            : calls.Readdir(AnyDirectory(), maxBytes: Pick(300u, 4096u)),
        33 => random.PerMille(500) ? calls.Read(AnyFile(), Offset(), FileLimits.MaxTransferBytes)
            : calls.Seek(AnyFile(), Offset(), (SeekTarget)random.Below(2)),
        34 => calls.Reserve(Pick(1, 8, ChunkWire.MaxReserved)),
        35 or 36 => random.PerMille(500) ? calls.MapChunks(AnyFile(), Window(), Pick(1, ChunkWire.MaxMapped))
            : calls.ReadMasked(AnyFile(), Offset() / ChunkWire.UnitBytes * ChunkWire.UnitBytes),
        37 or 38 or 39 => calls.Clone(AnyFile(), Window(), AnyFile(), Window(),
            Pick(10, ChunkWire.WindowBytes, ChunkWire.MaxCloneBytes)),
        _ => Attach(),
    };

    private ulong Window() => Offset() / ChunkWire.WindowBytes * ChunkWire.WindowBytes;

    /// <summary>Uses the client's last reservation, now and then for a second time; without one it reserves.</summary>
    private Reply Attach()
    {
        int last = _slots.FindLastIndex(slot => slot.Client == calls.Client);
        if (last < 0)
        {
            return calls.Reserve(6);
        }
        ChunkAttachment chunk = _slots[last].Slot.At(Window(), Pick(1, 5000, 40_000, 40_000, ChunkWire.WindowBytes));
        if (random.PerMille(900))
        {
            _slots.RemoveAt(last);
        }
        return calls.Attach(AnyFile(), chunk);
    }
}
