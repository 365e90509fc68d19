using BfsCore.Engine.Core;
using BfsCore.Engine.Ordering;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Views;
using BfsCore.Messages;

namespace BfsCore.Engine.Restart;

/// <summary>
/// The part of <see cref="LogReplay"/> that restores views and votes, so that they hold as if the process had never
/// ended. Its methods return false for a record that is damaged.
/// </summary>
internal sealed class VoteReplay(ReplicaCore core, StateMachine machine, ViewChangeSets sets, OldBatches oldBatches,
    StableCertificates certificates, BatchReader batches, Proposer proposer, Reproposals reproposals,
    ViewChangeStore store, IVoteHistory history, ViewExit exit, ICommitRule commitRule)
{
    /// <summary>The votes of the current view, by number.</summary>
    private readonly SortedDictionary<long, Voted> _votes = [];

    /// <param name="Proof">The receipts so far; in BFT-PK the certificate, if it prepared.</param>
    /// <param name="NullReproposal">
    /// The PRE-PREPARE of a re-proposed null batch. It is kept here for its flags, because <see cref="OldBatches"/>
    /// keeps no null batch.
    /// </param>
    private readonly record struct Voted(Digest Digest, bool Prepared, byte[] Proof, byte[]? NullReproposal = null);

    /// <summary>Only view 0 is entered here. Every later view has its own record of entry.</summary>
    public void OnBase(View view)
    {
        core.View.LeaveFor(view);
        core.View.RestoreLastEntered(view);
        if (view.Value == 0)
        {
            core.View.Enter();
        }
    }

    public bool OnPrePrepared(in VoteRecord record)
    {
        long seq = record.Seq.Value;
        if (_votes.TryGetValue(seq, out Voted first) && first.Digest != record.Digest)
        {
            // The primary re-proposed: both batches belong to Q.
            sets.AddPrePrepared(new ViewChangeEntry(record.Seq, first.Digest, record.View));
            reproposals.Abandon(record.Seq, first.Digest);
        }
        _votes[seq] = new Voted(record.Digest, false, PrimaryReceiptIn(record), NullReproposalIn(record));
        return record.Digest.IsZero || TryKeepBatch(record);
    }

    public void OnPrepared(in VoteRecord record) => _votes[record.Seq.Value] = new Voted(record.Digest, true,
        record.Proof(core.Format.Signed ? Certificate.PreparedBytes(core.Format) : Receipts.SizeFor(core.Format)));

    public bool OnOldBatch(in VoteRecord record)
    {
        if (core.Format.Signed)
        {
            sets.AddPrePrepared(new ViewChangeEntry(record.Seq, record.Digest, record.View));
        }
        // Keep the batch that we voted for: a faulty replica may have forged the header of a fetched copy.
        bool isVotedFor = _votes.TryGetValue(record.Seq.Value, out Voted voted) && voted.Digest == record.Digest;
        return (isVotedFor && oldBatches.Has(record.Seq, record.Digest)) || TryKeepBatch(record);
    }

    public void OnStable(SeqNum seq)
    {
        _votes.RemoveThrough(seq.Value);
        oldBatches.DiscardThrough(seq);
        core.Wal.Logged.DiscardThrough(seq);
    }

    public void OnRetreated(View view)
    {
        ForgetVotesOfView();
        exit.GoBackTo(view);
    }

    public bool OnLeft(in VoteRecord record)
    {
        ReadOnlySpan<byte> parts = record.Parts;
        if (!BatchMessage.TryTake(ref parts, out ReadOnlySpan<byte> message)
            || !ViewChange.TryParse(message, core.Config, out ViewChange own) || own.Replica != core.Id
            || own.View != record.View)
        {
            return false;
        }
        core.View.LeaveFor(record.View);
        core.Marks.RaiseFloor(own.StableCheckpoint);
        sets.Replace(ViewChangeFacts.From(own));
        for (int i = 0; i < own.PreparedCount; i++)
        {
            // The log may begin with this record, and have no other record of the prepared batch.
            machine.RaiseReadsFrom(own.Prepared(i).Seq);
        }
        if (core.Format.Signed)
        {
            RestoreCertificates(own);
        }
        else if (BatchMessage.TryTake(ref parts, out ReadOnlySpan<byte> receipts))
        {
            RestoreReceipts(own, receipts);
        }
        ForgetVotesOfView();
        if (record.Kind == VoteRecordKind.Left)
        {
            store.Own.Set(own, message.ToArray());
        }
        return true;
    }

    /// <param name="retained">The batches that the new view has not selected are removed from it.</param>
    public bool OnEntered(in VoteRecord record, RetainedBatches retained)
    {
        ReadOnlySpan<byte> parts = record.Parts;
        if (record.View < core.View.Current || !BatchMessage.TryTake(ref parts, out ReadOnlySpan<byte> message)
            || !NewView.TryParse(message, core.Config, out NewView newView) || newView.View != record.View)
        {
            return false;
        }
        if (record.View > core.View.Current)
        {
            // This replica left the previous view while non-voting, so it logged no VIEW-CHANGE.
            core.View.LeaveFor(record.View);
            ForgetVotesOfView();
        }
        retained.ReconcileWith(newView);
        sets.ReconcileWith(newView);
        core.View.SetNewView(message.ToArray());
        core.View.TakeOver(newView);
        core.View.Enter();
        machine.ExpectNothingAbove(core.View.DecidedThrough);
        while (BatchMessage.TryTake(ref parts, out ReadOnlySpan<byte> other)
            && ViewChange.TryParse(other, core.Config, out ViewChange viewChange))
        {
            store[viewChange.Replica.Value].Set(viewChange, other.ToArray());
        }
        return true;
    }

    /// <summary>
    /// After the last record: puts the current view's batches, with this replica's votes, into the message log.
    /// </summary>
    public void FillMessageLog()
    {
        if (core.View.IsActive)
        {
            foreach ((long seq, Voted voted) in _votes)
            {
                RestoreEntry(new SeqNum(seq), voted);
            }
            history.DiscardUnnamedBatches();
        }
        // A new primary may have stopped before it proposed all the batches that its NEW-VIEW decided.
        proposer.SkipThrough(SeqNum.Max(core.View.DecidedThrough, SeqNum.Max(machine.LastExecuted, core.Marks.Low)));
    }

    /// <summary>
    /// The stable store survives the loss of the log's tail. If it has a later view than the log, votes were lost.
    /// </summary>
    public void CheckStoredView()
    {
        View stored = core.Ports.Store.LoadView();
        if (stored > core.View.Current)
        {
            // If the power failed everywhere, what this log has may be all that is left.
            history.AddVotesOfView();
            core.View.LeaveFor(stored);
            core.Mode.StopVoting();
        }
    }

    private bool TryKeepBatch(in VoteRecord record)
    {
        if (record.IsReference)
        {
            // A log that was converted from release 1.1.0 lacks the bulk batches that the image already includes.
            return record.Seq <= core.Marks.Stable || oldBatches.Has(record.Seq, record.Digest);
        }
        if (!oldBatches.TryKeep(record.Seq, record.Digest, record.Parts))
        {
            return false;
        }
        core.Wal.Logged.Add(record.Seq, record.Digest);
        return true;
    }

    /// <returns>Empty if it is missing.</returns>
    private ReadOnlySpan<byte> PrePrepareOf(in VoteRecord record)
    {
        if (record.IsReference)
        {
            return oldBatches.Find(record.Seq, record.Digest)?.PrePrepare;
        }
        ReadOnlySpan<byte> parts = record.Parts;
        return BatchMessage.TryTake(ref parts, out ReadOnlySpan<byte> message) ? message : [];
    }

    private void RestoreEntry(SeqNum seq, in Voted voted)
    {
        if (!core.Marks.Contain(seq) || !oldBatches.Has(seq, voted.Digest))
        {
            return;
        }
        LogEntry entry = core.Log.GetOrAdd(seq, core.View.Current);
        batches.Restore(entry, voted.Digest);
        if (PrePrepare.TryParse(voted.NullReproposal, core.Format, out PrePrepare reproposal))
        {
            // Keep the message, so that the log's next generation has the flags too.
            reproposal.Message.CopyTo(entry.PrePrepareBuffer(reproposal.Message.Length));
            entry.SetPrePrepare(reproposal.Message.Length, voted.Digest, reproposal.TimeNanos);
            entry.AdoptFlags(reproposal.Flags);
        }
        entry.MarkPrePrepared();
        if (voted.Prepared)
        {
            entry.MarkPrepared();
        }
        if (core.Format.Signed)
        {
            entry.KeepCertificate(voted.Proof);
        }
        else
        {
            voted.Proof.CopyTo(entry.Receipts, 0);
        }
        commitRule.NoteAccepted(entry);
        if (!core.View.IsPrimary)
        {
            entry.Prepares.Add(core.Id, voted.Digest);
        }
        if (entry.Prepared)
        {
            entry.Commits.Add(core.Id, voted.Digest);
        }
        proposer.SkipThrough(seq);
    }

    /// <summary>Batches that only pre-prepared are kept too, as others may prove that they prepared.</summary>
    private void RestoreCertificates(in ViewChange own)
    {
        certificates.Learn(own);
        for (int i = 0; i < own.PreparedCount; i++)
        {
            sets.Certify(own.Prepared(i).Seq, own.PreparedCertificate(i, core.Format).ToArray());
        }
        foreach ((long seq, Voted voted) in _votes)
        {
            sets.AddPrePrepared(new ViewChangeEntry(new SeqNum(seq), voted.Digest, own.View));
        }
    }

    private void RestoreReceipts(in ViewChange own, ReadOnlySpan<byte> receipts)
    {
        int size = Receipts.SizeFor(core.Format);
        for (int i = 0; i < own.PreparedCount && receipts.Length == own.PreparedCount * size; i++)
        {
            sets.KeepReceipts(own.Prepared(i), receipts.Slice(i * size, size));
        }
    }

    private byte[] PrimaryReceiptIn(in VoteRecord record)
    {
        byte[] receipts = new byte[Receipts.SizeFor(core.Format)];
        if (PrePrepare.TryParse(PrePrepareOf(record), core.Format, out PrePrepare prePrepare)
            && prePrepare.View == record.View && !core.View.IsPrimary)
        {
            Receipts.Collect(receipts, core.View.Primary, prePrepare.Authenticator);
        }
        return receipts;
    }

    private byte[]? NullReproposalIn(in VoteRecord record) =>
        record.Digest.IsZero && PrePrepare.TryParse(PrePrepareOf(record), core.Format, out PrePrepare prePrepare)
        && prePrepare.IsReproposal ? prePrepare.Message.ToArray() : null;

    private void ForgetVotesOfView()
    {
        _votes.Clear();
        reproposals.Clear();
    }
}
