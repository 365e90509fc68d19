using BfsCore.Engine.Checkpoints;
using BfsCore.Engine.Core;
using BfsCore.Engine.Ordering;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Syncing;
using BfsCore.Engine.Views;
using BfsCore.Messages;
using BfsCore.State;

namespace BfsCore.Engine.Restart;

/// <summary>
/// Rotates the write-ahead log when the host saves the stable checkpoint: the new generation begins with everything
/// above that checkpoint that <see cref="LogReplay"/> needs.
/// </summary>
internal sealed class WalRotation(ReplicaCore core, PagedState pages, StateMachine machine, Members members,
    OldBatches oldBatches, RetainedBatches retained, StableCertificates certificates, BatchReader batches,
    Reproposals reproposals, DurabilityMark mark, LogSync sync, OwnViewChange ownViewChange, ViewEntry viewEntry,
    CheckpointDoubt doubt)
{
    /// <summary>The checkpoint that the newest generation begins with.</summary>
    private SeqNum _base;

    public void Begin()
    {
        core.Ports.Log.Begin();
        core.Wal.Logged.Begin();
        _base = core.Marks.Stable;
        try
        {
            LogBase();
            LogExecuted();
            LogView();
            // This must follow the view's record, whose replay drops the retained batches that its NEW-VIEW lacks.
            LogRetained();
            LogVotes();
        }
        catch (IOException)
        {
            core.Wal.Logged.Abandon();
            core.Ports.Log.Abandon();
            throw;
        }
        core.Wal.Logged.KeepBoth();
        core.Ports.Log.KeepBoth();
    }

    public void End(bool saved)
    {
        if (!saved)
        {
            core.Ports.Log.Abandon();
            return;
        }
        core.Ports.Log.Switch();
        sync.NoteImageSaved(_base);
    }

    private void LogBase()
    {
        // The low water mark is above the stable checkpoint if this replica lacks a state that it has voted beyond. The
        // log then begins at the low water mark.
        SeqNum low = core.Marks.Low;
        (Digest certified, byte[]? certificate) = certificates.Find(low);
        core.Wal.Mark(VoteRecordKind.Base, low, low == _base ? pages.CheckpointDigest(low) : certified, certificate);
        if (!core.View.IsActive)
        {
            core.Wal.MarkIn(core.View.LastEntered, VoteRecordKind.LastEntered, core.View.DecidedThrough,
                core.View.StartDigest, BitConverter.GetBytes(core.View.Start.Value));
        }
        foreach (MemberChange change in members.Known)
        {
            core.Wal.Member(change);
        }
        if (!core.Mode.IsVoting)
        {
            core.Wal.NonVoting();
        }
        else if (core.Mode.IsAfterColdRestart)
        {
            core.Wal.Mark(VoteRecordKind.ColdRestart, _base);
        }
        if (core.Mode.IsProvisional)
        {
            core.Wal.Mark(VoteRecordKind.Provisional, core.Mode.Provisional);
        }
        core.ReceiptEra.Log();
        doubt.Log();
        if (mark.Seq.Value > 0)
        {
            mark.Log();
        }
    }

    /// <summary>Logs the committed batches above the base, because announced checkpoints depend on them.</summary>
    private void LogExecuted()
    {
        for (SeqNum seq = _base.Next; seq <= machine.LastCommitted; seq = seq.Next)
        {
            if (!machine.TryFindCommitted(seq, out Digest digest) || !batches.Has(seq, digest))
            {
                return;
            }
            LogBatch(seq, digest);
            core.Wal.Mark(VoteRecordKind.Committed, seq, digest);
            if (core.Marks.IsCheckpoint(seq) && pages.HasCheckpoint(seq))
            {
                core.Wal.Mark(VoteRecordKind.Checkpoint, seq, pages.CheckpointDigest(seq));
            }
        }
    }

    private void LogView()
    {
        if (ownViewChange.TryLog())
        {
            foreach (OldBatch batch in oldBatches.All)
            {
                core.Wal.Batch(batch);
            }
        }
        if (core.View.IsActive && core.View.NewViewMessage is not null)
        {
            viewEntry.Log();
        }
    }

    private void LogRetained()
    {
        foreach (ViewChangeEntry batch in retained.Batches)
        {
            LogBatch(batch.Seq, batch.Digest);
            core.Wal.MarkIn(batch.View, VoteRecordKind.Retained, batch.Seq, batch.Digest);
        }
        foreach (ViewChangeEntry checkpoint in retained.Checkpoints)
        {
            core.Wal.Mark(VoteRecordKind.Checkpoint, checkpoint.Seq, checkpoint.Digest);
        }
    }

    private void LogVotes()
    {
        for (SeqNum seq = core.Marks.Low.Next; seq <= core.Marks.High && core.View.IsActive; seq = seq.Next)
        {
            if (core.EntryInView(seq) is not { PrePrepared: true } entry)
            {
                continue;
            }
            foreach ((SeqNum at, Digest digest) in reproposals.Abandoned)
            {
                if (at == seq)
                {
                    LogBatch(seq, digest, VoteRecordKind.PrePrepared);
                }
            }
            core.Wal.PrePrepared(entry);
            if (entry.Prepared)
            {
                core.Wal.Prepared(entry);
            }
        }
    }

    /// <summary>A null batch has no record.</summary>
    private void LogBatch(SeqNum seq, in Digest digest, VoteRecordKind kind = VoteRecordKind.OldBatch)
    {
        if (oldBatches.Find(seq, digest) is { } batch)
        {
            core.Wal.Batch(batch, kind);
        }
    }
}
