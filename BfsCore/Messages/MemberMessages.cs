using System.ComponentModel;
using static BfsCore.Messages.MessageHeader;

namespace BfsCore.Messages;

/// <summary>
/// MEMBER: a change of the members, and what the last one is at the sender. Changes are signed by the administrator. A
/// replica vouches for its last one with a MAC of the header, or with a signature of <see cref="Statement"/> for
/// those who share no key with it (docs/protocol.md, "Members").
///
///      0 tag, flags (1 signed), size   8 replica u16 (0xffff: none), bytes of the change u16, serial of the query u32
///     16 number of the last change i64   24 its digest (32)   56 the change, if there is one
///     then the signature (64) if it is signed, and a MAC or zeros
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public readonly ref struct MemberMessage
{
    public const int HeaderBytes = 56;
    public const int MaxBytes = HeaderBytes + MemberChange.MaxBytes + TagBytes;
    internal const int SignatureBytes = 64;
    private const int Nobody = ushort.MaxValue;
    private const ushort Signed = 1;

    public readonly ReadOnlySpan<byte> Message;

    private MemberMessage(ReadOnlySpan<byte> message) => Message = message;

    public ReplicaId Replica => new(U16(Message, 8));
    public long LastNumber => I64(Message, 16);
    public Digest LastDigest => MessageHeader.Digest(Message, 24);
    public ReadOnlySpan<byte> Change => Message.Slice(HeaderBytes, U16(Message, 10));
    public ReadOnlySpan<byte> Header => Message[..HeaderBytes];
    public ReadOnlySpan<byte> Mac => Message[^TagBytes..];

    /// <summary>The low half of the query's serial; zero if it had none, or if there was no query.</summary>
    internal uint Serial => U32(Message, 12);

    /// <summary>Empty unless the message is signed.</summary>
    internal ReadOnlySpan<byte> Signature => Message[(HeaderBytes + Change.Length)..^TagBytes];

    public static bool TryParse(ReadOnlySpan<byte> message, out MemberMessage member)
    {
        member = default;
        if (!Is(message, MessageTag.Member, HeaderBytes + TagBytes, Signed) || message.Length > MaxBytes
            || message.Length != HeaderBytes + U16(message, 10) + TagBytes + (U16(message, 2) * SignatureBytes))
        {
            return false;
        }
        member = new MemberMessage(message);
        return true;
    }

    /// <summary>Writes everything but the MAC; returns the total size.</summary>
    /// <param name="sender">Null for an administrator.</param>
    /// <param name="last">What the last change is at the sender; zeros if there was none.</param>
    public static int Write(Span<byte> buffer, ReplicaId? sender, long lastNumber, in Digest last,
        ReadOnlySpan<byte> change) => Write(buffer, sender, lastNumber, last, change, serial: 0, signature: default);

    /// <summary>As above. A change that leaves no room for the signature is left out: commands make none.</summary>
    internal static int Write(Span<byte> buffer, ReplicaId? sender, long lastNumber, in Digest last,
        ReadOnlySpan<byte> change, uint serial, ReadOnlySpan<byte> signature)
    {
        change = signature.IsEmpty || change.Length + signature.Length <= MemberChange.MaxBytes ? change : default;
        int size = HeaderBytes + change.Length + signature.Length + TagBytes;
        buffer[..size].Clear();
        MessageHeader.Write(buffer, MessageTag.Member, signature.IsEmpty ? (ushort)0 : Signed, size);
        U16(buffer, 8, sender?.Value ?? Nobody);
        U16(buffer, 10, change.Length);
        U32(buffer, 12, serial);
        I64(buffer, 16, lastNumber);
        last.Write(buffer[24..]);
        change.CopyTo(buffer[HeaderBytes..]);
        signature.CopyTo(buffer[(HeaderBytes + change.Length)..]);
        return size;
    }

    /// <summary>
    /// What a replica signs to vouch for a change: the header of a message without one. A durable change stays in
    /// force, so one signature serves all queries.
    /// </summary>
    internal static byte[] Statement(ReplicaId replica, long lastNumber, in Digest last)
    {
        byte[] message = new byte[HeaderBytes + TagBytes];
        Write(message, replica, lastNumber, last, change: default);
        return message[..HeaderBytes];
    }
}

/// <summary>
/// MEMBER-QUERY: asks for a change of the members; anybody may, and the query is as long as the longest answer. It also
/// says how the answer is to be authenticated, which earlier builds ignore. A client adds a MAC for the one replica
/// that it sends the query to: nobody else can forward that, so it proves the client's address.
///
///      0 tag, flags, size   8 digest of the change (32; zeros: the last one)   40 proof u32   44 asker i32
///     48 serial u64   56 a client's MAC of all before   64 zeros
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class MemberQuery
{
    public const int SizeBytes = MemberMessage.MaxBytes;
    internal const int HeaderBytes = 56;

    /// <summary>How the answer is to be authenticated.</summary>
    internal enum Proof : uint
    {
        None = 0,
        Mac = 1,
        Signature = 2,
    }

    public static void Write(Span<byte> buffer, in Digest wanted)
    {
        buffer[..SizeBytes].Clear();
        MessageHeader.Write(buffer, MessageTag.MemberQuery, 0, SizeBytes);
        wanted.Write(buffer[8..]);
    }

    /// <param name="asker">A replica's index or a client's identifier.</param>
    internal static void WriteForMac(Span<byte> buffer, in Digest wanted, int asker, ulong serial)
    {
        Write(buffer, wanted);
        U32(buffer, 40, (uint)Proof.Mac);
        U32(buffer, 44, (uint)asker);
        U64(buffer, 48, serial);
    }

    /// <summary>Asks for the last change.</summary>
    internal static void WriteForSignature(Span<byte> buffer, ulong serial)
    {
        Write(buffer, default);
        U32(buffer, 40, (uint)Proof.Signature);
        U64(buffer, 48, serial);
    }

    public static bool TryParse(ReadOnlySpan<byte> message, out Digest wanted)
    {
        bool valid = Is(message, MessageTag.MemberQuery, SizeBytes) && message.Length == SizeBytes;
        wanted = valid ? MessageHeader.Digest(message, 8) : default;
        return valid;
    }

    internal static Proof ProofOf(ReadOnlySpan<byte> query) => (Proof)U32(query, 40);

    internal static int AskerOf(ReadOnlySpan<byte> query) => (int)(U32(query, 44) & int.MaxValue);

    internal static ulong SerialOf(ReadOnlySpan<byte> query) => U64(query, 48);
}

/// <summary>
/// The operation with which a replica has a change of the members ordered, in a REQUEST like that of a
/// <see cref="RecoveryRequest"/>: "MEMBERS!" u64, then the change.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class MemberRequest
{
    private const ulong Magic = 0x2153_5245_424D_454D; // "MEMBERS!"

    public static byte[] Write(ReadOnlySpan<byte> change)
    {
        byte[] operation = new byte[sizeof(ulong) + change.Length];
        U64(operation, 0, Magic);
        change.CopyTo(operation.AsSpan(sizeof(ulong)));
        return operation;
    }

    public static bool TryParse(ReadOnlySpan<byte> operation, out ReadOnlySpan<byte> change)
    {
        bool valid = operation.Length > sizeof(ulong) && U64(operation, 0) == Magic;
        change = valid ? operation[sizeof(ulong)..] : default;
        return valid;
    }
}
