namespace BfsCore.Replication;

/// <summary>The state of the current view, as input to <see cref="ViewTimeouts"/>.</summary>
/// <param name="IsActive">The view has been entered.</param>
/// <param name="BatchInFlight">The sequence number of the next batch to commit; zero if there is none.</param>
/// <param name="FirstRequest">The arrival number of the request that the primary must order; zero if none.</param>
/// <param name="AnotherHasLeft">Another replica is in a later view, not far ahead.</param>
/// <param name="IsBehind">A correct replica has committed more than this one.</param>
/// <param name="PausedUntilMicros">Until then the primary may hold the first request for backpressure.</param>
internal readonly record struct ViewProgress(bool IsActive, bool IsPrimary, bool StateIsWhole, long BatchInFlight,
    long FirstRequest, bool AnotherHasLeft, bool IsBehind, long PausedUntilMicros);

/// <summary>
/// The view-change timers. They decide when to leave a view: progress has timed out (§2.3.5), the primary is slower
/// than it could be (pitfall 9), or another replica has left alone.
/// </summary>
/// <param name="roundTrips">Network latency, for which the primary is not blamed.</param>
/// <param name="links">Timeouts are extended while this replica's link is congested: messages may be queued.</param>
internal sealed class ViewTimeouts(ReplicaId id, ClusterConfig config, Peers peers, RoundTrips roundTrips,
    LinkSurvey? links)
{
    /// <summary>
    /// The timeout doubles with each view without progress, up to this multiple of the configured one (pitfall 20).
    /// </summary>
    private const int MaxTimeouts = 8;
    private const int MaxTimeoutDoublings = 5;

    /// <summary>The timeout of a request, in average response times.</summary>
    private const int TimeoutResponses = 64;

    /// <summary>The minimum timeout, in local disk sync times: the other replicas' disks may be as slow.</summary>
    private const int TimeoutSyncs = 4;

    /// <summary>
    /// The extension for a congested link, in configured timeouts. Bounded, because a faulty primary can cause the
    /// congestion.
    /// </summary>
    private const int CongestionTimeouts = 4;

    /// <summary>A timer that fires this late shows that this process was stalled.</summary>
    private const long StallMicros = 20_000;

    /// <summary>
    /// The delay before following a replica that left alone, in configured timeouts: it may return by itself.
    /// </summary>
    private const int FollowDelayTimeouts = 4;

    /// <summary>The minimum interval between two such view changes, in configured timeouts.</summary>
    private const int CooldownTimeouts = 32;

    private readonly FailureDetector _detector = new(id, config.N, config.Quorums);
    private readonly PrimaryWatch _watch =
        new(config.N) { RoundTripMicros = roundTrips.ToBackups, MaxFaulty = config.F };
    private long _deadlineMicros = long.MaxValue;
    private Wait _batchWait;
    private Wait _requestWait;
    private bool _stallExtended;
    private int _timeoutDoublings;
    private SeqNum _rotatedAt;
    private long _followMicros = long.MaxValue;
    private long _cooldownUntilMicros;

    // The local disk's sync time, the start of the sync in flight, and the deadline after extensions.
    private long _syncMicros;
    private long? _syncSinceMicros;
    private long _extendedUntilMicros;

    // The average response time; it starts at the value that gives the longest timeout.
    private long _responseMicros = config.ViewChangeTimeoutMillis * 1000L / TimeoutResponses;

    /// <summary>
    /// An event that must occur in this view, and its deadline. There are two. The batch in flight must commit: after
    /// tentative execution its requests have left the queue, but clients may still lack replies. And the first request
    /// that no replica can reject must execute, however many others execute meanwhile (pitfall 10).
    /// </summary>
    private struct Wait
    {
        public long Target;
        public long DeadlineMicros;
    }

    /// <summary>When <see cref="Tick"/> is next due.</summary>
    public long DeadlineMicros => Math.Min(Math.Max(_deadlineMicros, _extendedUntilMicros), _followMicros);

    /// <summary>When half a timeout is left for the first request; far in the future if there is none.</summary>
    public long RequestHalfTimeMicros { get; private set; } = long.MaxValue;

    private long ConfiguredMicros => peers.Applied.ViewChangeTimeoutMillis * 1000L;

    /// <summary>
    /// The timeout, derived from measured response times: between a quarter and all of the configured timeout, and
    /// doubled for each view without progress.
    /// </summary>
    private long TimeoutMicros
    {
        get
        {
            long first =
                Math.Clamp(_responseMicros * TimeoutResponses, ConfiguredMicros / 4, ConfiguredMicros);
            return Math.Min(first << _timeoutDoublings, MaxTimeouts * ConfiguredMicros);
        }
    }

    /// <summary>Records an authenticated message from another replica.</summary>
    public void Heard(ReplicaId replica, long nowMicros) => _detector.Heard(replica, nowMicros);

    /// <summary>Adds an executed request's queueing time to the moving average of response times.</summary>
    public void Answered(long waitedMicros) => _responseMicros += (waitedMicros - _responseMicros) / 16;

    /// <summary>Records the execution of an ordered request.</summary>
    public void Executed(int client, int operationBytes) => _watch.Executed(operationBytes, client);

    /// <inheritdoc cref="PrimaryWatch.Paced"/>
    public void Paced(long bytes) => _watch.Paced(bytes);

    /// <summary>Records a client's complaint, and how long this replica saw its request wait for the primary.</summary>
    public void Complained(int client, long nowMicros, long waitedMicros) =>
        _watch.Complained(client, nowMicros, waitedMicros);

    /// <summary>A new batch has committed in this view: resets the backoff.</summary>
    public void Committed() => _timeoutDoublings = 0;

    /// <summary>
    /// Discards the current throughput sample: this replica was catching up, or nothing could be ordered.
    /// </summary>
    public void DiscardSample(long nowMicros) => _watch.Disregard(nowMicros);

    /// <summary>A sync of the log has started.</summary>
    public void SyncBegan(long nowMicros) => _syncSinceMicros = nowMicros;

    /// <summary>The sync has completed. The estimate decays slowly: one fast sync does not predict the next.</summary>
    public void SyncEnded(long nowMicros)
    {
        _syncMicros = Math.Max(nowMicros - (_syncSinceMicros ?? nowMicros), _syncMicros - (_syncMicros / 8));
        _syncSinceMicros = null;
    }

    /// <summary>The timeout's extension for slow disks.</summary>
    private long DiskExtensionMicros(long nowMicros)
    {
        long sync = Math.Max(_syncMicros, nowMicros - (_syncSinceMicros ?? nowMicros));
        return Math.Max(0, Math.Min(TimeoutSyncs * sync, MaxTimeouts * ConfiguredMicros) - TimeoutMicros);
    }

    /// <summary>Stops the timer until 2f+1 replicas have left the view.</summary>
    public void Leave() => _deadlineMicros = long.MaxValue;

    /// <summary>2f+1 replicas have moved to this view or a later one: starts the NEW-VIEW timer (§2.3.5).</summary>
    public void ExpectNewView(long nowMicros) =>
        _deadlineMicros = _deadlineMicros == long.MaxValue ? nowMicros + TimeoutMicros : _deadlineMicros;

    public void Enter(View view, long nowMicros)
    {
        _deadlineMicros = _followMicros = long.MaxValue;
        _batchWait = _requestWait = default;
        _watch.EnterView(view, nowMicros);
    }

    /// <summary>
    /// Views rotate periodically, so that no primary stays forever (pitfall 9). All replicas leave at the same
    /// committed batch, so none leaves alone. A batch that is re-executed after a rollback counts once.
    /// </summary>
    /// <param name="inForce">The settings as of that batch.</param>
    public bool IsRotationDue(SeqNum committed, ClusterConfig inForce)
    {
        long period = (long)inForce.CheckpointPeriod * inForce.ViewRotationCheckpoints;
        if (period == 0 || committed.Value % period != 0 || committed <= _rotatedAt)
        {
            return false;
        }
        _rotatedAt = committed;
        return true;
    }

    /// <summary>Advances the timers.</summary>
    /// <param name="firstIsProven">Checked before the primary is blamed for the first waiting request.</param>
    /// <param name="anotherFirst">The request timer now runs for a different request.</param>
    /// <returns>Why to leave the view, or <see cref="ViewChangeReason.None"/>.</returns>
    public ViewChangeReason Tick(in ViewProgress progress, long nowMicros, Func<bool> firstIsProven,
        out bool anotherFirst)
    {
        anotherFirst = false;
        _extendedUntilMicros = 0;
        if (FollowsLoneLeaver(progress, nowMicros))
        {
            return ViewChangeReason.AnotherLeft;
        }
        if (progress.IsActive)
        {
            WaitFor(ref _batchWait, progress.BatchInFlight, progress, nowMicros);
            anotherFirst = WaitFor(ref _requestWait,
                progress.IsPrimary || !progress.StateIsWhole ? 0 : progress.FirstRequest, progress, nowMicros);
            if (_detector.TryReconnect())
            {
                // The peers get a full timeout to retransmit what this replica missed.
                Restart(ref _batchWait, nowMicros);
                Restart(ref _requestWait, nowMicros);
            }
            long requestMicros = RequestDeadlineMicros(progress);
            _deadlineMicros = Math.Min(_batchWait.DeadlineMicros, requestMicros);
            RequestHalfTimeMicros = requestMicros - (TimeoutMicros / 2);
        }
        if (HasTimedOut(progress, nowMicros, firstIsProven))
        {
            _timeoutDoublings = Math.Min(_timeoutDoublings + 1, MaxTimeoutDoublings);
            return progress.IsActive ? ViewChangeReason.Timeout : ViewChangeReason.BadNewView;
        }
        return PrimaryIsTooSlow(progress, nowMicros) ? ViewChangeReason.SlowPrimary : ViewChangeReason.None;
    }

    /// <summary>
    /// A paced request may wait behind others while they keep executing. Bounded, so that the primary cannot starve it.
    /// </summary>
    private long RequestDeadlineMicros(in ViewProgress progress) => _requestWait.DeadlineMicros == long.MaxValue
        ? long.MaxValue
        : Math.Clamp(progress.PausedUntilMicros + TimeoutMicros, _requestWait.DeadlineMicros,
            _requestWait.DeadlineMicros + (MaxTimeouts * ConfiguredMicros));

    private bool HasTimedOut(in ViewProgress progress, long nowMicros, Func<bool> firstIsProven)
    {
        if (nowMicros < _deadlineMicros)
        {
            return false;
        }
        _extendedUntilMicros = _deadlineMicros + Math.Max(DiskExtensionMicros(nowMicros),
            links is { AreQueueing: true } ? CongestionTimeouts * ConfiguredMicros : 0);
        long late = nowMicros - _extendedUntilMicros;
        if (!progress.IsActive || late < 0)
        {
            return late >= 0;
        }
        if (late > StallMicros && !_stallExtended)
        {
            // This process was stalled, and has not yet read what the primary sent meanwhile.
            _deadlineMicros = nowMicros + Math.Min(late, TimeoutMicros);
            _batchWait.DeadlineMicros = Math.Max(_batchWait.DeadlineMicros, _deadlineMicros);
            _requestWait.DeadlineMicros = Math.Max(_requestWait.DeadlineMicros, _deadlineMicros);
            _stallExtended = true;
            return false;
        }
        if (progress.IsBehind)
        {
            // The others are making progress: catch up from them, and give the primary a new timeout.
            Restart(ref _batchWait, nowMicros);
            Restart(ref _requestWait, nowMicros);
            _deadlineMicros = Math.Min(_batchWait.DeadlineMicros, _requestWait.DeadlineMicros);
            return false;
        }
        // The links may have failed just after the wait began, so only recent messages count. Waiting replicas send
        // again within three times the time that they have waited.
        if (_detector.DetectPartition(nowMicros - (TimeoutMicros * 2 / 3)))
        {
            _deadlineMicros = _batchWait.DeadlineMicros = _requestWait.DeadlineMicros = long.MaxValue;
            return false;
        }
        // The primary is not blamed for a client's forgery. The next request gets its own timeout.
        return nowMicros >= _batchWait.DeadlineMicros || firstIsProven();
    }

    private bool PrimaryIsTooSlow(in ViewProgress progress, long nowMicros) => progress.IsActive
        && _watch.IsTooSlow(nowMicros, waiting: !progress.IsPrimary && progress.StateIsWhole, progress.AnotherHasLeft,
            _responseMicros);

    /// <summary>
    /// Sets the awaited event (zero: none). Returns true, and restarts the timer, if it is a new one.
    /// </summary>
    private bool WaitFor(ref Wait wait, long target, in ViewProgress progress, long nowMicros)
    {
        bool changed = target != wait.Target && target != 0;
        if (target == 0)
        {
            wait.DeadlineMicros = long.MaxValue;
        }
        else if (changed)
        {
            _stallExtended = false;
            _detector.Restart();
            // Backups time out first: they can replace a primary, which itself can only resign.
            wait.DeadlineMicros = nowMicros + (progress.IsPrimary ? 2 * TimeoutMicros : TimeoutMicros);
        }
        wait.Target = target;
        return changed;
    }

    private void Restart(ref Wait wait, long nowMicros) =>
        wait.DeadlineMicros = wait.Target == 0 ? long.MaxValue : nowMicros + TimeoutMicros;

    /// <summary>
    /// Whether to follow a replica that left the view alone. A slow replica may blame the primary and leave a view that
    /// the others have no reason to leave. By §2.3.5 it stays out of agreement until f+1 others leave too, and
    /// meanwhile the cluster tolerates one fault less. Leaving a view is always safe, so the others follow, after a
    /// delay and rate-limited: a faulty replica that keeps leaving costs one view change per
    /// <see cref="CooldownTimeouts"/> timeouts.
    /// </summary>
    private bool FollowsLoneLeaver(in ViewProgress progress, long nowMicros)
    {
        if (!progress.IsActive)
        {
            _followMicros = long.MaxValue;
        }
        else if (nowMicros >= _followMicros)
        {
            // Checked only now: each key refresh discards the other's VIEW-CHANGE until it is retransmitted.
            _followMicros = long.MaxValue;
            if (progress.AnotherHasLeft)
            {
                _cooldownUntilMicros = nowMicros + (CooldownTimeouts * ConfiguredMicros);
                return true;
            }
        }
        else if (progress.AnotherHasLeft && _followMicros == long.MaxValue)
        {
            _followMicros = Math.Max(nowMicros + (FollowDelayTimeouts * ConfiguredMicros), _cooldownUntilMicros);
        }
        return false;
    }
}
