using BfsCore;
using BfsDrive.Chunks;

namespace BfsDrive.Protocol;

/// <summary>The bounds and flags of the operations on chunks (docs/internals/file-protocol.md).</summary>
internal static class ChunkWire
{
    public const int WindowBytes = ChunkId.MaxBytes;

    /// <summary>The part of a window whose bytes one block of mask can hide.</summary>
    public const int UnitBytes = 8 * MaskBytes;

    public const int MaskBytes = FileRules.BlockBytes;

    public const int UnitsPerWindow = WindowBytes / UnitBytes;

    /// <summary>The most slots in one Reserve.</summary>
    public const int MaxReserved = 32;

    /// <summary>The most windows in one MapChunks.</summary>
    public const int MaxMapped = 64;

    /// <summary>The longest range of a Clone, bytes.</summary>
    public const int MaxCloneBytes = 256 * WindowBytes;

    /// <summary>A client's reservations expire when it has made no new one for this long.</summary>
    public const long ReservationNanos = 120_000_000_000;
}

/// <summary>The chunk of one window of a file, and which of its bytes the file uses. The default is no chunk.</summary>
/// <param name="Bytes">How many of the chunk's first bytes belong to the file.</param>
/// <param name="MaskedUnits">A bit for each unit in which some bytes may be hidden.</param>
internal readonly record struct ChunkWindow(ChunkId Chunk, int Bytes, uint MaskedUnits)
{
    public const int WireBytes = 17 + Digest.SizeBytes;

    public static ChunkWindow Read(ref WireReader reader)
    {
        (uint slot, int dataFragments, int chunkBytes) = (reader.U32(), reader.U8(), reader.I32());
        Digest digest = reader.Digest();
        return new ChunkWindow(new ChunkId(slot, dataFragments, chunkBytes, digest), reader.I32(), reader.U32());
    }

    public void Write(ref WireWriter writer)
    {
        writer.U32(Chunk.Slot);
        writer.U8((byte)Chunk.DataFragments);
        writer.I32(Chunk.Bytes);
        Chunk.Digest.Write(writer.Reserve(Digest.SizeBytes));
        writer.I32(Bytes);
        writer.U32(MaskedUnits);
    }

    public bool IsMasked(int unit) => ((MaskedUnits >> unit) & 1) != 0;
}

/// <summary>The arguments of an Attach, after its handle.</summary>
/// <param name="Flags">As in a Write, without appending.</param>
/// <param name="UnchangedNanos">
/// 0 for a write. Otherwise the client claims that the chunk only repeats what the file contains, and this must be the
/// file's current change time.
/// </param>
internal readonly record struct ChunkAttachment(ulong Offset, byte Flags, uint Slot, long ReservedNanos, int Bytes,
    Digest Digest, long UnchangedNanos = 0, ulong MinSizeBytes = 0)
{
    public const int WireBytes = 33 + Digest.SizeBytes;

    public static ChunkAttachment Read(ref WireReader reader, bool takesMinSize)
    {
        ulong offset = reader.U64();
        byte flags = WriteFlags.Read(ref reader, takesMinSize, out ulong minSizeBytes);
        return new(offset, flags, reader.U32(), reader.I64(), reader.I32(), reader.Digest(), reader.I64(),
            minSizeBytes);
    }

    public void Write(ref WireWriter writer)
    {
        writer.U64(Offset);
        WriteFlags.Write(ref writer, Flags, MinSizeBytes);
        writer.U32(Slot);
        writer.I64(ReservedNanos);
        writer.I32(Bytes);
        Digest.Write(writer.Reserve(Digest.SizeBytes));
        writer.I64(UnchangedNanos);
    }
}
