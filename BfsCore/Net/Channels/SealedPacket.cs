using System.Buffers.Binary;
using System.Security.Cryptography;
using BfsCore.Crypto;
using BfsCore.Net.Datagrams;

namespace BfsCore.Net.Channels;

/// <summary>
/// The datagram between machines: encrypted and authenticated.
///
///      0 tag 0x7ffb u16, zero u16   4 sender u32 (a replica's index or a client's identifier)
///      8 key u32: the low half of the counter of the NEW-KEY that brought it
///     12 nonce (12): incarnation of the sender u32 and u16, number of the packet u48
///     24 SipHash of all before, so that a forgery is cheap to reject
///     32 sealed by AES-128-GCM, which covers the first 24 bytes too: <see cref="PacketAck"/>, then whole messages
///        one after the other or one <see cref="Fragment"/>; the seal (16). Under tag 0x7ffa the seal hides nothing and
///        covers all before it.
/// </summary>
internal static class SealedPacket
{
    public const ushort Tag = 0x7ffb;
    public const ushort ReadableTag = 0x7ffa;
    public const int HeaderBytes = 32;
    public const int SealBytes = 16;
    public const int OverheadBytes = HeaderBytes + SealBytes;

    /// <summary>What the seal covers without hiding it.</summary>
    public const int NamedBytes = 24;
    public const int NonceAt = 12;

    public static bool Is(ReadOnlySpan<byte> datagram) =>
        datagram.Length > OverheadBytes && BinaryPrimitives.ReadUInt16LittleEndian(datagram) is Tag or ReadableTag;

    public static bool IsReadable(ReadOnlySpan<byte> datagram) =>
        BinaryPrimitives.ReadUInt16LittleEndian(datagram) == ReadableTag;

    public static int Sender(ReadOnlySpan<byte> datagram) => BinaryPrimitives.ReadInt32LittleEndian(datagram[4..]);

    public static uint Key(ReadOnlySpan<byte> datagram) => BinaryPrimitives.ReadUInt32LittleEndian(datagram[8..]);

    public static PacketNumber Number(ReadOnlySpan<byte> datagram) =>
        PacketNumber.Read(datagram[NonceAt..]);
}

/// <summary>
/// The number of a packet, and the incarnation of the process that sent it. That is random, since a restarted process
/// may get the same keys, under which no nonce may repeat.
/// </summary>
internal readonly record struct PacketNumber(ulong Incarnation, long Value)
{
    public const int SizeBytes = 12;
    private const int ValueBits = 48;
    private const long MaxValue = (1L << ValueBits) - 1;

    /// <summary>The first number of a new incarnation.</summary>
    public static PacketNumber First() =>
        new(BitConverter.ToUInt64(RandomNumberGenerator.GetBytes(sizeof(ulong))) >> 16, 0);

    public static PacketNumber Read(ReadOnlySpan<byte> nonce)
    {
        ulong rest = BinaryPrimitives.ReadUInt64LittleEndian(nonce[4..]);
        ulong incarnation = BinaryPrimitives.ReadUInt32LittleEndian(nonce) | (rest >> ValueBits << 32);
        return new PacketNumber(incarnation, (long)rest & MaxValue);
    }

    public void Write(Span<byte> nonce)
    {
        BinaryPrimitives.WriteUInt32LittleEndian(nonce, (uint)Incarnation);
        BinaryPrimitives.WriteUInt64LittleEndian(nonce[4..], (Incarnation >> 32 << ValueBits) | (ulong)Value);
    }
}

/// <summary>The key of one direction between two parties, derived from a session key.</summary>
internal sealed class PacketKey : IDisposable
{
    private readonly AesGcm _cipher;
    private readonly MacKey _headers;

    /// <param name="counter">Of the NEW-KEY message that brought the secret.</param>
    public PacketKey(ReadOnlySpan<byte> secret, ulong counter, int from, int to)
    {
        Span<byte> info = stackalloc byte[24];
        "bfs packets"u8.CopyTo(info);
        BinaryPrimitives.WriteInt32LittleEndian(info[16..], from);
        BinaryPrimitives.WriteInt32LittleEndian(info[20..], to);
        Span<byte> keys = stackalloc byte[2 * MacKey.KeyBytes];
        HKDF.DeriveKey(HashAlgorithmName.SHA256, secret, keys, default, info);
        _cipher = new AesGcm(keys[..MacKey.KeyBytes], SealedPacket.SealBytes);
        _headers = new MacKey(keys[MacKey.KeyBytes..]);
        Id = (uint)counter;
    }

    /// <summary>Names the key in the packets under it.</summary>
    public uint Id { get; }

    /// <summary>Writes a packet, which is longer than its contents by the overhead.</summary>
    public void Seal(Span<byte> packet, int sender, PacketNumber number, ReadOnlySpan<byte> contents, bool readable)
    {
        BinaryPrimitives.WriteUInt32LittleEndian(packet,
            readable ? SealedPacket.ReadableTag : SealedPacket.Tag);
        BinaryPrimitives.WriteInt32LittleEndian(packet[4..], sender);
        BinaryPrimitives.WriteUInt32LittleEndian(packet[8..], Id);
        number.Write(packet[SealedPacket.NonceAt..]);
        ReadOnlySpan<byte> named = packet[..SealedPacket.NamedBytes];
        _headers.Sign(named, packet[SealedPacket.NamedBytes..]);
        if (readable)
        {
            contents.CopyTo(packet[SealedPacket.HeaderBytes..]);
            _cipher.Encrypt(named[SealedPacket.NonceAt..], default, default, packet[^SealedPacket.SealBytes..],
                packet[..^SealedPacket.SealBytes]);
            return;
        }
        _cipher.Encrypt(named[SealedPacket.NonceAt..], contents,
            packet.Slice(SealedPacket.HeaderBytes, contents.Length), packet[^SealedPacket.SealBytes..], named);
    }

    /// <summary>Whether the sender has written the header: checked before anything else.</summary>
    public bool Knows(ReadOnlySpan<byte> packet) => _headers.Verify(packet[..SealedPacket.NamedBytes],
        packet[SealedPacket.NamedBytes..SealedPacket.HeaderBytes]);

    /// <summary>Reads what is in a packet, which is shorter by the overhead; false if it was changed.</summary>
    public bool TryOpen(ReadOnlySpan<byte> packet, Span<byte> contents)
    {
        ReadOnlySpan<byte> named = packet[..SealedPacket.NamedBytes];
        ReadOnlySpan<byte> body = packet[SealedPacket.HeaderBytes..^SealedPacket.SealBytes];
        ReadOnlySpan<byte> seal = packet[^SealedPacket.SealBytes..];
        try
        {
            if (SealedPacket.IsReadable(packet))
            {
                _cipher.Decrypt(named[SealedPacket.NonceAt..], default, seal, default,
                    packet[..^SealedPacket.SealBytes]);
                body.CopyTo(contents);
                return true;
            }
            _cipher.Decrypt(named[SealedPacket.NonceAt..], body, seal, contents, named);
            return true;
        }
        catch (AuthenticationTagMismatchException)
        {
            return false;
        }
    }

    public void Dispose() => _cipher.Dispose();
}
