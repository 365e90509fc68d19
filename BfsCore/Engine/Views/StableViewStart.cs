using BfsCore.Engine.Checkpoints;
using BfsCore.Engine.Core;
using BfsCore.Engine.Execution;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Syncing;
using BfsCore.Messages;
using BfsCore.State;

namespace BfsCore.Engine.Views;

/// <summary>
/// Brings the state of a crash-only replica to where a new view starts. That checkpoint is stable, so nothing is
/// provisional, and a state that differs from it is wrong.
/// </summary>
internal sealed class StableViewStart(ReplicaId id, WaterMarks marks, WriteAheadLog wal, IReplicaEvents events,
    PagedState pages, StateMachine machine, RetainedBatches retained, DurableCheckpoints checkpoints, LogSync sync,
    StateTransfers transfers, RetainedCheckpoints retainedCheckpoints, HistoryRollback rollback) : IViewStart
{
    public void Reach(in NewView newView)
    {
        rollback.UndoTentative(newView);
        // A state that was rolled back for repair has left commits behind, which the view may lack.
        SeqNum last = SeqNum.Max(newView.Checkpoint + newView.BatchCount, machine.LastCommitted);
        machine.DiscardCommitted(last.Next, new SeqNum(Limits.MaxNumber));
        sync.ForgetAbove(last);
        wal.Mark(VoteRecordKind.Undone, last);
        retainedCheckpoints.Reach(newView.Checkpoint, newView.CheckpointDigest);
        retained.ReconcileWith(newView);
    }

    public void FetchIfMissing(in NewView newView, List<ViewChangeFacts> s)
    {
        transfers.ForgetViewStart();
        Fetch(s, newView.Checkpoint, newView.CheckpointDigest);
    }

    public void Fetch(List<ViewChangeFacts> s, SeqNum checkpoint, in Digest digest)
    {
        if (checkpoint.Value == 0 || checkpoint < marks.Stable)
        {
            return;
        }
        checkpoints.NoteViewStart(checkpoint, digest);
        retainedCheckpoints.Reach(checkpoint, digest);
        if (checkpoint <= machine.LastCommitted && pages.HasCheckpoint(checkpoint) && machine.IsWhole)
        {
            if (pages.CheckpointDigest(checkpoint) == digest)
            {
                return;
            }
            machine.MarkDiverged();
            events.StateDiverged(checkpoint);
        }
        var start = new ViewChangeEntry(checkpoint, digest, default);
        transfers.FetchViewStart(checkpoint, digest,
            s.Where(m => m.Replica != id && m.Checkpoints.Contains(start)).Select(m => m.Replica));
    }
}
