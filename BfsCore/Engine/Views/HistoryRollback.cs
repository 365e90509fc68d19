using BfsCore.Engine.Checkpoints;
using BfsCore.Engine.Core;
using BfsCore.Engine.Execution;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Syncing;
using BfsCore.Messages;
using BfsCore.State;

namespace BfsCore.Engine.Views;

/// <summary>Undoes what this replica has executed and a new view has decided otherwise.</summary>
internal sealed class HistoryRollback(ReplicaCore core, PagedState pages, StateMachine machine, LeaseTable leases,
    ViewChangeSets sets, CheckpointVotes checkpointVotes, DurabilityMark mark, LogSync sync,
    ProvisionalCheckpoint provisional, BatchExecutor executor, CommittedClaims claims)
{
    /// <summary>The last batch that the last view entry undid although it may be of that view; zero if none.</summary>
    public SeqNum UndoneInDoubt { get; private set; }

    /// <summary>A tentative execution stays only if the new view has the same batch (§5.1.2).</summary>
    public void UndoTentative(in NewView newView)
    {
        if (machine.IsTentative && machine.IsWhole
            && !newView.Decides(machine.LastExecuted, core.Log.Find(machine.LastExecuted)?.Digest ?? default))
        {
            executor.UndoTentative();
        }
    }

    /// <summary>
    /// A replica that kept its power while a quorum lost theirs may have committed batches that the quorum goes on
    /// without. None of these was durable.
    /// </summary>
    public void UndoCommitted(in NewView newView)
    {
        SeqNum agreed = AgreedThrough(newView), last = newView.Checkpoint + newView.BatchCount;
        UndoneInDoubt = default;
        mark.LowerTo(agreed);
        // Only the last 2L commits are remembered.
        SeqNum first = SeqNum.Max(agreed, machine.LastCommitted - (2 * core.Config.LogSize)).Next;
        for (SeqNum seq = first; seq <= SeqNum.Max(last, machine.LastCommitted); seq = seq.Next)
        {
            if (!machine.TryFindCommitted(seq, out Digest own) || (seq <= last ? newView.Decides(seq, own)
                : claims.CountSince(seq, own, core.View.Current) >= core.Quorums.Weak))
            {
                continue;
            }
            if (seq <= last || sets.Names(seq, own) || HasCommittedInEarlierView(seq, own))
            {
                UndoAbove(agreed);
                return;
            }
            // It was learned after the VIEW-CHANGE, perhaps from this view. If so, it is learned again.
            if (seq > core.Marks.Stable)
            {
                UndoneInDoubt = machine.LastCommitted;
                UndoAbove(SeqNum.Max(agreed, core.Marks.Stable));
                return;
            }
        }
    }

    /// <summary>The new view begins before the provisional checkpoint, and does not lead to it.</summary>
    public void UndoProvisional(in NewView newView)
    {
        SeqNum stable = core.Marks.Stable, start = newView.Checkpoint;
        if (start >= core.Mode.Provisional || stable >= core.Mode.Provisional || LeadsToProvisional(newView))
        {
            return;
        }
        bool hasStart =
            start > stable && pages.HasCheckpoint(start) && pages.CheckpointDigest(start) == newView.CheckpointDigest;
        if (machine.IsWhole)
        {
            machine.RollBack(hasStart ? start : stable);
        }
        provisional.DiscardAbove(hasStart ? start : stable);
    }

    /// <summary>A VIEW-CHANGE names nothing below its stable checkpoint, but the log still has the votes.</summary>
    private bool HasCommittedInEarlierView(SeqNum seq, in Digest digest) =>
        core.Log.Find(seq) is { Committed: true } entry && entry.View < core.View.Current && entry.Digest == digest;

    /// <summary>The last number through which a new view has this replica's own batches.</summary>
    private SeqNum AgreedThrough(in NewView newView)
    {
        SeqNum seq = newView.Checkpoint;
        for (int i = 0; i < newView.BatchCount; i++, seq = seq.Next)
        {
            if (executor.TryFindOwn(seq.Next, out Digest own) ? own != newView.BatchAt(i) : seq.Next > core.Marks.Low)
            {
                break;
            }
        }
        return seq;
    }

    private void UndoAbove(SeqNum agreed)
    {
        machine.DiscardCommitted(agreed.Next, new SeqNum(Limits.MaxNumber));
        claims.Clear();
        checkpointVotes.Clear();
        sync.ForgetAbove(agreed);
        core.Wal.Mark(VoteRecordKind.Undone, agreed);
        if (core.Marks.Stable > agreed)
        {
            machine.MarkDiverged();
        }
        else if (machine.IsWhole && machine.LastExecuted > agreed)
        {
            machine.RollBack(machine.LastCheckpointThrough(agreed, core.Marks.Stable));
            leases.EverythingChanges();
            core.Counters.Rollbacks++;
        }
    }

    private bool LeadsToProvisional(in NewView newView)
    {
        for (SeqNum seq = newView.Checkpoint.Next; seq <= core.Mode.Provisional; seq = seq.Next)
        {
            if (!machine.TryFindCommitted(seq, out Digest committed) || !newView.Decides(seq, committed))
            {
                return false;
            }
        }
        return true;
    }
}
