using BfsCore.Engine.Core;
using BfsCore.Engine.Ordering;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Requests;
using BfsCore.Engine.Syncing;
using BfsCore.Messages;
using BfsCore.Model;

namespace BfsCore.Engine.Views;

/// <summary>
/// Enters a view that is decided: takes over its checkpoint and batches, and resumes ordering (§3.2.4).
/// </summary>
internal sealed class ViewEntry(ReplicaCore core, StateMachine machine, ViewChangeSets sets, PendingRequests pending,
    RequestRelay relay, Agreement agreement, Proposer proposer, DecidedBatches decided, StatusSchedule schedule,
    LogSync sync, ViewChangeStore store, ViewChangeStatus status, ViewChangeReport report, HistoryRollback rollback,
    OwnViewChange own, IViewStart start)
{
    /// <summary>
    /// These steps must keep their order:
    /// 1. A VIEW-CHANGE that was held back is logged before the view is active, while P and Q are still those of the
    ///    views before.
    /// 2. Commits that the view contradicts are undone before it is logged, so that no replay enters it with them; and
    ///    before the sets are reconciled, because the rollback asks what the VIEW-CHANGE named.
    /// 3. The sync enters the view after the log has it, so that the next sync proves that the disk has it; and after
    ///    both rollbacks, because it notes what has committed.
    /// 4. The start is reached on top of the rollbacks, and only what is then missing is fetched.
    /// 5. Ordering resumes last: it reuses the log entry that the rollback of a tentative batch reads.
    /// </summary>
    /// <param name="s">The VIEW-CHANGEs that the decision rests on.</param>
    public void Enter(in NewView newView, List<ViewChangeFacts> s)
    {
        BfsAssert.That(!core.View.IsActive && newView.View == core.View.Current);
        own.LogIfHeldBack();
        core.View.Enter();
        report.NoteEntered();
        core.Timeouts.Enter(core.View.Current, core.NowMicros);
        rollback.UndoCommitted(newView);
        Log();
        rollback.UndoProvisional(newView);
        sync.EnterView();
        start.Reach(newView);
        sets.ReconcileWith(newView);
        start.FetchIfMissing(newView, s);
        ResumeOrdering(newView);
    }

    /// <summary>Logs the decision and what it rests on: others may need help into the view after a restart.</summary>
    public void Log() => core.Wal.Messages(VoteRecordKind.Entered, [core.View.NewViewMessage!, .. store.OthersForView]);

    private void ResumeOrdering(in NewView newView)
    {
        decided.WantNothing();
        core.View.TakeOver(newView);
        SeqNum last = core.View.DecidedThrough;
        // The cap comes first: batches that were undone in doubt may lie above it, and reads must wait for them.
        machine.ExpectNothingAbove(last);
        machine.RaiseReadsFrom(rollback.UndoneInDoubt);
        core.DeferredReads.ExpectNothingAbove(last);
        decided.PrePrepareAll();
        status.RequestMissingBatches();
        proposer.ContinueAfter(SeqNum.Max(last, SeqNum.Max(core.Marks.Stable, machine.LastCommitted)));
        pending.ForgetOrder();
        schedule.Reset();
        relay.HandOver();
        for (SeqNum seq = newView.Checkpoint.Next; seq <= last; seq = seq.Next)
        {
            if (core.EntryInView(seq) is { } entry)
            {
                agreement.Advance(entry);
            }
        }
    }
}
