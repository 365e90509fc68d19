using System.Buffers.Binary;
using System.Runtime.InteropServices;
using BfsCore.Messages;
using BfsCore.Model;
using BfsCore.Net.Datagrams;

namespace BfsCore.Net.Channels;

/// <summary>
/// The send queue of one peer: small messages are coalesced, large ones fragmented. Retransmissions go first, then
/// urgent messages such as votes. Then requests and the engine's large messages, in their order, take turns with the
/// data of chunks.
/// </summary>
/// <param name="requests">Where a client's requests are tracked; null at a replica.</param>
internal sealed class OutgoingPackets(Stack<PacketBody> spare, PathMtu mtu, RequestsInTransit? requests)
{
    /// <summary>
    /// Messages beyond this are dropped, and the protocol recovers. Twice what a client's slots can have in flight.
    /// </summary>
    private const int MaxBulkBytes = 8 << 20;

    /// <summary>More than a writer has in flight.</summary>
    private const int MaxChunkBytes = 16 << 20;

    private const int MaxUrgentBytes = 1 << 20;

    private const int MaxWholeBytes = PathMtu.BaseBytes - SealedPacket.OverheadBytes - PacketBody.Start;

    private readonly Queue<PacketBody> _retransmissions = new();
    private readonly Queue<PacketBody> _urgent = new();
    private readonly Queue<PacketBody> _bulk = new();

    /// <summary>Apart, because no timer of the engine waits for them, and they outlast a change of keys.</summary>
    private readonly Queue<PacketBody> _chunks = new();

    /// <summary>For each named message in transit, the number of its packets that have not arrived.</summary>
    private readonly Dictionary<ulong, int> _named = [];
    private PacketBody? _lastUrgent;
    private PacketBody? _lastBulk;
    private bool _isChunksTurn;

    /// <summary>Random, so it differs from the messages that an earlier process left unfinished.</summary>
    private uint _messageNumber = (uint)Random.Shared.Next();

    public bool Any => _retransmissions.Count + _urgent.Count + _bulk.Count + _chunks.Count > 0;

    public bool AnyUrgent => _urgent.Count > 0;

    /// <summary>Roughly, of requests and the engine's large messages.</summary>
    public long BulkBytes => (long)_bulk.Count * mtu.PacketBytes;

    public bool IsFragmentNext => NextOfLarge.TryPeek(out PacketBody? next) && next.Kind == PacketKind.Fragment;

    private Queue<PacketBody> NextOfLarge => _chunks.Count > 0 && (_isChunksTurn || _bulk.Count == 0) ? _chunks : _bulk;

    /// <summary>A large message that is in transit is not queued again, whatever the sender's timers say.</summary>
    /// <param name="congested">Nor is a small one. On a fast path it is not worth the search.</param>
    public void Add(ReadOnlySpan<byte> message, bool congested)
    {
        MessageTag tag = MessageHeader.TagOf(message);
        if (message.Length > Bundle.MaxMessageBytes && ChunkTags.IsOfChunks(message))
        {
            AddChunkData(message, NameOfLarge(message, tag));
            return;
        }
        bool urgent = tag != MessageTag.Request && message.Length <= Bundle.MaxMessageBytes;
        Queue<PacketBody> queue = urgent ? _urgent : _bulk;
        ulong name = 0;
        if (message.Length > MaxWholeBytes)
        {
            name = NameOfLarge(message, tag);
        }
        else if (congested)
        {
            name = Hash(0, message);
        }
        // Urgent packets pass the retransmissions, so a peer that reports them all as lost could pile them up there.
        if (queue.Count * (long)PathMtu.BaseBytes > (urgent ? MaxUrgentBytes : MaxBulkBytes)
            || _retransmissions.Count * (long)PathMtu.BaseBytes > MaxBulkBytes
            || (name != 0 && _named.ContainsKey(name)))
        {
            return;
        }
        int slot = requests is not null && tag == MessageTag.Request ? Request.SlotOf(message) : -1;
        ref PacketBody? last = ref urgent ? ref _lastUrgent : ref _lastBulk;
        if (message.Length > MaxWholeBytes)
        {
            last = null;
            AddFragments(queue, message, name, slot);
            return;
        }
        if (last is null || last.FreeBytes(PathMtu.BaseBytes) < message.Length)
        {
            last = PacketBody.Take(spare, PacketKind.Messages);
            queue.Enqueue(last);
        }
        last.Append(message);
        Track(last, name, slot);
    }

    private void AddChunkData(ReadOnlySpan<byte> message, ulong name)
    {
        if (_chunks.Count * (long)PathMtu.BaseBytes <= MaxChunkBytes && !_named.ContainsKey(name))
        {
            AddFragments(_chunks, message, name, slot: -1);
        }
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
    /// From the fields that tell messages of a kind apart, a digest of the rest among them. A retransmitted
    /// request differs from the first in its flags and replier only.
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
        if (!((!urgentOnly && _retransmissions.TryDequeue(out body!)) || _urgent.TryDequeue(out body!)
            || (!urgentOnly && TryTakeLarge(out body))))
        {
            return false;
        }
        if (body == _lastUrgent)
        {
            _lastUrgent = null;
        }
        if (body == _lastBulk)
        {
            _lastBulk = null;
        }
        if (body.FreeBytes(mtu.PacketBytes) < 0)
        {
            Split(body);
        }
        return true;
    }

    private bool TryTakeLarge(out PacketBody body)
    {
        Queue<PacketBody> queue = NextOfLarge;
        _isChunksTurn = queue == _bulk;
        return queue.TryDequeue(out body!);
    }

    /// <summary>
    /// Halves a fragment that was cut before the path MTU fell. Both halves exceed <see cref="Fragment.MinBytes"/>.
    /// </summary>
    private void Split(PacketBody body)
    {
        ReadOnlySpan<byte> fragment = body.Bytes.AsSpan(PacketBody.Start..body.End);
        bool isFragment = Fragment.TryParse(fragment, out uint number, out int totalBytes, out int offset);
        BfsAssert.That(isFragment);
        int kept = (fragment.Length - Fragment.HeaderBytes) / 2;
        PacketBody rest = NewFragment(number, totalBytes, offset + kept, fragment[(Fragment.HeaderBytes + kept)..]);
        body.End = PacketBody.Start + Fragment.HeaderBytes + kept;
        Track(rest, body.Names.Count > 0 ? body.Names[0] : 0, body.Slots.Count > 0 ? body.Slots[0] : -1);
        _retransmissions.Enqueue(rest);
    }

    public void Retransmit(PacketBody body)
    {
        body.WasLost = true;
        _retransmissions.Enqueue(body);
    }

    /// <summary>The packet was acknowledged, or is dropped.</summary>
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

    /// <summary>Drops the unsent packets of requests and of the engine's large messages.</summary>
    public void DropBulk(long nowMicros)
    {
        _lastBulk = null;
        while (_bulk.TryDequeue(out PacketBody? body))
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
