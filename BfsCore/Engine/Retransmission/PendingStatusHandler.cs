using BfsCore.Engine.Checkpoints;
using BfsCore.Engine.Core;
using BfsCore.Engine.Ordering;
using BfsCore.Engine.Views;
using BfsCore.Messages;

namespace BfsCore.Engine.Retransmission;

/// <summary>Answers STATUS-PENDING with what its sender needs to complete a view change (§5.2).</summary>
internal sealed class PendingStatusHandler(ReplicaCore core, OldBatches oldBatches, BatchReader batches,
    CheckpointAgreement checkpoints, ViewChangeStore store, OwnViewChange own, ViewExit exit, NewViews newViews,
    MissedView missed, BatchSender sender, ReceiptSender receipts)
{
    public void OnStatus(ReadOnlySpan<byte> message)
    {
        if (!StatusPending.TryParse(message, core.Format, out StatusPending status))
        {
            core.Inbox.Drop(DropReason.Malformed);
            return;
        }
        ReplicaId from = status.Replica;
        if (!core.Inbox.Verify(from, status.Header, status.Authenticator))
        {
            return;
        }
        if (!core.Outbox.MayAsk(from))
        {
            core.Inbox.Drop(DropReason.OverBudget, from);
            return;
        }
        exit.NoteStatus(status.View);
        missed.NotePending(from);
        checkpoints.Resend(from, status.StableCheckpoint);
        SendWantedBatches(status);
        if (status.View < core.View.Current)
        {
            own.Resend(from);
        }
        else if (status.View == core.View.Current)
        {
            ResendViewChange(status);
            receipts.Send(from);
        }
    }

    private void SendWantedBatches(in StatusPending status)
    {
        for (int i = 0; i < status.WantedCount; i++)
        {
            (SeqNum seq, Digest digest) = status.Wanted(i);
            if (batches.Has(seq, digest) && oldBatches.Find(seq, digest) is { } batch)
            {
                sender.Send(status.Replica, batch, isUrgent: true);
                core.Counters.Retransmitted++;
            }
        }
    }

    private void ResendViewChange(in StatusPending status)
    {
        ReplicaId to = status.Replica;
        if ((status.ViewChanges & (1UL << core.Id.Value)) == 0)
        {
            own.Resend(to);
        }
        if (status.HasNewView && status.ViewChanges == ulong.MaxValue >> (64 - core.N))
        {
            return;
        }
        byte[]? decision = newViews.OwnDecision;
        for (int j = 0; j < core.N; j++)
        {
            exit.ResendAck(to, new ReplicaId(j));
            // The new primary forwards what its decision rests on (§3.2.4).
            if (decision is not null && j != core.Id.Value && store[j].IsFor(core.View.Current))
            {
                core.Outbox.ForwardAgain(to, store[j].Message);
            }
        }
        if (decision is not null && !status.HasNewView)
        {
            core.Outbox.Resend(to, decision, NewView.HeaderBytes);
            core.Counters.Retransmitted++;
        }
    }
}
