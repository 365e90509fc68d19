using System.Buffers.Binary;

namespace BfsCore.Hosting.Storage;

/// <summary>
/// What a file of the vote log begins with: "BFSVOTES", generation u64, the system's boot id (16), clean u64, where the
/// generation's first records end u64. Without that mark the file is no generation; while it is being
/// overwritten with the next one, it begins with "BFSBEGUN".
/// </summary>
/// <param name="Boot">Changes with every start of the system; what was written before may have gone with the
/// power.</param>
/// <param name="IsClean">Nothing was appended after it was brought to the disk.</param>
/// <param name="BegunTo">Where the records end that it began with.</param>
internal readonly record struct VoteLogHeader(ulong Generation, Guid Boot, bool IsClean, long BegunTo)
{
    private const ulong Mark = 0x5345544F56534642;
    private const ulong OverwrittenMark = 0x4E55474542534642;
    private const int Bytes = 48;

    /// <summary>No generation, as the file takes the records of the next one: the other file has the log.</summary>
    public bool IsOverwritten { get; init; }

    public static VoteLogHeader Read(IStorageFile file)
    {
        Span<byte> bytes = stackalloc byte[Bytes];
        ulong mark = file.ReadSome(0, bytes) == Bytes ? BinaryPrimitives.ReadUInt64LittleEndian(bytes) : 0;
        return mark == Mark
            ? new VoteLogHeader(BinaryPrimitives.ReadUInt64LittleEndian(bytes[8..]), new Guid(bytes.Slice(16, 16)),
                BinaryPrimitives.ReadUInt64LittleEndian(bytes[32..]) == 1,
                BinaryPrimitives.ReadInt64LittleEndian(bytes[40..]))
            : new VoteLogHeader { IsOverwritten = mark == OverwrittenMark };
    }

    public void Write(IStorageFile file)
    {
        Span<byte> bytes = stackalloc byte[Bytes];
        BinaryPrimitives.WriteUInt64LittleEndian(bytes, Generation > 0 ? Mark : IsOverwritten ? OverwrittenMark : 0);
        BinaryPrimitives.WriteUInt64LittleEndian(bytes[8..], Generation);
        _ = Boot.TryWriteBytes(bytes[16..]);
        BinaryPrimitives.WriteUInt64LittleEndian(bytes[32..], IsClean ? 1UL : 0);
        BinaryPrimitives.WriteInt64LittleEndian(bytes[40..], BegunTo);
        file.Write(0, bytes);
    }

    /// <summary>The power may have failed since it was written.</summary>
    public bool MayLackItsEnd(Guid boot) => Generation > 0 && !IsClean && Boot != boot;
}
