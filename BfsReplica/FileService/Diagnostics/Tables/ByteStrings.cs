using System.Buffers.Binary;

namespace BfsReplica.FileService.Diagnostics.Tables;

/// <summary>Stores strings of bytes, such as names and paths, each shorter than a chunk.</summary>
internal sealed class ByteStrings(Workspace workspace)
{
    private const int HeaderBytes = sizeof(ushort);

    private readonly LargeArray<byte> _bytes = new(workspace);

    /// <summary>All strings have a place between zero and this, exclusively.</summary>
    public long End { get; private set; } = 1;

    public ReadOnlySpan<byte> this[long place]
    {
        get
        {
            ReadOnlySpan<byte> stored = _bytes.From(place);
            return stored.Slice(HeaderBytes, BinaryPrimitives.ReadUInt16LittleEndian(stored));
        }
    }

    /// <returns>Its place.</returns>
    public long Add(ReadOnlySpan<byte> text)
    {
        long room = Chunk.SizeBytes - (End % Chunk.SizeBytes);
        long place = HeaderBytes + text.Length <= room ? End : End + room;
        Span<byte> stored = _bytes.ChangeFrom(place);
        BinaryPrimitives.WriteUInt16LittleEndian(stored, (ushort)text.Length);
        text.CopyTo(stored[HeaderBytes..]);
        End = place + HeaderBytes + text.Length;
        return place;
    }

    /// <summary>Drops the strings that were added since <see cref="End"/> had this value.</summary>
    public void Truncate(long end) => End = end;
}
