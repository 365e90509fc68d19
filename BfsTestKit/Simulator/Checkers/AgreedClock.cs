namespace BfsSim.Checkers;

/// <summary>
/// Whether agreed time passes no faster than time does, but for catching up slowly (§5.4): else a primary could end
/// what others have for a while. It looks at the times of what correct replicas execute, at the moment that the first
/// of them does. Not for runs in which that may be long after the batch was proposed.
/// </summary>
internal sealed class AgreedClock(EventQueue events)
{
    /// <summary>
    /// What a batch may take on its way, which is a view change of a second and a little, and the half second that may
    /// come on top of that at once.
    /// </summary>
    private const long LeewayNanos = 2_000_000_000;

    /// <summary>What is behind may catch up by one part in so many.</summary>
    private const int CatchingUpParts = 4;

    private long _latestNanos;
    private long _atNanos;

    // Agreed time minus time: the least that it was, and what it may have caught up since.
    private long _aheadNanos = long.MaxValue;

    public void Executed(long timeNanos)
    {
        if (timeNanos <= _latestNanos)
        {
            return;
        }
        long now = events.NowMicros * 1000, ahead = timeNanos - now;
        if (_aheadNanos != long.MaxValue)
        {
            _aheadNanos += (now - _atNanos) / CatchingUpParts;
            SimulationException.Require(ahead <= _aheadNanos + LeewayNanos,
                $"{(ahead - _aheadNanos) / 1_000_000} ms of agreed time more than clocks allow passed at once");
        }
        (_latestNanos, _atNanos, _aheadNanos) = (timeNanos, now, Math.Min(_aheadNanos, ahead));
    }
}
