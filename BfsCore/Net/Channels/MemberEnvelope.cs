using System.Buffers.Binary;
using System.Security.Cryptography;
using BfsCore.Messages;

namespace BfsCore.Net.Channels;

/// <summary>
/// Encrypts MEMBER and MEMBER-QUERY for parties that may share no session key: a command, a client that was away. The
/// key is derived from <see cref="ClusterConfig.EnvelopeSecret"/>, which no message carries in plaintext. It hides
/// the members from the network and proves nothing: the messages keep their signatures and MACs.
///
/// An envelope is a <see cref="SealedPacket"/> of sender -1 with a random nonce. It contains the message's length u16,
/// the message, and zeros up to the longest one: its size tells nothing, and no answer is longer than its query.
/// </summary>
internal sealed class MemberEnvelope(ReadOnlySpan<byte> secret) : IDisposable
{
    public const int SizeBytes = ContentsBytes + SealedPacket.OverheadBytes;

    private const int ContentsBytes = sizeof(ushort) + MemberMessage.MaxExtendedBytes;
    private const int Anybody = -1;

    private readonly PacketKey _key = new(secret, counter: 0, Anybody, Anybody);
    private readonly byte[] _opened = new byte[ContentsBytes];

    /// <summary>Without an administrator the members never change, and these messages say nothing.</summary>
    public static bool IsWanted(ClusterConfig config) =>
        config.Encryption != Encryption.Never && config.HasAdministrators;

    public static bool Is(ReadOnlySpan<byte> datagram) =>
        datagram.Length == SizeBytes && SealedPacket.Is(datagram) && SealedPacket.Sender(datagram) == Anybody;

    public static bool Carries(ReadOnlySpan<byte> message) => message.Length <= MemberMessage.MaxExtendedBytes
        && MessageHeader.TryReadTag(message, out MessageTag tag) && tag is MessageTag.Member or MessageTag.MemberQuery;

    /// <param name="envelope">Of <see cref="SizeBytes"/>.</param>
    public void Seal(Span<byte> envelope, ReadOnlySpan<byte> message)
    {
        Span<byte> contents = stackalloc byte[ContentsBytes];
        BinaryPrimitives.WriteUInt16LittleEndian(contents, (ushort)message.Length);
        message.CopyTo(contents[sizeof(ushort)..]);
        contents[(sizeof(ushort) + message.Length)..].Clear();
        Span<byte> nonce = stackalloc byte[PacketNumber.SizeBytes];
        RandomNumberGenerator.Fill(nonce);
        _key.Seal(envelope, Anybody, PacketNumber.Read(nonce), contents, readable: false);
    }

    /// <summary>Any bytes are allowed.</summary>
    /// <param name="message">Valid until the next call.</param>
    public bool TryOpen(ReadOnlySpan<byte> datagram, out ReadOnlySpan<byte> message)
    {
        message = default;
        if (!Is(datagram) || !_key.Knows(datagram) || !_key.TryOpen(datagram, _opened))
        {
            return false;
        }
        int length = BinaryPrimitives.ReadUInt16LittleEndian(_opened);
        message = length <= MemberMessage.MaxExtendedBytes ? _opened.AsSpan(sizeof(ushort), length) : default;
        return Carries(message);
    }

    public void Dispose() => _key.Dispose();
}
