using BfsCore.Messages;
using BfsCore.Model;
using BfsCore.Model.Configuration;
using BfsCore.Net.Channels;
using BfsCore.Net.Datagrams;

namespace BfsCore.Net.Streams;

/// <summary>
/// The messages of one stream that the peer has not handled yet: waiting, in transit, or arrived. They are retained, so
/// that they can go in datagrams if the stream fails. Not thread-safe.
/// </summary>
/// <param name="isClient">A client's queue is longer: its copies share their buffers, and a replica may lag.</param>
internal sealed class StreamOutbox(StreamPace pace, bool isClient)
{
    /// <summary>
    /// How much a sender may have sent that is not handled. So a receiver's memory is bounded although it always reads,
    /// and a busy engine does not look like a slow link.
    /// </summary>
    public const int CreditBytes = 8 << 20;

    /// <summary>Messages beyond this are dropped, and the protocol recovers.</summary>
    private const int MaxBytes = 32 << 20;

    /// <summary>The same for those of the engine.</summary>
    private readonly int _maxEngineBytes = isClient ? MaxBytes : CreditBytes;

    private readonly Queue<Entry> _waiting = new();

    /// <summary>The messages of chunks go when none of the engine waits.</summary>
    private readonly Queue<Entry> _waitingChunks = new();
    private readonly Queue<Entry> _inTransit = new();
    private readonly Queue<Entry> _arrived = new();
    private readonly HashSet<ulong> _names = [];
    private readonly RequestsInTransit _requests = new();
    private uint _received;
    private uint _handled;
    private long _sentBytes;

    /// <param name="Slot">Negative for none.</param>
    /// <param name="Micros">When it was queued, and later when it was sent.</param>
    private readonly record struct Entry(PooledMessage Message, ulong Name, int Slot, long Micros)
    {
        public int Cost => PooledMessage.CostOf(Message.Length);

        public bool IsOfChunks { get; } = ChunkTags.IsOfChunks(Message.Bytes);

        public int EngineCost => IsOfChunks ? 0 : Cost;
    }

    /// <summary>The cost of all messages.</summary>
    public long Bytes { get; private set; }

    /// <summary>The cost of all but those of chunks, which no timer of the engine waits for.</summary>
    public long EngineBytes { get; private set; }

    public bool CanTake => Next.TryPeek(out Entry next) && _sentBytes + next.Cost <= CreditBytes;

    private Queue<Entry> Next => _waiting.Count > 0 ? _waiting : _waitingChunks;

    /// <summary>A large message that is in the outbox is not queued again, whatever the sender's timers say.</summary>
    public void Add(PooledMessage message, long nowMicros)
    {
        _ = MessageHeader.TryReadTag(message.Bytes, out MessageTag tag);
        var entry = new Entry(message, OutgoingPackets.NameOfLarge(message.Bytes, tag),
            isClient && tag == MessageTag.Request ? Request.SlotOf(message.Bytes) : -1, nowMicros);
        if (Bytes - EngineBytes + entry.Cost - entry.EngineCost > MaxBytes
            || EngineBytes + entry.EngineCost > _maxEngineBytes || !_names.Add(entry.Name))
        {
            return;
        }
        message.Hold();
        (entry.IsOfChunks ? _waitingChunks : _waiting).Enqueue(entry);
        (Bytes, EngineBytes) = (Bytes + entry.Cost, EngineBytes + entry.EngineCost);
        if (entry.Slot >= 0)
        {
            _requests.AddPacket(entry.Slot);
        }
    }

    /// <summary>The next message, if <see cref="CanTake"/>. The caller releases it.</summary>
    public PooledMessage Take(long nowMicros)
    {
        Entry entry = Next.Dequeue();
        _inTransit.Enqueue(entry with { Micros = nowMicros });
        _sentBytes += entry.Cost;
        return entry.Message.Hold();
    }

    /// <returns>False if it acknowledges what was not sent.</returns>
    public bool TryAcknowledge(in StreamAck ack, long nowMicros)
    {
        uint received = ack.Received - _received, handled = ack.Handled - _handled;
        if (received > _inTransit.Count || handled > _arrived.Count + received)
        {
            return false;
        }
        (_received, _handled) = (ack.Received, ack.Handled);
        for (int i = 0; i < received; i++)
        {
            Entry entry = _inTransit.Dequeue();
            pace.OnAcknowledged(entry.Message.Length, entry.Micros);
            _arrived.Enqueue(entry);
        }
        if (received > 0)
        {
            pace.OnArrival(nowMicros - ack.DelayMicros);
        }
        for (int i = 0; i < handled; i++)
        {
            Entry entry = _arrived.Dequeue();
            _sentBytes -= entry.Cost;
            Remove(entry, nowMicros);
        }
        return true;
    }

    /// <param name="heardMicros">When the peer's last record came. It sends them often while it has messages.</param>
    public bool IsTooSlow(long heardMicros, long nowMicros) => _inTransit.TryPeek(out Entry oldest)
        ? pace.IsTooSlow(oldest.Message.Length, oldest.Micros, nowMicros)
        : _arrived.Count > 0 && nowMicros - heardMicros > pace.ToleranceMicros + StreamConnection.SilentEngineMicros;

    /// <summary>Whether a request that is sent now would wait for others.</summary>
    public bool IsQueueing(long nowMicros) => EngineBytes > BulkLimits.MaxMessageBytes / 2
        || (EngineBytes > 0 && (_arrived.TryPeek(out Entry oldest) || _inTransit.TryPeek(out oldest))
            && nowMicros - oldest.Micros > pace.RoundTripMicros + StandingQueue.MinDelayMicros);

    /// <summary>See <see cref="ILinkMonitor.MicrosSinceDelivery"/>.</summary>
    public long MicrosSinceDelivery(int slot, long nowMicros) => _requests.MicrosSinceDelivery(slot, nowMicros);

    /// <summary>
    /// The session key has changed: the MACs of the engine's messages are void. Those that wait are dropped, and the
    /// others no longer keep their retransmissions out.
    /// </summary>
    public void OnNewKey(long nowMicros)
    {
        while (_waiting.TryDequeue(out Entry entry))
        {
            Remove(entry, nowMicros);
        }
        _names.Clear();
    }

    /// <summary>Removes all messages, oldest first. The caller releases them.</summary>
    public PooledMessage[] TakeAll()
    {
        PooledMessage[] all =
            [.. _arrived.Concat(_inTransit).Concat(_waiting).Concat(_waitingChunks).Select(entry => entry.Message)];
        _arrived.Clear();
        _inTransit.Clear();
        _waiting.Clear();
        _waitingChunks.Clear();
        _names.Clear();
        _requests.Clear();
        Bytes = EngineBytes = _sentBytes = 0;
        return all;
    }

    private void Remove(in Entry entry, long nowMicros)
    {
        _names.Remove(entry.Name);
        (Bytes, EngineBytes) = (Bytes - entry.Cost, EngineBytes - entry.EngineCost);
        if (entry.Slot >= 0)
        {
            _requests.Delivered(entry.Slot, nowMicros);
        }
        entry.Message.Release();
    }
}
