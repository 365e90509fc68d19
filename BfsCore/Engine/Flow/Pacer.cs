using BfsCore.Engine.Core;

namespace BfsCore.Engine.Flow;

/// <summary>
/// Decides when the primary may order the next paced request (docs/internals/transport.md, "Backpressure"). It waits
/// while a quorum lacks credit. It also waits for other replicas, which may lie, but only for as long as it has not
/// waited: the time in which paced requests flow is saved up as an allowance, which such waits spend.
/// </summary>
internal sealed class Pacer(ReplicaClock clock, HostCallbacks host, PacedTraffic traffic, Credits credits)
{
    private const long MaxAllowanceMicros = Credits.ExpiryMicros;

    /// <summary>The most that one unit adds to the allowance. In a longer gap the clients were idle.</summary>
    private const long MaxSavedMicros = 125_000;

    /// <summary>
    /// So many units flow after the allowance has run out. Shorter waits would not help a slow replica, because the
    /// clients' requests in flight would bridge them.
    /// </summary>
    private const int RunUnits = 16;

    // The last batch of paced requests.
    private long _lastMicros = long.MinValue / 2;
    private long _lastBytes;

    private long _allowanceMicros;

    /// <summary>A replica was overdrawn, and not all have credit again.</summary>
    private bool _awaitsAll;

    /// <summary>Up to this total, only a quorum is waited for.</summary>
    private long _runsThrough;

    // The wait that is not yet charged to the allowance, and what was charged since the last batch.
    private (long From, long Until) _waitMicros;
    private long _chargedMicros;

    private long Unit => host.CreditUnitBytes;

    /// <summary>When the next paced request may be ordered. Call only while one is waiting.</summary>
    public long NextDueMicros()
    {
        ChargeWait();
        // Clients and backups take a longer pause for a failure.
        long latest = _lastMicros + credits.MaxPauseMicros(_lastBytes);
        if (credits.IsQuorumShort)
        {
            return latest;
        }
        _awaitsAll = _awaitsAll ? credits.IsAnyShort : traffic.Total >= _runsThrough && credits.IsAnyOverdrawn;
        if (_awaitsAll && _allowanceMicros <= 0)
        {
            (_awaitsAll, _runsThrough) = (false, traffic.Total + (RunUnits * Unit));
        }
        if (!_awaitsAll)
        {
            return 0;
        }
        _waitMicros = (clock.Micros, Math.Min(latest, clock.Micros + _allowanceMicros));
        return _waitMicros.Until;
    }

    public void OnProposed(LogEntry entry)
    {
        long bytes = PacedTraffic.BytesOf(entry);
        traffic.Add(entry.Seq, bytes);
        if (bytes == 0)
        {
            return;
        }
        ChargeWait();
        long flowed = Math.Min(clock.Micros - _lastMicros - _chargedMicros, MaxSavedMicros * bytes / Unit);
        _allowanceMicros = Math.Min(_allowanceMicros + flowed, MaxAllowanceMicros);
        (_lastMicros, _lastBytes, _chargedMicros) = (clock.Micros, bytes, 0);
    }

    private void ChargeWait()
    {
        long waited = Math.Max(0, Math.Min(clock.Micros, _waitMicros.Until) - _waitMicros.From);
        _allowanceMicros -= waited;
        _chargedMicros += waited;
        _waitMicros = default;
    }
}
