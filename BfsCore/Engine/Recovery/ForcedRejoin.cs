using BfsCore.Engine.Administration;
using BfsCore.Engine.Core;
using BfsCore.Engine.Execution;
using BfsCore.Engine.ReplicatedState;

namespace BfsCore.Engine.Recovery;

/// <summary>
/// An operator has told a non-voting replica to vote anyway. It first listens, and learns whatever any other replica
/// has committed, until nothing new has come for a while.
/// </summary>
internal sealed class ForcedRejoin(ReplicaClock clock, ReplicaMode mode, StateMachine machine,
    RetainedBatches retained, CatchUp catchUp, RollCall rollCall)
{
    private const long QuietMicros = 2_000_000;

    /// <summary>
    /// The wait of a blank replica that has not heard from all others: the one with the data may still be starting.
    /// </summary>
    private const long QuietWithAbsentMicros = 60_000_000;

    private (SeqNum Committed, long Micros) _lastProgress;

    /// <summary>The replicas that are ahead; one bit each.</summary>
    private ulong _ahead;

    /// <summary>
    /// The latest view that another replica is in. This replica goes there by itself, because a single survivor could
    /// not make blank replicas follow.
    /// </summary>
    public View LatestView { get; private set; }

    public void Start()
    {
        // The retained batches may be the last copy.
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
            // A faulty replica must not exhaust the view numbers.
            if (view > LatestView && view.Value <= Limits.MaxNumber / 2)
            {
                LatestView = view;
            }
        }
    }

    /// <returns>
    /// Whether the replica has listened long enough. A blank replica waits while another is ahead, because it could
    /// outvote that one.
    /// </returns>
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
