using System.Buffers.Binary;
using System.Numerics;

namespace BfsCore.Hosting.Storage;

/// <summary>A place between two records of a <see cref="VoteLogPart"/>.</summary>
/// <param name="Chain">The checksum of the record before, which the next one's begins with.</param>
internal readonly record struct VoteLogPosition(long Offset, uint Chain)
{
    /// <summary>The file's header takes a page.</summary>
    public const int FirstOffset = 4096;
    public const int RecordHeaderBytes = 8;

    public static VoteLogPosition First(ulong generation) =>
        new(FirstOffset, BitOperations.Crc32C(uint.MaxValue, generation));

    /// <summary>What a record takes with its header and padding.</summary>
    public static int SizeOf(int contentBytes) => RecordHeaderBytes + ((contentBytes + 7) & ~7);

    /// <summary>Behind a record that is written here.</summary>
    public VoteLogPosition After(ReadOnlySpan<byte> content) =>
        new(Offset + SizeOf(content.Length), Continue(BitOperations.Crc32C(Chain, (uint)content.Length), content));

    /// <summary>The checksum of a record whose beginning, a multiple of 8 bytes, has this one.</summary>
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

/// <summary>Reads the records of a <see cref="VoteLogPart"/> one after the other.</summary>
/// <param name="limit">No record reaches beyond this offset.</param>
internal sealed class VoteLogReader(IStorageFile file, VoteLogPosition start, long limit)
{
    private const int FirstWindowBytes = 8 * 1024;
    private const int WindowBytes = 256 * 1024;

    private byte[] _window = [];
    private long _from;
    private int _filled;
    private (long Offset, int Bytes) _current;

    /// <summary>Behind the last record that was found.</summary>
    public VoteLogPosition Position { get; private set; } = start;

    /// <summary>That record's content, until the next call.</summary>
    public ReadOnlySpan<byte> Current => Get(_current.Offset, _current.Bytes);

    /// <summary>Goes on if the next record is whole and follows the one before.</summary>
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
        // What looks like a length may be anything: no more is read at once than of most records.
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

    /// <summary>Bytes of the file, until the next call.</summary>
    public ReadOnlySpan<byte> Get(long at, int bytes)
    {
        if (bytes == 0)
        {
            return [];
        }
        if (at < _from || at + bytes > _from + _filled)
        {
            // The window grows with what was read, so that a short log costs little.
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
