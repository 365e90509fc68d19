using System.Buffers;
using BfsCore.Model;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>
/// The data of one operation: one piece in a Write, several of a file in a WriteParts, or a run of adjoining pieces in
/// a bulk Write.
/// </summary>
internal sealed class WriteBundle
{
    /// <summary>Offset and length of one part.</summary>
    private const int PartBytes = 8 + 2;

    private byte[] _buffer = [];
    private int _encryptedBlocks;

    /// <summary>Of all pieces.</summary>
    public int DataBytes { get; private set; }

    public OpenFile File => Pieces[0].File;

    public bool IsEmpty => Pieces.Count == 0;

    /// <summary>It has parts of encrypted blocks, so only an <see cref="IPatchWriter"/> can send it.</summary>
    public bool HasPatches { get; private set; }

    public bool IsBulk => DataBytes > FileLimits.MaxTransferBytes;

    /// <summary>The run begins a window, and is to be stored as its chunk.</summary>
    public bool IsChunk { get; set; }

    /// <summary>The highest end of its pieces.</summary>
    public ulong End { get; private set; }

    public bool IsOneRange => Pieces.Count == 1 || IsBulk;

    /// <summary>In the order of the writes.</summary>
    public List<WritePiece> Pieces { get; } = [];

    /// <summary>
    /// Adds a piece if it has the same open file and flags as the others, fits, and is not an append.
    /// </summary>
    public bool TryAdd(WritePiece piece)
    {
        if (!IsEmpty && (piece.File != File || ((piece.Flags ^ Pieces[0].Flags) & ~WriteQueue.PatchFlag) != 0
            || _encryptedBlocks + piece.EncryptedBlockCount > EncryptedBlocks.MaxPerOperation || piece.Appends
            || Pieces.Count == FileLimits.MaxParts || DataBytes + piece.DataBytes > FileLimits.MaxTransferBytes))
        {
            return false;
        }
        Pieces.Add(piece);
        DataBytes += piece.DataBytes;
        End = Math.Max(End, piece.End);
        _encryptedBlocks += piece.EncryptedBlockCount;
        HasPatches |= piece.IsPatch;
        return true;
    }

    /// <summary>Adds the next piece of a run. The complete run must be long enough for <see cref="IsBulk"/>.</summary>
    public void AddToRun(WritePiece piece)
    {
        BfsAssert.That(IsEmpty || piece.Continues(Pieces[^1]));
        Pieces.Add(piece);
        DataBytes += piece.DataBytes;
        End = piece.End;
    }

    /// <summary>An upper bound on the arguments after the handle.</summary>
    public int ArgumentBytes => 2 + (Pieces.Count * PartBytes) + DataBytes;

    /// <param name="minSizeBytes">See <see cref="WriteMutation.MinSizeBytes"/>.</param>
    public void WriteArguments(ref WireWriter writer, ulong minSizeBytes)
    {
        if (IsOneRange)
        {
            writer.U64(Pieces[0].Offset);
            WriteFlags.Write(ref writer, Pieces[0].Flags, minSizeBytes);
        }
        else
        {
            WriteFlags.Write(ref writer, Pieces[0].Flags, minSizeBytes);
            writer.U8((byte)Pieces.Count);
            foreach (WritePiece piece in Pieces)
            {
                writer.U64(piece.Offset);
                writer.U16((ushort)piece.DataBytes);
            }
        }
        foreach (WritePiece piece in Pieces)
        {
            writer.Bytes(piece.Data);
        }
    }

    /// <summary>Copies a run's data. Pieces in flight do not change, so any thread may call it.</summary>
    public void CopyTo(Span<byte> run)
    {
        foreach (WritePiece piece in Pieces)
        {
            piece.Data.CopyTo(run);
            run = run[piece.DataBytes..];
        }
    }

    /// <summary>The encoded operation, valid until the bundle is reused.</summary>
    public ReadOnlyMemory<byte> Encode(WriteMutation mutation)
    {
        if (Pieces.Count == 1)
        {
            return Pieces[0].Encode(mutation);
        }
        // A bundle is encoded a second time if the replicas refuse its fencing token.
        ReturnBuffer();
        _buffer = ArrayPool<byte>.Shared.Rent(mutation.EncodedBytes);
        WireWriter writer = new(_buffer);
        mutation.Write(ref writer);
        return _buffer.AsMemory(0, writer.Length);
    }

    /// <summary>Empties the bundle once the operation has its result.</summary>
    public void Recycle(Stack<WritePiece> pool)
    {
        foreach (WritePiece piece in Pieces)
        {
            piece.Recycle();
            pool.Push(piece);
        }
        Clear();
    }

    /// <summary>Empties the bundle, and leaves the pieces to their owner.</summary>
    public void Clear()
    {
        Pieces.Clear();
        (DataBytes, IsChunk, End) = (0, false, 0);
        (_encryptedBlocks, HasPatches) = (0, false);
        ReturnBuffer();
    }

    private void ReturnBuffer()
    {
        if (_buffer.Length > 0)
        {
            ArrayPool<byte>.Shared.Return(_buffer);
            _buffer = [];
        }
    }
}
