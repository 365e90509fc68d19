namespace BfsCore.Hosting.Net;

internal enum PacketKind
{
    /// <summary>Whole messages; never larger than <see cref="PathMtu.BaseBytes"/>.</summary>
    Messages,
    Fragment,

    /// <summary>Only asks for a receipt.</summary>
    Ping,

    /// <summary>A ping that is padded to <see cref="PathMtu.MaxBytes"/>.</summary>
    MtuProbe,
}

/// <summary>What a packet carries, kept until it has arrived: it may have to go again, in another packet.</summary>
internal sealed class PacketBody
{
    /// <summary>Before the messages there is room for a <see cref="PacketReceipt"/>.</summary>
    public const int Start = PacketReceipt.MostBytes;

    public readonly byte[] Bytes = new byte[PathMtu.MaxBytes - SealedPacket.OverheadBytes];

    /// <summary>Of the messages in it that are not queued a second time while they are in transit.</summary>
    public readonly List<ulong> Names = [];

    /// <summary>Of a client's requests in it.</summary>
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

    public bool IsAboveBase => RoomBytes(PathMtu.BaseBytes) < 0;

    public static PacketBody Take(Stack<PacketBody> spare, PacketKind kind)
    {
        PacketBody body = spare.Count > 0 ? spare.Pop() : new PacketBody();
        (body.Kind, body.End, body.WasLost) = (kind, Start, false);
        body.Names.Clear();
        body.Slots.Clear();
        return body;
    }

    /// <summary>What can be added if the packet may have this size.</summary>
    public int RoomBytes(int packetBytes) => packetBytes - SealedPacket.OverheadBytes - End;

    public void Append(ReadOnlySpan<byte> bytes)
    {
        bytes.CopyTo(Bytes.AsSpan(End));
        End += bytes.Length;
    }
}
