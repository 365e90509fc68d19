using System.Buffers.Binary;
using System.Security.Cryptography;
using BfsCore.Crypto;
using BfsCore.Model;

namespace BfsCore.Net.Streams;

/// <summary>How the message in a record is protected. The numbers are on the wire.</summary>
internal enum RecordProtection : uint
{
    /// <summary>Only by its own MACs, like a plain datagram: on one machine.</summary>
    None = 0,
    Authenticated = 1,
    Encrypted = 2,
}

/// <summary>What the receiver of a stream reports. The counts wrap around.</summary>
/// <param name="Received">Messages that have arrived.</param>
/// <param name="Handled">Those that its engine has taken: they no longer count against the sender's credit.</param>
/// <param name="DelayMicros">Since the last one arrived.</param>
internal readonly record struct StreamAck(uint Received, uint Handled, uint DelayMicros);

/// <summary>
/// A stream consists of records, each with an acknowledgment and at most one message.
///
///      0 key u32 (<see cref="StreamSecret.Id"/>)
///      4 encrypted: length of the message u32, protection u32, received u32, handled u32, delay u32
///     24 seal (16)
///     40 the message; if it is protected, in segments of 128 KiB, each followed by its seal (16)
///
/// The header has a seal of its own, so no memory is set aside for a forged length.
/// </summary>
internal readonly record struct RecordHeader(int MessageBytes, RecordProtection Protection, StreamAck Ack)
{
    public const int SizeBytes = 40;

    /// <summary>Small enough to stay in the processor's cache between the cipher and the kernel.</summary>
    public const int SegmentBytes = 128 << 10;

    public static uint KeyOf(ReadOnlySpan<byte> header) => BinaryPrimitives.ReadUInt32LittleEndian(header);
}

/// <summary>
/// AES-128-GCM for one direction of one stream. The nonce counts the seals, so whatever is replayed, dropped or
/// reordered fails to open.
/// </summary>
/// <param name="salt">See <see cref="StreamHandshake"/>.</param>
internal sealed class RecordCipher(byte[] salt, int from, int to) : IDisposable
{
    public const int SealBytes = 16;
    private const int FieldsAt = 4, FieldsBytes = 20;

    private readonly byte[] _nonce = new byte[12];
    private AesGcm? _cipher;
    private ulong _seals;

    /// <summary>The key of the last header.</summary>
    public StreamSecret? Secret { get; private set; }

    public void SealHeader(StreamSecret secret, in RecordHeader header, Span<byte> bytes)
    {
        Use(secret);
        Span<byte> fields = bytes.Slice(FieldsAt, FieldsBytes);
        BinaryPrimitives.WriteUInt32LittleEndian(bytes, secret.Id);
        BinaryPrimitives.WriteInt32LittleEndian(fields, header.MessageBytes);
        BinaryPrimitives.WriteUInt32LittleEndian(fields[4..], (uint)header.Protection);
        BinaryPrimitives.WriteUInt32LittleEndian(fields[8..], header.Ack.Received);
        BinaryPrimitives.WriteUInt32LittleEndian(fields[12..], header.Ack.Handled);
        BinaryPrimitives.WriteUInt32LittleEndian(fields[16..], header.Ack.DelayMicros);
        Seal(RecordProtection.Encrypted, fields, bytes[FieldsAt..RecordHeader.SizeBytes]);
    }

    /// <summary>Any bytes are allowed. A stream never returns to an earlier key.</summary>
    public bool TryOpenHeader(StreamSecret secret, Span<byte> bytes, out RecordHeader header)
    {
        header = default;
        if (secret.Ordinal < Secret?.Ordinal)
        {
            return false;
        }
        Use(secret);
        Span<byte> fields = bytes[FieldsAt..RecordHeader.SizeBytes];
        if (!TryOpen(RecordProtection.Encrypted, fields))
        {
            return false;
        }
        header = new RecordHeader(BinaryPrimitives.ReadInt32LittleEndian(fields),
            (RecordProtection)BinaryPrimitives.ReadUInt32LittleEndian(fields[4..]),
            new StreamAck(BinaryPrimitives.ReadUInt32LittleEndian(fields[8..]),
                BinaryPrimitives.ReadUInt32LittleEndian(fields[12..]),
                BinaryPrimitives.ReadUInt32LittleEndian(fields[16..])));
        return header is { MessageBytes: >= 0 and <= BulkLimits.MaxMessageBytes }
            and { Protection: <= RecordProtection.Encrypted };
    }

    /// <param name="segment">Longer than the contents by a seal.</param>
    public void Seal(RecordProtection protection, ReadOnlySpan<byte> contents, Span<byte> segment)
    {
        if (protection == RecordProtection.Encrypted)
        {
            _cipher!.Encrypt(NextNonce(), contents, segment[..^SealBytes], segment[^SealBytes..]);
            return;
        }
        contents.CopyTo(segment);
        _cipher!.Encrypt(NextNonce(), default, default, segment[^SealBytes..], contents);
    }

    /// <summary>Opens a segment in place; false if it was changed.</summary>
    public bool TryOpen(RecordProtection protection, Span<byte> segment)
    {
        Span<byte> contents = segment[..^SealBytes];
        try
        {
            if (protection == RecordProtection.Encrypted)
            {
                _cipher!.Decrypt(NextNonce(), contents, segment[^SealBytes..], contents);
            }
            else
            {
                _cipher!.Decrypt(NextNonce(), default, segment[^SealBytes..], default(Span<byte>), contents);
            }
            return true;
        }
        catch (AuthenticationTagMismatchException)
        {
            return false;
        }
    }

    public void Dispose() => _cipher?.Dispose();

    private ReadOnlySpan<byte> NextNonce()
    {
        BinaryPrimitives.WriteUInt64LittleEndian(_nonce, _seals++);
        return _nonce;
    }

    private void Use(StreamSecret secret)
    {
        if (ReferenceEquals(secret, Secret))
        {
            return;
        }
        Span<byte> info = stackalloc byte[24];
        "bfs streams"u8.CopyTo(info);
        BinaryPrimitives.WriteInt32LittleEndian(info[16..], from);
        BinaryPrimitives.WriteInt32LittleEndian(info[20..], to);
        Span<byte> key = stackalloc byte[MacKey.KeyBytes];
        HKDF.DeriveKey(HashAlgorithmName.SHA256, secret.Bytes, key, salt, info);
        _cipher?.Dispose();
        (_cipher, Secret) = (new AesGcm(key, SealBytes), secret);
    }
}
