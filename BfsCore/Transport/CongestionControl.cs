namespace BfsCore.Hosting.Net;

/// <summary>
/// How fast one peer is sent to. Under way may be what arrived within a round trip lately, a quarter more, so that a
/// faster path is noticed, and what the receiver's socket holds. So loss at random changes nothing: only what arrives
/// counts (the idea is BBR's: Cardwell and others, <i>BBR: Congestion-Based Congestion Control</i>, 2016). Where a good
/// part gets lost, a buffer on the way is too small, and less is sent beyond what arrives.
/// </summary>
internal sealed class Pace
{
    public const long FirstRoundTripMicros = 50_000;

    /// <summary>Packets that may be sent at once to any peer.</summary>
    public const int LeastRoom = 8;

    /// <summary>More than this at once keeps what is urgent waiting in the network.</summary>
    public const int MostRoom = 128;

    private const long EpochRoundTrips = 8;
    private const long ShortestEpochMicros = 200_000;
    private const long LeastLastsMicros = 10_000_000;

    /// <summary>
    /// When packets that were alone under way all take longer by this, and for so long, the way has become longer: it
    /// is not full, nor the peer busy.
    /// </summary>
    private const long LongerMicros = 5_000;
    private const long LongerLastsMicros = 500_000;
    private const int LongerSample = 4;

    /// <summary>Loss is looked at for so many packets together; more than an eighth is not by chance.</summary>
    private const int LossSample = 128;

    private readonly int _packetBytes;
    private long _least = long.MaxValue;
    private long _leastBefore = long.MaxValue;
    private long _leastSinceMicros;
    private long _leastOfLonger;
    private long _longerSinceMicros;
    private int _longer;
    private long _deviation;
    private long _rate;
    private long _rateBefore;
    private long _epochEndMicros;
    private long _creditBytes;
    private long _creditMicros;
    private int _peerRoom = LeastRoom;
    private int _room = LeastRoom;
    private int _sampleSent;
    private int _sampleLost;

    public Pace(int packetBytes) => _packetBytes = packetBytes;

    /// <summary>Bytes that have arrived.</summary>
    public long DeliveredBytes { get; private set; }

    /// <summary>When <see cref="DeliveredBytes"/> changed last.</summary>
    public long DeliveredMicros { get; private set; }

    /// <summary>Smoothed; zero while nothing is known.</summary>
    public long RoundTripMicros { get; private set; }

    /// <summary>After this the receipt of a packet is late.</summary>
    /// <param name="receiptDelayMicros">How long the peer may keep a receipt back.</param>
    public long PatienceMicros(long receiptDelayMicros) => RoundTripMicros == 0 ? FirstRoundTripMicros
        : RoundTripMicros + Math.Max(4 * _deviation, 1_000) + receiptDelayMicros;

    /// <summary>Of late; zero while nothing is known.</summary>
    public long LeastRoundTripMicros => RoundTripMicros == 0 ? 0 : Least;

    private long Least => Math.Min(_least, _leastBefore);

    /// <summary>Most bytes under way.</summary>
    public long WindowBytes => ((long)_room * _packetBytes)
        + (RoundTripMicros == 0 ? 0 : Math.Max(_rate, _rateBefore) * 5 / 4 * Least / 1_000_000);

    /// <summary>What the peer says of its socket.</summary>
    public void PeerHasRoom(int packets)
    {
        int room = Math.Clamp(packets, LeastRoom, MostRoom);
        if (room != _peerRoom)
        {
            _room = _peerRoom = room;
        }
    }

    /// <summary>Whether a packet may go now, with so many bytes under way.</summary>
    public bool MaySend(long underWayBytes, long nowMicros)
    {
        long window = WindowBytes;
        if (nowMicros > _creditMicros)
        {
            long earned = Math.Min(nowMicros - _creditMicros, 1_000_000) * 2 * window / Math.Max(RoundTripMicros, 100);
            _creditBytes = Math.Min((long)_room * _packetBytes, _creditBytes + earned);
            _creditMicros = nowMicros;
        }
        return underWayBytes < window && _creditBytes > 0;
    }

    /// <summary>When there will be credit for a good part of what may go at once.</summary>
    public long NextCreditMicros => _creditMicros + 1_000;

    public void Sent(int bytes, long nowMicros)
    {
        _creditBytes -= bytes;
        DeliveredMicros = DeliveredMicros == 0 ? nowMicros : DeliveredMicros;
        if (++_sampleSent == LossSample)
        {
            _room = _sampleLost > LossSample / 8 ? Math.Max(LeastRoom, _room * 3 / 4) : Math.Min(_peerRoom, _room + 4);
            _rate = _sampleLost > LossSample / 8 ? _rate * 3 / 4 : _rate;
            (_sampleSent, _sampleLost) = (0, 0);
        }
    }

    /// <summary>Nothing was under way: the time until now says nothing about the path.</summary>
    public void Rested(long nowMicros) => DeliveredMicros = nowMicros;

    public void Lost() => _sampleLost++;

    /// <summary>A packet has arrived.</summary>
    public void Arrived(int bytes, long nowMicros)
    {
        DeliveredBytes += bytes;
        DeliveredMicros = nowMicros;
    }

    /// <summary>The latest of those that arrived.</summary>
    /// <param name="roundTripMicros">Since it was sent, without what the peer kept the receipt back.</param>
    /// <param name="deliveredThen"><see cref="DeliveredBytes"/> when it was sent, and when that was.</param>
    /// <param name="wasAlone">Nothing else was under way when it was sent.</param>
    public void Measured(long roundTripMicros, long deliveredThen, long deliveredThenMicros, bool wasAlone,
        long nowMicros)
    {
        roundTripMicros = Math.Max(1, roundTripMicros);
        _deviation = RoundTripMicros == 0 ? roundTripMicros / 2
            : _deviation + ((Math.Abs(roundTripMicros - RoundTripMicros) - _deviation) / 4);
        RoundTripMicros = RoundTripMicros == 0 ? roundTripMicros
            : Math.Max(1, RoundTripMicros + ((roundTripMicros - RoundTripMicros) / 8));
        if (nowMicros - _leastSinceMicros > LeastLastsMicros)
        {
            (_leastBefore, _least, _leastSinceMicros) = (_least, long.MaxValue, nowMicros);
        }
        _least = Math.Min(_least, roundTripMicros);
        if (wasAlone)
        {
            FollowLongerWay(roundTripMicros, nowMicros);
        }
        long rate = (DeliveredBytes - deliveredThen) * 1_000_000
            / Math.Max(nowMicros - deliveredThenMicros, roundTripMicros);
        if (nowMicros > _epochEndMicros)
        {
            (_rateBefore, _rate) = (_rate, 0);
            _epochEndMicros = nowMicros + Math.Max(EpochRoundTrips * RoundTripMicros, ShortestEpochMicros);
        }
        _rate = Math.Max(_rate, rate);
    }

    private void FollowLongerWay(long roundTripMicros, long nowMicros)
    {
        if (roundTripMicros <= (2 * Least) + LongerMicros)
        {
            _longer = 0;
            return;
        }
        (_longerSinceMicros, _leastOfLonger) = _longer++ == 0
            ? (nowMicros, roundTripMicros) : (_longerSinceMicros, Math.Min(_leastOfLonger, roundTripMicros));
        if (_longer >= LongerSample && nowMicros - _longerSinceMicros >= LongerLastsMicros)
        {
            (_least, _leastBefore, _longer) = (_leastOfLonger, _leastOfLonger, 0);
        }
    }
}
