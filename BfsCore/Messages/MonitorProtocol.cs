using System.Buffers.Binary;

namespace BfsCore.Messages;

/// <summary>
/// The header of the datagrams that a replica's host handles instead of its engine: calls, the queries of machines
/// that join, and restart notices.
///
///     0 tag u16   2 kind u16   4 total size u32   8 nonce u64
/// </summary>
internal static class MonitorProtocol
{
    /// <summary>Above the tags of the protocol's own messages.</summary>
    public const ushort Tag = 0x7ffd;

    /// <summary>The kinds of a call's datagrams.</summary>
    public const ushort Query = 1, Answer = 2, Refusal = 3;

    public const int HeaderBytes = 16;

    /// <summary>The least size of a call's query. It fits the smallest MTU of IPv6.</summary>
    public const int QueryBytes = 1200;

    public static bool IsMonitor(ReadOnlySpan<byte> message) =>
        message.Length >= 2 && BinaryPrimitives.ReadUInt16LittleEndian(message) == Tag;

    /// <summary>Writes a query without a key, which a replica of any cluster answers with a refusal.</summary>
    public static void WriteQuery(Span<byte> message, ulong nonce) =>
        Begin(message[..QueryBytes], Query, QueryBytes, nonce);

    /// <summary>Clears a message, and writes its header.</summary>
    public static void Begin(Span<byte> message, ushort kind, int size, ulong nonce)
    {
        message.Clear();
        WriteHeader(message, kind, size, nonce);
    }

    public static bool IsAnswer(ReadOnlySpan<byte> message, ushort kind, int size, ulong nonce) =>
        TryReadHeader(message, kind, size, out ulong echoed) && echoed == nonce;

    public static void WriteHeader(Span<byte> message, ushort kind, int size, ulong nonce)
    {
        BinaryPrimitives.WriteUInt16LittleEndian(message, Tag);
        BinaryPrimitives.WriteUInt16LittleEndian(message[2..], kind);
        BinaryPrimitives.WriteInt32LittleEndian(message[4..], size);
        BinaryPrimitives.WriteUInt64LittleEndian(message[8..], nonce);
    }

    public static bool TryReadHeader(ReadOnlySpan<byte> message, ushort kind, int size, out ulong nonce)
    {
        nonce = 0;
        if (message.Length != size || !IsMonitor(message)
            || BinaryPrimitives.ReadUInt16LittleEndian(message[2..]) != kind
            || BinaryPrimitives.ReadInt32LittleEndian(message[4..]) != size)
        {
            return false;
        }
        nonce = BinaryPrimitives.ReadUInt64LittleEndian(message[8..]);
        return true;
    }
}
