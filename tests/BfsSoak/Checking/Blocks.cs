using System.Buffers.Binary;
using System.Text;

namespace BfsSoak.Checking;

/// <summary>
/// Self-describing data: a block names its file, its place and the write that made it, and the rest follows from
/// these. No block crosses a page, so none can be torn. On an encrypted drive a write can also be torn at the borders
/// of encrypted blocks, so a block that crosses one has only zeros on its smaller side.
/// </summary>
internal static class Blocks
{
    public const int Size = 1024;

    /// <summary>How <see cref="Describe"/> shows a block of zeros.</summary>
    public const string Hole = "0";

    /// <summary>How it shows a block that no single write made.</summary>
    public const string Garbage = "garbage";

    /// <summary>Follows the version of a block that is in its file, but not in its place.</summary>
    public const char Misplaced = '@';

    /// <summary>Set for all processes of a run on an encrypted drive.</summary>
    public const string EncryptedVariable = "BFS_SOAK_ENCRYPTED";

    private const int PathOffset = 8;
    private const int HeaderBytes = 64;
    private const int EncryptedBytes = 4064;

    /// <summary>Within a block, the borders of encrypted blocks are at multiples of this.</summary>
    private const int BorderStep = 32;

    private static bool IsEncrypted => Environment.GetEnvironmentVariable(EncryptedVariable) is not null;

    public static byte[] Make(string path, int first, int count, int version)
    {
        byte[] data = new byte[count * Size];
        for (int i = 0; i < count; i++)
        {
            Span<byte> block = data.AsSpan(i * Size, Size)[ContentOf(first + i)];
            BinaryPrimitives.WriteInt32LittleEndian(block, first + i);
            BinaryPrimitives.WriteInt32LittleEndian(block[4..], version);
            Encoding.ASCII.GetBytes(path, block[PathOffset..HeaderBytes]);
            Fill(block);
        }
        return data;
    }

    /// <summary>A word for each block: its version, <see cref="Hole"/>, "of:OTHER-FILE" or "garbage".</summary>
    /// <param name="first">The block of the file at which the data begins.</param>
    public static string Describe(string path, byte[] data, int first = 0)
    {
        int rest = data.Length % Size;
        if (rest > 0 && IsEncrypted && (((long)first * Size) + data.Length) % EncryptedBytes == 0)
        {
            // The file ends at a border: either its last block lacks only zeros, or it has nothing else.
            data = data.AsSpan(^rest).ContainsAnyExcept((byte)0) ? [.. data, .. new byte[Size - rest]] : data[..^rest];
        }
        return string.Join(' ', data.Chunk(Size).Select((block, index) => Describe(path, first + index, block)));
    }

    private static Range ContentOf(int index)
    {
        int border = EncryptedBytes - (int)((long)index * Size % EncryptedBytes);
        if (border >= Size || !IsEncrypted)
        {
            return ..Size;
        }
        return border >= Size / 2 ? ..border : border..Size;
    }

    private static string Describe(string path, int index, byte[] block)
    {
        if (block.Length != Size)
        {
            return Garbage;
        }
        if (!block.AsSpan().ContainsAnyExcept((byte)0))
        {
            return Hole;
        }
        // A block that is not in its place has the zeros of the place that its header names.
        int header = block.AsSpan().IndexOfAnyExcept((byte)0) / BorderStep * BorderStep;
        Range content = ContentOf(Math.Max(0, BinaryPrimitives.ReadInt32LittleEndian(block.AsSpan(header))));
        // An append, which is atomic, does not know its place, and so fills its whole block.
        if (!block.AsSpan(..content.Start).ContainsAnyExcept((byte)0)
            && !block.AsSpan(content.End..).ContainsAnyExcept((byte)0))
        {
            block = block[content];
        }
        byte[] expected = [.. block];
        Fill(expected);
        if (!expected.AsSpan().SequenceEqual(block))
        {
            return Garbage;
        }
        string owner = Encoding.ASCII.GetString(block.AsSpan(PathOffset..HeaderBytes)).TrimEnd('\0');
        int version = BinaryPrimitives.ReadInt32LittleEndian(block.AsSpan(4));
        if (owner != path)
        {
            return $"of:{owner}";
        }
        return BinaryPrimitives.ReadInt32LittleEndian(block) == index ? $"{version}" : $"{version}{Misplaced}";
    }

    /// <summary>Derives everything behind the header from the header.</summary>
    private static void Fill(Span<byte> block)
    {
        const ulong Multiplier = 0x9E3779B97F4A7C15;
        ulong state = 1;
        foreach (byte b in block[..HeaderBytes])
        {
            state = (state + b) * Multiplier;
        }
        for (int at = HeaderBytes; at < block.Length; at += sizeof(ulong))
        {
            state = ((state ^ (state >> 29)) + 1) * Multiplier;
            BinaryPrimitives.WriteUInt64LittleEndian(block[at..], state);
        }
    }
}
