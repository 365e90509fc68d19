using System.Buffers.Binary;

namespace BfsCore.Storage.Log;

/// <summary>
/// The header of a log file: "BFSVOTES", generation u64, boot id (16), clean u64, end of the initial records u64, end
/// at the clean stop u64. Without that magic the file holds no valid generation. During a rotation into it, the magic
/// is "BFSBEGUN".
/// </summary>
/// <param name="Boot">The boot id of the last writer. Unsynced records of an earlier boot may be lost.</param>
/// <param name="IsClean">Nothing was appended after the last sync.</param>
/// <param name="InitialEnd">The end of the generation's initial records.</param>
internal readonly record struct VoteLogHeader(ulong Generation, Guid Boot, bool IsClean, long InitialEnd)
{
    private const ulong Mark = 0x5345544F56534642;
    private const ulong OverwrittenMark = 0x4E55474542534642;
    private const int Bytes = 56;

    /// <summary>A rotation is overwriting this file, and the other one holds the log.</summary>
    public bool IsOverwritten { get; init; }

    /// <summary>Where the log ended at its clean stop. Earlier releases leave this field as they find it.</summary>
    public long CleanEnd { get; init; }

    public static VoteLogHeader Read(IStorageFile file)
    {
        Span<byte> bytes = stackalloc byte[Bytes];
        ulong mark = file.ReadSome(0, bytes) == Bytes ? BinaryPrimitives.ReadUInt64LittleEndian(bytes) : 0;
        return mark == Mark
            ? new VoteLogHeader(BinaryPrimitives.ReadUInt64LittleEndian(bytes[8..]), new Guid(bytes.Slice(16, 16)),
                BinaryPrimitives.ReadUInt64LittleEndian(bytes[32..]) == 1,
                BinaryPrimitives.ReadInt64LittleEndian(bytes[40..]))
            {
                CleanEnd = BinaryPrimitives.ReadInt64LittleEndian(bytes[48..]),
            }
            : new VoteLogHeader { IsOverwritten = mark == OverwrittenMark };
    }

    public void Write(IStorageFile file)
    {
        Span<byte> bytes = stackalloc byte[Bytes];
        ulong withoutGeneration = IsOverwritten ? OverwrittenMark : 0;
        BinaryPrimitives.WriteUInt64LittleEndian(bytes, Generation > 0 ? Mark : withoutGeneration);
        BinaryPrimitives.WriteUInt64LittleEndian(bytes[8..], Generation);
        _ = Boot.TryWriteBytes(bytes[16..]);
        BinaryPrimitives.WriteUInt64LittleEndian(bytes[32..], IsClean ? 1UL : 0);
        BinaryPrimitives.WriteInt64LittleEndian(bytes[40..], InitialEnd);
        BinaryPrimitives.WriteInt64LittleEndian(bytes[48..], CleanEnd);
        file.Write(0, bytes);
    }

    /// <summary>A power failure may have cut the tail.</summary>
    public bool MayLackItsEnd(Guid boot) => Generation > 0 && !IsClean && Boot != boot;
}
