using BfsCore.Messages.Members;
using BfsCore.Model.Configuration;
using static BfsCore.Messages.MessageHeader;

namespace BfsCore.Messages;

/// <summary>
/// MEMBER: a change of the members, and what the last one is at the sender. Changes carry their own signatures. A
/// replica vouches for its last one with a MAC of the header, or with a signature of <see cref="Statement"/> for
/// those who share no key with it (docs/internals/membership.md, "Members").
///
///      0 tag, flags (1 signed), size   8 replica u16 (0xffff: none), bytes of the change u16, serial of the query u32
///     16 number of the last change i64   24 its digest (32)   56 the change, if there is one
///     then the signature (64) if it is signed, and a MAC or zeros
/// </summary>
internal readonly ref struct MemberMessage
{
    public const int HeaderBytes = 56;
    public const int MaxBytes = HeaderBytes + MemberChange.MaxBytes + TagBytes;
    internal const int MaxExtendedBytes = HeaderBytes + MemberChange.MaxExtendedBytes + TagBytes;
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
        if (!Is(message, MessageTag.Member, HeaderBytes + TagBytes, Signed) || message.Length > MaxExtendedBytes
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
        ReadOnlySpan<byte> change) => Write(buffer, sender, lastNumber, last, change, serial: 0, signature: default,
            MaxExtendedBytes);

    /// <summary>As above. A change that would exceed <paramref name="maxBytes"/> is cut to its stub.</summary>
    internal static int Write(Span<byte> buffer, ReplicaId? sender, long lastNumber, in Digest last,
        ReadOnlySpan<byte> change, uint serial, ReadOnlySpan<byte> signature, int maxBytes = MaxBytes)
    {
        if (HeaderBytes + change.Length + signature.Length + TagBytes > maxBytes)
        {
            change = change[..ChangeEncoding.StubBytes];
        }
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

/// <summary>What a MEMBER-QUERY asks for; by default the last change.</summary>
/// <param name="Number">If it is not zero, that change of the replica's chain, or a <see cref="RegistryPage"/>.</param>
/// <param name="IsExtended">The change of that digest may be longer than a basic one.</param>
internal readonly record struct WantedChange(Digest Digest = default, long Number = 0, bool IsExtended = false)
{
    public int QueryBytes => IsExtended || Number != 0 ? MemberQuery.ExtendedBytes : MemberQuery.SizeBytes;
}

/// <summary>
/// MEMBER-QUERY: asks for a change of the members; anybody may, and no answer is longer than its query. The extended
/// size has room for any change, and may name a number instead of a digest. The query also says how the answer is to be
/// authenticated. A client adds a MAC for the one replica that it sends the query to: nobody else can forward that, so
/// it proves the client's address.
///
///      0 tag, flags, size   8 digest of the change (32; zeros: the last one)   40 proof u32   44 asker i32
///     48 serial u64   56 a client's MAC of all before   64 number of the change i64, or zero   72 zeros
/// </summary>
internal static class MemberQuery
{
    public const int SizeBytes = MemberMessage.MaxBytes;
    internal const int ExtendedBytes = MemberMessage.MaxExtendedBytes;
    internal const int HeaderBytes = 56;
    private const int NumberAt = HeaderBytes + TagBytes;

    /// <summary>How the answer is to be authenticated.</summary>
    internal enum Proof : uint
    {
        None = 0,
        Mac = 1,
        Signature = 2,
    }

    public static void Write(Span<byte> buffer, in Digest wanted) => WriteFor(buffer, new WantedChange(wanted));

    /// <returns>The query.</returns>
    internal static Span<byte> WriteFor(Span<byte> buffer, in WantedChange wanted)
    {
        Span<byte> query = buffer[..wanted.QueryBytes];
        query.Clear();
        MessageHeader.Write(query, MessageTag.MemberQuery, 0, query.Length);
        wanted.Digest.Write(query[8..]);
        I64(query, NumberAt, wanted.Number);
        return query;
    }

    /// <param name="asker">A replica's index or a client's identifier.</param>
    /// <returns>The query.</returns>
    internal static Span<byte> WriteForMac(Span<byte> buffer, in WantedChange wanted, int asker, ulong serial)
    {
        Span<byte> query = WriteFor(buffer, wanted);
        U32(query, 40, (uint)Proof.Mac);
        U32(query, 44, (uint)asker);
        U64(query, 48, serial);
        return query;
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
        bool valid = Is(message, MessageTag.MemberQuery, SizeBytes) && message.Length is SizeBytes or ExtendedBytes;
        wanted = valid ? MessageHeader.Digest(message, 8) : default;
        return valid;
    }

    internal static long NumberOf(ReadOnlySpan<byte> query) => query.Length == ExtendedBytes ? I64(query, NumberAt) : 0;

    internal static Proof ProofOf(ReadOnlySpan<byte> query) => (Proof)U32(query, 40);

    internal static int AskerOf(ReadOnlySpan<byte> query) => (int)(U32(query, 44) & int.MaxValue);

    internal static ulong SerialOf(ReadOnlySpan<byte> query) => U64(query, 48);
}

/// <summary>
/// The operation with which a replica has a change of the members ordered, in a REQUEST like that of a
/// <see cref="RecoveryRequest"/>: "MEMBERS!" u64, then the change.
/// </summary>
internal static class MemberRequest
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
