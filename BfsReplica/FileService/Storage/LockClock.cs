using System.Runtime.InteropServices;

namespace BfsReplica.FileService.Storage;

/// <summary>
/// The time by which locks age. It is part of the superblock, so that reads judge a lock as ordered operations do. It
/// follows the agreed elapsed time, which passes only while batches are ordered, so background work keeps it running
/// until every lock has expired.
/// </summary>
[StructLayout(LayoutKind.Sequential)]
internal struct LockClock
{
    /// <summary>Three times the interval at which mounts renew their locks.</summary>
    public const long ExpiryNanos = 30_000_000_000;

    /// <summary>Well below the longest gap between batches that elapsed time counts in full.</summary>
    private const long TickNanos = 5_000_000_000;

    // Locks of earlier versions count as renewed when this clock started.
    private long _startedNanos;
    private long _nowNanos;
    private long _lastRenewalNanos;
    private long _wallNanos;

    public readonly bool HasExpired(in HeldLock held) =>
        _nowNanos - Math.Max(held.RenewedNanos, _startedNanos) >= ExpiryNanos;

    /// <param name="clockNanos">0 if the time is not known.</param>
    public readonly bool IsDue(long clockNanos) => clockNanos != 0
        && _nowNanos - _lastRenewalNanos < ExpiryNanos && clockNanos - _wallNanos is < 0 or >= TickNanos;

    public void Advance(long elapsedNanos, long clockNanos)
    {
        if (_startedNanos == 0)
        {
            (_startedNanos, _lastRenewalNanos) = (elapsedNanos, elapsedNanos);
        }
        (_nowNanos, _wallNanos) = (elapsedNanos, clockNanos);
    }

    /// <returns>The lock's new <see cref="HeldLock.RenewedNanos"/>.</returns>
    public long Renew() => _lastRenewalNanos = _nowNanos;
}
