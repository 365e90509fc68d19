namespace BfsCore.Net.Channels;

/// <summary>
/// A delay-based congestion window. <see cref="CongestionControl"/> alone allows what the peer's socket holds, which
/// is seconds of a slow link; this keeps the queue at the bottleneck near <see cref="TargetMicros"/>. The window moves
/// towards the delivery rate times (least round trip + target), plus a constant that gives channels behind one
/// bottleneck equal shares.
/// </summary>
internal sealed class DelayWindow
{
    private const long TargetMicros = 40_000;
    private const long MinBytes = 2 * PathMtu.MaxBytes;
    private const long InitialBytes = 10 * PathMtu.MaxBytes;

    /// <summary>
    /// A standing queue is drained this often, by all channels of a process at once. Otherwise it would become part of
    /// the least round trip, and grow by the target each time.
    /// </summary>
    private const long DrainPeriodMicros = 10_000_000;
    private const long MaxDrainMicros = 1_000_000;

    private long _queueingUntilMicros;
    private long _roundTripMicros;

    public long Bytes { get; private set; } = InitialBytes;

    /// <summary>Whether the latest packets waited in a queue on the path.</summary>
    public bool IsQueueing(long nowMicros) => nowMicros < _queueingUntilMicros;

    /// <summary>Most bytes in flight now: a single packet while the queue is drained.</summary>
    public long BytesAt(long nowMicros) =>
        IsQueueing(nowMicros) && nowMicros % DrainPeriodMicros < Math.Min(_roundTripMicros, MaxDrainMicros)
            ? 1 : Bytes;

    /// <summary>An acknowledgment with a round-trip sample.</summary>
    /// <param name="ackedBytes">What it acknowledges for the first time.</param>
    /// <param name="roundBytes">What was acknowledged during this round trip.</param>
    /// <param name="maxBytes">What <see cref="CongestionControl"/> allows.</param>
    public void Measured(long ackedBytes, long roundBytes, long roundTripMicros, long leastMicros, long maxBytes,
        long nowMicros)
    {
        long delay = roundTripMicros - leastMicros;
        if (delay < TargetMicros / 2)
        {
            // Slow start, while the window is in use.
            if (2 * roundBytes >= Bytes)
            {
                Bytes += ackedBytes;
            }
            _queueingUntilMicros = 0;
        }
        else
        {
            long goal = (roundBytes * (leastMicros + TargetMicros) / roundTripMicros) + MinBytes;
            if (delay > TargetMicros && ackedBytes >= MinBytes / 4)
            {
                // The link may have become much slower. Small messages alone do not show its rate.
                Bytes = Math.Min(Bytes, 2 * goal);
            }
            if (goal > Bytes || delay > TargetMicros)
            {
                Bytes += (goal - Bytes) * Math.Min(ackedBytes, Bytes) / Bytes;
            }
            (_queueingUntilMicros, _roundTripMicros) = (nowMicros + (2 * roundTripMicros), roundTripMicros);
        }
        Bytes = Math.Clamp(Bytes, MinBytes, maxBytes);
    }
}
