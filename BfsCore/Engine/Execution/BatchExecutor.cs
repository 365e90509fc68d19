using BfsCore.Engine.Checkpoints;
using BfsCore.Engine.Clients;
using BfsCore.Engine.Core;
using BfsCore.Engine.Flow;
using BfsCore.Engine.Ordering;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Syncing;
using BfsCore.Messages;
using BfsCore.Model;
using BfsCore.State;

namespace BfsCore.Engine.Execution;

/// <summary>
/// The one path by which a batch is executed and committed, whether it was ordered here, learned from other replicas or
/// replayed from the log. A prepared batch executes tentatively when all earlier ones have committed (§5.1.2), so at
/// most one is tentative; deferred reads run between its commit and the next execution.
/// </summary>
internal sealed class BatchExecutor(ReplicaCore core, PagedState pages, StateMachine machine, RetainedBatches retained,
    BatchReader batches, DiskProgress disk, BoundPrefix bound, DurabilityMark mark, ReadOnlyRequests reads,
    RequestExecutor requests, CheckpointAgreement checkpoints, Scrubber scrubber, Credits credits,
    Complaints complaints)
{
    /// <summary>Holds a learned or replayed batch: the message log is for what this replica voted for.</summary>
    private readonly LogEntry _learned = new(core.Format);

    /// <summary>The batch at a number in this replica's history, executed or retained.</summary>
    public bool TryFindOwn(SeqNum seq, out Digest digest) =>
        machine.TryFindCommitted(seq, out digest) || retained.TryFind(seq, out digest);

    /// <summary>Takes the next step that the message log allows.</summary>
    /// <returns>Whether a batch was executed or committed.</returns>
    public bool TryAdvance()
    {
        if (pages.IsDamaged && !machine.IsBeingReplaced)
        {
            scrubber.DiscardDamaged();
        }
        if (!machine.IsReady)
        {
            return false;
        }
        if (machine.IsTentative)
        {
            if (core.Log.Find(machine.LastExecuted) is not { Committed: true } executed
                || core.AwaitsOwnVote(executed.Seq))
            {
                return false;
            }
            Commit(executed);
            return true;
        }
        if (core.EntryInView(machine.LastExecuted.Next) is not { } next || core.AwaitsOwnVote(next.Seq)
            || !(next.Committed || (next.Prepared && core.Config.TentativeExecution && core.Mode.IsVoting)))
        {
            return false;
        }
        Execute(next, tentative: !next.Committed);
        return true;
    }

    /// <summary>Executes and commits a batch that is known to have committed, though not by votes in the log.</summary>
    public void ExecuteCommitted(SeqNum seq, in Digest digest)
    {
        _learned.Reset(seq, core.View.Current, core.Pool);
        batches.Restore(_learned, digest);
        Execute(_learned, tentative: false);
        if (pages.IsDamaged)
        {
            scrubber.DiscardDamaged();
        }
        else
        {
            Commit(_learned);
        }
        _learned.ReleaseBodies(core.Pool);
    }

    /// <summary>The batch that was executed last has committed.</summary>
    public void Commit(LogEntry entry)
    {
        BfsAssert.That(entry.Seq == machine.LastExecuted && machine.IsTentative);
        if (!core.Mode.IsReplaying)
        {
            ReconcileLog(entry);
        }
        core.Wal.Mark(VoteRecordKind.Committed, entry.Seq, entry.Digest);
        machine.Commit(entry.Seq, entry.Digest);
        NoteVersion();
        if (!entry.Prepared || !core.Mode.IsVoting || !core.View.Accepts(entry.View))
        {
            bound.NoteLearned(entry.Seq);
        }
        if (core.Mode.IsAfterColdRestart && entry.Committed && entry.Seq >= core.View.DecidedThrough)
        {
            core.Mode.Enter(ColdRestart.None);
            core.Wal.Mark(VoteRecordKind.Voting, core.Marks.Stable);
        }
        core.Ports.Observer?.OnCommitted(core.Id, entry.Seq, entry.Digest);
        core.Timeouts.Committed();
        reads.ExecuteDeferred();
        if (core.Marks.IsCheckpoint(entry.Seq))
        {
            CommitCheckpoint(entry.Seq);
        }
    }

    /// <summary>The state may have reached version 9, by a batch or by a transfer.</summary>
    public void NoteVersion()
    {
        if (core.ReceiptKey.IsInUse && !core.ReceiptEra.HasBegun && machine.IsWhole && !machine.IsTentative
            && !core.Mode.IsReplaying)
        {
            core.ReceiptEra.NoteVersion(machine.TryRead(static state => state.Replies.Version), machine.LastCommitted);
        }
    }

    /// <summary>Rolls back to the last committed checkpoint; the batches since are executed again.</summary>
    public void UndoTentative()
    {
        machine.RollBack(machine.LastCheckpointThrough(machine.LastCommitted, core.Marks.Stable));
        core.Counters.Rollbacks++;
    }

    private void Execute(LogEntry entry, bool tentative)
    {
        // The disk then serves the batch's requests in parallel, although they execute in turn.
        for (int i = 0; i < entry.ItemCount && machine.Preloads; i++)
        {
            if (!core.IsReplica(entry.Items[i].ClientIndex))
            {
                machine.Preload(Request.Parse(entry.RequestOf(entry.Items[i]), core.Format));
            }
        }
        long timeNanos = machine.Begin(entry, tentative);
        try
        {
            for (int i = 0; i < entry.ItemCount; i++)
            {
                ExecuteItem(entry, entry.Items[i], timeNanos, tentative);
            }
        }
        catch (DamagedStateException)
        {
            // It is rolled back before anything else executes.
            pages.Operation.Clear();
            return;
        }
        entry.NoteExecuted(core.NowMicros);
        core.Counters.BatchesExecuted++;
        credits.OnExecuted(entry);
        complaints.OnBatchExecuted(entry);
        core.Ports.Observer?.OnExecuted(core.Id, entry.View, entry.Seq, entry.Digest, tentative);
        if (core.Marks.IsCheckpoint(entry.Seq))
        {
            checkpoints.Take(entry.Seq);
        }
    }

    private void ExecuteItem(LogEntry entry, in BatchItem item, long timeNanos, bool tentative)
    {
        Request request = Request.Parse(entry.RequestOf(item), core.Format);
        if (item.Body is { } body && item.InlineBytes == 0)
        {
            // Blocks that the service copies from the request need not be hashed again.
            pages.Operation.Set(body.Buffer, Request.HeaderBytes + body.OperationBytes, body.Blocks, body.BlockCount);
        }
        requests.Execute(entry, item.ClientIndex, request, timeNanos, tentative);
        pages.Operation.Clear();
    }

    /// <summary>The write-ahead log must lead to every checkpoint that is announced.</summary>
    private void ReconcileLog(LogEntry entry)
    {
        if (!core.Mode.IsVoting && entry != _learned && entry.ItemCount > 0)
        {
            // No vote has logged it.
            core.Wal.Batch(entry);
        }
        if (TryFindOwn(entry.Seq, out Digest before) && before != entry.Digest)
        {
            // This replica has missed the view that began without its own batch.
            mark.LowerTo(entry.Seq - 1);
            retained.DropAbove(entry.Seq - 1);
        }
    }

    private void CommitCheckpoint(SeqNum seq)
    {
        core.Wal.Mark(VoteRecordKind.Checkpoint, seq, pages.CheckpointDigest(seq));
        disk.Want(seq);
        if (core.Mode.IsReplaying)
        {
            checkpoints.Announce(seq);
        }
        else if (core.View.IsActive && !core.Mode.IsProvisional && core.Timeouts.IsRotationDue(seq, machine.Settings))
        {
            core.Agenda.PostLeave(core.View.Current.Next, ViewChangeReason.Regular);
        }
    }
}
