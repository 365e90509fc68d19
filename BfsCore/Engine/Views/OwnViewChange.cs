using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Syncing;
using BfsCore.Messages;
using BfsCore.Model;
using BfsCore.State;

namespace BfsCore.Engine.Views;

/// <summary>Writes and sends this replica's VIEW-CHANGE: its checkpoints C, and the sets P and Q (§3.2.4).</summary>
internal sealed class OwnViewChange(ReplicaCore core, PagedState pages, StateMachine machine, ViewChangeSets sets,
    RetainedBatches retained, StableCertificates certificates, LogSync sync, ViewChangeStore store,
    IVoteHistory history)
{
    /// <summary>The view was left while the replica was non-voting, or could not prove its checkpoint.</summary>
    public bool IsHeldBack => !core.View.IsActive && store.Own.View != core.View.Current;

    /// <summary>The message that was sent for the current view; null if there is none.</summary>
    public byte[]? Sent =>
        store.Own is { Message.Length: > 0 } own && own.View == core.View.Current ? own.Message : null;

    public void Announce()
    {
        if (!core.Mode.IsVoting || !certificates.CanProveLowMark)
        {
            return;
        }
        byte[] message = Write();
        bool isValid = ViewChange.TryParse(message, core.Config, out ViewChange parsed);
        BfsAssert.That(isValid);
        store.Own.Set(parsed, message);
        history.LogNamedBatches();
        core.Voter.CastViewChange(message, ReceiptsFor(parsed));
    }

    public void AnnounceIfHeldBack()
    {
        if (IsHeldBack)
        {
            Announce();
            core.Agenda.PostViewChangeInput();
        }
    }

    public void Repeat()
    {
        if (core.Mode.IsVoting && Sent is { } message)
        {
            core.Outbox.Multicast(message, ViewChange.HeaderBytes);
        }
    }

    /// <summary>A replica in an earlier view needs f+1 VIEW-CHANGEs to join this one.</summary>
    public void Resend(ReplicaId to)
    {
        if (Sent is { } message)
        {
            core.Outbox.Resend(to, message, ViewChange.HeaderBytes);
            core.Counters.Retransmitted++;
        }
    }

    /// <summary>The message for the current view, without its authenticator.</summary>
    public byte[] Write()
    {
        bool signed = core.Format.Signed;
        sets.DiscardThrough(core.Marks.Low);
        IReadOnlyList<ViewChangeEntry> prepared = sets.Prepared, prePrepared = signed ? [] : history.PrePrepared;
        (List<ViewChangeEntry> checkpoints, byte[] proofs) =
            signed ? ProvenFacts(prepared) : (ClaimedCheckpoints(), []);
        byte[] message =
            new byte[ViewChange.SizeFor(checkpoints.Count, prepared.Count, prePrepared.Count, core.Format)];
        ViewChange.Write(message, core.Format, core.View.Current, core.Marks.Low, core.Id, checkpoints, prepared,
            prePrepared, proofs);
        return message;
    }

    /// <summary>
    /// Logs the message for the current view. One that was not sent is logged too: a replay takes P and Q from it.
    /// </summary>
    /// <returns>False if there is none.</returns>
    public bool TryLog()
    {
        bool isUnsent = Sent is null && core.View.Current.Value > 0
            && (core.ReceiptKey.IsInUse || (IsHeldBack && certificates.CanProveLowMark));
        // After a recovery has gone back to an earlier view, the sets are no message of that view.
        if ((isUnsent ? Write() : Sent) is not { } message
            || !ViewChange.TryParse(message, core.Config, out ViewChange parsed))
        {
            return false;
        }
        core.Wal.Messages(isUnsent ? VoteRecordKind.HeldBack : VoteRecordKind.Left, [message, ReceiptsFor(parsed)]);
        return true;
    }

    /// <summary>A view is about to be entered without a VIEW-CHANGE, whose record would have kept P and Q.</summary>
    public void LogIfHeldBack()
    {
        if (IsHeldBack && core.ReceiptKey.IsInUse)
        {
            history.AddExecutedBatches();
            _ = TryLog();
        }
    }

    /// <summary>The receipts for each entry of a message's P, one after the other.</summary>
    private byte[] ReceiptsFor(in ViewChange own)
    {
        int size = Receipts.SizeFor(core.Format);
        byte[] all = new byte[own.PreparedCount * size];
        for (int i = 0; i < own.PreparedCount; i++)
        {
            sets.ReceiptsOf(own.Prepared(i)).CopyTo(all, i * size);
        }
        return all;
    }

    /// <summary>Only those that the log on disk leads to: what a view begins with must be on disks.</summary>
    private List<ViewChangeEntry> ClaimedCheckpoints()
    {
        var checkpoints = new List<ViewChangeEntry>();
        SeqNum low = core.Marks.Low, last = SeqNum.Min(machine.LastCommitted, SeqNum.Max(sync.Own, low));
        for (int i = 0; i < pages.CheckpointCount; i++)
        {
            SeqNum seq = pages.CheckpointAt(i);
            if (seq >= low && seq <= last && !machine.Diverged)
            {
                checkpoints.Add(new ViewChangeEntry(seq, pages.CheckpointDigest(seq), default));
            }
        }
        checkpoints.AddRange(retained.Checkpoints.Where(c =>
            c.Seq > machine.LastCommitted && c.Seq >= low && c.Seq <= core.Marks.High));
        history.AddStableCheckpoint(checkpoints);
        return checkpoints;
    }

    /// <summary>BFT-PK: the stable checkpoint, and the certificates of that and of P.</summary>
    private (List<ViewChangeEntry> Checkpoints, byte[] Proofs) ProvenFacts(IReadOnlyList<ViewChangeEntry> prepared)
    {
        (Digest digest, byte[]? stable) = certificates.Find(core.Marks.Low);
        return (stable is null ? [] : [new ViewChangeEntry(core.Marks.Low, digest, default)],
            [.. stable ?? [], .. prepared.SelectMany(p => sets.CertificateOf(p.Seq))]);
    }
}
