using System.Buffers;
using BfsClient.Mount.Rpc;
using BfsCore.Model;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>
/// A contiguous range of dirty data. Its buffer has headroom for a Write's header, so that a piece that is sent alone
/// is copied only once.
/// </summary>
internal sealed class WritePiece
{
    /// <summary>Credentials, fencing token, handle, offset, flags and least size.</summary>
    private const int HeadBytes =
        12 + (4 * FileLimits.MaxGroups) + Mutation.FenceBytes + FileHandle.SizeBytes + 8 + 1 + 8;

    private const int PageBytes = 4096;

    private byte[] _buffer = [];

    /// <summary>Position in the file; meaningless when appending.</summary>
    public ulong Offset { get; private set; }

    public int DataBytes { get; private set; }
    public byte Flags { get; private set; }
    public OpenFile File { get; private set; } = null!;
    public long Number { get; private set; }

    /// <summary>It stays delayed until a flush.</summary>
    public bool MayWait { get; set; }

    public ulong End => Offset + (ulong)DataBytes;

    /// <summary>
    /// Whether the piece reaches the end of its frame, so that nothing more can coalesce with it.
    /// </summary>
    public bool IsFull => Appends ? DataBytes == MaxAppendBytes : End == FrameEnd(Offset);

    public bool BeginsWindow => !Appends && Offset % ChunkWire.WindowBytes == 0;

    public bool EndsWindow => !Appends && End % ChunkWire.WindowBytes == 0;

    public bool EndsWithPage => End % PageBytes == 0;

    public bool Appends => (Flags & WriteQueue.AppendFlag) != 0;

    public bool IsPatch => (Flags & WriteQueue.PatchFlag) != 0;

    /// <summary>How many blocks of an encrypted file it may change; 0 for a plain file.</summary>
    public int EncryptedBlockCount => this switch
    {
        { IsPatch: true, Appends: true } => EncryptedBlocks.MaxPerOperation,
        { IsPatch: true } => 1,
        _ => (Flags & EncryptedBlocks.WriteFlag) != 0 ? DataBytes / EncryptedBlocks.StoredBytes : 0,
    };

    private int MaxAppendBytes => IsPatch ? EncryptedBlocks.MaxAppendBytes : FileLimits.MaxTransferBytes;

    /// <summary>
    /// The end of the frame around an offset. Frames end at multiples of 60 KiB and at the ends of windows, and no
    /// piece crosses a frame's end.
    /// </summary>
    public static ulong FrameEnd(ulong offset) => Math.Min(
        offset - (offset % FileLimits.MaxTransferBytes) + FileLimits.MaxTransferBytes,
        offset - (offset % ChunkWire.WindowBytes) + ChunkWire.WindowBytes);

    public void Begin(OpenFile file, ulong offset, byte flags, ReadOnlySpan<byte> data, long number)
    {
        (File, Offset, Flags, Number) = (file, offset, flags, number);
        DataBytes = data.Length;
        _buffer = ArrayPool<byte>.Shared.Rent(HeadBytes + data.Length);
        data.CopyTo(_buffer.AsSpan(HeadBytes));
    }

    /// <summary>
    /// Coalesces data of the same open file that overlaps, adjoins or is appended to this piece, and stays in its
    /// frame. The piece must not be in flight.
    /// </summary>
    public bool TryMerge(OpenFile file, ulong offset, byte flags, ReadOnlySpan<byte> data, out int grown)
    {
        grown = 0;
        ulong end = offset + (ulong)data.Length;
        bool fits = Appends ? DataBytes + data.Length <= MaxAppendBytes
            : offset >= Offset && offset <= End && end <= FrameEnd(Offset);
        if (flags != Flags || file != File || !fits)
        {
            return false;
        }
        int at = Appends ? DataBytes : (int)(offset - Offset);
        int needed = Math.Max(DataBytes, at + data.Length);
        if (HeadBytes + needed > _buffer.Length)
        {
            Grow();
        }
        data.CopyTo(_buffer.AsSpan(HeadBytes + at));
        grown = needed - DataBytes;
        DataBytes = needed;
        return true;
    }

    /// <summary>Whether this piece directly follows the other, so that one Write can carry both.</summary>
    public bool Continues(WritePiece before) =>
        File == before.File && Flags == before.Flags && !IsPatch && (Appends || Offset == before.End);

    /// <summary>Whether the two must be executed in the order in which they were written.</summary>
    public bool Conflicts(WritePiece other) => other.Appends || Overlaps(other.Offset, other.DataBytes)
        || (IsPatch && other.IsPatch && Offset / PageBytes == other.Offset / PageBytes);

    /// <summary>Whether it must be executed before a later write to this range.</summary>
    public bool Overlaps(ulong offset, int bytes) => Appends || (Offset < offset + (ulong)bytes && offset < End);

    public ReadOnlySpan<byte> Data => _buffer.AsSpan(HeadBytes, DataBytes);

    /// <summary>Encodes a Write of this piece in place, with the header in front of the data.</summary>
    public ReadOnlyMemory<byte> Encode(WriteMutation mutation)
    {
        int headBytes = mutation.HeadBytes + sizeof(ulong) + WriteFlags.BytesWith(mutation.MinSizeBytes);
        int start = HeadBytes - headBytes;
        WireWriter writer = new(_buffer.AsSpan(start, headBytes));
        mutation.WriteHead(ref writer);
        writer.U64(Offset);
        WriteFlags.Write(ref writer, Flags, mutation.MinSizeBytes);
        BfsAssert.That(writer.Remaining == 0);
        return _buffer.AsMemory(start, headBytes + DataBytes);
    }

    public void Recycle()
    {
        ArrayPool<byte>.Shared.Return(_buffer);
        (_buffer, File) = ([], null!);
    }

    private void Grow()
    {
        byte[] larger = ArrayPool<byte>.Shared.Rent(HeadBytes + FileLimits.MaxTransferBytes);
        _buffer.AsSpan(0, HeadBytes + DataBytes).CopyTo(larger);
        ArrayPool<byte>.Shared.Return(_buffer);
        _buffer = larger;
    }
}
