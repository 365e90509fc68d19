using System.Buffers.Binary;
using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsCore.Model;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>A stored name in a directory.</summary>
internal sealed record Place(FileHandle Directory, byte[] Name)
{
    public bool Equals(Place? other) => Directory == other?.Directory && Name.AsSpan().SequenceEqual(other.Name);

    public override int GetHashCode() => HashCode.Combine(Directory, Name.Length);
}

/// <summary>
/// An acknowledged change that is delivered late. It is decoded just enough to redirect it to another file or name. On
/// the wire, an operation has its file, its source and its target in this order; each is optional.
/// </summary>
internal sealed class LateChange
{
    /// <summary>The offset of the number of conditions in the arguments of a WriteBlocks.</summary>
    private const int ConditionsAt = 1 + (2 * sizeof(ulong)) + SetAttrMutation.ChangeBytes;

    /// <summary>The permission bits of the group and of others.</summary>
    private const uint SharedBits = 0x3F;

    private LockFence _fence;
    private byte[] _rest = [];

    /// <param name="baseNanos">Other clients' changes after this time conflict with it.</param>
    public LateChange(in EncodedChange change, long baseNanos)
    {
        TimeNanos = change.TimeNanos;
        Created = change.Created;
        Before = change.Before;
        BaseNanos = baseNanos;
        IsVoid = change.Operation.IsEmpty;
        WireReader reader = new(change.Operation.Span);
        Credentials = Credentials.Read(ref reader, out FileOp op);
        if (op == FileOp.Fenced)
        {
            _fence = LockFence.Read(ref reader);
            op = (FileOp)reader.U16();
        }
        Op = op;
        if (!IsCreation && !IsRemoval && op != FileOp.Rename)
        {
            File = reader.Handle();
        }
        if (IsRemoval || op == FileOp.Rename)
        {
            Source = new Place(reader.Handle(), reader.Name().ToArray());
        }
        if (IsCreation || op is FileOp.Rename or FileOp.Link)
        {
            Target = new Place(reader.Handle(), reader.Name().ToArray());
        }
        _rest = reader.ToEnd().ToArray();
    }

    public FileOp Op { get; }
    public Credentials Credentials { get; }
    public long TimeNanos { get; }
    public long BaseNanos { get; }
    public FileBefore Before { get; }

    /// <summary>The handle by which later changes know the file that it creates; zero if it creates none.</summary>
    public FileHandle Created { get; }

    /// <summary>The file that it names by handle; zero if none.</summary>
    public FileHandle File { get; private set; }

    /// <summary>The name that it removes or moves.</summary>
    public Place? Source { get; set; }

    /// <summary>The name that it adds.</summary>
    public Place? Target { get; set; }

    /// <summary>Its original target, if a conflict has given it another.</summary>
    public Place? FirstTarget { get; set; }

    /// <summary>
    /// The path of its target, or else of its source or file, in reverse order: the last component comes first.
    /// </summary>
    public PathStep[] Path { get; set; } = [];

    /// <summary><see cref="Path"/> has been corrected from the replicas; at first it comes from the cache.</summary>
    public bool IsPathComplete { get; set; }

    /// <summary>How many directories of that path were tried for a conflict file.</summary>
    public int Tried { get; set; }

    /// <summary>It does nothing, and only takes up its number.</summary>
    public bool IsVoid { get; set; }

    /// <summary>It was acknowledged by an earlier mount, whose reserved inodes are gone.</summary>
    public bool IsSaved { get; private set; }

    /// <summary>
    /// It is treated as a conflict without being sent. It could destroy the last copy of a file, or a later change by
    /// this client, which the replicas would not detect as a conflict.
    /// </summary>
    public bool IsHeldBack { get; set; }

    /// <summary>If it was redirected to a conflict file: the file that it was originally for.</summary>
    public FileHandle? Original { get; set; }

    /// <summary>Receives the result for a caller that still waits. Only void changes have one.</summary>
    public AwaitedMutation? Awaited { get; init; }

    public bool IsCreation => Op is FileOp.Create or FileOp.Mkdir or FileOp.Mknod or FileOp.Symlink;

    public bool IsRemoval => Op is FileOp.Unlink or FileOp.Rmdir;

    public bool ChangesContent => Op is FileOp.Write or FileOp.WriteParts or FileOp.WriteBlocks || NewSize is not null;

    /// <summary>Of a SetAttr with a size.</summary>
    public ulong? NewSize =>
        Op == FileOp.SetAttr && ((SetAttrMask)BitConverter.ToUInt32(_rest) & SetAttrMask.Size) != 0
            ? BitConverter.ToUInt64(_rest, 4 * sizeof(uint)) : null;

    /// <summary>How much of the file's earlier content it builds on.</summary>
    public ulong KeptBytes => Math.Min(Before.SizeBytes, NewSize ?? ulong.MaxValue);

    /// <summary>The handles that it names.</summary>
    public IEnumerable<FileHandle> Handles => [File, Source?.Directory ?? default, Target?.Directory ?? default];

    public EncodedChange Encode()
    {
        if (IsVoid)
        {
            return new EncodedChange(TimeNanos, Created: default, Operation: default, Before);
        }
        byte[] operation = new byte[Credentials.EncodedBytes + Mutation.FenceBytes + (3 * FileHandle.SizeBytes)
            + (2 * (sizeof(ushort) + StoredName.MaxBytes)) + _rest.Length];
        WireWriter writer = new(operation);
        Credentials.Write(ref writer, _fence == default ? Op : FileOp.Fenced);
        if (_fence != default)
        {
            _fence.Write(ref writer);
            writer.U16((ushort)Op);
        }
        if (File != default)
        {
            writer.Handle(File);
        }
        foreach (Place place in new[] { Source, Target }.OfType<Place>())
        {
            writer.Handle(place.Directory);
            writer.Name(place.Name);
        }
        writer.Bytes(_rest);
        return new EncodedChange(TimeNanos, Created, operation.AsMemory(0, writer.Length), Before);
    }

    /// <summary>
    /// Marks it as left by an earlier mount, whose locks and open files are gone: drops its fencing token, and the list
    /// of open files that a removal must retain.
    /// </summary>
    public void MarkSaved()
    {
        IsSaved = true;
        _fence = default;
        if (Source is not null)
        {
            _rest = [.. _rest.AsSpan(0, Op == FileOp.Rename ? sizeof(uint) : 0), 0, 0];
        }
    }

    /// <summary>
    /// Replaces one handle by another wherever the change names it. No other client knows the new file, so the change
    /// drops its preconditions on that file.
    /// </summary>
    /// <returns>Whether its <see cref="File"/> was replaced.</returns>
    public bool Redirect(FileHandle from, FileHandle to)
    {
        if (Source?.Directory == from)
        {
            Source = Source with { Directory = to };
        }
        if (Target?.Directory == from)
        {
            Target = Target with { Directory = to };
        }
        Path = Array.ConvertAll(Path, step => step.Directory == from ? step with { Directory = to } : step);
        if (File != from)
        {
            return false;
        }
        File = to;
        IsHeldBack = false;
        _fence = default;
        if (Op == FileOp.WriteBlocks)
        {
            DropConditions();
        }
        else if (Op is FileOp.Write or FileOp.WriteParts)
        {
            DropMinSize(flagsAt: Op == FileOp.Write ? sizeof(ulong) : 0);
        }
        return true;
    }

    /// <summary>Keeps a rename from replacing its target.</summary>
    public void ForbidReplacing()
    {
        BfsAssert.That(Op == FileOp.Rename);
        var flags = (RenameFlags)BitConverter.ToUInt32(_rest);
        if ((flags & RenameFlags.Exchange) == 0)
        {
            BinaryPrimitives.WriteUInt32LittleEndian(_rest, (uint)(flags | RenameFlags.NoReplace));
        }
    }

    /// <summary>Whether it is a rename that swaps two names.</summary>
    public bool Exchanges =>
        Op == FileOp.Rename && ((RenameFlags)BitConverter.ToUInt32(_rest) & RenameFlags.Exchange) != 0;

    /// <summary>Creates the file for its owner alone, as another directory may admit more users.</summary>
    public void MakePrivate()
    {
        if (IsCreation && Op != FileOp.Symlink)
        {
            uint mode = BitConverter.ToUInt32(_rest) & ~(SharedBits | (SharedBits << ModeBits.WithheldShift));
            BinaryPrimitives.WriteUInt32LittleEndian(_rest, mode);
        }
    }

    private void DropMinSize(int flagsAt)
    {
        WireReader reader = new(_rest.AsSpan(flagsAt));
        byte flags = WriteFlags.Read(ref reader, takesMinSize: true, out _);
        _rest = [.. _rest.AsSpan(0, flagsAt), flags, .. reader.ToEnd()];
    }

    private void DropConditions()
    {
        const int conditionBytes = sizeof(ulong) + 16;
        int end = ConditionsAt + 1 + (_rest[ConditionsAt] * conditionBytes);
        _rest = [.. _rest.AsSpan(0, ConditionsAt), 0, .. _rest.AsSpan(end)];
        WireWriter writer = new(_rest.AsSpan(1));
        writer.U64(EncryptedBlocks.AnySize);
        writer.I64(0);
    }
}
