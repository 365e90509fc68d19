using BfsCore.Engine.Checkpoints;
using BfsCore.Engine.Core;
using BfsCore.Engine.Ordering;
using BfsCore.Engine.Recovery;
using BfsCore.Engine.Syncing;
using BfsCore.Engine.Views;
using BfsCore.Messages;

namespace BfsCore.Engine.Retransmission;

/// <summary>Answers STATUS-ACTIVE with what its sender lacks, under the present keys (§5.2).</summary>
internal sealed class ActiveStatusHandler(ReplicaCore core, Reproposals reproposals, DiskReports diskReports,
    ProvisionalCheckpoint provisional, CheckpointAgreement checkpoints, OwnViewChange ownViewChange,
    ViewExit exit, MissedView missed, ForcedRejoin forced, BatchRetransmitter batches)
{
    public void OnStatus(ReadOnlySpan<byte> message)
    {
        if (!StatusActive.TryParse(message, core.Config.LogSize, core.Format, out StatusActive status))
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
        missed.NoteActive(from, status.View);
        forced.NoteStatus(from, status.View, status.LastExecuted);
        provisional.NoteStable(from, status.StableCheckpoint);
        checkpoints.Resend(from, status.StableCheckpoint);
        diskReports.Resend(from);
        if (status.View < core.View.Current)
        {
            ownViewChange.Resend(from);
        }
        batches.ResendCommitted(status);
        if (!core.View.Accepts(status.View))
        {
            return;
        }
        batches.ResendRequests(status);
        if (core.View.IsPrimary && !core.Format.Signed)
        {
            reproposals.OnStatus(status);
        }
        batches.ResendVotes(status);
    }
}
