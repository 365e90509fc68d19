using System.Buffers.Binary;

namespace BfsCore.Hosting.Net;

/// <summary>When the sender of a packet wants a receipt. The numbers are on the wire.</summary>
internal enum ReceiptWish : byte
{
    None = 0,
    Soon = 1,

    /// <summary>Earlier versions read this as <see cref="Soon"/>.</summary>
    AtOnce = 3,
}

/// <summary>
/// The beginning of what a packet contains: what its sender has received, and whether it wants to hear the same.
///
///      0 words u8: 0 for no receipt   1 <see cref="ReceiptWish"/> u8   2 room u16: packets that the sender's socket
///        has place for
///      4 life u32 of the packets received, low half   8 latest u64, the highest number received
///     16 since u32: microseconds since that came      20 words of u64: bit k of the first stands for latest-1-k, ...
/// </summary>
internal readonly ref struct PacketReceipt
{
    public const int LeastBytes = 4;
    public const int MostWords = 4;
    public const int MostBytes = HeadBytes + (MostWords * sizeof(ulong));
    private const int HeadBytes = 20;

    private readonly ReadOnlySpan<byte> _bytes;

    private PacketReceipt(ReadOnlySpan<byte> bytes) => _bytes = bytes;

    public bool IsGiven => _bytes[0] > 0;
    public bool IsWanted => (_bytes[1] & (byte)ReceiptWish.Soon) != 0;
    public bool IsWantedAtOnce => _bytes[1] == (byte)ReceiptWish.AtOnce;
    public int Room => BinaryPrimitives.ReadUInt16LittleEndian(_bytes[2..]);
    public uint Life => BinaryPrimitives.ReadUInt32LittleEndian(_bytes[4..]);
    public long Latest => BinaryPrimitives.ReadInt64LittleEndian(_bytes[8..]);
    public long SinceMicros => BinaryPrimitives.ReadUInt32LittleEndian(_bytes[16..]);

    /// <summary>Whether a number up to the latest was received, as far back as this goes.</summary>
    public bool Has(long number)
    {
        long back = Latest - number - 1;
        return back < 0 || (back < _bytes[0] * 64L
            && (BinaryPrimitives.ReadUInt64LittleEndian(_bytes[(HeadBytes + ((int)(back / 64) * 8))..])
                >> (int)(back % 64) & 1) != 0);
    }

    /// <summary>Takes it off the contents of a packet.</summary>
    public static bool TryTake(ref ReadOnlySpan<byte> contents, out PacketReceipt receipt)
    {
        receipt = default;
        int bytes = contents.Length < LeastBytes ? int.MaxValue : SizeFor(contents[0]);
        if (bytes > contents.Length || contents[0] > MostWords)
        {
            return false;
        }
        receipt = new PacketReceipt(contents[..bytes]);
        contents = contents[bytes..];
        return true;
    }

    public static int SizeFor(int words) => words == 0 ? LeastBytes : HeadBytes + (words * sizeof(ulong));

    /// <summary>Writes a receipt of <see cref="SizeFor"/> bytes.</summary>
    public static void Write(Span<byte> bytes, ReceiptWish wish, int room, int words, ReceivedNumbers received,
        long sinceMicros)
    {
        bytes[0] = (byte)words;
        bytes[1] = (byte)wish;
        BinaryPrimitives.WriteUInt16LittleEndian(bytes[2..], (ushort)room);
        if (words > 0)
        {
            BinaryPrimitives.WriteUInt32LittleEndian(bytes[4..], (uint)received.Life);
            BinaryPrimitives.WriteInt64LittleEndian(bytes[8..], received.Latest);
            BinaryPrimitives.WriteUInt32LittleEndian(bytes[16..], (uint)Math.Min(sinceMicros, uint.MaxValue));
            for (int i = 0; i < words; i++)
            {
                BinaryPrimitives.WriteUInt64LittleEndian(bytes[(HeadBytes + (i * 8))..], received.Before(i));
            }
        }
    }
}
