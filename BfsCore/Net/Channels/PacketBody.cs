namespace BfsCore.Net.Channels;

internal enum PacketKind
{
    /// <summary>Whole messages; never larger than <see cref="PathMtu.BaseBytes"/>.</summary>
    Messages,
    Fragment,

    /// <summary>Only asks for an acknowledgment.</summary>
    Ping,

    /// <summary>A ping that is padded to <see cref="PathMtu.MaxBytes"/>.</summary>
    MtuProbe,
}

/// <summary>The payload of a packet, retained until it is acknowledged: a retransmission is a new packet.</summary>
internal sealed class PacketBody
{
    /// <summary>Before the messages there is space for a <see cref="PacketAck"/>.</summary>
    public const int Start = PacketAck.MaxBytes;

    public readonly byte[] Bytes = new byte[PathMtu.MaxBytes - SealedPacket.OverheadBytes];

    /// <summary>Identify those of its messages that are deduplicated while in transit.</summary>
    public readonly List<ulong> Names = [];

    /// <summary>The slots of the client's requests in it.</summary>
    public readonly List<int> Slots = [];
    public PacketKind Kind;
    public int End;
    public bool WasLost;

    /// <summary>Nothing was in flight before the burst that it was sent in.</summary>
    public bool WasAlone;
    public long SentMicros;
    public long DeliveredThen;
    public long DeliveredThenMicros;

    public int SizeBytes => End - Start + SealedPacket.OverheadBytes;

    public bool IsAboveBase => FreeBytes(PathMtu.BaseBytes) < 0;

    public static PacketBody Take(Stack<PacketBody> spare, PacketKind kind)
    {
        PacketBody body = spare.Count > 0 ? spare.Pop() : new PacketBody();
        (body.Kind, body.End, body.WasLost) = (kind, Start, false);
        body.Names.Clear();
        body.Slots.Clear();
        return body;
    }

    /// <summary>The space that is left in a packet of this size.</summary>
    public int FreeBytes(int packetBytes) => packetBytes - SealedPacket.OverheadBytes - End;

    public void Append(ReadOnlySpan<byte> bytes)
    {
        bytes.CopyTo(Bytes.AsSpan(End));
        End += bytes.Length;
    }
}
