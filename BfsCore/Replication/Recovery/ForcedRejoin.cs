namespace BfsCore.Replication;

/// <summary>
/// An operator has told a non-voting replica to vote anyway. It first listens, and learns whatever any other replica
/// has committed, until nothing new has come for a while.
/// </summary>
internal sealed class ForcedRejoin(ReplicaClock clock, ReplicaMode mode, StateMachine machine,
    RetainedBatches retained, CatchUp catchUp, RollCall rollCall)
{
    private const long QuietMicros = 2_000_000;

    /// <summary>For a blank replica that has not heard from all: the one with the data may be starting.</summary>
    private const long QuietWithAbsentMicros = 60_000_000;

    private (SeqNum Committed, long Micros) _lastProgress;

    /// <summary>The replicas that are ahead; one bit each.</summary>
    private ulong _ahead;

    /// <summary>
    /// The latest view that another replica is in. A single survivor could not make blank replicas follow it there.
    /// </summary>
    public View LatestView { get; private set; }

    public void Start()
    {
        // What it has retained may be all that is left.
        catchUp.ExecuteLogged(retained, retained.Last);
        _lastProgress = (machine.LastCommitted, clock.Micros);
        rollCall.Start(clock.Micros);
    }

    public void NoteStatus(ReplicaId replica, View view, SeqNum committed)
    {
        if (mode.IsListening)
        {
            ulong bit = 1UL << replica.Value;
            rollCall.NoteStatus(replica);
            _ahead = committed > machine.LastCommitted ? _ahead | bit : _ahead & ~bit;
            // A liar must not use up the numbers of views.
            if (view > LatestView && view.Value <= Limits.MaxNumber / 2)
            {
                LatestView = view;
            }
        }
    }

    /// <returns>Whether it has listened enough. A blank replica would outvote one that is ahead, so it waits.</returns>
    public bool Tick()
    {
        bool blank = mode.IsBlank;
        if (machine.LastCommitted != _lastProgress.Committed || !machine.IsComplete || (blank && _ahead != 0))
        {
            _lastProgress = (machine.LastCommitted, clock.Micros);
            return false;
        }
        if (blank && !rollCall.IsComplete)
        {
            return clock.Micros - Math.Max(_lastProgress.Micros, rollCall.ChainGrewMicros) >= QuietWithAbsentMicros;
        }
        return clock.Micros - _lastProgress.Micros >= QuietMicros;
    }
}
