using BfsCore.Engine.Core;
using BfsCore.Engine.Execution;
using BfsCore.Engine.Ordering;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Model;

namespace BfsCore.Engine.Views;

/// <summary>
/// Where a view change starts: runs the timers of batches, requests and views, and acts on their verdict.
/// </summary>
internal sealed class ViewTimer(ReplicaCore core, StateMachine machine, RequestTimer requests, Proposer proposer,
    CatchUp catchUp, ViewChangeStore store)
{
    /// <summary>A non-voting replica lets its timeouts expire, and must not be woken for them ever after.</summary>
    public long DeadlineMicros =>
        Math.Min(core.Mode.IsVoting ? core.Timeouts.DeadlineMicros : long.MaxValue, requests.DeadlineMicros);

    public void Tick()
    {
        ViewChangeReason reason = requests.Tick() ? ViewChangeReason.Timeout : TickTimeouts();
        if (reason != ViewChangeReason.None)
        {
            core.Agenda.PostLeave(
                reason == ViewChangeReason.AnotherLeft ? store.ViewBehindLeavers() : core.View.Current.Next, reason);
        }
    }

    private ViewChangeReason TickTimeouts()
    {
        if (!core.Mode.IsVoting)
        {
            // It follows f+1 others.
            return ViewChangeReason.None;
        }
        var progress = new ViewProgress(core.View.IsActive, core.View.IsPrimary, machine.IsWhole, BatchInFlight(),
            store.FurthestNearby > core.View.Current, catchUp.IsBehind);
        return core.Timeouts.Tick(progress, core.NowMicros);
    }

    /// <summary>
    /// The number that must commit next; zero if there is none. A primary times its own batches too: when it has lost
    /// its quorum, nobody else may notice.
    /// </summary>
    private long BatchInFlight()
    {
        SeqNum next = machine.LastCommitted.Next;
        bool inFlight =
            machine.IsTentative || core.EntryInView(next) is { HasPrePrepare: true } || next <= proposer.NullRequired;
        return inFlight && machine.IsWhole && !core.AwaitsOwnVote(next) ? next.Value : 0;
    }
}
