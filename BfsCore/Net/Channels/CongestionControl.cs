namespace BfsCore.Net.Channels;

/// <summary>
/// The rate-based congestion window and the pacing of one channel. The window is the bandwidth-delay product, plus a
/// quarter to discover a faster path, plus the receive window. Random loss changes nothing, as only the delivery rate
/// counts (Cardwell and others, <i>BBR: Congestion-Based Congestion Control</i>, 2016). Heavy loss means that a buffer
/// on the path is too small, and shrinks the window.
/// </summary>
internal sealed class CongestionControl(int packetBytes)
{
    public const long FirstRoundTripMicros = 50_000;

    /// <summary>In packets: a burst that any peer takes.</summary>
    public const int MinReceiveWindow = 8;

    /// <summary>A larger burst would delay urgent messages in the network.</summary>
    public const int MaxReceiveWindow = 128;

    private const long EpochRoundTrips = 8;
    private const long ShortestEpochMicros = 200_000;
    private const long MinRoundTripLifetimeMicros = 10_000_000;

    /// <summary>
    /// When packets that were alone in flight all take longer by this, and for so long, the path has become longer: it
    /// is not congested, nor the peer busy.
    /// </summary>
    private const long LongerMicros = 5_000;
    private const long LongerLastsMicros = 500_000;
    private const int LongerSample = 4;

    /// <summary>The loss rate is taken over so many packets; more than an eighth is not random.</summary>
    private const int LossSample = 128;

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
    private int _receiveWindow = MinReceiveWindow;
    private int _burstPackets = MinReceiveWindow;
    private int _sampleSent;
    private int _sampleLost;

    /// <summary>Bytes that were acknowledged.</summary>
    public long DeliveredBytes { get; private set; }

    /// <summary>When <see cref="DeliveredBytes"/> changed last.</summary>
    public long DeliveredMicros { get; private set; }

    /// <summary>Smoothed; zero while nothing is known.</summary>
    public long RoundTripMicros { get; private set; }

    /// <summary>After this a packet's acknowledgment is overdue.</summary>
    /// <param name="maxAckDelayMicros">How long the peer may delay an acknowledgment.</param>
    public long ProbeTimeoutMicros(long maxAckDelayMicros) => RoundTripMicros == 0 ? FirstRoundTripMicros
        : RoundTripMicros + Math.Max(4 * _deviation, 1_000) + maxAckDelayMicros;

    /// <summary>The recent minimum; zero while nothing is known.</summary>
    public long LeastRoundTripMicros => RoundTripMicros == 0 ? 0 : Least;

    private long Least => Math.Min(_least, _leastBefore);

    /// <summary>The most bytes in flight.</summary>
    public long WindowBytes => ((long)_burstPackets * packetBytes)
        + (RoundTripMicros == 0 ? 0 : Math.Max(_rate, _rateBefore) * 5 / 4 * Least / 1_000_000);

    /// <summary>How many packets the peer's socket can buffer.</summary>
    public void OnReceiveWindow(int packets)
    {
        int window = Math.Clamp(packets, MinReceiveWindow, MaxReceiveWindow);
        if (window != _receiveWindow)
        {
            _burstPackets = _receiveWindow = window;
        }
    }

    /// <summary>Whether the window and the pacing allow a packet now.</summary>
    public bool MaySend(long inFlightBytes, long nowMicros)
    {
        long window = WindowBytes;
        if (nowMicros > _creditMicros)
        {
            long earned = Math.Min(nowMicros - _creditMicros, 1_000_000) * 2 * window / Math.Max(RoundTripMicros, 100);
            _creditBytes = Math.Min((long)_burstPackets * packetBytes, _creditBytes + earned);
            _creditMicros = nowMicros;
        }
        return inFlightBytes < window && _creditBytes > 0;
    }

    /// <summary>When the pacing has earned credit for part of a burst.</summary>
    public long NextCreditMicros => _creditMicros + 1_000;

    public void OnSent(int bytes, long nowMicros)
    {
        _creditBytes -= bytes;
        if (DeliveredMicros == 0)
        {
            DeliveredMicros = nowMicros;
        }
        if (++_sampleSent == LossSample)
        {
            _burstPackets = _sampleLost > LossSample / 8 ? Math.Max(MinReceiveWindow, _burstPackets * 3 / 4)
                : Math.Min(_receiveWindow, _burstPackets + 4);
            if (_sampleLost > LossSample / 8)
            {
                _rate = _rate * 3 / 4;
            }
            (_sampleSent, _sampleLost) = (0, 0);
        }
    }

    /// <summary>Nothing was in flight: the time until now says nothing about the path.</summary>
    public void OnIdle(long nowMicros) => DeliveredMicros = nowMicros;

    public void OnLost() => _sampleLost++;

    public void OnAcked(int bytes, long nowMicros)
    {
        DeliveredBytes += bytes;
        DeliveredMicros = nowMicros;
    }

    /// <summary>A sample from the largest acknowledged packet.</summary>
    /// <param name="roundTripMicros">Without the peer's acknowledgment delay.</param>
    /// <param name="deliveredThen"><see cref="DeliveredBytes"/> when it was sent, and when that was.</param>
    /// <param name="wasAlone">Nothing else was in flight when it was sent.</param>
    public void Measured(long roundTripMicros, long deliveredThen, long deliveredThenMicros, bool wasAlone,
        long nowMicros)
    {
        roundTripMicros = Math.Max(1, roundTripMicros);
        _deviation = RoundTripMicros == 0 ? roundTripMicros / 2
            : _deviation + ((Math.Abs(roundTripMicros - RoundTripMicros) - _deviation) / 4);
        RoundTripMicros = RoundTripMicros == 0 ? roundTripMicros
            : Math.Max(1, RoundTripMicros + ((roundTripMicros - RoundTripMicros) / 8));
        if (nowMicros - _leastSinceMicros > MinRoundTripLifetimeMicros)
        {
            (_leastBefore, _least, _leastSinceMicros) = (_least, long.MaxValue, nowMicros);
        }
        _least = Math.Min(_least, roundTripMicros);
        if (wasAlone)
        {
            FollowLongerPath(roundTripMicros, nowMicros);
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

    private void FollowLongerPath(long roundTripMicros, long nowMicros)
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
