namespace BfsCore.Replication;

/// <summary>How things stand in the view, for the <see cref="ViewTimeouts"/>.</summary>
/// <param name="IsActive">The view has been entered.</param>
/// <param name="BatchInFlight">The number of the batch that is to commit next; zero when there is none.</param>
/// <param name="FirstRequest">The arrival of the request that the primary is held to; zero when none waits.</param>
/// <param name="AnotherHasLeft">Another replica is in a later view, not far ahead.</param>
/// <param name="IsBehind">A correct replica has committed more than this one.</param>
internal readonly record struct ViewProgress(bool IsActive, bool IsPrimary, bool StateIsWhole, long BatchInFlight,
    long FirstRequest, bool AnotherHasLeft, bool IsBehind);

/// <summary>
/// All timers of views. It is told what is heard, executed and entered, and says why to leave the view: what must come
/// about takes too long (§2.3.5), the primary is slower than it could be (pitfall 9), or somebody has left alone.
/// </summary>
/// <param name="roundTrips">What the network does, which is no fault of the primary.</param>
/// <param name="links">While this replica's own link is congested, it waits longer for what may be queued.</param>
internal sealed class ViewTimeouts(ReplicaId id, ClusterConfig config, RoundTrips roundTrips, LinkSurvey? links)
{
    /// <summary>
    /// The timeout doubles with each view that brings nothing, up to this many times the configured one (pitfall 20).
    /// </summary>
    private const int MaxTimeouts = 8;
    private const int MaxTimeoutDoublings = 5;

    /// <summary>Response times that a request may take before its primary is suspected.</summary>
    private const int TimeoutResponses = 64;

    /// <summary>
    /// So many times as long as this replica's own disk takes it waits for others, as theirs may be as slow.
    /// </summary>
    private const int TimeoutSyncs = 4;

    /// <summary>Bounded, in configured timeouts: a faulty primary can fill the link itself.</summary>
    private const int FullLinkTimeouts = 4;

    /// <summary>A replica that comes to its own timer this late, microseconds, was held up itself.</summary>
    private const long HeldUpMicros = 20_000;

    /// <summary>
    /// How long another must have been away alone before this one follows, in configured timeouts: it may come back by
    /// ordinary means.
    /// </summary>
    private const int AwayTimeouts = 4;

    /// <summary>Between two times that this replica follows, in configured timeouts.</summary>
    private const int RestTimeouts = 32;

    private readonly FailureDetector _detector = new(id, config.N, config.Quorums);
    private readonly PrimaryWatch _watch = new(config.N) { RoundTripMicros = roundTrips.Beside };
    private readonly long _longestTimeoutMicros = config.ViewChangeTimeoutMillis * 1000L;
    private long _deadlineMicros = long.MaxValue;
    private Wait _batchWait;
    private Wait _requestWait;
    private bool _extended;
    private int _timeoutDoublings;
    private SeqNum _rotatedAt;
    private long _followMicros = long.MaxValue;
    private long _restUntilMicros;

    // How long this replica's disk takes, since when it is busy, and until when what is due is therefore waited for.
    private long _syncMicros;
    private long? _syncSinceMicros;
    private long _disksUntilMicros;

    // What is usual; until that is known, the longest that is allowed.
    private long _responseMicros = config.ViewChangeTimeoutMillis * 1000L / TimeoutResponses;

    /// <summary>
    /// Something that has to come about in this view, and until when. There are two: that the batch under way commits
    /// (when it was executed tentatively its requests have left the queue, but clients may still lack replies), and
    /// that the first request which no replica can refuse is executed, however many others are meanwhile (pitfall 10).
    /// </summary>
    private struct Wait
    {
        public long What;
        public long DeadlineMicros;
    }

    /// <summary>When <see cref="Tick"/> has something to do.</summary>
    public long DeadlineMicros => Math.Min(Math.Max(_deadlineMicros, _disksUntilMicros), _followMicros);

    /// <summary>
    /// From measured response times, between a quarter and the whole of the configured timeout; doubled for each view
    /// that brought nothing.
    /// </summary>
    private long TimeoutMicros
    {
        get
        {
            long first =
                Math.Clamp(_responseMicros * TimeoutResponses, _longestTimeoutMicros / 4, _longestTimeoutMicros);
            return Math.Min(first << _timeoutDoublings, MaxTimeouts * _longestTimeoutMicros);
        }
    }

    /// <summary>Something authentic came from another replica.</summary>
    public void Heard(ReplicaId replica, long nowMicros) => _detector.Heard(replica, nowMicros);

    /// <summary>A request that had waited here was executed: what is usual now, as a moving average.</summary>
    public void Answered(long waitedMicros) => _responseMicros += (waitedMicros - _responseMicros) / 16;

    /// <summary>A request of a batch was executed.</summary>
    public void Executed(int client, int operationBytes) => _watch.Executed(operationBytes, client);

    /// <summary>A client waits for longer than usual, it says; so long for the primary, as this replica saw.</summary>
    public void Complained(int client, long nowMicros, long waitedMicros) =>
        _watch.Complained(client, nowMicros, waitedMicros);

    /// <summary>Something new has committed in this view: its primary deserves trust again.</summary>
    public void Committed() => _timeoutDoublings = 0;

    /// <summary>
    /// This replica was catching up, or nothing could be ordered: what came about says nothing of the primary.
    /// </summary>
    public void Disregard(long nowMicros) => _watch.Disregard(nowMicros);

    /// <summary>The log is on its way to this replica's disk.</summary>
    public void SyncBegan(long nowMicros) => _syncSinceMicros = nowMicros;

    /// <summary>It is there. One that was fast does not show that the next will be.</summary>
    public void SyncEnded(long nowMicros)
    {
        _syncMicros = Math.Max(nowMicros - (_syncSinceMicros ?? nowMicros), _syncMicros - (_syncMicros / 8));
        _syncSinceMicros = null;
    }

    /// <summary>How much longer than usual is waited for others because of the disks.</summary>
    private long ForDisksMicros(long nowMicros)
    {
        long sync = Math.Max(_syncMicros, nowMicros - (_syncSinceMicros ?? nowMicros));
        return Math.Max(0, Math.Min(TimeoutSyncs * sync, MaxTimeouts * _longestTimeoutMicros) - TimeoutMicros);
    }

    /// <summary>The view was left: nothing is waited for until 2f+1 have left it.</summary>
    public void Leave() => _deadlineMicros = long.MaxValue;

    /// <summary>2f+1 have left for this view or a later one: the new view is due (§2.3.5).</summary>
    public void ExpectNewView(long nowMicros) =>
        _deadlineMicros = _deadlineMicros == long.MaxValue ? nowMicros + TimeoutMicros : _deadlineMicros;

    public void Enter(View view, long nowMicros)
    {
        _deadlineMicros = _followMicros = long.MaxValue;
        _batchWait = _requestWait = default;
        _watch.EnterView(view, nowMicros);
    }

    /// <summary>
    /// Views change regularly (pitfall 9), so that no primary stays for ever: all leave when the same batch has
    /// committed, so that nobody leaves alone. Batches are executed again after a rollback; that counts once.
    /// </summary>
    public bool IsRotationDue(SeqNum committed)
    {
        long period = (long)config.CheckpointPeriod * config.ViewRotationCheckpoints;
        if (period == 0 || committed.Value % period != 0 || committed <= _rotatedAt)
        {
            return false;
        }
        _rotatedAt = committed;
        return true;
    }

    /// <summary>Time has passed.</summary>
    /// <param name="firstIsProven">Asked before the primary is blamed for the first waiting request.</param>
    /// <param name="anotherFirst">The primary is now held to another request than before.</param>
    /// <returns>Why to leave the view, or <see cref="ViewChangeReason.None"/>.</returns>
    public ViewChangeReason Tick(in ViewProgress progress, long nowMicros, Func<bool> firstIsProven,
        out bool anotherFirst)
    {
        anotherFirst = false;
        _disksUntilMicros = 0;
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
                // They have the usual time to tell what came about meanwhile.
                Restart(ref _batchWait, nowMicros);
                Restart(ref _requestWait, nowMicros);
            }
            _deadlineMicros = Math.Min(_batchWait.DeadlineMicros, _requestWait.DeadlineMicros);
        }
        if (IsTimeUp(progress, nowMicros, firstIsProven))
        {
            _timeoutDoublings = Math.Min(_timeoutDoublings + 1, MaxTimeoutDoublings);
            return progress.IsActive ? ViewChangeReason.Timeout : ViewChangeReason.BadNewView;
        }
        return PrimaryIsTooSlow(progress, nowMicros) ? ViewChangeReason.SlowPrimary : ViewChangeReason.None;
    }

    private bool IsTimeUp(in ViewProgress progress, long nowMicros, Func<bool> firstIsProven)
    {
        if (nowMicros < _deadlineMicros)
        {
            return false;
        }
        _disksUntilMicros = _deadlineMicros + Math.Max(ForDisksMicros(nowMicros),
            links is { AreQueueing: true } ? FullLinkTimeouts * _longestTimeoutMicros : 0);
        long late = nowMicros - _disksUntilMicros;
        if (!progress.IsActive || late < 0)
        {
            return late >= 0;
        }
        if (late > HeldUpMicros && !_extended)
        {
            // This process stood still, and what the primary sent meanwhile has not been read yet.
            _deadlineMicros = nowMicros + Math.Min(late, TimeoutMicros);
            _batchWait.DeadlineMicros = Math.Max(_batchWait.DeadlineMicros, _deadlineMicros);
            _requestWait.DeadlineMicros = Math.Max(_requestWait.DeadlineMicros, _deadlineMicros);
            _extended = true;
            return false;
        }
        if (progress.IsBehind)
        {
            // The group goes on: what is missing here comes from the others, and then the primary has its time again.
            Restart(ref _batchWait, nowMicros);
            Restart(ref _requestWait, nowMicros);
            _deadlineMicros = Math.Min(_batchWait.DeadlineMicros, _requestWait.DeadlineMicros);
            return false;
        }
        // They may have been heard until its links broke, just after the wait began. Replicas that wait speak again
        // within three times the time that they have waited.
        if (_detector.WaitsCutOff(nowMicros - (TimeoutMicros * 2 / 3)))
        {
            _deadlineMicros = _batchWait.DeadlineMicros = _requestWait.DeadlineMicros = long.MaxValue;
            return false;
        }
        // A client's forgery is no fault of the primary. The next request gets its own time.
        return nowMicros >= _batchWait.DeadlineMicros || firstIsProven();
    }

    private bool PrimaryIsTooSlow(in ViewProgress progress, long nowMicros) => progress.IsActive
        && _watch.IsTooSlow(nowMicros, waiting: !progress.IsPrimary && progress.StateIsWhole, progress.AnotherHasLeft,
            _responseMicros);

    /// <summary>
    /// Goes on waiting for the same thing, or begins to for another one (then true); zero is nothing.
    /// </summary>
    private bool WaitFor(ref Wait wait, long what, in ViewProgress progress, long nowMicros)
    {
        bool another = what != wait.What && what != 0;
        if (what == 0)
        {
            wait.DeadlineMicros = long.MaxValue;
        }
        else if (another)
        {
            _extended = false;
            _detector.Restart();
            // Backups go first: they can replace a primary, it can only resign.
            wait.DeadlineMicros = nowMicros + (progress.IsPrimary ? 2 * TimeoutMicros : TimeoutMicros);
        }
        wait.What = what;
        return another;
    }

    private void Restart(ref Wait wait, long nowMicros) =>
        wait.DeadlineMicros = wait.What == 0 ? long.MaxValue : nowMicros + TimeoutMicros;

    /// <summary>
    /// Following one that left its view alone. A replica that was slow itself may take its primary for slow, and leave
    /// a view that nobody else sees a reason to leave; by §2.3.5 it stays out of agreement until f+1 others leave too,
    /// and the group meanwhile tolerates one fault less. Any replica may leave its view at any time, so the others go
    /// with it, after some time and seldom: a liar that leaves again and again costs one view change in <see
    /// cref="RestTimeouts"/> timeouts.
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
                _restUntilMicros = nowMicros + (RestTimeouts * _longestTimeoutMicros);
                return true;
            }
        }
        else if (progress.AnotherHasLeft && _followMicros == long.MaxValue)
        {
            _followMicros = Math.Max(nowMicros + (AwayTimeouts * _longestTimeoutMicros), _restUntilMicros);
        }
        return false;
    }
}
