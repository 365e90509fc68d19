namespace BfsCore.Replication;

/// <summary>
/// Decides when the primary may order the next large request (docs/protocol.md, "Backpressure"). While a quorum lacks
/// credit, large requests trickle. While only a minority does, they keep more than half of their free rate, which is
/// measured by ignoring that minority now and then.
/// </summary>
internal sealed class Pacer(ReplicaCore core, LargeTraffic traffic, Credits credits)
{
    /// <summary>A minority may stretch the time of a large request to so many quarters.</summary>
    private const int StretchQuarters = 7;

    /// <summary>The free rate is measured over so many units, and is valid for so long.</summary>
    private const int SampleUnits = 16;
    private const long SampleValidMicros = 4_000_000;

    /// <summary>After such a gap the clients were idle, and the sample starts again.</summary>
    private const long IdleMicros = 500_000;

    /// <summary>A timer that is at most this late does not lower the rate.</summary>
    private const long SlackMicros = 5_000;

    // The last batch of large requests, and when the next one was last found to be due.
    private long _lastMicros = -IdleMicros;
    private long _lastBytes;
    private long _dueMicros;

    // What a unit takes if no minority is waited for, and what it takes this replica's disk.
    private long _freeMicros;
    private long _freeValidUntilMicros;
    private long _diskMicros;

    // The sample in progress, and when a request last waited for a minority.
    private long _sampleStartMicros;
    private long _sampleBytes;
    private long _heldMicros = -1;

    private long _holdingUntilMicros;

    /// <summary>A large request had to wait recently.</summary>
    public bool HasHeld => core.NowMicros < _holdingUntilMicros;

    private long Unit => core.Host.CreditUnitBytes;

    /// <summary>When a large request that is waiting may be ordered.</summary>
    public long NextDueMicros()
    {
        Shortage shortage = credits.ShortageOf(0);
        long pause = FlowLimits.MaxPauseMicros(core.Settings.ViewChangeTimeoutMillis) * Math.Min(_lastBytes, Unit)
            / Unit;
        if (shortage == Shortage.None || (shortage == Shortage.Minority && core.NowMicros >= _freeValidUntilMicros))
        {
            return _dueMicros = 0;
        }
        if (shortage == Shortage.Minority)
        {
            pause = Math.Min(pause, Math.Max(_freeMicros, _diskMicros) * StretchQuarters / 4 * _lastBytes / Unit);
            _heldMicros = _lastMicros + pause > core.NowMicros ? core.NowMicros : _heldMicros;
        }
        _holdingUntilMicros = core.NowMicros + Credits.ExpiryMicros;
        return _dueMicros = _lastMicros + pause;
    }

    /// <summary>A short sample fits in the replicas' caches, so the rate of a disk bounds the free rate too.</summary>
    public void OnSynced(long bytes, long micros) => _diskMicros = micros * Unit / bytes;

    /// <param name="arrivedMicros">When the batch's last large request arrived.</param>
    public void OnProposed(LogEntry entry, long arrivedMicros)
    {
        long bytes = LargeTraffic.BytesOf(entry), now = core.NowMicros;
        traffic.Add(entry.Seq, bytes);
        if (bytes > 0)
        {
            Sample(bytes, arrivedMicros);
            (_lastMicros, _lastBytes) = (_dueMicros == 0 ? now : Math.Clamp(_dueMicros, now - SlackMicros, now), bytes);
        }
    }

    private void Sample(long bytes, long arrivedMicros)
    {
        long now = core.NowMicros;
        _sampleBytes += bytes;
        // Requests that were held leave in a burst, which shows no rate.
        if (arrivedMicros > _heldMicros && _sampleStartMicros > _heldMicros && now - _lastMicros < IdleMicros)
        {
            if (_sampleBytes < SampleUnits * Unit)
            {
                return;
            }
            long micros = (now - _sampleStartMicros) * Unit / _sampleBytes;
            _freeMicros = Math.Min(micros, _freeValidUntilMicros == 0 ? micros : (_freeMicros + micros) / 2);
            _freeValidUntilMicros = now + SampleValidMicros;
        }
        (_sampleStartMicros, _sampleBytes) = (now, 0);
    }
}
