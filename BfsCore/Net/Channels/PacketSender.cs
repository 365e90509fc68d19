using BfsCore.Messages;
using BfsCore.Model.Configuration;
using BfsCore.Net.Datagrams;

namespace BfsCore.Net.Channels;

/// <summary>
/// The sending half of a <see cref="Channel"/>: packet numbers, congestion control and loss recovery. A packet counts
/// as lost only when a later one has been acknowledged. A timeout sends a ping to bring that about (the probe timeout
/// of RFC 9002), so data that waits in a queue on the path is not sent twice.
/// </summary>
internal sealed class PacketSender
{
    /// <summary>A packet is lost when so many later ones have arrived.</summary>
    private const int ReorderThreshold = 3;

    private const int MaxInFlight = 4096;
    private const int MaxTimeouts = 6;

    /// <summary>Urgent messages may exceed the delay window by this much.</summary>
    private const long UrgentBytes = 8 * PathMtu.MaxBytes;

    /// <summary>How many congestion windows of repairs may wait for a full link.</summary>
    private const int MaxRepairWindows = 8;

    /// <summary>Without an acknowledgment for so long, the peer is unresponsive rather than slow.</summary>
    private const long StalledMicros = 1_000_000;

    /// <summary>A peer can withhold an acknowledgment for hours, and rate times round trip must not overflow.</summary>
    private const long MaxRoundTripMicros = 30_000_000;

    private readonly Stack<PacketBody> _spare;
    private readonly OutgoingPackets _waiting;
    private readonly RequestsInTransit? _requests;
    private readonly PacketBody?[] _inFlight = new PacketBody?[MaxInFlight];
    private readonly CongestionControl _congestion = new(PathMtu.MaxBytes);
    private readonly DelayWindow _window = new();
    private readonly StandingQueue _standing = new();
    private readonly ChannelPace _pace = new();
    private readonly RepairFilter _repairs = new();
    private readonly PathMtu _mtu = new();
    private long _oldest;
    private long _largestAcked = -1;
    private long _inFlightBytes;
    private long _timedOutMicros;
    private long _polledMicros;
    private long _idleMicros;

    /// <param name="spare">The pool of packets, shared by all channels.</param>
    public PacketSender(Stack<PacketBody> spare, bool isClient)
    {
        (_spare, _requests) = (spare, isClient ? new RequestsInTransit() : null);
        _waiting = new OutgoingPackets(spare, _mtu, _requests);
    }

    public long Next { get; private set; }

    /// <summary>Since the last acknowledgment, up to a bound.</summary>
    public int Timeouts { get; private set; }

    public long TimerMicros { get; private set; } = long.MaxValue;

    public long Retransmitted { get; private set; }

    public long RoundTripMicros => _congestion.RoundTripMicros;

    public long LeastRoundTripMicros => _congestion.LeastRoundTripMicros;

    public bool IsIdle => !_waiting.Any && _inFlightBytes == 0;

    public bool HasFreeNumber => Next - _oldest < MaxInFlight;

    /// <summary>When pacing lets waiting packets go, unless they wait for an acknowledgment.</summary>
    public long NextSendMicros => _inFlightBytes < _congestion.WindowBytes && HasFreeNumber
        && (_waiting.AnyUrgent ? UrgentBytes : 0) + _window.BytesAt(_polledMicros) > _inFlightBytes && _waiting.Any
        ? _congestion.NextCreditMicros : long.MaxValue;

    /// <summary>Whether the window is full with fewer packets than make the peer acknowledge at once.</summary>
    public bool IsBlockedBelow(int packets) =>
        _inFlightBytes >= _window.BytesAt(_polledMicros) && _inFlightBytes < (long)packets * PathMtu.MaxBytes;

    public bool IsSlow(long nowMicros) => _pace.IsSlow(nowMicros);

    public bool NeedsSample(long nowMicros) => IsIdle && _standing.NeedsSample(nowMicros);

    /// <param name="isBulkActive">See <see cref="BulkActivity"/>.</param>
    public LinkState StateAt(long nowMicros, bool isBulkActive) => new(
        BacklogBytes: Math.Max(0, _waiting.BulkBytes - (2 * _window.Bytes)),
        HasRequests: _requests is { Any: true } && !IsStalled(nowMicros),
        IsQueueing: _window.IsQueueing(nowMicros) || (isBulkActive && _standing.Exists(nowMicros)),
        IsReceiving: false, TransferMicros: 0);

    /// <summary>See <see cref="ILinkMonitor.MicrosSinceDelivery"/>.</summary>
    public long MicrosSinceDelivery(int slot, long nowMicros) =>
        _requests is null || IsStalled(nowMicros) ? long.MaxValue : _requests.MicrosSinceDelivery(slot, nowMicros);

    public bool IsStalled(long nowMicros) =>
        _inFlightBytes > 0 && nowMicros - _congestion.DeliveredMicros > StalledMicros;

    public void Add(ReadOnlySpan<byte> message, long nowMicros)
    {
        if (message.Length <= Bundle.MaxMessageBytes || _requests is not null || !IsHeldBack(message, nowMicros))
        {
            _waiting.Add(message, _window.IsQueueing(nowMicros));
        }
    }

    /// <summary>See <see cref="RepairFilter"/>. Nor do repairs pile up: they would be stale when they arrive.</summary>
    private bool IsHeldBack(ReadOnlySpan<byte> message, long nowMicros) =>
        _standing.DelayMicros(nowMicros) is > 0 and var delay && MessageHeader.TryReadTag(message, out MessageTag tag)
        && RepairFilter.Covers(tag)
        && (!_repairs.Admits(OutgoingPackets.NameOfLarge(message, tag), delay, nowMicros)
            || _waiting.BulkBytes > MaxRepairWindows * _window.Bytes);

    public void DropBulk(long nowMicros) => _waiting.DropBulk(nowMicros);

    /// <summary>The next packet that may be sent now.</summary>
    public bool TryTake(long nowMicros, out PacketBody body)
    {
        (body, _polledMicros) = (null!, nowMicros);
        long excess = _inFlightBytes - _window.BytesAt(nowMicros);
        if (!_waiting.Any || !HasFreeNumber || !_congestion.MaySend(_inFlightBytes, nowMicros) || excess >= UrgentBytes)
        {
            return false;
        }
        if (excess < 0 && _waiting.IsFragmentNext && _mtu.TryStartProbe(nowMicros))
        {
            body = PacketBody.Take(_spare, PacketKind.MtuProbe);
            return true;
        }
        return _waiting.TryTake(urgentOnly: excess >= 0, out body);
    }

    /// <summary>Gives a packet its number, and retains it until it is acknowledged.</summary>
    public long Send(PacketBody body, long nowMicros)
    {
        if (_inFlightBytes == 0)
        {
            _congestion.OnIdle(_idleMicros = nowMicros);
        }
        body.WasAlone = _idleMicros == nowMicros;
        (body.SentMicros, body.DeliveredThen, body.DeliveredThenMicros) =
            (nowMicros, _congestion.DeliveredBytes, _congestion.DeliveredMicros);
        _inFlight[Next % MaxInFlight] = body;
        _inFlightBytes += body.SizeBytes;
        _congestion.OnSent(body.SizeBytes, nowMicros);
        if (_oldest == Next++)
        {
            SetTimer();
        }
        return Next - 1;
    }

    /// <summary>The number for a packet that is not acknowledged: a bare acknowledgment.</summary>
    public long SendUntracked()
    {
        if (_oldest == Next)
        {
            _oldest++;
        }
        return Next++;
    }

    public void OnReceiveWindow(int packets) => _congestion.OnReceiveWindow(packets);

    /// <param name="isBulkActive">See <see cref="BulkActivity"/>.</param>
    public void OnAck(in PacketAck ack, long nowMicros, bool isBulkActive)
    {
        PacketBody? latest = ack.Latest >= _oldest ? _inFlight[ack.Latest % MaxInFlight] : null;
        (long then, long thenMicros, long sentMicros, bool wasAlone) = latest is null
            ? default : (latest.DeliveredThen, latest.DeliveredThenMicros, latest.SentMicros, latest.WasAlone);
        long before = _congestion.DeliveredBytes;
        _largestAcked = Math.Max(_largestAcked, ack.Latest);
        for (long number = _oldest; number <= ack.Latest; number++)
        {
            if (_inFlight[number % MaxInFlight] is not { } body)
            {
                continue;
            }
            if (ack.Has(number))
            {
                Remove(number, body);
                _congestion.OnAcked(body.SizeBytes, nowMicros);
                _mtu.Arrived(body, nowMicros);
                _waiting.Done(body, nowMicros);
                Timeouts = 0;
            }
            else if (ack.Latest - number >= ReorderThreshold)
            {
                OnLost(number, body, nowMicros);
            }
        }
        if (latest is not null)
        {
            long roundTrip = Math.Clamp(nowMicros - sentMicros - ack.DelayMicros, 1, MaxRoundTripMicros);
            _congestion.Measured(roundTrip, then, thenMicros, wasAlone, nowMicros);
            _window.Measured(_congestion.DeliveredBytes - before, _congestion.DeliveredBytes - then, roundTrip,
                _congestion.LeastRoundTripMicros, _congestion.WindowBytes, nowMicros);
            _standing.Measured(roundTrip, _congestion.RoundTripMicros, nowMicros);
        }
        bool isFull = isBulkActive && _standing.DelayMicros(nowMicros) > 0;
        _pace.OnAcknowledged(_congestion.DeliveredBytes - before, isFull, nowMicros);
        SetTimer();
    }

    /// <summary><see cref="TimerMicros"/> has come.</summary>
    /// <returns>Whether to send a ping.</returns>
    public bool OnTimer(long nowMicros)
    {
        if (_largestAcked > _oldest)
        {
            OnLost(_oldest, _inFlight[_oldest % MaxInFlight]!, nowMicros);
            SetTimer();
            return false;
        }
        (Timeouts, _timedOutMicros) = (Math.Min(Timeouts + 1, MaxTimeouts), nowMicros);
        // A peer that is heard but acknowledges nothing would use up the numbers, and then get no ping.
        while (!HasFreeNumber)
        {
            OnLost(_oldest, _inFlight[_oldest % MaxInFlight]!, nowMicros);
        }
        SetTimer();
        return true;
    }

    /// <summary>Drops all that waits or is in flight.</summary>
    public void Clear()
    {
        while (_oldest < Next)
        {
            PacketBody body = _inFlight[_oldest % MaxInFlight]!;
            Remove(_oldest, body);
            _spare.Push(body);
        }
        Timeouts = 0;
        _waiting.Clear();
        _mtu.Reset();
        SetTimer();
    }

    private void Remove(long number, PacketBody body)
    {
        _inFlight[number % MaxInFlight] = null;
        _inFlightBytes -= body.SizeBytes;
        while (_oldest < Next && _inFlight[_oldest % MaxInFlight] is null)
        {
            _oldest++;
        }
    }

    private void OnLost(long number, PacketBody body, long nowMicros)
    {
        Remove(number, body);
        _mtu.Lost(body, nowMicros);
        if (body.Kind is PacketKind.Ping or PacketKind.MtuProbe)
        {
            _spare.Push(body);
            return;
        }
        _congestion.OnLost();
        Retransmitted++;
        _waiting.Retransmit(body);
    }

    /// <summary>For the oldest packet in flight. While earlier ones are acknowledged, it only waits its turn.</summary>
    private void SetTimer()
    {
        if (_oldest == Next)
        {
            TimerMicros = long.MaxValue;
            return;
        }
        long sentMicros = _inFlight[_oldest % MaxInFlight]!.SentMicros;
        TimerMicros = _largestAcked > _oldest ? sentMicros + (_congestion.RoundTripMicros * 5 / 4) + 1_000
            : Math.Max(sentMicros, Math.Max(_timedOutMicros, _congestion.DeliveredMicros))
                + (_congestion.ProbeTimeoutMicros(Channel.MaxAckDelayMicros) << Timeouts);
    }
}
