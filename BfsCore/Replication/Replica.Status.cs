using BfsCore.Messages;

namespace BfsCore.Replication;

/// <summary>
/// Retransmission driven by the receiver (§5.2): a replica that makes no progress says what it has; the others send
/// again what they sent before and it lacks, authenticated with present keys.
/// </summary>
public sealed partial class Replica
{
    private const long FirstStatusMicros = 20_000;
    private const long LongestStatusMicros = 320_000;
    private const long IdleStatusMicros = 1_000_000;

    /// <summary>So often a replica looks that has nothing to do: to wake up takes more than to look.</summary>
    private const long IdleLookMicros = 100_000;

    /// <summary>Most batches sent again in answer to one status message: bounds what a liar can make us send.</summary>
    private const int MaxBatchesPerAnswer = 32;

    private long _statusDeadlineMicros;
    private long _statusIntervalMicros = FirstStatusMicros;
    private SeqNum _committedAtLastStatus;
    private SeqNum _stableAtLastStatus;
    private long _lastStatusMicros;
    private bool _idle;

    private void ResetStatusTimer()
    {
        _statusIntervalMicros = FirstStatusMicros;
        _statusDeadlineMicros = _now.MonotonicMicros + FirstStatusMicros;
    }

    private void RunStatusTimer()
    {
        long now = _now.MonotonicMicros;
        if (now < _statusDeadlineMicros)
        {
            return;
        }
        _idle = false;
        _keys.RequestMissingKeys(now);
        ConsiderStateTransfer(stuck: false);
        bool progress = LastCommitted > _committedAtLastStatus || _stable > _stableAtLastStatus;
        _committedAtLastStatus = LastCommitted;
        _stableAtLastStatus = _stable;
        if (progress)
        {
            _statusIntervalMicros = FirstStatusMicros;
            if (_learnedSinceStatus)
            {
                // Others send a part at a time, and there may be more.
                SendStatus();
            }
        }
        else if (!_viewActive)
        {
            // What the others answer to the first status may be all that is missing.
            ConsiderStateTransfer(stuck: _statusIntervalMicros > FirstStatusMicros);
            SendStatusPending();
            SendStatus();
            SendOwnViewChange();
            if (_format.Signed)
            {
                AnnounceIfHeldBack();
            }
            _statusIntervalMicros = Math.Min(_statusIntervalMicros * 2, LongestStatusMicros);
        }
        else if (SomethingIsOutstanding())
        {
            if (_wanted.Count > 0)
            {
                SendStatusPending();
            }
            ConsiderStateTransfer(stuck: IsListening || _statusIntervalMicros == LongestStatusMicros);
            SendStatus();
            RelayFirst();
            _statusIntervalMicros = Math.Min(_statusIntervalMicros * 2, LongestStatusMicros);
        }
        else
        {
            _idle = true;
            if (now - _lastStatusMicros >= IdleStatusMicros)
            {
                SendStatus();
            }
        }
        // On a full link what is missing is queued, and asking for it takes bandwidth from it.
        _statusDeadlineMicros = now + (_idle ? Math.Max(IdleLookMicros, _statusIntervalMicros)
            : _viewActive && _links is { AreQueueing: true } ? LongestStatusMicros : _statusIntervalMicros);
    }

    /// <summary>
    /// A message that may bring work ends idleness: what is then missing is asked for as soon as ever.
    /// </summary>
    private void EndIdleness(MessageTag tag)
    {
        if (_idle && tag is not (MessageTag.StatusActive or MessageTag.Lease or MessageTag.NewKey
            or MessageTag.KeyRequest or MessageTag.MemberQuery))
        {
            _idle = false;
            _statusDeadlineMicros = Math.Min(_statusDeadlineMicros, _now.MonotonicMicros + _statusIntervalMicros);
        }
    }

    /// <summary>Whether this replica waits for anything that others may have to send again.</summary>
    private bool SomethingIsOutstanding()
    {
        if (IsListening || LastCommitted < _nullThrough || _queue.Count > 0 || _suspects.Count > 0 || _wanted.Count > 0
            || LastCommitted < LastExecuted || !StateIsWhole)
        {
            return true;
        }
        if (_checkpoints.TryFindAhead(LastCommitted, Believable, out _, out _))
        {
            return true;
        }
        LogEntry? next = _log.Find(LastCommitted.Next);
        return (next is not null && (next.HasPrePrepare || next.Prepares.Any || next.Commits.Any))
            || _lastIssued > LastCommitted || _pages.LastCheckpoint > _stable;
    }

    /// <summary>
    /// What the others are told: a replica whose state is in doubt, or that cannot prove its stable checkpoint, wants
    /// to hear of every checkpoint.
    /// </summary>
    private SeqNum StableForOthers => Diverged || !CanProveStable ? default : _stable;

    private void SendStatus()
    {
        if ((_forgotWithOthers || IsSilent) && !_format.Signed)
        {
            // Who has given a checkpoint up, after a power failure, does not announce it again in answer to this.
            _checkpoints.KeepOnly(Id);
        }
        _outbox.Multicast(WriteStatus(), StatusActive.HeaderBytes);
        _lastStatusMicros = _now.MonotonicMicros;
        _learnedSinceStatus = false;
        Counters.StatusSent++;
    }

    private Span<byte> WriteStatus()
    {
        var builder = new StatusActive.Builder(_outbox.Buffer, _config.LogSize, _format);
        for (int i = 0; i < _config.LogSize; i++)
        {
            if (_log.Find(LastCommitted + 1 + i) is not { } entry || entry.View != _view)
            {
                continue;
            }
            if (entry.Prepared)
            {
                builder.SetPrepared(i);
            }
            if (entry.Committed)
            {
                builder.SetCommitted(i);
            }
            if (entry.HasPrePrepare && !entry.PrePrepared && !MayStillCome(entry))
            {
                AddMissing(ref builder, entry);
            }
        }
        // A batch executed tentatively still waits for commits: "executed" is what has committed.
        int size = builder.Finish(_view, StableForOthers, LastCommitted, Id);
        return _outbox.Buffer.AsSpan(0, size);
    }

    private void AddMissing(ref StatusActive.Builder builder, LogEntry entry)
    {
        for (int j = 0; j < entry.ItemCount; j++)
        {
            ref BatchItem item = ref entry.Items[j];
            if (!item.Present || !item.Authentic)
            {
                builder.AddMissing(_config.RequesterAt(item.ClientIndex), item.Slot, item.Digest,
                    doubted: item.Present);
            }
        }
    }

    private void OnStatusActive(ReadOnlySpan<byte> message, SourceAddress source)
    {
        if (!StatusActive.TryParse(message, _config.LogSize, _format, out StatusActive status))
        {
            Drop(DropReason.Malformed);
            return;
        }
        if (!VerifyReplica(status.Replica, status.Header, status.Authenticator, source))
        {
            return;
        }
        if (!_outbox.MayAsk(status.Replica))
        {
            Drop(DropReason.OverBudget);
            return;
        }
        NoteProgressWhileListening(status.Replica, status.LastExecuted);
        NoteSettled(status.Replica, status.StableCheckpoint);
        SendCheckpointsAgain(status.Replica, status.StableCheckpoint);
        TellOfDiskAgain(status.Replica);
        if (status.View < _view)
        {
            HelpIntoView(status.Replica);
        }
        if (status.View != _view || !_viewActive)
        {
            SendCommittedAgain(status);
            return;
        }
        // In the same view too: the primary may have kept its pre-prepare from this replica (pitfall 13).
        SendCommittedAgain(status);
        SendMissingRequests(status);
        if (IsPrimary && status.MissingCount > 0 && !_format.Signed)
        {
            OnDoubts(status);
        }
        SendBatchesAgain(status);
    }

    /// <summary>The stable checkpoint, and announced ones above it, if the sender's own stable one is lower.</summary>
    private void SendCheckpointsAgain(ReplicaId to, SeqNum above)
    {
        SeqNum last = First(First(_disk.Own, LastCommitted), Last(_announced, _stable));
        for (int i = 0; i < _pages.CheckpointCount; i++)
        {
            SeqNum seq = _pages.CheckpointAt(i);
            if (seq > above && seq.Value > 0 && seq <= last && !Diverged
                && MayVouchFor(seq, _pages.CheckpointDigest(seq)))
            {
                _outbox.SendAgain(to, WriteCheckpoint(seq, _pages.CheckpointDigest(seq)), Checkpoint.HeaderBytes);
                Counters.Retransmitted++;
            }
        }
    }

    private void SendMissingRequests(in StatusActive status)
    {
        for (int i = 0; i < status.MissingCount; i++)
        {
            if (!status.IsDoubted(i) && FindRequest(status.LastExecuted, status.MissingDigest(i)) is { } request)
            {
                if (IsPrimary)
                {
                    NoteMissing(status.LastExecuted, request.Digest, status.Replica);
                }
                _outbox.PassOnAgain(status.Replica, request.Message);
                Counters.Retransmitted++;
            }
        }
    }

    private StoredRequest? FindRequest(SeqNum after, in Digest digest)
    {
        for (SeqNum seq = after.Next; seq <= HighWaterMark && seq <= after + _config.LogSize; seq = seq.Next)
        {
            if (_log.Find(seq) is not { } entry)
            {
                continue;
            }
            for (int j = 0; j < entry.ItemCount; j++)
            {
                if (entry.Items[j].Body is { } body && body.Digest == digest)
                {
                    return body;
                }
            }
        }
        return null;
    }

    private void SendBatchesAgain(in StatusActive status)
    {
        if (IsSilent)
        {
            return;
        }
        int sent = 0;
        for (int i = 0; i < _config.LogSize && sent < MaxBatchesPerAnswer; i++)
        {
            if (_log.Find(status.LastExecuted + 1 + i) is not { } entry || entry.View != _view || !entry.PrePrepared)
            {
                continue;
            }
            bool prepared = status.Prepared(i);
            if (!prepared)
            {
                SendPreparationAgain(status.Replica, entry);
                sent++;
            }
            if (entry.Prepared && !status.Committed(i))
            {
                _outbox.VoteAgain(status.Replica, MessageTag.Commit, entry.View, entry.Seq, entry.Digest);
                Counters.Retransmitted++;
            }
        }
    }

    private void SendPreparationAgain(ReplicaId to, LogEntry entry)
    {
        if (IsPrimary)
        {
            ReadOnlySpan<byte> message = entry.PrePrepareMessage;
            if (!PrePrepare.TryParse(message, _format, out PrePrepare prePrepare) || prePrepare.View != _view)
            {
                // Proposed by the new view itself; who lacks the batch asks for it by digest.
                return;
            }
            _outbox.SendAgain(to, entry.PrePrepareBuffer(message.Length)[..message.Length], PrePrepare.HeaderBytes);
        }
        else
        {
            _outbox.PrepareAgain(to, entry);
        }
        Counters.Retransmitted++;
    }
}
