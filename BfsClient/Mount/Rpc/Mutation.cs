using BfsDrive.Protocol;

namespace BfsClient.Mount.Rpc;

/// <summary>
/// An operation that changes the drive (docs/internals/file-protocol.md). It is encoded once, into the buffer that it
/// is sent from.
/// </summary>
/// <param name="file">The file or directory that it names first.</param>
internal abstract class Mutation(FileOp op, Credentials cred, FileHandle file)
{
    /// <summary>What a <see cref="Fence"/> adds: the token and the inner operation's code.</summary>
    public const int FenceBytes = LockFence.WireBytes + sizeof(ushort);

    public FileOp Op => op;
    public Credentials Credentials => cred;
    public FileHandle File => file;

    /// <summary>The directory that it names second; zero if there is none.</summary>
    public virtual FileHandle SecondDirectory => default;

    /// <summary>It changes the file's data other than by writing: truncation, fallocate or a copy.</summary>
    public virtual bool Reshapes => false;

    /// <summary>It is a bulk request, which no batch can carry, so it is never predicted or queued.</summary>
    public virtual bool IsBulk => false;

    /// <summary>How it is sent, unless it goes in a batch.</summary>
    public Delivery Delivery { get; init; }

    /// <summary>It has succeeded as a durable request, and all earlier mutations are durable with it.</summary>
    public bool IsDurable { get; set; }

    /// <summary>The real or predicted result, once the mutation has succeeded.</summary>
    public MutationResult Result { get; set; }

    /// <summary>The fencing token of the locks that it relies on; zero if none.</summary>
    public LockFence Fence { get; set; }

    /// <summary>The conflict file that takes the place of <see cref="File"/>; zero if none does.</summary>
    public virtual FileHandle ConflictFile => default;

    /// <summary>An upper bound.</summary>
    public int EncodedBytes => HeadBytes + ArgumentBytes;

    /// <summary>The size of the header and the first handle.</summary>
    public int HeadBytes => Credentials.EncodedBytes + (IsFenced ? FenceBytes : 0) + FileHandle.SizeBytes;

    /// <summary>The locks are on the original, not on its conflict file.</summary>
    private bool IsFenced => Fence != default && ConflictFile == default;

    protected abstract int ArgumentBytes { get; }

    protected abstract void WriteArguments(ref WireWriter writer);

    public void Write(ref WireWriter writer)
    {
        WriteHead(ref writer);
        WriteArguments(ref writer);
    }

    public void WriteHead(ref WireWriter writer)
    {
        Credentials.Write(ref writer, IsFenced ? FileOp.Fenced : Op);
        if (IsFenced)
        {
            Fence.Write(ref writer);
            writer.U16((ushort)Op);
        }
        writer.Handle(ConflictFile == default ? File : ConflictFile);
    }

    /// <summary>The encoded operation, valid until the buffer is reused.</summary>
    public virtual ReadOnlyMemory<byte> Encode(OpBuffer buffer)
    {
        WireWriter writer = new(buffer.Request);
        Write(ref writer);
        return buffer.Written(writer).Operation;
    }

    /// <summary>Sets <see cref="Result"/> from a reply.</summary>
    /// <returns>The reply's status; EIO if its body is malformed.</returns>
    public Errno ReadResult(Errno status, WireReader body)
    {
        if (status == Errno.ECHANGED)
        {
            ReadConflict(body);
        }
        Result = status == Errno.Ok ? MutationResult.Read(Op, ref body) : default;
        return status == Errno.Ok && !body.Ok ? Errno.EIO : status;
    }

    /// <summary>Takes the body that comes with ECHANGED.</summary>
    protected virtual void ReadConflict(WireReader body)
    {
    }

    protected static int BytesOf(byte[] name) => sizeof(ushort) + name.Length;
}

/// <summary>Create, Mkdir, Mknod or Symlink.</summary>
/// <param name="mode">Includes the type where the operation has one.</param>
/// <param name="target">Of a symbolic link.</param>
/// <param name="mayExist">An existing file is opened instead.</param>
internal sealed class CreateMutation(FileOp op, Credentials cred, FileHandle directory, byte[] name, uint mode,
    uint rdev = 0, byte[]? target = null, bool mayExist = false) : Mutation(op, cred, directory)
{
    public byte[] Name => name;
    public byte[] Target { get; } = target ?? [];

    public bool MayExist { get; set; } = mayExist;

    /// <summary>Of a new file in an encrypted directory.</summary>
    public ulong? Salt { get; init; }

    /// <summary>Type and permissions of the new inode; type 0 means a regular file.</summary>
    public uint Mode => Op switch
    {
        FileOp.Create => ModeBits.Regular | (mode & ModeBits.Permissions),
        FileOp.Mkdir => ModeBits.Directory | (mode & ModeBits.Permissions),
        FileOp.Symlink => ModeBits.Symlink | 0x1FF,
        _ => mode & ~ModeBits.Withheld,
    };

    protected override int ArgumentBytes =>
        BytesOf(name) + Math.Max(BytesOf(Target), 2 * sizeof(uint)) + (Salt is null ? 0 : sizeof(ulong));

    protected override void WriteArguments(ref WireWriter writer)
    {
        writer.Name(name);
        WriteKind(ref writer);
        if (Salt is { } salt)
        {
            writer.U64(salt);
        }
    }

    private void WriteKind(ref WireWriter writer)
    {
        if (Op == FileOp.Symlink)
        {
            writer.Name(Target);
            return;
        }
        writer.U32(mode);
        if (Op == FileOp.Mknod)
        {
            writer.U32(rdev);
        }
        else if (Op == FileOp.Create)
        {
            writer.U8(MayExist ? (byte)0 : (byte)1);
        }
    }
}

/// <summary>Unlink or Rmdir.</summary>
internal sealed class RemoveMutation(FileOp op, Credentials cred, FileHandle directory, byte[] name,
    FilesInUse inUse) : Mutation(op, cred, directory)
{
    public byte[] Name => name;
    public FilesInUse InUse => inUse;

    protected override int ArgumentBytes => BytesOf(name) + FilesInUse.MaxBytes;

    protected override void WriteArguments(ref WireWriter writer)
    {
        writer.Name(name);
        inUse.Write(ref writer);
    }
}

internal sealed class RenameMutation(Credentials cred, FileHandle directory, byte[] name, FileHandle newDirectory,
    byte[] newName, RenameFlags flags, FilesInUse inUse) : Mutation(FileOp.Rename, cred, directory)
{
    public byte[] Name => name;
    public override FileHandle SecondDirectory => newDirectory;
    public byte[] NewName => newName;
    public RenameFlags Flags => flags;
    public FilesInUse InUse => inUse;

    protected override int ArgumentBytes =>
        BytesOf(name) + FileHandle.SizeBytes + BytesOf(newName) + sizeof(uint) + FilesInUse.MaxBytes;

    protected override void WriteArguments(ref WireWriter writer)
    {
        writer.Name(name);
        writer.Handle(newDirectory);
        writer.Name(newName);
        writer.U32((uint)flags);
        inUse.Write(ref writer);
    }
}

internal sealed class LinkMutation(Credentials cred, FileHandle file, FileHandle directory, byte[] name)
    : Mutation(FileOp.Link, cred, file)
{
    public override FileHandle SecondDirectory => directory;
    public byte[] Name => name;

    protected override int ArgumentBytes => FileHandle.SizeBytes + BytesOf(name);

    protected override void WriteArguments(ref WireWriter writer)
    {
        writer.Handle(directory);
        writer.Name(name);
    }
}

internal sealed class SetAttrMutation(Credentials cred, FileHandle file, AttributeChange change)
    : Mutation(FileOp.SetAttr, cred, file)
{
    public const int ChangeBytes = (4 * sizeof(uint)) + (3 * sizeof(ulong));

    public AttributeChange Attributes => change;
    public override bool Reshapes => (change.Mask & SetAttrMask.Size) != 0;

    protected override int ArgumentBytes => ChangeBytes;

    protected override void WriteArguments(ref WireWriter writer) => Write(ref writer, change);

    public static void Write(ref WireWriter writer, in AttributeChange change)
    {
        writer.U32((uint)change.Mask);
        writer.U32(change.Mode);
        writer.U32(change.Uid);
        writer.U32(change.Gid);
        writer.U64(change.SizeBytes);
        writer.I64(change.AtimeNanos);
        writer.I64(change.MtimeNanos);
    }
}

/// <summary>
/// A mutation whose arguments the mount does not inspect: CreateUnnamed, Allocate, Copy, Clone, Protect, SetExtended,
/// SetQuota, SetKeyring, Rekey and ReleaseOrphan. Only the last is ever predicted.
/// </summary>
/// <param name="arguments">The encoded arguments after the file.</param>
internal sealed class OpaqueMutation(FileOp op, Credentials cred, FileHandle file, byte[] arguments)
    : Mutation(op, cred, file)
{
    public override bool Reshapes => Op is FileOp.Allocate or FileOp.Copy or FileOp.Clone;

    protected override int ArgumentBytes => arguments.Length;

    protected override void WriteArguments(ref WireWriter writer) => writer.Bytes(arguments);
}
