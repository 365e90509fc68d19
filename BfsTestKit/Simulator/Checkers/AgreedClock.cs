namespace BfsSim.Checkers;

/// <summary>
/// Checks that agreed time advances no faster than real time, apart from a slow catch-up (§5.4); otherwise a primary
/// could expire others' leases and locks. It samples each batch's time when the first correct replica executes it, so
/// it does not suit runs in which execution may lag far behind the proposal.
/// </summary>
internal sealed class AgreedClock(EventQueue events)
{
    /// <summary>
    /// A batch's longest transit, a view change of just over a second, plus the half second by which time may jump.
    /// </summary>
    private const long LeewayNanos = 2_000_000_000;

    /// <summary>Lagging time may catch up by 1/CatchingUpParts of the time that passes.</summary>
    private const int CatchingUpParts = 4;

    private long _latestNanos;
    private long _atNanos;

    // Agreed time minus real time: its minimum so far plus the catch-up allowed since.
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
