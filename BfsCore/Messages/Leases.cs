using static BfsCore.Messages.MessageHeader;

namespace BfsCore.Messages;

/// <summary>
/// LEASE: a client requests or renews a lease, during which the replica sends it invalidations, and acknowledges those
/// it has received. Carries one MAC of the client's.
///
///    0 tag, flags, size   8 request time i64: increasing, echoed by the GRANT
///   16 incarnation u64 of the lease that it holds; 0: none
///   24 number i64 of the last acknowledged invalidation   32 client u32, count u32 (0 before version 8)
///   40 count waived part numbers u16, zeros up to a multiple of 8; then one tag, over all that precedes it
/// </summary>
internal readonly ref struct Lease
{
    public const int HeaderBytes = 40;
    public const int SizeBytes = HeaderBytes + TagBytes;

    /// <summary>How long a lease lasts from the moment that it is requested.</summary>
    internal const long TermMicros = 500_000;

    /// <summary>The most parts that a client waives at a time.</summary>
    internal const int MaxWaived = 32;

    public readonly ReadOnlySpan<byte> Message;

    private Lease(ReadOnlySpan<byte> message) => Message = message;

    public long AskedMicros => I64(Message, 8);
    public ulong Life => U64(Message, 16);
    public long Told => I64(Message, 24);
    public ClientId Client => new((int)U32(Message, 32));
    public ReadOnlySpan<byte> Header => Message[..^TagBytes];
    public ReadOnlySpan<byte> Mac => Message[^TagBytes..];

    /// <summary>How many parts the client wants no invalidations of, until its next LEASE.</summary>
    internal int WaivedCount => (int)U32(Message, 36);

    internal ushort Waived(int index) => U16(Message, HeaderBytes + (index * sizeof(ushort)));

    public static bool TryParse(ReadOnlySpan<byte> message, out Lease lease)
    {
        lease = default;
        if (!Is(message, MessageTag.Lease, HeaderBytes) || U32(message, 36) > MaxWaived
            || message.Length != SizeFor((int)U32(message, 36))
            || !IsNumber(message, 8, 0) || !IsNumber(message, 24, 0) || U32(message, 32) > int.MaxValue
            || message[(HeaderBytes + ((int)U32(message, 36) * sizeof(ushort)))..^TagBytes].ContainsAnyExcept((byte)0))
        {
            return false;
        }
        lease = new Lease(message);
        return true;
    }

    /// <summary>Writes everything but the MAC; returns the total size.</summary>
    public static int Write(Span<byte> buffer, long askedMicros, ulong life, long told, ClientId client) =>
        Write(buffer, askedMicros, life, told, client, []);

    internal static int SizeFor(int waived) => SizeBytes + (((waived * sizeof(ushort)) + 7) / 8 * 8);

    /// <summary>Writes everything but the MAC; returns the total size.</summary>
    internal static int Write(Span<byte> buffer, long askedMicros, ulong life, long told, ClientId client,
        ReadOnlySpan<ushort> waived)
    {
        int size = SizeFor(waived.Length);
        buffer[HeaderBytes..(size - TagBytes)].Clear();
        MessageHeader.Write(buffer, MessageTag.Lease, 0, size);
        I64(buffer, 8, askedMicros);
        U64(buffer, 16, life);
        I64(buffer, 24, told);
        U32(buffer, 32, (uint)client.Value);
        U32(buffer, 36, (uint)waived.Length);
        for (int i = 0; i < waived.Length; i++)
        {
            U16(buffer, HeaderBytes + (i * sizeof(ushort)), waived[i]);
        }
        return size;
    }
}

/// <summary>
/// GRANT: the answer to LEASE. Also carries invalidations of what the client may have cached, until they are
/// acknowledged.
///
///    0 tag, flags (1: invalidate everything, 2: the last LEASE is granted), size
///    8 request time i64 of the last LEASE   16 incarnation u64   24 number i64 of the last invalidation
///   32 client u32, replica u16, count u16
///   40 count part numbers u16, zeros up to a multiple of 8; then one tag, over all that precedes it
/// </summary>
internal readonly ref struct Grant
{
    public const int FixedBytes = 40;

    /// <summary>As many as a MAC covers.</summary>
    public const int MaxParts = (Crypto.MacKey.MaxHeaderBytes - FixedBytes) / sizeof(ushort);

    private const ushort AllFlag = 1;
    private const ushort RenewsFlag = 2;

    public readonly ReadOnlySpan<byte> Message;

    private Grant(ReadOnlySpan<byte> message) => Message = message;

    /// <summary>Everything may have changed.</summary>
    public bool All => (U16(Message, 2) & AllFlag) != 0;

    /// <summary>The lease lasts from the last LEASE on.</summary>
    public bool Renews => (U16(Message, 2) & RenewsFlag) != 0;
    public long AskedMicros => I64(Message, 8);
    public ulong Life => U64(Message, 16);
    public long Number => I64(Message, 24);
    public ClientId Client => new((int)U32(Message, 32));
    public ReplicaId Replica => new(U16(Message, 36));
    public int Count => U16(Message, 38);
    public ushort Part(int index) => U16(Message, FixedBytes + (index * sizeof(ushort)));
    public ReadOnlySpan<byte> Header => Message[..^TagBytes];
    public ReadOnlySpan<byte> Mac => Message[^TagBytes..];

    public static bool TryParse(ReadOnlySpan<byte> message, int n, out Grant grant)
    {
        grant = default;
        if (!Is(message, MessageTag.Grant, FixedBytes, AllFlag | RenewsFlag) || U16(message, 38) > MaxParts
            || message.Length != SizeFor(U16(message, 38))
            || !IsNumber(message, 8, 0) || !IsNumber(message, 24, 0) || U32(message, 32) > int.MaxValue
            || U16(message, 36) >= n
            || message[(FixedBytes + (U16(message, 38) * sizeof(ushort)))..^TagBytes].ContainsAnyExcept((byte)0))
        {
            return false;
        }
        grant = new Grant(message);
        return true;
    }

    public static int SizeFor(int parts) => FixedBytes + (((parts * sizeof(ushort)) + 7) / 8 * 8) + TagBytes;

    /// <summary>Writes everything but parts and MAC; returns the total size.</summary>
    public static int Write(Span<byte> buffer, bool all, bool renews, long askedMicros, ulong life, long number,
        ClientId client, ReplicaId replica, int parts)
    {
        int size = SizeFor(parts);
        buffer[..size].Clear();
        int flags = all ? AllFlag : 0;
        if (renews)
        {
            flags |= RenewsFlag;
        }
        MessageHeader.Write(buffer, MessageTag.Grant, (ushort)flags, size);
        I64(buffer, 8, askedMicros);
        U64(buffer, 16, life);
        I64(buffer, 24, number);
        U32(buffer, 32, (uint)client.Value);
        U16(buffer, 36, replica.Value);
        U16(buffer, 38, parts);
        return size;
    }

    public static void WritePart(Span<byte> message, int index, int part) =>
        U16(message, FixedBytes + (index * sizeof(ushort)), part);
}
