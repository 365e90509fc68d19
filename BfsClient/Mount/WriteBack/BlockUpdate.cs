using System.Buffers;
using System.Buffers.Binary;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;
using static BfsDrive.Protocol.EncryptedBlocks;

namespace BfsClient.Mount.WriteBack;

/// <summary>
/// The arguments of one WriteBlocks: new blocks of an encrypted file, and the conditions under which the replicas
/// accept them.
/// </summary>
internal sealed class BlockUpdate : IDisposable
{
    private const int FixedBytes = 3 + (2 * sizeof(ulong)) + SetAttrMutation.ChangeBytes;
    private const int ConditionBytes = sizeof(ulong) + 16, PartBytes = sizeof(ulong) + sizeof(ushort);

    /// <summary>One conflict may only mean that we guessed a block's version wrong.</summary>
    private const int ConflictsBeforeTurn = 2;

    private readonly List<(ulong Index, UInt128 Version)> _conditions = [];
    private readonly byte[] _data = ArrayPool<byte>.Shared.Rent(MaxPerOperation * StoredBytes);
    private byte[]? _operation;

    public bool KeepsSetId { get; init; }

    /// <summary>How many attempts at the same change were refused.</summary>
    public int Conflicts { get; init; }

    public ulong ExpectedSize { get; init; } = AnySize;

    /// <summary>If not 0, the update only re-encrypts the plaintext that the file has at this change time.</summary>
    public long UnchangedNanos { get; init; }

    /// <summary>A truncation that is part of the update, with the ciphertext's size; the default for none.</summary>
    public AttributeChange Truncation { get; init; }

    /// <summary>
    /// The conditions are certain to hold while the file has this change time; 0 if they are guesses.
    /// </summary>
    public long CertainAtNanos { get; set; }

    /// <summary>After ECHANGED: the size and block that the replicas have instead of the expected ones.</summary>
    public KnownBlock? Conflict { get; private set; }

    /// <summary>Runs of adjoining blocks, in ascending order.</summary>
    public List<(ulong Offset, int Bytes)> Parts { get; } = [];

    public ReadOnlySpan<byte> Data => _data.AsSpan(0, DataBytes);

    public int DataBytes { get; private set; }

    public int ArgumentBytes => FixedBytes + (_conditions.Count * ConditionBytes) + (Parts.Count * PartBytes)
        + DataBytes;

    public void Expect(ulong index, UInt128 version) => _conditions.Add((index, version));

    /// <summary>Adds blocks that follow all earlier ones.</summary>
    /// <returns>The room for their ciphertext.</returns>
    public Span<byte> Add(ulong index, int storedBytes)
    {
        ulong offset = index * StoredBytes;
        if (Parts is [.., var last] && offset - (last.Offset + (ulong)last.Bytes) is < StoredBytes and var gap)
        {
            // The previous block may be short. Pad it with zeros.
            _data.AsSpan(DataBytes, (int)gap).Clear();
            DataBytes += (int)gap;
            Parts[^1] = (last.Offset, last.Bytes + (int)gap + storedBytes);
        }
        else
        {
            Parts.Add((offset, storedBytes));
        }
        DataBytes += storedBytes;
        return _data.AsSpan(DataBytes - storedBytes, storedBytes);
    }

    /// <summary>The last block, once the update has given the file these attributes.</summary>
    public KnownBlock LastBlock(in FileAttributes file)
    {
        (ulong offset, int bytes) = Parts[^1];
        int start = (bytes - 1) / StoredBytes * StoredBytes;
        return new KnownBlock(file.SizeBytes, file.CtimeNanos, (offset + (ulong)start) / StoredBytes,
            StoredBlock.InPages(Data[^(bytes - start)..].ToArray()));
    }

    public void WriteArguments(ref WireWriter writer)
    {
        byte flags = KeepsSetId ? WriteQueue.KeepSetIdFlag : (byte)0;
        if (Conflicts >= ConflictsBeforeTurn)
        {
            flags |= TurnFlag;
        }
        writer.U8(flags);
        writer.U64(ExpectedSize);
        writer.I64(UnchangedNanos);
        SetAttrMutation.Write(ref writer, Truncation);
        writer.U8((byte)_conditions.Count);
        foreach ((ulong index, UInt128 version) in _conditions)
        {
            writer.U64(index);
            BinaryPrimitives.WriteUInt128LittleEndian(writer.Reserve(16), version);
        }
        writer.U8((byte)Parts.Count);
        foreach ((ulong offset, int bytes) in Parts)
        {
            writer.U64(offset);
            writer.U16((ushort)bytes);
        }
        writer.Bytes(Data);
    }

    /// <summary>The encoded operation, valid until this is disposed.</summary>
    public ReadOnlyMemory<byte> Encode(Mutation mutation)
    {
        WireWriter writer = new(_operation ??= ArrayPool<byte>.Shared.Rent(BfsCore.Limits.MaxOperationBytes));
        mutation.Write(ref writer);
        return _operation.AsMemory(0, writer.Length);
    }

    public void ReadConflict(WireReader body)
    {
        (ulong size, long ctimeNanos, ulong index, bool isInPages) =
            (body.U64(), body.I64(), body.U64(), body.U8() != 0);
        StoredBlock? block = isInPages ? StoredBlock.InPages(body.ToEnd().ToArray()) : null;
        Conflict = new KnownBlock(size, ctimeNanos, index, block);
    }

    public void Dispose()
    {
        ArrayPool<byte>.Shared.Return(_data);
        if (_operation is not null)
        {
            ArrayPool<byte>.Shared.Return(_operation);
        }
    }
}

/// <summary>A WriteBlocks that carries no buffered write: a truncation, the edge of a hole, or a rewrite.</summary>
internal sealed class BlockMutation(OpenFile file, BlockUpdate update)
    : Mutation(FileOp.WriteBlocks, file.Opener, file.Handle)
{
    public override bool Reshapes => true;

    protected override int ArgumentBytes => update.ArgumentBytes;

    public override ReadOnlyMemory<byte> Encode(OpBuffer buffer) => update.Encode(this);

    protected override void WriteArguments(ref WireWriter writer) => update.WriteArguments(ref writer);

    protected override void ReadConflict(WireReader body) => update.ReadConflict(body);
}
