using BfsCore.Engine.Core;
using BfsCore.Engine.Execution;
using BfsCore.Engine.Ordering;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Messages;

namespace BfsCore.Engine.Retransmission;

/// <summary>Retransmits the requests, votes and committed batches that a STATUS-ACTIVE shows to be missing.</summary>
internal sealed class BatchRetransmitter(ReplicaCore core, StateMachine machine, OldBatches oldBatches,
    Proposer proposer, CatchUp catchUp, BatchSender sender, BulkRetransmissions bulk)
{
    /// <summary>Bounds what one status message of a liar can make this replica send.</summary>
    private const int MaxBatchesPerAnswer = 32;

    /// <summary>
    /// In the same view too: the primary may have kept its PRE-PREPARE from that replica (pitfall 13).
    /// </summary>
    public void ResendCommitted(in StatusActive status)
    {
        SeqNum last = SeqNum.Min(machine.LastCommitted, status.LastExecuted + MaxBatchesPerAnswer);
        for (SeqNum seq = SeqNum.Max(status.LastExecuted, catchUp.VouchesAbove).Next;
            seq <= last && !core.Mode.IsProvisional && machine.TryFindCommitted(seq, out Digest digest); seq = seq.Next)
        {
            int index = (int)(seq - status.LastExecuted) - 1;
            bool prepared = status.View == core.View.Current && status.Prepared(index);
            if (prepared && status.Committed(index))
            {
                continue;
            }
            // Also if it prepared there: a replica that saw it commit in an earlier view may send no COMMIT in this.
            core.Outbox.ResendVote(status.Replica, MessageTag.Committed, core.View.LastEntered, seq, digest);
            if (!prepared)
            {
                SendBatch(status.Replica, seq, digest);
            }
            core.Counters.Retransmitted++;
        }
    }

    public void ResendRequests(in StatusActive status)
    {
        for (int i = 0; i < status.MissingCount; i++)
        {
            if (status.IsDoubted(i) || FindRequest(status.LastExecuted, status.MissingDigest(i)) is not { } request
                || (request.IsBulk && !bulk.TrySpend(status.Replica, request.Digest, request.SizeBytes)))
            {
                continue;
            }
            if (core.View.IsPrimary)
            {
                proposer.NoteMissing(status.LastExecuted, request.Digest, status.Replica);
            }
            if (request.IsBulk)
            {
                core.Outbox.Forward(status.Replica, request.Message);
            }
            else
            {
                core.Outbox.ForwardAgain(status.Replica, request.Message);
            }
            core.Counters.Retransmitted++;
        }
    }

    /// <summary>These votes are in the write-ahead log already.</summary>
    public void ResendVotes(in StatusActive status)
    {
        for (int i = 0, sent = 0; i < core.Config.LogSize && sent < MaxBatchesPerAnswer && core.Mode.IsVoting; i++)
        {
            if (core.EntryInView(status.LastExecuted + 1 + i) is not { PrePrepared: true } entry)
            {
                continue;
            }
            if (!status.Prepared(i))
            {
                ResendFirstVote(status.Replica, entry);
                sent++;
            }
            if (entry.Prepared && !status.Committed(i))
            {
                core.Outbox.ResendVote(status.Replica, MessageTag.Commit, entry.View, entry.Seq, entry.Digest);
                core.Counters.Retransmitted++;
            }
        }
    }

    private void SendBatch(ReplicaId to, SeqNum seq, in Digest digest)
    {
        if (core.Log.Find(seq) is { Complete: true, ItemCount: > 0 } entry && entry.Digest == digest)
        {
            sender.Send(to, entry);
        }
        else if (oldBatches.Find(seq, digest) is { } batch)
        {
            // It was replayed or learned here.
            sender.Send(to, batch);
        }
    }

    private StoredRequest? FindRequest(SeqNum after, in Digest digest)
    {
        for (SeqNum seq = after.Next; seq <= core.Marks.High && seq <= after + core.Config.LogSize; seq = seq.Next)
        {
            LogEntry? entry = core.Log.Find(seq);
            for (int i = 0; i < entry?.ItemCount; i++)
            {
                if (entry.Items[i].Body is { } body && body.Digest == digest)
                {
                    return body;
                }
            }
        }
        return null;
    }

    /// <summary>A backup's PREPARE, or the primary's PRE-PREPARE.</summary>
    private void ResendFirstVote(ReplicaId to, LogEntry entry)
    {
        ReadOnlySpan<byte> message = entry.PrePrepareMessage;
        if (!core.View.IsPrimary)
        {
            core.Outbox.ResendPrepare(to, entry);
        }
        else if ((entry.Doubters & (1UL << to.Value)) != 0 && !entry.Prepared)
        {
            // The backup would take it as a sign that the batch stays.
            return;
        }
        else if (entry.Seq > core.View.DecidedThrough
            && PrePrepare.TryParse(message, core.Format, out PrePrepare prePrepare) && prePrepare.View == entry.View)
        {
            core.Outbox.Resend(to, entry.PrePrepareBuffer(message.Length)[..message.Length], PrePrepare.HeaderBytes);
        }
        else
        {
            // The NEW-VIEW proposed it, and a liar may have made up its header. A replica asks for it by digest.
            return;
        }
        core.Counters.Retransmitted++;
    }
}
