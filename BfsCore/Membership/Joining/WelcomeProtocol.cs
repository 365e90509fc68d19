using System.Buffers.Binary;
using System.Security.Cryptography;
using BfsCore.Crypto;
using BfsCore.Messages;

namespace BfsCore.Membership.Joining;

/// <summary>What a replica says of the key that a newcomer asks with.</summary>
internal enum WelcomeState : byte
{
    /// <summary>No change names the key.</summary>
    Unknown,
    Open,
    Used,
    Withdrawn,
    Expired,
}

/// <summary>A piece of a <see cref="Welcome"/>; it has bytes only in the state Open.</summary>
internal sealed record WelcomePart(WelcomeState State, int TotalBytes, ReadOnlyMemory<byte> Bytes);

/// <summary>
/// The query for a <see cref="Welcome"/>, with the header of <see cref="MonitorProtocol"/>. The answer is encrypted to
/// the public key in a change of the chain (ECDH with a key that the replica chooses), so only the holder of the
/// invitation can read it. It proves nothing: the newcomer checks the whole against the invitation's pin.
///
///     query, kind 50:  16 hash of the public key (16)   32 offset i32   36 zeros
///     answer, kind 51: 16 replica's point (65)   81 sealed: state u8, total bytes i32, bytes
///
/// The answer for an unknown key is the header alone.
/// </summary>
internal static class WelcomeProtocol
{
    /// <summary>Passes every path unfragmented.</summary>
    public const int QueryBytes = 1200;

    private const int HeaderBytes = 16, OffsetAt = 32, SealedAt = HeaderBytes + PublicKeys.PointBytes;
    private const int FieldsBytes = 1 + sizeof(int);
    private const int SharedSecretBytes = 32;
    private const ushort Query = 50, Answer = 51;

    public static UInt128 TagOf(ReadOnlySpan<byte> publicKey) =>
        BinaryPrimitives.ReadUInt128LittleEndian(SHA256.HashData([.. "bfs welcome"u8, .. publicKey]));

    /// <returns>Null if the other side's point is not on the curve.</returns>
    public static JoinCipher? Agree(ISigner own, ReadOnlySpan<byte> other)
    {
        Span<byte> secret = stackalloc byte[SharedSecretBytes];
        return own.TryAgree(other, secret) ? new JoinCipher(secret, "bfs welcome"u8) : null;
    }

    public static void WriteQuery(Span<byte> message, ulong nonce, UInt128 tag, int offset)
    {
        MonitorProtocol.Begin(message, Query, QueryBytes, nonce);
        BinaryPrimitives.WriteUInt128LittleEndian(message[HeaderBytes..], tag);
        BinaryPrimitives.WriteInt32LittleEndian(message[OffsetAt..], offset);
    }

    public static bool TryReadQuery(ReadOnlySpan<byte> message, out ulong nonce, out UInt128 tag, out int offset)
    {
        bool isQuery = MonitorProtocol.TryReadHeader(message, Query, QueryBytes, out nonce);
        (tag, offset) = isQuery ? (BinaryPrimitives.ReadUInt128LittleEndian(message[HeaderBytes..]),
            BinaryPrimitives.ReadInt32LittleEndian(message[OffsetAt..])) : default;
        return isQuery && offset >= 0;
    }

    /// <summary>How many bytes of a welcome fit into an answer.</summary>
    public static int PartBytes(int datagramBytes) =>
        Math.Min(datagramBytes, QueryBytes) - SealedAt - FieldsBytes - JoinCipher.OverheadBytes;

    public static byte[] WriteUnknown(ulong nonce)
    {
        byte[] message = new byte[HeaderBytes];
        MonitorProtocol.WriteHeader(message, Answer, HeaderBytes, nonce);
        return message;
    }

    public static byte[] WriteAnswer(ulong nonce, ReadOnlySpan<byte> point, JoinCipher cipher, WelcomePart part)
    {
        byte[] contents = [(byte)part.State, .. new byte[sizeof(int)], .. part.Bytes.Span];
        BinaryPrimitives.WriteInt32LittleEndian(contents.AsSpan(1), part.TotalBytes);
        byte[] message = new byte[SealedAt + contents.Length + JoinCipher.OverheadBytes];
        MonitorProtocol.WriteHeader(message, Answer, message.Length, nonce);
        point.CopyTo(message.AsSpan(HeaderBytes));
        cipher.Seal(message, SealedAt, contents);
        return message;
    }

    /// <summary>Accepts any bytes; null unless they answer the query with that nonce.</summary>
    /// <param name="cipherFor">The cipher that goes with a replica's point, or null.</param>
    public static WelcomePart? ReadAnswer(ReadOnlySpan<byte> message, ulong expectedNonce,
        Func<byte[], JoinCipher?> cipherFor)
    {
        if (message.Length < HeaderBytes || !MonitorProtocol.IsAnswer(message, Answer, message.Length, expectedNonce))
        {
            return null;
        }
        if (message.Length < SealedAt)
        {
            return new WelcomePart(WelcomeState.Unknown, 0, default);
        }
        return cipherFor(message[HeaderBytes..SealedAt].ToArray())?.Open(message, SealedAt)
            is { Length: >= FieldsBytes } contents && Enum.IsDefined((WelcomeState)contents[0])
            ? new WelcomePart((WelcomeState)contents[0], BinaryPrimitives.ReadInt32LittleEndian(contents.AsSpan(1)),
                contents.AsMemory(FieldsBytes))
            : null;
    }
}
