using BfsCore.FileProtocol;

namespace BfsClient.Rpc;

/// <summary>What SetAttr changes: the fields whose bits are set in the mask.</summary>
public readonly record struct AttributeChange(SetAttrMask Mask, uint Mode, uint Uid, uint Gid, ulong SizeBytes,
    long AtimeNanos, long MtimeNanos);

/// <summary>
/// A change of the drive that a program asks for. It is encoded once, where it leaves from (docs/file-protocol.md).
/// </summary>
/// <param name="op">What it is for the replicas.</param>
/// <param name="cred">Who asks for it.</param>
/// <param name="file">The file that it names first, or the directory.</param>
internal abstract class Mutation(FileOp op, Credentials cred, FileHandle file)
{
    /// <summary>What a <see cref="Fence"/> adds: itself and the operation's number.</summary>
    public const int FenceBytes = LockFence.WireBytes + sizeof(ushort);

    public FileOp Op => op;
    public Credentials Credentials => cred;
    public FileHandle File => file;

    /// <summary>The directory that it names second; zero if there is none.</summary>
    public virtual FileHandle SecondDirectory => default;

    /// <summary>Bytes move in the file, or appear and disappear, in other ways than by being written.</summary>
    public virtual bool Reshapes => false;

    /// <summary>What became of it, once it was made or is foreseen.</summary>
    public MutationResult Result { get; set; }

    /// <summary>The locks that it relies on; zero if none.</summary>
    public LockFence Fence { get; set; }

    /// <summary>No more than this.</summary>
    public int EncodedBytes => HeadBytes + ArgumentBytes;

    /// <summary>What comes before the arguments.</summary>
    public int HeadBytes => Credentials.EncodedBytes + (Fence == default ? 0 : FenceBytes) + FileHandle.SizeBytes;

    protected abstract int ArgumentBytes { get; }

    protected abstract void WriteArguments(ref WireWriter writer);

    public void Write(ref WireWriter writer)
    {
        WriteHead(ref writer);
        WriteArguments(ref writer);
    }

    public void WriteHead(ref WireWriter writer)
    {
        Credentials.Write(ref writer, Fence == default ? Op : FileOp.Fenced);
        if (Fence != default)
        {
            Fence.Write(ref writer);
            writer.U16((ushort)Op);
        }
        writer.Handle(File);
    }

    /// <summary>The operation, which stays as it is until the buffer is used again.</summary>
    public virtual ReadOnlyMemory<byte> Encode(OpBuffer buffer)
    {
        WireWriter writer = new(buffer.Request);
        Write(ref writer);
        return buffer.Written(writer).Operation;
    }

    /// <summary>What a name takes.</summary>
    protected static int BytesOf(byte[] name) => sizeof(ushort) + name.Length;
}

/// <summary>Create, Mkdir, Mknod or Symlink.</summary>
/// <param name="mode">With the type where the operation has one.</param>
/// <param name="target">Of a symbolic link.</param>
/// <param name="mayExist">Whoever finds a file there opens that.</param>
internal sealed class CreateMutation(FileOp op, Credentials cred, FileHandle directory, byte[] name, uint mode, uint rdev = 0,
    byte[]? target = null, bool mayExist = false) : Mutation(op, cred, directory)
{
    public byte[] Name => name;
    public byte[] Target { get; } = target ?? [];

    /// <summary>Type and permissions of what is made; a type of 0 is that of files.</summary>
    public uint Mode => Op switch
    {
        FileOp.Create => ModeBits.Regular | (mode & ModeBits.Permissions),
        FileOp.Mkdir => ModeBits.Directory | (mode & ModeBits.Permissions),
        FileOp.Symlink => ModeBits.Symlink | 0x1FF,
        _ => mode & ~ModeBits.Withheld,
    };

    protected override int ArgumentBytes => BytesOf(name) + Math.Max(BytesOf(Target), 2 * sizeof(uint));

    protected override void WriteArguments(ref WireWriter writer)
    {
        writer.Name(name);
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
            writer.U8(mayExist ? (byte)0 : (byte)1);
        }
    }
}

/// <summary>Unlink or Rmdir.</summary>
/// <param name="inUse">What is open here stays until it is released.</param>
internal sealed class RemoveMutation(FileOp op, Credentials cred, FileHandle directory, byte[] name, ICollection<ulong> inUse)
    : Mutation(op, cred, directory)
{
    public byte[] Name => name;
    public ICollection<ulong> InUse => inUse;

    protected override int ArgumentBytes => BytesOf(name) + FilesInUse.MaxBytes;

    protected override void WriteArguments(ref WireWriter writer)
    {
        writer.Name(name);
        FilesInUse.Write(ref writer, inUse);
    }
}

/// <summary>Rename.</summary>
/// <param name="inUse">As for <see cref="RemoveMutation"/>.</param>
internal sealed class RenameMutation(Credentials cred, FileHandle directory, byte[] name, FileHandle newDirectory, byte[] newName,
    RenameFlags flags, ICollection<ulong> inUse) : Mutation(FileOp.Rename, cred, directory)
{
    public byte[] Name => name;
    public override FileHandle SecondDirectory => newDirectory;
    public byte[] NewName => newName;
    public RenameFlags Flags => flags;
    public ICollection<ulong> InUse => inUse;

    protected override int ArgumentBytes =>
        BytesOf(name) + FileHandle.SizeBytes + BytesOf(newName) + sizeof(uint) + FilesInUse.MaxBytes;

    protected override void WriteArguments(ref WireWriter writer)
    {
        writer.Name(name);
        writer.Handle(newDirectory);
        writer.Name(newName);
        writer.U32((uint)flags);
        FilesInUse.Write(ref writer, inUse);
    }
}

/// <summary>Link.</summary>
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

/// <summary>SetAttr.</summary>
internal sealed class SetAttrMutation(Credentials cred, FileHandle file, AttributeChange change)
    : Mutation(FileOp.SetAttr, cred, file)
{
    public AttributeChange Attributes => change;
    public override bool Reshapes => (change.Mask & SetAttrMask.Size) != 0;

    protected override int ArgumentBytes => (4 * sizeof(uint)) + (3 * sizeof(ulong));

    protected override void WriteArguments(ref WireWriter writer)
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
/// Changes of which it is never foreseen what the replicas say: CreateUnnamed, Allocate, Copy, Protect, SetExtended and
/// SetQuota; and ReleaseOrphan.
/// </summary>
/// <param name="arguments">What follows the file, as it is encoded.</param>
internal sealed class OpaqueMutation(FileOp op, Credentials cred, FileHandle file, byte[] arguments) : Mutation(op, cred, file)
{
    public override bool Reshapes => Op is FileOp.Allocate or FileOp.Copy;

    protected override int ArgumentBytes => arguments.Length;

    protected override void WriteArguments(ref WireWriter writer) => writer.Bytes(arguments);
}
