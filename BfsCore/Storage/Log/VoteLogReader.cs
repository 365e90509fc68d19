using System.Buffers.Binary;
using System.Numerics;

namespace BfsCore.Storage.Log;

/// <summary>A position between two records of a <see cref="VoteLogPart"/>.</summary>
/// <param name="Chain">The previous record's checksum, which seeds the next one.</param>
internal readonly record struct VoteLogPosition(long Offset, uint Chain)
{
    /// <summary>The file's header takes a page.</summary>
    public const int FirstOffset = 4096;
    public const int RecordHeaderBytes = 8;

    public static VoteLogPosition First(ulong generation) =>
        new(FirstOffset, BitOperations.Crc32C(uint.MaxValue, generation));

    /// <summary>A record's size with header and padding.</summary>
    public static int SizeOf(int contentBytes) => RecordHeaderBytes + ((contentBytes + 7) & ~7);

    /// <summary>The position after a record written here.</summary>
    public VoteLogPosition After(ReadOnlySpan<byte> content) =>
        new(Offset + SizeOf(content.Length), Continue(BitOperations.Crc32C(Chain, (uint)content.Length), content));

    /// <summary>Extends a checksum whose input so far is a multiple of 8 bytes.</summary>
    public static uint Continue(uint crc, ReadOnlySpan<byte> content)
    {
        for (; content.Length >= 8; content = content[8..])
        {
            crc = BitOperations.Crc32C(crc, BinaryPrimitives.ReadUInt64LittleEndian(content));
        }
        foreach (byte b in content)
        {
            crc = BitOperations.Crc32C(crc, b);
        }
        return crc;
    }
}

/// <summary>Reads the records of a <see cref="VoteLogPart"/> in order.</summary>
/// <param name="limit">No record extends beyond this offset.</param>
internal sealed class VoteLogReader(IStorageFile file, VoteLogPosition start, long limit)
{
    private const int FirstWindowBytes = 8 * 1024;
    private const int WindowBytes = 256 * 1024;

    private byte[] _window = [];
    private long _from;
    private int _filled;
    private (long Offset, int Bytes) _current;

    /// <summary>The position after the current record.</summary>
    public VoteLogPosition Position { get; private set; } = start;

    /// <summary>Where the current record's content is.</summary>
    public long CurrentOffset => _current.Offset;

    /// <summary>The current record's content, valid until the next call.</summary>
    public ReadOnlySpan<byte> Current => Get(_current.Offset, _current.Bytes);

    /// <summary>Advances if the next record is complete and its checksum continues the chain.</summary>
    public bool MoveNext()
    {
        long at = Position.Offset + VoteLogPosition.RecordHeaderBytes;
        if (at > limit)
        {
            return false;
        }
        ulong header = BinaryPrimitives.ReadUInt64LittleEndian(Get(Position.Offset, VoteLogPosition.RecordHeaderBytes));
        if ((uint)header == 0 || (uint)header > limit - at)
        {
            return false;
        }
        int length = (int)(uint)header;
        uint crc = BitOperations.Crc32C(Position.Chain, (uint)length);
        // The length may be garbage, so read in bounded chunks.
        for (int done = 0; done < length; done += WindowBytes)
        {
            crc = VoteLogPosition.Continue(crc, Get(at + done, Math.Min(WindowBytes, length - done)));
        }
        if (crc != (uint)(header >> 32))
        {
            return false;
        }
        (_current, Position) = ((at, length), new(Position.Offset + VoteLogPosition.SizeOf(length), crc));
        return true;
    }

    /// <summary>
    /// Whether the next record, whose content may be broken, is followed by one that continues its stored checksum.
    /// </summary>
    public bool IsFollowedByRecord()
    {
        ulong header = BinaryPrimitives.ReadUInt64LittleEndian(Get(Position.Offset, VoteLogPosition.RecordHeaderBytes));
        if ((uint)header == 0 || (uint)header > limit - Position.Offset - VoteLogPosition.RecordHeaderBytes)
        {
            return false;
        }
        Position = new(Position.Offset + VoteLogPosition.SizeOf((int)(uint)header), (uint)(header >> 32));
        return MoveNext();
    }

    /// <summary>A range of the file, valid until the next call.</summary>
    public ReadOnlySpan<byte> Get(long at, int bytes)
    {
        if (bytes == 0)
        {
            return [];
        }
        if (at < _from || at + bytes > _from + _filled)
        {
            // The window grows as it is used, so a short log is cheap.
            int size = Math.Max(bytes, Math.Clamp(2 * _window.Length, FirstWindowBytes, WindowBytes));
            if (_window.Length < size)
            {
                _window = GC.AllocateUninitializedArray<byte>(size);
            }
            (_from, _filled) = (at, 0);
            while (_filled < bytes)
            {
                int read = file.ReadSome(at + _filled, _window.AsSpan(_filled));
                _filled += read > 0 ? read : throw new EndOfStreamException("the vote log ends too early");
            }
        }
        return _window.AsSpan((int)(at - _from), bytes);
    }
}
