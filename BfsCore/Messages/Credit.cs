using static BfsCore.Messages.MessageHeader;

namespace BfsCore.Messages;

/// <summary>
/// CREDIT: how many bytes of paced requests the sender can take after the last batch that it has executed; negative if
/// it has taken too many.
///
///      0 tag, flags, size   8 seq i64   16 serial i64   24 bytes i32   28 replica u16, zero u16   32 n tags
/// </summary>
internal readonly ref struct Credit
{
    public const int HeaderBytes = 32;

    private readonly ReadOnlySpan<byte> _message;

    private Credit(ReadOnlySpan<byte> message) => _message = message;

    public SeqNum Seq => new(I64(_message, 8));

    /// <summary>Orders the messages of one process.</summary>
    public long Serial => I64(_message, 16);

    public int Bytes => (int)U32(_message, 24);
    public ReplicaId Replica => new(U16(_message, 28));
    public ReadOnlySpan<byte> Header => _message[..HeaderBytes];
    public ReadOnlySpan<byte> Authenticator => _message[HeaderBytes..];

    public static int SizeFor(MessageFormat format) => HeaderBytes + format.AuthenticatorBytes;

    public static bool TryParse(ReadOnlySpan<byte> message, MessageFormat format, out Credit credit)
    {
        credit = default;
        if (!Is(message, MessageTag.Credit, HeaderBytes) || message.Length != SizeFor(format)
            || !IsNumber(message, 8, 0) || !IsNumber(message, 16, 0) || U16(message, 28) >= format.N
            || U16(message, 30) != 0)
        {
            return false;
        }
        credit = new Credit(message);
        return true;
    }

    /// <summary>Writes everything but the authenticator; returns the total size.</summary>
    public static int Write(Span<byte> buffer, MessageFormat format, SeqNum seq, long serial, int bytes,
        ReplicaId replica)
    {
        int size = SizeFor(format);
        MessageHeader.Write(buffer, MessageTag.Credit, 0, size);
        I64(buffer, 8, seq.Value);
        I64(buffer, 16, serial);
        U32(buffer, 24, (uint)bytes);
        U32(buffer, 28, (uint)replica.Value);
        return size;
    }
}
