using BfsCore.Messages;

namespace BfsCore.Replication;

/// <summary>
/// Learning what has committed without the certificate (pitfall 13). A replica that left its view alone, or whom a liar
/// among 2f+1 starves of commits, could not execute, and clients need its reply. It takes f+1 claims of others for the
/// certificate, and the batch from whoever sends it; it votes for nothing by that.
/// </summary>
public sealed partial class Replica
{
    private readonly CommittedClaims _claims;

    /// <summary>Where a learned batch is unpacked; the log keeps what this replica itself voted for.</summary>
    private readonly LogEntry _learned;
    private bool _learnedSinceStatus;

    private void SendCommittedAgain(in StatusActive status)
    {
        if (IsAdopting)
        {
            return;
        }
        SeqNum last = status.LastExecuted + MaxBatchesPerAnswer;
        for (SeqNum seq = Last(status.LastExecuted, VouchesAbove).Next; seq <= LastCommitted && seq <= last;
            seq = seq.Next)
        {
            if (!_execution.TryFindCommitted(seq, out Digest digest))
            {
                return;
            }
            int index = (int)(seq - status.LastExecuted) - 1;
            bool prepared = status.View == _view && status.Prepared(index);
            if (prepared && status.Committed(index))
            {
                continue;
            }
            // Also if it prepared there: who saw it commit in an earlier view may never send a commit in this one.
            _outbox.VoteAgain(status.Replica, MessageTag.Committed, _lastEntered, seq, digest);
            if (!prepared && _log.Find(seq) is { Complete: true, ItemCount: > 0 } entry && entry.Digest == digest)
            {
                SendBatch(status.Replica, entry);
            }
            else if (!prepared && _oldBatches.Find(seq, digest) is { } batch)
            {
                // It was replayed or learned here, and is not in the log of this view.
                SendBatch(status.Replica, batch);
            }
            Counters.Retransmitted++;
        }
    }

    private void SendBatch(ReplicaId to, OldBatch batch)
    {
        if (BatchMessage.HeaderBytes + batch.WholeBytes <= _batch.Length)
        {
            int size = BatchMessage.Write(_batch, batch.Seq, batch.PrePrepare, batch.Bodies);
            _outbox.PassOnAgain(to, _batch.AsSpan(0, size));
        }
    }

    private void SendBatch(ReplicaId to, LogEntry entry)
    {
        if (BatchMessage.HeaderBytes + entry.WholeBytes > _batch.Length)
        {
            return;
        }
        int at = BatchMessage.Append(_batch, BatchMessage.HeaderBytes, entry.PrePrepareMessage);
        for (int i = 0; i < entry.ItemCount; i++)
        {
            if (entry.Items[i].Body is { } body)
            {
                at = BatchMessage.Append(_batch, at, body.Message);
            }
        }
        BatchMessage.WriteHeader(_batch, entry.Seq, at);
        _outbox.PassOnAgain(to, _batch.AsSpan(0, at));
    }

    private void OnCommitted(ReadOnlySpan<byte> message, SourceAddress source)
    {
        if (!Vote.TryParse(message, MessageTag.Committed, _format, out Vote claim))
        {
            Drop(DropReason.Malformed);
            return;
        }
        if (claim.Seq <= LastCommitted)
        {
            Drop(DropReason.Stale);
            return;
        }
        if (VerifyReplica(claim.Replica, claim.Header, claim.Authenticator, source))
        {
            _claims.Add(claim.Seq, claim.Replica, claim.Digest, LastCommitted, claim.View);
            ExecuteClaimed();
        }
    }

    /// <summary>A batch whose digest f+1 others claim to have committed.</summary>
    private bool IsClaimed(SeqNum seq, out Digest digest) =>
        _claims.TryFind(seq, Believable, out digest) && seq > LastCommitted && seq <= HighWaterMark;

    private void ExecuteClaimed()
    {
        while (_execution.IsReady && IsClaimed(LastCommitted.Next, out Digest digest)
            && HasBatch(LastCommitted.Next, digest))
        {
            SeqNum seq = LastCommitted.Next;
            if (LastExecuted == seq)
            {
                LogEntry? tentative = _log.Find(seq);
                if (tentative is null || tentative.Digest != digest)
                {
                    UndoTentative();
                    continue;
                }
                OnBatchCommitted(tentative);
                continue;
            }
            if (_oldBatches.Find(seq, digest) is { } batch)
            {
                LogOldBatch(batch);
            }
            ExecuteLearned(seq, digest);
            Counters.Learned++;
            _learnedSinceStatus = true;
            _clock.Disregard(_now.MonotonicMicros);
        }
        _lastIssued = Last(_lastIssued, LastExecuted);
    }

    /// <summary>Whether a batch is here whole, in the log or among those of earlier views, where it is put.</summary>
    private bool HasBatch(SeqNum seq, in Digest digest)
    {
        if (!_oldBatches.Has(seq, digest) && _log.Find(seq) is { Complete: true } entry && entry.Digest == digest)
        {
            _oldBatches.Keep(entry);
        }
        return _oldBatches.Has(seq, digest);
    }
}
