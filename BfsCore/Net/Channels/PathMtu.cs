using BfsCore.Net.Datagrams;

namespace BfsCore.Net.Channels;

/// <summary>
/// The packet size for one peer, by packetization layer path MTU discovery (RFC 8899) with two sizes. It does not rely
/// on ICMP: the larger size is used only while probes of that size are acknowledged.
/// </summary>
internal sealed class PathMtu
{
    /// <summary>UDP payload that fits IPv6's minimum MTU of 1 280.</summary>
    public const int BaseBytes = 1_232;

    /// <summary>Fits Ethernet, PPPoE and many tunnels.</summary>
    public const int MaxBytes = SendBatch.MaxSegmentBytes;

    private const int MaxProbes = 3;
    private const long ProbeIntervalMicros = 30_000_000;

    /// <summary>A burst of loss can look like a black hole, so the next probe follows soon.</summary>
    private const long AfterBlackHoleMicros = 1_000_000;

    private long _nextProbeMicros;
    private long _largeArrivedMicros;
    private int _probesLost;

    public int PacketBytes { get; private set; } = BaseBytes;

    /// <summary>Whether a probe is due. No other is until this one has arrived or is lost.</summary>
    public bool TryStartProbe(long nowMicros)
    {
        if (nowMicros < _nextProbeMicros)
        {
            return false;
        }
        _nextProbeMicros = long.MaxValue;
        return true;
    }

    public void Arrived(PacketBody body, long nowMicros)
    {
        if (body.Kind == PacketKind.MtuProbe)
        {
            Use(MaxBytes, nowMicros + ProbeIntervalMicros);
        }
        else if (body.IsAboveBase)
        {
            _largeArrivedMicros = nowMicros;
        }
    }

    public void Lost(PacketBody body, long nowMicros)
    {
        if (body.Kind == PacketKind.MtuProbe)
        {
            _nextProbeMicros = nowMicros;
            if (++_probesLost == MaxProbes)
            {
                Use(BaseBytes, nowMicros + ProbeIntervalMicros);
            }
        }
        else if (body.IsAboveBase && body.WasLost && _largeArrivedMicros <= body.SentMicros && PacketBytes > BaseBytes)
        {
            // A black hole: lost twice, and only smaller packets have arrived meanwhile.
            Use(BaseBytes, nowMicros + AfterBlackHoleMicros);
        }
    }

    /// <summary>The peer was unreachable, and may come back on another path.</summary>
    public void Reset() => Use(BaseBytes, 0);

    private void Use(int bytes, long nextProbeMicros) =>
        (PacketBytes, _nextProbeMicros, _probesLost) = (bytes, nextProbeMicros, 0);
}
