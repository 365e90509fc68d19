using BfsCore;
using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Operations;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Snapshots;

/// <summary>Executes an operation as if a client had sent it.</summary>
internal delegate Errno OperationRunner(FileOp op, ref WireReader arguments, scoped in Caller caller,
    scoped in ExecutionContext context, ref WireWriter body);

/// <summary>
/// Changes the live drive for a restore, with ordinary operations of root. So delegations, leases, open files and the
/// snapshots themselves need no rule of their own. After the first error, or once the step's budget is spent, it
/// does nothing more: callers look at the state again in the next step.
/// </summary>
/// <param name="maxPerStep">A step's work, in blocks written.</param>
internal sealed class RestoreClient(Volume volume, OperationRunner run, int maxPerStep)
{
    /// <summary>The work of a few milliseconds.</summary>
    public const int MaxPerStep = 512;

    private const int CostOfOperation = 4;

    private readonly byte[] _arguments = new byte[Limits.MaxOperationBytes];
    private readonly byte[] _result = new byte[4 * FileAttributes.WireBytes];
    private ExecutionContext _context;
    private int _left;
    private EncryptionMark _mark;

    /// <summary>EAGAIN if the step has only run out of time, or must wait for a holder.</summary>
    public Errno Status { get; private set; }

    public bool IsOk => Status == Errno.Ok;

    public void BeginStep(in ExecutionContext context) => (_context, _left, Status) = (context, maxPerStep, Errno.Ok);

    /// <summary>Counts work; returns whether the step goes on.</summary>
    public bool Spend(int cost = 1)
    {
        Fail(_left <= 0 ? Errno.EAGAIN : Errno.Ok);
        _left -= cost;
        return IsOk;
    }

    public void Fail(Errno error)
    {
        if (IsOk)
        {
            Status = error;
        }
    }

    /// <summary>Goes on after an error that the caller has dealt with.</summary>
    public void Resume() => Status = Errno.Ok;

    /// <summary>Asks for the delegation of the whole drive, or for all of them.</summary>
    public void Recall(bool all)
    {
        Run(FileOp.Recall, all ? [] : [DelegationWire.Selective]);
        Fail(Errno.EAGAIN);
    }

    /// <summary>Creates an empty file of the same kind, which only root can use until it gets its attributes.</summary>
    public void Create(FileHandle directory, ReadOnlySpan<byte> name, in Inode like, ReadOnlySpan<byte> target)
    {
        AdmitKey(directory, name);
        _mark = like.Encryption;
        WireWriter writer = Begin(directory);
        writer.Name(name);
        if (like.IsSymlink)
        {
            writer.Name(target);
        }
        else
        {
            writer.U32((like.Mode & ModeBits.TypeMask) | (like.IsDirectory ? 0x1c0u : 0x180u));
            writer.U32(like.IsDevice ? like.Rdev : 0);
        }
        FileOp op = like switch
        {
            { IsSymlink: true } => FileOp.Symlink,
            { IsDirectory: true } => FileOp.Mkdir,
            _ => FileOp.Mknod,
        };
        Run(op, writer);
    }

    public void Link(FileHandle file, FileHandle directory, ReadOnlySpan<byte> name)
    {
        AdmitKey(directory, name);
        WireWriter writer = Begin(file);
        writer.Handle(directory);
        writer.Name(name);
        Run(FileOp.Link, writer);
    }

    public void Rename(FileHandle from, ReadOnlySpan<byte> name, FileHandle to, ReadOnlySpan<byte> newName)
    {
        AdmitKey(to, newName);
        WireWriter writer = Begin(from);
        writer.Name(name);
        writer.Handle(to);
        writer.Name(newName);
        writer.U32((uint)RenameFlags.NoReplace);
        writer.U16(0);
        Run(FileOp.Rename, writer);
    }

    public void Remove(FileHandle directory, ReadOnlySpan<byte> name, bool isDirectory)
    {
        WireWriter writer = Begin(directory);
        writer.Name(name);
        writer.U16(0);
        Run(isDirectory ? FileOp.Rmdir : FileOp.Unlink, writer);
    }

    public void SetAttributes(FileHandle file, SetAttrMask mask, in Inode like)
    {
        WireWriter writer = Begin(file);
        writer.U32((uint)mask);
        writer.U32(like.Mode & ModeBits.Permissions);
        writer.U32(like.Uid);
        writer.U32(like.Gid);
        writer.U64(like.Size);
        writer.I64(like.AtimeNanos);
        writer.I64(like.MtimeNanos);
        Run(FileOp.SetAttr, writer);
    }

    public void SetExtended(FileHandle file, ReadOnlySpan<byte> name, ExtendedChange change, ReadOnlySpan<byte> value)
    {
        WireWriter writer = Begin(file);
        writer.Name(name);
        writer.U8((byte)change);
        writer.Bytes(value);
        Run(FileOp.SetExtended, writer);
    }

    public void SetKeyring(FileHandle root, ReadOnlySpan<byte> keyring)
    {
        EncryptionMark mark = volume.PeekInode(root.Inode).Encryption;
        WireWriter writer = Begin(root);
        writer.U32(mark.Keyring);
        writer.U64(mark.Salt);
        writer.Bytes(keyring);
        Run(FileOp.SetKeyring, writer);
    }

    public void Protect(FileHandle file, InodeFlags flags)
    {
        WireWriter writer = Begin(file);
        writer.U32((uint)Results.ProtectionOf(flags));
        Run(FileOp.Protect, writer);
    }

    /// <summary>Clears the flags with which even root cannot change a file, if it has them.</summary>
    public void Unprotect(FileHandle file)
    {
        if (volume.PeekInode(file.Inode).IsProtected)
        {
            Protect(file, InodeFlags.None);
        }
    }

    public void Write(FileHandle file, ulong offset, ReadOnlySpan<byte> data)
    {
        WireWriter writer = Begin(file);
        writer.U64(offset);
        writer.U8(0);
        writer.Bytes(data);
        Run(FileOp.Write, writer);
    }

    /// <summary>Makes one window equal to that of a snapshot's file.</summary>
    public void Clone(FileHandle file, FileHandle source, ulong offset)
    {
        WireWriter writer = Begin(file);
        writer.U64(offset);
        writer.Handle(source);
        writer.U64(offset);
        writer.U32(ChunkWire.WindowBytes);
        Run(FileOp.Clone, writer);
    }

    public void PunchHole(FileHandle file, ulong offset, int length)
    {
        WireWriter writer = Begin(file);
        writer.U64(offset);
        writer.U32((uint)length);
        writer.U8((byte)AllocateChange.Free);
        Run(FileOp.Allocate, writer);
    }

    /// <summary>Mounts look for a name only from its directory's first key to its present one.</summary>
    private void AdmitKey(FileHandle directory, ReadOnlySpan<byte> name)
    {
        (EncryptionMark mark, int key) = (volume.PeekInode(directory.Inode).Encryption, StoredName.KeyOf(name));
        if (mark.Exists && key > 0 && (key < mark.FirstKey || key > mark.Key))
        {
            WireWriter writer = Begin(directory);
            writer.U8((byte)Math.Max(key, mark.Key));
            writer.U8((byte)Math.Min(key, mark.FirstKey));
            writer.I64(0);
            Run(FileOp.Rekey, writer);
        }
    }

    private WireWriter Begin(FileHandle handle)
    {
        var writer = new WireWriter(_arguments);
        writer.Handle(handle);
        return writer;
    }

    private void Run(FileOp op, WireWriter arguments)
    {
        if (!Spend(CostOfOperation + (arguments.Length / Volume.BlockBytes)))
        {
            return;
        }
        Errno status = Run(op, _arguments.AsSpan(0, arguments.Length));
        if (status == Errno.EDELEGATED)
        {
            // The refusal has recalled what partial holders have; the whole drive needs a Recall.
            Run(FileOp.Recall, [DelegationWire.Selective]);
        }
        Fail(status == Errno.EDELEGATED ? Errno.EAGAIN : status);
    }

    private Errno Run(FileOp op, ReadOnlySpan<byte> arguments)
    {
        var reader = new WireReader(arguments);
        var body = new WireWriter(_result);
        Caller caller = Caller.ForReplicas(volume, _context) with { RestoredMark = _mark };
        return run(op, ref reader, caller, _context, ref body);
    }
}
