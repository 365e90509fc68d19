using BfsCore.Net.Channels;

namespace BfsCore.Net.Streams;

/// <summary>
/// Whether TCP can be fast on a channel's path, so that a long, lossy one is not tried in vain. TCP reaches about
/// 1.22 segments / (round trip × √loss) (Mathis et al., 1997), unless it uses BBR, which is then no faster than the
/// channel. One loss more than was seen is assumed: the longer the path, the more packets must have passed. A local
/// network qualifies at once.
/// </summary>
internal sealed class LossForecast
{
    private const double MathisBytes = 1.22 * 1_448;

    /// <summary>Beyond so many losses the counts are halved, so that old ones fade.</summary>
    private const int RememberedLosses = 8;

    private LinkReport _last;
    private double _sent;
    private double _lost;

    /// <summary>The shortest one seen: a busy machine is no long path. Zero if unknown.</summary>
    public long RoundTripMicros { get; private set; }

    public bool SuitsTcp =>
        RoundTripMicros * Math.Sqrt((_lost + 1) / (_sent + 1)) * StreamPace.FastBytesPerMicro <= MathisBytes;

    public void Update(in LinkReport link)
    {
        _sent += Math.Max(0, link.Sent - _last.Sent);
        _lost += Math.Max(0, link.SentAgain - _last.SentAgain);
        _last = link;
        while (_lost > RememberedLosses)
        {
            (_sent, _lost) = (_sent / 2, _lost / 2);
        }
        if (link.LeastRoundTripMicros > 0 && (RoundTripMicros == 0 || link.LeastRoundTripMicros < RoundTripMicros))
        {
            RoundTripMicros = link.LeastRoundTripMicros;
        }
    }

    /// <summary>The path may be another one now.</summary>
    public void ForgetRoundTrip() => RoundTripMicros = 0;
}
