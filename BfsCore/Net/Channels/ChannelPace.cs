namespace BfsCore.Net.Channels;

/// <summary>
/// Whether a channel's path is too slow for a stream: large messages keep it full, and the channel delivers less than a
/// stream must.
/// </summary>
internal sealed class ChannelPace
{
    /// <summary>
    /// 1 MB/s: less than a stream's share of 100 Mbit/s with seven replicas, and more than CUBIC reaches at 1 % loss
    /// and 20 ms.
    /// </summary>
    public const int MinBytesPerMicro = 1;

    private const long PeriodMicros = 1_000_000;

    /// <summary>A finding outlasts the pauses of a transfer, such as a change of keys.</summary>
    private const long HoldMicros = 3_000_000;

    private long _periodEndMicros;
    private long _periodBytes;
    private long _fullUntilMicros;
    private long _fastUntilMicros;

    public bool IsSlow(long nowMicros) => nowMicros < _fullUntilMicros && nowMicros >= _fastUntilMicros;

    /// <param name="isFull">The path has a standing queue while large messages pass.</param>
    public void OnAcknowledged(long bytes, bool isFull, long nowMicros)
    {
        if (nowMicros >= _periodEndMicros)
        {
            (_periodEndMicros, _periodBytes) = (nowMicros + PeriodMicros, 0);
        }
        _periodBytes += bytes;
        if (_periodBytes >= MinBytesPerMicro * PeriodMicros)
        {
            _fastUntilMicros = nowMicros + HoldMicros;
        }
        if (isFull)
        {
            _fullUntilMicros = nowMicros + HoldMicros;
        }
    }
}
