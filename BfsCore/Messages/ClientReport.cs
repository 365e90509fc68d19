using BfsCore.Messages.Misbehavior;
using BfsCore.State;
using static BfsCore.Messages.MessageHeader;

namespace BfsCore.Messages;

/// <summary>
/// REPORT: a client tells a replica what it accuses replicas of, for the operator. It has no effect on the protocol.
///
///    0 tag, flags, size   8 serial i64: increases within a session   16 client u32, zero u32
///   24 digest of the claims (32)   56 claims (<see cref="ClaimCodec"/>); then one MAC of the client's
/// </summary>
internal readonly ref struct ClientReport
{
    public const int HeaderBytes = 56;
    public const int MaxClaims = 32;
    public const int MaxBytes = HeaderBytes + (MaxClaims * ClaimCodec.ClaimBytes) + TagBytes;

    private readonly ReadOnlySpan<byte> _message;

    private ClientReport(ReadOnlySpan<byte> message) => _message = message;

    public long Serial => I64(_message, 8);
    public ClientId Client => new((int)U32(_message, 16));
    public ReadOnlySpan<byte> Header => _message[..HeaderBytes];
    public ReadOnlySpan<byte> Claims => _message[HeaderBytes..^TagBytes];
    public ReadOnlySpan<byte> Mac => _message[^TagBytes..];

    public bool DigestIsRight() => ContentDigest.Of(Claims) == MessageHeader.Digest(_message, 24);

    public static bool TryParse(ReadOnlySpan<byte> message, out ClientReport report)
    {
        report = default;
        if (!Is(message, MessageTag.Report, HeaderBytes + TagBytes) || message.Length > MaxBytes
            || (message.Length - HeaderBytes - TagBytes) % ClaimCodec.ClaimBytes != 0 || !IsNumber(message, 8, 1)
            || U32(message, 16) > int.MaxValue || U32(message, 20) != 0)
        {
            return false;
        }
        report = new ClientReport(message);
        return true;
    }

    /// <summary>Writes everything but the MAC, with as many accusations as fit; returns the total size.</summary>
    public static int Write(Span<byte> buffer, long serial, ClientId client, IEnumerable<Accusation> accusations,
        long nowNanos)
    {
        int end = HeaderBytes;
        foreach (Accusation accusation in accusations.Take(MaxClaims))
        {
            ClaimCodec.Write(buffer[end..], new Claim(client.Value, accusation), nowNanos);
            end += ClaimCodec.ClaimBytes;
        }
        MessageHeader.Write(buffer, MessageTag.Report, 0, end + TagBytes);
        I64(buffer, 8, serial);
        U64(buffer, 16, (uint)client.Value);
        ContentDigest.Of(buffer[HeaderBytes..end]).Write(buffer[24..]);
        return end + TagBytes;
    }
}
