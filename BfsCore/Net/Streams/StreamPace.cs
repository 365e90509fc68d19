using BfsCore.Net.Channels;

namespace BfsCore.Net.Streams;

/// <summary>
/// Whether one direction of a stream is fast enough. TCP fills the queues of a slow link, where votes would wait, and
/// may crawl on a lossy one; a <see cref="Channel"/> does better on both. Arrivals are compared with a link of the
/// minimum rate: lateness adds up, and early arrivals make up for it.
/// </summary>
/// <param name="toleranceMicros">How much lateness is allowed, besides some round trips for TCP's slow start.</param>
internal sealed class StreamPace(long toleranceMicros)
{
    /// <summary>4 MB/s: a stream that has reached this carries bulk requests.</summary>
    public const int FastBytesPerMicro = 4;

    private const int SlowStartRoundTrips = 8;
    private const long MinWindowBytes = 64 << 10;
    private const long ProofBytes = 1 << 20, ProofMicros = ProofBytes / FastBytesPerMicro;

    private long _lateMicros;
    private long _arrivalMicros;
    private long _dueMicros;
    private long _periodMicros;
    private long _periodBytes;

    /// <summary>Of the path without queues.</summary>
    public long RoundTripMicros { get; set; }

    /// <summary>Whether 1 MiB has once arrived at the fast rate. A shaper's burst is smaller.</summary>
    public bool IsProven { get; private set; }

    public long ArrivedBytes { get; private set; }

    /// <summary>How much a client should have in transit: little until the link is known to be fast.</summary>
    public long WindowBytes => IsProven ? StreamOutbox.CreditBytes : Math.Max(MinWindowBytes, _periodBytes);

    public long ToleranceMicros => toleranceMicros + (SlowStartRoundTrips * RoundTripMicros);

    /// <summary>A message is acknowledged; <see cref="OnArrival"/> follows the last one.</summary>
    public void OnAcknowledged(int bytes, long sentMicros)
    {
        _dueMicros = DueMicros(bytes, sentMicros);
        (_periodBytes, ArrivedBytes) = (_periodBytes + bytes, ArrivedBytes + bytes);
    }

    /// <param name="micros">When the acknowledgment would have come, had the peer sent it at once.</param>
    public void OnArrival(long micros)
    {
        _arrivalMicros = Math.Max(_arrivalMicros, micros);
        _lateMicros = Math.Max(0, _lateMicros + _arrivalMicros - _dueMicros);
        _dueMicros = _arrivalMicros;
        if (_arrivalMicros - _periodMicros > ProofMicros)
        {
            (_periodMicros, _periodBytes) = (_arrivalMicros, 0);
        }
        IsProven |= _periodBytes >= ProofBytes;
    }

    /// <summary>Whether the stream is too slow, given the oldest message that has not arrived.</summary>
    public bool IsTooSlow(int bytes, long sentMicros, long nowMicros) =>
        _lateMicros + Math.Max(0, nowMicros - DueMicros(bytes, sentMicros)) > ToleranceMicros;

    private long DueMicros(int bytes, long sentMicros) =>
        Math.Max(_dueMicros, sentMicros + RoundTripMicros) + (bytes / ChannelPace.MinBytesPerMicro);
}
