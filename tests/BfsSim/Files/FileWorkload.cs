using System.Text;
using BfsClient.Mount.Rpc;
using BfsCore.State;
using BfsDrive.Protocol;

namespace BfsSim.Nodes;

/// <summary>
/// Operations of the file protocol on few names, by several users, on handles that earlier results brought (some of
/// them stale by now). The supplementary group numbers the operation, so that all differ.
/// </summary>
/// <param name="firstNumber">Of the operations, so that those of two workloads differ.</param>
internal sealed class FileWorkload(SimOptions options, SimRandom random, uint firstNumber = 0x4000_0000) : IWorkload
{
    private const int RememberedHandles = 24;

    private readonly List<FileHandle> _handles = [FileHandle.Root];
    private readonly byte[] _buffer = new byte[FileLimits.MaxTransferBytes + 1024];
    private uint _number;
    private bool _isMounted;

    public int Remaining { get; set; } = options.Operations;

    public (byte[] Operation, bool ReadOnly) Next()
    {
        if (!_isMounted)
        {
            _isMounted = true;
            return (Mount(), false);
        }
        Remaining--;
        bool read = random.PerMille(options.ReadsPerMille);
        FileOp op = read
            ? random.Choose(FileOp.Lookup, FileOp.GetAttr, FileOp.Read, FileOp.Readdir, FileOp.Readlink, FileOp.Statfs,
                FileOp.Access,
                FileOp.Open)
            : random.Choose(FileOp.Create, FileOp.Create, FileOp.Mkdir, FileOp.Write, FileOp.Write, FileOp.SetAttr,
                FileOp.Unlink,
                FileOp.Rmdir, FileOp.Rename, FileOp.Link, FileOp.Symlink, FileOp.Fsync, FileOp.ReleaseOrphan);
        // No random draw, so that the seeds used as regression tests keep their meaning.
        if (op == FileOp.Write && _number % 2 == 1)
        {
            op = FileOp.WriteParts;
        }
        if (options.TellVersions && _number % 3 == 0)
        {
            op = NewerThan(op);
        }
        var writer = new WireWriter(_buffer);
        uint user = random.PerMille(800) ? 0 : 1000u;
        new Credentials(user, user, [firstNumber + _number++]).Write(ref writer, op);
        Arguments(op, ref writer);
        return (_buffer[..writer.Length], read && !random.PerMille(200));
    }

    /// <summary>Operations that came with later rules and versions, in the place of older ones.</summary>
    private FileOp NewerThan(FileOp op) => op switch
    {
        FileOp.Write => FileOp.Copy,
        FileOp.WriteParts or FileOp.Link => FileOp.Allocate,
        FileOp.Mkdir => FileOp.CreateUnnamed,
        FileOp.SetAttr => FileOp.SetExtended,
        FileOp.Symlink => FileOp.Protect,
        FileOp.Rmdir => FileOp.SetLocks,
        FileOp.Fsync => FileOp.SetQuota,
        FileOp.Readdir => FileOp.GetQuotas,
        FileOp.GetAttr => FileOp.GetExtended,
        FileOp.Readlink => FileOp.ListExtended,
        FileOp.Statfs => FileOp.GetLocks,
        FileOp.Access => FileOp.Seek,
        _ => op,
    };

    /// <summary>The drive follows the newest rules from then on.</summary>
    private byte[] Mount()
    {
        var writer = new WireWriter(_buffer);
        new Credentials(0, 0, [firstNumber - 1]).Write(ref writer, FileOp.ReclaimOrphans);
        writer.U16(FileLimits.Rules);
        return _buffer[..writer.Length];
    }

    /// <summary>Remembers the handle of what was made or found.</summary>
    public void Completed(byte[] operation, ReadOnlySpan<byte> result)
    {
        var op = (FileOp)new WireReader(operation).U16();
        var reader = new WireReader(result);
        if (reader.I32() != 0 || op is not (FileOp.Create or FileOp.Mkdir or FileOp.Symlink or FileOp.Lookup
            or FileOp.CreateUnnamed))
        {
            return;
        }
        if (op == FileOp.Create)
        {
            reader.U8();
        }
        Remember(reader.Attributes().Handle);
    }

    public void Remember(FileHandle handle)
    {
        if (_handles.Count < RememberedHandles)
        {
            _handles.Add(handle);
        }
        else
        {
            _handles[random.Between(1, RememberedHandles - 1)] = handle;
        }
    }

    private void Arguments(FileOp op, ref WireWriter writer)
    {
        writer.Handle(op is FileOp.Create or FileOp.Mkdir or FileOp.Lookup or FileOp.CreateUnnamed ? Parent() : Any());
        switch (op)
        {
            case FileOp.Lookup:
                Name(ref writer);
                break;
            case FileOp.Create:
                Name(ref writer);
                writer.U32(0x81a4);
                writer.U8((byte)random.Below(2));
                break;
            case FileOp.Mkdir:
                Name(ref writer);
                writer.U32(0x41ed);
                break;
            case FileOp.Symlink:
                Name(ref writer);
                writer.Name(Encoding.ASCII.GetBytes($"target{_number}"));
                break;
            case FileOp.Unlink or FileOp.Rmdir:
                Name(ref writer);
                Held(ref writer);
                break;
            case FileOp.Rename:
                Name(ref writer);
                writer.Handle(Parent());
                Name(ref writer);
                writer.U32((uint)random.Below(3));
                Held(ref writer);
                break;
            case FileOp.Link:
                writer.Handle(Parent());
                Name(ref writer);
                break;
            case FileOp.Read:
                ReadRange(ref writer);
                break;
            case FileOp.Write:
                writer.U64((ulong)random.Below(20_000));
                writer.U8((byte)random.Below(2));
                random.Fill(writer.Reserve(DataBytes()));
                break;
            case FileOp.WriteParts:
                Parts(ref writer);
                break;
            case FileOp.Readdir:
                writer.U64(0);
                writer.U32(4096);
                break;
            case FileOp.SetAttr:
                SetAttr(ref writer);
                break;
            case FileOp.Access:
                writer.U32((uint)random.Below(8));
                break;
            case FileOp.Open:
                writer.U32((uint)random.Below(FileLimits.MaxTransferBytes));
                break;
            default:
                NewerArguments(op, ref writer);
                break;
        }
    }

    private void NewerArguments(FileOp op, ref WireWriter writer)
    {
        switch (op)
        {
            case FileOp.CreateUnnamed:
                writer.U32(0x81a4);
                break;
            case FileOp.Copy:
                writer.U64((ulong)random.Below(20_000));
                writer.Handle(Any());
                writer.U64((ulong)random.Below(20_000));
                writer.U32((uint)random.Below(FileLimits.MaxCopyBytes));
                break;
            case FileOp.Allocate:
                writer.U64((ulong)random.Below(50_000));
                writer.U32((uint)random.Below((int)FileLimits.MaxAllocateBytes));
                writer.U8((byte)random.Below(3));
                break;
            case FileOp.Protect:
                writer.U32(random.PerMille(300) ? 16u : 0u);
                break;
            case FileOp.Seek:
                writer.U64((ulong)random.Below(50_000));
                writer.U8((byte)random.Below(2));
                break;
            case FileOp.SetQuota:
                writer.U8((byte)random.Below(2));
                writer.U32(1000);
                writer.U64(random.Choose(0ul, 200_000ul, 10_000_000ul, FileLimits.SameQuota));
                writer.U64(random.Choose(0ul, 10ul, 1000ul, FileLimits.SameQuota));
                break;
            case FileOp.GetQuotas:
                writer.U64(0);
                writer.U16((ushort)random.Below(FileLimits.MaxQuotas));
                break;
            case FileOp.SetLocks:
                writer.U16(1);
                writer.U8((byte)random.Between(1, 2));
                writer.U8((byte)random.Below(2));
                writer.U64(0);
                writer.U64((ulong)random.Below(3));
                break;
            case FileOp.GetExtended:
                Attribute(ref writer);
                break;
            case FileOp.SetExtended:
                Attribute(ref writer);
                writer.U8((byte)random.Below(4));
                random.Fill(writer.Reserve(random.Below(300)));
                break;
        }
    }

    private void Attribute(ref WireWriter writer) =>
        writer.Name([.. "user."u8, (byte)('a' + random.Below(options.Keys))]);

    private int DataBytes() =>
        random.PerMille(options.LargeValuesPerMille) ? random.Below(FileLimits.MaxTransferBytes) : random.Below(200);

    /// <summary>
    /// Up to four parts, some overlapping, one of which takes the remaining bytes. Sometimes many, so far apart that
    /// each takes five blocks: such a file is freed in the background.
    /// </summary>
    private void Parts(ref WireWriter writer)
    {
        ulong offset = (ulong)random.Below(20_000);
        writer.U8((byte)(2 * random.Below(2)));
        int total = DataBytes();
        bool isScattered = _number % (options.TellVersions ? 2 : 8) == 0;
        int count = isScattered ? FileLimits.MaxParts : 1 + (int)(offset % 4);
        int each = total / (count + 1);
        writer.U8((byte)count);
        for (int i = 0; i < count; i++)
        {
            writer.U64(isScattered ? ScatteredOffset(i) : offset * (ulong)(i + 1) % 20_000);
            writer.U16((ushort)(i < count - 1 ? each : total - (each * (count - 1))));
        }
        random.Fill(writer.Reserve(total));
    }

    /// <summary>Before a block whose pointers are elsewhere: twelve are in the inode, 1024 in each block.</summary>
    private static ulong ScatteredOffset(int part) => ((12 + ((ulong)(part + 1) << 20)) * PagedState.PageBytes) - 1;

    /// <summary>Any bytes, or as often whole blocks, of which replicas know the digests.</summary>
    private void ReadRange(ref WireWriter writer)
    {
        int offset = random.Below(20_000);
        int count = random.Below(FileLimits.MaxTransferBytes);
        bool whole = offset % 2 == 0;
        writer.U64((ulong)(whole ? offset - (offset % PagedState.PageBytes) : offset));
        writer.U32((uint)(whole ? count - (count % PagedState.PageBytes) : count));
    }

    private void SetAttr(ref WireWriter writer)
    {
        writer.U32((uint)random.Choose(SetAttrMask.Mode, SetAttrMask.Size, SetAttrMask.MtimeNow, SetAttrMask.Uid
            | SetAttrMask.Gid));
        writer.U32((uint)random.Below(0x200));
        writer.U32(1000);
        writer.U32(1000);
        writer.U64(options.TellVersions ? 0 : (ulong)random.Below(50_000));
        writer.I64(0);
        writer.I64(0);
    }

    private void Name(ref WireWriter writer) => writer.Name([(byte)('a' + random.Below(options.Keys))]);

    private void Held(ref WireWriter writer)
    {
        int count = random.Below(3);
        writer.U16((ushort)count);
        for (int i = 0; i < count; i++)
        {
            writer.Handle(Any());
        }
    }

    public FileHandle Any() => _handles[random.Below(_handles.Count)];

    private FileHandle Parent() => random.PerMille(500) ? FileHandle.Root : Any();
}
