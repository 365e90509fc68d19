namespace BfsCore.Client;

/// <summary>
/// Which requests of one kind are complaints: signed and sent to all replicas, so that backups see how long the primary
/// makes them wait (pitfall 9). While operations are slower than they were, each period has one.
///
/// A faulty primary could serve the complaints and delay all other requests. So the number per period doubles while
/// complaints are served much faster, and halves otherwise. Chance seldom doubles it twice, as the samples grow too.
/// </summary>
internal sealed class ComplaintSchedule
{
    private const long PeriodMicros = 250_000;
    private const int MaxPerPeriod = 4096;

    /// <summary>A mean is taken over so many operations and so much waiting: a single one may take long.</summary>
    private const int MeanOperations = 8;
    private const long MeanMicros = 100_000;

    /// <summary>Complaints are compared with the other requests after so many periods.</summary>
    private const int TrialPeriods = 4;

    private Waits _recent;
    private long _meanMicros;
    private long _bestMicros;

    // The present trial.
    private Waits _complaints;
    private Waits _others;
    private int _periods;

    private int _perPeriod = 1;

    // The present period: its requests and complaints so far, and the requests of the one before.
    private long _periodEndsMicros;
    private long _requests;
    private long _complained;
    private long _expectedRequests;

    /// <summary>Operations take longer than they did, half as long again at least.</summary>
    public bool IsSlow => IsMuchLonger(_meanMicros, _bestMicros);

    /// <summary>Decides whether the next request is a complaint.</summary>
    public bool TryComplain(long nowMicros)
    {
        if (!IsSlow && _perPeriod == 1)
        {
            return false;
        }
        if (nowMicros >= _periodEndsMicros)
        {
            StartPeriod(nowMicros);
        }
        // Complaints are spread over the requests, because the first ones of a burst wait least.
        bool isDue = _complained < _perPeriod && _complained * _expectedRequests <= _requests * _perPeriod;
        _requests++;
        if (isDue)
        {
            _complained++;
        }
        return isDue;
    }

    /// <param name="micros">From the first transmission on: a primary may wait for the signed retransmission.</param>
    public void OnCompleted(long micros, bool wasComplaint)
    {
        micros = Math.Max(micros, 1);
        if (wasComplaint)
        {
            _complaints.Add(micros);
        }
        else
        {
            _others.Add(micros);
        }
        _recent.Add(micros);
        if (_recent.Count >= MeanOperations && _recent.TotalMicros >= MeanMicros)
        {
            _meanMicros = _recent.MeanMicros;
            // The best mean never decays, or a primary could slow down gradually. Backups tell its share from the load.
            _bestMicros = _bestMicros == 0 ? _meanMicros : Math.Min(_meanMicros, _bestMicros);
            _recent = default;
        }
    }

    private static bool IsMuchLonger(long micros, long thanMicros) => 2 * micros > 3 * thanMicros;

    private void StartPeriod(long nowMicros)
    {
        if (++_periods >= TrialPeriods && _complaints.Count >= TrialPeriods)
        {
            bool wereFavored = IsMuchLonger(_others.MeanMicros, Math.Max(_complaints.MeanMicros, _bestMicros));
            _perPeriod = Math.Clamp(wereFavored ? _perPeriod * 2 : _perPeriod / 2, 1, MaxPerPeriod);
            (_complaints, _others, _periods) = (default, default, 0);
        }
        _periodEndsMicros = nowMicros + PeriodMicros;
        (_expectedRequests, _requests, _complained) = (_requests, 0, 0);
    }

    private struct Waits
    {
        public long Count;
        public long TotalMicros;

        public readonly long MeanMicros => TotalMicros / Math.Max(Count, 1);

        public void Add(long micros) => (Count, TotalMicros) = (Count + 1, TotalMicros + micros);
    }
}
