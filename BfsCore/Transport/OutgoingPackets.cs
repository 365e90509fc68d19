using System.Buffers.Binary;
using System.Runtime.InteropServices;
using BfsCore.Messages;

namespace BfsCore.Hosting.Net;

/// <summary>
/// What waits to go to one peer: small messages together, large ones in fragments. What was lost goes first, then votes
/// and the like, then requests and large messages in their order.
/// </summary>
/// <param name="requests">Where a client's requests are tracked; null at a replica.</param>
internal sealed class OutgoingPackets(Stack<PacketBody> spare, PathMtu mtu, RequestsInTransit? requests)
{
    /// <summary>
    /// What else a peer is to get is dropped: the protocol does without, or asks for it. Twice what a client's slots
    /// can have under way.
    /// </summary>
    private const int MostWaiting = 8 << 20;

    /// <summary>Not of large messages.</summary>
    private const int MostUrgent = 1 << 20;

    private const int MaxWholeBytes = PathMtu.BaseBytes - SealedPacket.OverheadBytes - PacketBody.Start;

    private readonly Queue<PacketBody> _again = new();
    private readonly Queue<PacketBody> _urgent = new();
    private readonly Queue<PacketBody> _others = new();

    /// <summary>For each named message in transit, the number of its packets that have not arrived.</summary>
    private readonly Dictionary<ulong, int> _named = [];
    private PacketBody? _lastUrgent;
    private PacketBody? _lastOther;

    /// <summary>Whatever an earlier process left unfinished at the peer has other numbers.</summary>
    private uint _messageNumber = (uint)Random.Shared.Next();

    public bool Any => _again.Count + _urgent.Count + _others.Count > 0;

    public bool AnyUrgent => _urgent.Count > 0;

    /// <summary>Roughly, of requests and large messages.</summary>
    public long BulkBytes => (long)_others.Count * mtu.PacketBytes;

    public bool IsFragmentNext => _others.TryPeek(out PacketBody? next) && next.Kind == PacketKind.Fragment;

    /// <summary>A large message that is in transit is not queued again, however impatient its sender is.</summary>
    /// <param name="congested">Nor is a small one. On a fast path it is not worth the search.</param>
    public void Add(ReadOnlySpan<byte> message, bool congested)
    {
        var tag = (MessageTag)BinaryPrimitives.ReadUInt16LittleEndian(message);
        bool urgent = tag != MessageTag.Request && message.Length <= Bundle.MaxMessageBytes;
        Queue<PacketBody> queue = urgent ? _urgent : _others;
        ulong name = message.Length > MaxWholeBytes ? NameOfLarge(message, tag) : congested ? Hash(0, message) : 0;
        if (queue.Count * (long)PathMtu.BaseBytes > (urgent ? MostUrgent : MostWaiting)
            || (name != 0 && _named.ContainsKey(name)))
        {
            return;
        }
        int slot = requests is not null && tag == MessageTag.Request ? Request.SlotOf(message) : -1;
        ref PacketBody? last = ref urgent ? ref _lastUrgent : ref _lastOther;
        if (message.Length > MaxWholeBytes)
        {
            last = null;
            AddFragments(queue, message, name, slot);
            return;
        }
        if (last is null || last.RoomBytes(PathMtu.BaseBytes) < message.Length)
        {
            last = PacketBody.Take(spare, PacketKind.Messages);
            queue.Enqueue(last);
        }
        last.Append(message);
        Track(last, name, slot);
    }

    private void AddFragments(Queue<PacketBody> queue, ReadOnlySpan<byte> message, ulong name, int slot)
    {
        uint number = ++_messageNumber;
        int step = mtu.PacketBytes - SealedPacket.OverheadBytes - PacketBody.Start - Fragment.HeaderBytes;
        for (int offset = 0; offset < message.Length; offset += step)
        {
            PacketBody body = NewFragment(number, message.Length, offset,
                message.Slice(offset, Math.Min(step, message.Length - offset)));
            Track(body, name, slot);
            queue.Enqueue(body);
        }
    }

    private PacketBody NewFragment(uint number, int totalBytes, int offset, ReadOnlySpan<byte> bytes)
    {
        PacketBody body = PacketBody.Take(spare, PacketKind.Fragment);
        Fragment.WriteHeader(body.Bytes.AsSpan(body.End), number, totalBytes, offset);
        body.End += Fragment.HeaderBytes;
        body.Append(bytes);
        return body;
    }

    /// <param name="name">Zero for none.</param>
    /// <param name="slot">Negative for none.</param>
    private void Track(PacketBody body, ulong name, int slot)
    {
        if (name != 0)
        {
            body.Names.Add(name);
            CollectionsMarshal.GetValueRefOrAddDefault(_named, name, out _)++;
        }
        if (slot >= 0)
        {
            body.Slots.Add(slot);
            requests!.AddPacket(slot);
        }
    }

    /// <summary>
    /// From the fields that tell messages of a kind apart, a digest of the rest among them. A request sent again
    /// differs from the first in its flags and replier only.
    /// </summary>
    public static ulong NameOfLarge(ReadOnlySpan<byte> message, MessageTag tag) => tag switch
    {
        MessageTag.StatusActive or MessageTag.StatusPending => 0,
        MessageTag.Request => Hash((ulong)tag, message[16..80]),
        _ => Hash((ulong)tag, message[8..80]),
    };

    private static ulong Hash(ulong hash, ReadOnlySpan<byte> bytes)
    {
        Span<byte> tail = stackalloc byte[sizeof(ulong)];
        bytes[(bytes.Length & ~7)..].CopyTo(tail);
        foreach (ulong word in MemoryMarshal.Cast<byte, ulong>(bytes))
        {
            hash = Mix(hash ^ word);
        }
        return Mix(hash ^ BinaryPrimitives.ReadUInt64LittleEndian(tail));
    }

    private static ulong Mix(ulong value)
    {
        value *= 0x9E3779B97F4A7C15;
        return value ^ (value >> 32);
    }

    /// <summary>The next one to send, if there is any.</summary>
    public bool TryTake(bool urgentOnly, out PacketBody body)
    {
        if (!((!urgentOnly && _again.TryDequeue(out body!)) || _urgent.TryDequeue(out body!)
            || (!urgentOnly && _others.TryDequeue(out body!))))
        {
            return false;
        }
        _lastUrgent = body == _lastUrgent ? null : _lastUrgent;
        _lastOther = body == _lastOther ? null : _lastOther;
        if (body.RoomBytes(mtu.PacketBytes) < 0)
        {
            Split(body);
        }
        return true;
    }

    /// <summary>
    /// Halves a fragment that was cut before the path MTU fell. Both halves exceed <see cref="Fragment.LeastBytes"/>.
    /// </summary>
    private void Split(PacketBody body)
    {
        ReadOnlySpan<byte> fragment = body.Bytes.AsSpan(PacketBody.Start..body.End);
        BfsAssert.That(Fragment.TryParse(fragment, out uint number, out int totalBytes, out int offset));
        int kept = (fragment.Length - Fragment.HeaderBytes) / 2;
        PacketBody rest = NewFragment(number, totalBytes, offset + kept, fragment[(Fragment.HeaderBytes + kept)..]);
        body.End = PacketBody.Start + Fragment.HeaderBytes + kept;
        Track(rest, body.Names.Count > 0 ? body.Names[0] : 0, body.Slots.Count > 0 ? body.Slots[0] : -1);
        _again.Enqueue(rest);
    }

    /// <summary>It got lost.</summary>
    public void SendAgain(PacketBody body)
    {
        body.WasLost = true;
        _again.Enqueue(body);
    }

    /// <summary>It has arrived.</summary>
    public void Done(PacketBody body, long nowMicros)
    {
        foreach (ulong name in body.Names)
        {
            if (--CollectionsMarshal.GetValueRefOrNullRef(_named, name) == 0)
            {
                _named.Remove(name);
            }
        }
        foreach (int slot in body.Slots)
        {
            requests!.Delivered(slot, nowMicros);
        }
        spare.Push(body);
    }

    /// <summary>Drops the packets of requests and large messages that have not been sent yet.</summary>
    public void DropBulk(long nowMicros)
    {
        _lastOther = null;
        while (_others.TryDequeue(out PacketBody? body))
        {
            Done(body, nowMicros);
        }
    }

    /// <summary>Drops what waits. Packets in flight must have been dropped too.</summary>
    public void Clear()
    {
        while (TryTake(urgentOnly: false, out PacketBody body))
        {
            spare.Push(body);
        }
        _named.Clear();
        requests?.Clear();
    }
}
