using BfsCore.Model;
using BfsCore.Model.Configuration;

namespace BfsCore.Engine.Core;

/// <summary>The state of the current view, as input to <see cref="ViewTimeouts"/>.</summary>
/// <param name="IsActive">The view has been entered.</param>
/// <param name="BatchInFlight">The sequence number of the next batch to commit; zero if there is none.</param>
/// <param name="AnotherHasLeft">Another replica is in a later view, not far ahead.</param>
/// <param name="IsBehind">A correct replica has committed more than this one.</param>
internal readonly record struct ViewProgress(bool IsActive, bool IsPrimary, bool StateIsWhole, long BatchInFlight,
    bool AnotherHasLeft, bool IsBehind);

/// <summary>
/// The view-change timers. They decide when to leave a view: a batch or a new view has timed out (§2.3.5), the
/// primary is slower than it could be (pitfall 9), or another replica has left alone. The timer of requests takes its
/// timeouts from here.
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

    // When the batch in flight must have committed, or the new view have begun. Batches have a timer of their own:
    // after tentative execution their requests have left the queue, but clients may still lack replies.
    private long _deadlineMicros = long.MaxValue;
    private long _awaitedBatch;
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

    /// <summary>When <see cref="Tick"/> is next due.</summary>
    public long DeadlineMicros => Math.Min(Math.Max(_deadlineMicros, _extendedUntilMicros), _followMicros);

    public PrimaryWatch Watch { get; } = new(config.N) { RoundTripMicros = roundTrips.ToBackups, MaxFaulty = config.F };

    /// <summary>When a full log last got room again.</summary>
    public long LogOpenedMicros { get; private set; }

    public bool IsPartitioned => _detector.IsPartitioned;

    public long ConfiguredMicros => peers.Applied.ViewChangeTimeoutMillis * 1000L;

    /// <summary>The least value of <see cref="TimeoutMicros"/>.</summary>
    public long ShortestMicros => ConfiguredMicros / 4;

    /// <summary>
    /// The timeout, derived from measured response times: between a quarter and all of the configured timeout, and
    /// doubled for each view without progress.
    /// </summary>
    public long TimeoutMicros
    {
        get
        {
            long first = Math.Clamp(_responseMicros * TimeoutResponses, ShortestMicros, ConfiguredMicros);
            return Math.Min(first << _timeoutDoublings, MaxTimeouts * ConfiguredMicros);
        }
    }

    public void Heard(ReplicaId replica, long nowMicros) => _detector.Heard(replica, nowMicros);

    /// <summary>Adds an executed request's queueing time to the moving average of response times.</summary>
    public void Answered(long waitedMicros) => _responseMicros += (waitedMicros - _responseMicros) / 16;

    /// <summary>A new batch has committed in this view: resets the backoff.</summary>
    public void Committed() => _timeoutDoublings = 0;

    /// <summary>A checkpoint has become stable while the log was full.</summary>
    public void LogOpened(long nowMicros) => LogOpenedMicros = nowMicros;

    public void SyncBegan(long nowMicros) => _syncSinceMicros = nowMicros;

    /// <summary>The sync has completed. The estimate decays slowly: one fast sync does not predict the next.</summary>
    public void SyncEnded(long nowMicros)
    {
        _syncMicros = Math.Max(nowMicros - (_syncSinceMicros ?? nowMicros), _syncMicros - (_syncMicros / 8));
        _syncSinceMicros = null;
    }

    /// <summary>The timeout with its extension for a slow disk or a congested link.</summary>
    public long ExtendedMicros(long nowMicros) => TimeoutMicros + ExtensionMicros(nowMicros);

    private long ExtensionMicros(long nowMicros) => Math.Max(DiskExtensionMicros(nowMicros),
        links is { AreQueueing: true } ? CongestionTimeouts * ConfiguredMicros : 0);

    private long DiskExtensionMicros(long nowMicros)
    {
        long sync = Math.Max(_syncMicros, nowMicros - (_syncSinceMicros ?? nowMicros));
        return Math.Max(0, Math.Min(TimeoutSyncs * sync, MaxTimeouts * ConfiguredMicros) - TimeoutMicros);
    }

    /// <summary>Stops the timer until 2f+1 replicas have left the view.</summary>
    public void Leave() => _deadlineMicros = long.MaxValue;

    /// <summary>2f+1 replicas have moved to this view or a later one: starts the NEW-VIEW timer (§2.3.5).</summary>
    public void ExpectNewView(long nowMicros)
    {
        if (_deadlineMicros == long.MaxValue)
        {
            _deadlineMicros = nowMicros + TimeoutMicros;
        }
    }

    public void Enter(View view, long nowMicros)
    {
        _deadlineMicros = _followMicros = long.MaxValue;
        _awaitedBatch = 0;
        Watch.EnterView(view, nowMicros);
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
    /// <returns>Why to leave the view, or <see cref="ViewChangeReason.None"/>.</returns>
    public ViewChangeReason Tick(in ViewProgress progress, long nowMicros)
    {
        _extendedUntilMicros = 0;
        if (FollowsLoneLeaver(progress, nowMicros))
        {
            return ViewChangeReason.AnotherLeft;
        }
        if (progress.IsActive)
        {
            WaitForBatch(progress, nowMicros);
        }
        if (HasTimedOut(progress, nowMicros))
        {
            return progress.IsActive ? ViewChangeReason.Timeout : ViewChangeReason.BadNewView;
        }
        return PrimaryIsTooSlow(progress, nowMicros) ? ViewChangeReason.SlowPrimary : ViewChangeReason.None;
    }

    public void BeginWait() => _detector.Restart();

    /// <summary>A batch or a request is overdue.</summary>
    /// <returns>Whether to leave the view; false if this replica is partitioned, and waits for its peers.</returns>
    public bool TryBlamePrimary(long nowMicros)
    {
        // The links may have failed just after the wait began, so only recent messages count. Waiting replicas send
        // again within three times the time that they have waited.
        if (_detector.DetectPartition(nowMicros - (TimeoutMicros * 2 / 3)))
        {
            _deadlineMicros = long.MaxValue;
            return false;
        }
        BackOff();
        return true;
    }

    private void BackOff() => _timeoutDoublings = Math.Min(_timeoutDoublings + 1, MaxTimeoutDoublings);

    private bool HasTimedOut(in ViewProgress progress, long nowMicros)
    {
        if (nowMicros < _deadlineMicros)
        {
            return false;
        }
        _extendedUntilMicros = _deadlineMicros + ExtensionMicros(nowMicros);
        long late = nowMicros - _extendedUntilMicros;
        if (late < 0)
        {
            return false;
        }
        if (!progress.IsActive)
        {
            BackOff();
            return true;
        }
        if (late > StallMicros && !_stallExtended)
        {
            // This process was stalled, and has not yet read what the primary sent meanwhile.
            _deadlineMicros = nowMicros + Math.Min(late, TimeoutMicros);
            _stallExtended = true;
            return false;
        }
        if (progress.IsBehind)
        {
            // The others are making progress: catch up from them, and give the primary a new timeout.
            _deadlineMicros = nowMicros + TimeoutMicros;
            return false;
        }
        return TryBlamePrimary(nowMicros);
    }

    private bool PrimaryIsTooSlow(in ViewProgress progress, long nowMicros) => progress.IsActive
        && Watch.IsTooSlow(nowMicros, waiting: !progress.IsPrimary && progress.StateIsWhole, progress.AnotherHasLeft,
            _responseMicros);

    private void WaitForBatch(in ViewProgress progress, long nowMicros)
    {
        if (progress.BatchInFlight == 0)
        {
            _deadlineMicros = long.MaxValue;
        }
        else if (progress.BatchInFlight != _awaitedBatch)
        {
            _stallExtended = false;
            BeginWait();
            // Backups time out first: they can replace a primary, which itself can only resign.
            _deadlineMicros = nowMicros + (progress.IsPrimary ? 2 * TimeoutMicros : TimeoutMicros);
        }
        _awaitedBatch = progress.BatchInFlight;
        if (_detector.TryReconnect() && _awaitedBatch != 0)
        {
            // The peers get a full timeout to retransmit what this replica missed.
            _deadlineMicros = nowMicros + TimeoutMicros;
        }
    }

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
