using System.Buffers.Binary;

namespace BfsCore.Net.Channels;

/// <summary>When the sender of a packet wants an acknowledgment. The numbers are on the wire.</summary>
internal enum AckRequest : byte
{
    None = 0,
    Soon = 1,
    AtOnce = 3,
}

/// <summary>
/// The start of a packet's contents: a selective acknowledgment, and the request for one.
///
///      0 words u8: 0 for no ranges   1 <see cref="AckRequest"/> u8   2 receive window u16, in packets
///      4 incarnation u32 of the packets received, low half   8 latest u64, the highest number received
///     16 delay u32: microseconds since that came      20 words of u64: bit k of the first stands for latest-1-k, ...
/// </summary>
internal readonly ref struct PacketAck
{
    public const int MinBytes = 4;
    public const int MaxWords = 4;
    public const int MaxBytes = HeadBytes + (MaxWords * sizeof(ulong));
    private const int HeadBytes = 20;

    private readonly ReadOnlySpan<byte> _bytes;

    private PacketAck(ReadOnlySpan<byte> bytes) => _bytes = bytes;

    public bool HasRanges => _bytes[0] > 0;
    public bool IsWanted => (_bytes[1] & (byte)AckRequest.Soon) != 0;
    public bool IsWantedAtOnce => _bytes[1] == (byte)AckRequest.AtOnce;
    public int ReceiveWindow => BinaryPrimitives.ReadUInt16LittleEndian(_bytes[2..]);
    public uint Incarnation => BinaryPrimitives.ReadUInt32LittleEndian(_bytes[4..]);
    public long Latest => BinaryPrimitives.ReadInt64LittleEndian(_bytes[8..]);
    public long DelayMicros => BinaryPrimitives.ReadUInt32LittleEndian(_bytes[16..]);

    /// <summary>Whether a number up to the latest was received, as far back as this goes.</summary>
    public bool Has(long number)
    {
        long back = Latest - number - 1;
        return back < 0 || (back < _bytes[0] * 64L
            && (BinaryPrimitives.ReadUInt64LittleEndian(_bytes[(HeadBytes + ((int)(back / 64) * 8))..])
                >> (int)(back % 64) & 1) != 0);
    }

    /// <summary>Takes it off the contents of a packet.</summary>
    public static bool TryTake(ref ReadOnlySpan<byte> contents, out PacketAck ack)
    {
        ack = default;
        int bytes = contents.Length < MinBytes ? int.MaxValue : SizeFor(contents[0]);
        if (bytes > contents.Length || contents[0] > MaxWords)
        {
            return false;
        }
        ack = new PacketAck(contents[..bytes]);
        contents = contents[bytes..];
        return true;
    }

    public static int SizeFor(int words) => words == 0 ? MinBytes : HeadBytes + (words * sizeof(ulong));

    /// <summary>Writes an acknowledgment of <see cref="SizeFor"/> bytes.</summary>
    public static void Write(Span<byte> bytes, AckRequest request, int window, int words, ReceivedNumbers received,
        long delayMicros)
    {
        bytes[0] = (byte)words;
        bytes[1] = (byte)request;
        BinaryPrimitives.WriteUInt16LittleEndian(bytes[2..], (ushort)window);
        if (words > 0)
        {
            BinaryPrimitives.WriteUInt32LittleEndian(bytes[4..], (uint)received.Incarnation);
            BinaryPrimitives.WriteInt64LittleEndian(bytes[8..], received.Latest);
            BinaryPrimitives.WriteUInt32LittleEndian(bytes[16..], (uint)Math.Min(delayMicros, uint.MaxValue));
            for (int i = 0; i < words; i++)
            {
                BinaryPrimitives.WriteUInt64LittleEndian(bytes[(HeadBytes + (i * 8))..], received.Before(i));
            }
        }
    }
}
