namespace BfsCore.Net.Channels;

/// <summary>
/// Detects a queue that other channels keep up on this one's path, as a client's writes do on a replica's downlink.
/// <see cref="DelayWindow"/> misses it: its samples expire between two votes, and its base round trip soon includes the
/// queue. This one compares the smoothed round trip with the minimum of several minutes.
/// </summary>
internal sealed class StandingQueue
{
    public const long MinDelayMicros = 20_000;
    private const long BaseLifetimeMicros = 120_000_000;
    private const long SampleLifetimeMicros = 1_000_000;
    private const long SampleIntervalMicros = 150_000;

    private long _baseMicros = long.MaxValue;
    private long _previousBaseMicros = long.MaxValue;
    private long _baseSinceMicros;
    private long _sampledMicros = long.MinValue / 2;
    private long _latestDelayMicros;
    private long _smoothedDelayMicros;

    /// <summary>True from the first delayed sample on, until the smoothed delay has fallen again.</summary>
    public bool Exists(long nowMicros) => Math.Max(_latestDelayMicros, _smoothedDelayMicros) >= MinDelayMicros
        && nowMicros - _sampledMicros < SampleLifetimeMicros;

    /// <summary>Smoothed; zero if there is no queue.</summary>
    public long DelayMicros(long nowMicros) =>
        Exists(nowMicros) && _smoothedDelayMicros >= MinDelayMicros ? _smoothedDelayMicros : 0;

    /// <summary>Whether an idle channel should send a ping, to know of a queue before that matters.</summary>
    public bool NeedsSample(long nowMicros) => nowMicros - _sampledMicros >= SampleIntervalMicros;

    public void Measured(long roundTripMicros, long smoothedMicros, long nowMicros)
    {
        if (nowMicros - _baseSinceMicros > BaseLifetimeMicros)
        {
            (_previousBaseMicros, _baseMicros, _baseSinceMicros) = (_baseMicros, long.MaxValue, nowMicros);
        }
        _baseMicros = Math.Min(_baseMicros, roundTripMicros);
        long least = Math.Min(_baseMicros, _previousBaseMicros);
        (_latestDelayMicros, _smoothedDelayMicros) = (roundTripMicros - least, smoothedMicros - least);
        _sampledMicros = nowMicros;
    }
}
