using BfsCore.Messages;
using BfsCore.State;

namespace BfsCore.Replication;

/// <summary>Execution in order, tentatively where allowed (§5.1.2), and replies (§5.1.1).</summary>
public sealed partial class Replica
{
    private readonly Execution _execution;

    /// <summary>
    /// Executes batches whose turn has come. A prepared batch is executed tentatively when every earlier one is known
    /// to have committed; so at most one is tentative at a time, and between its commit and the next execution the
    /// state reflects committed batches only, which is when waiting read-only requests run.
    /// </summary>
    /// <returns>Whether one was executed, or is now known to have committed.</returns>
    private bool ExecuteNext()
    {
        if (_pages.IsDamaged && !_execution.IsBeingReplaced)
        {
            OnDamagedPages();
        }
        if (!_execution.IsReady)
        {
            return false;
        }
        if (_execution.IsTentative)
        {
            if (_log.Find(LastExecuted) is not { Committed: true } executed)
            {
                return false;
            }
            OnBatchCommitted(executed);
            return true;
        }
        LogEntry? next = _log.Find(LastExecuted.Next);
        if (next is null || next.View != _view
            || !(next.Committed || (next.Prepared && _config.TentativeExecution && !IsSilent)))
        {
            return false;
        }
        Execute(next, tentative: !next.Committed);
        return true;
    }

    private void OnBatchCommitted(LogEntry entry)
    {
        if (IsSilent && !IsRestoring && entry != _learned && entry.ItemCount > 0)
        {
            // It is not in the log yet, as this replica did not vote for it; and checkpoints that it announces must
            // follow from the log.
            LogBatch(entry, VoteRecordKind.OldBatch);
        }
        if (!IsRestoring && TryFindOwnBatch(entry.Seq, out Digest before) && before != entry.Digest)
        {
            // It has missed the view that began without what it had here.
            ForgetDurabilityAbove(entry.Seq - 1);
            _kept.DropAbove(entry.Seq - 1);
        }
        LogMark(VoteRecordKind.Committed, entry.Seq, entry.Digest);
        _execution.Commit(entry.Seq, entry.Digest);
        if (_forgotWithOthers && entry.Committed)
        {
            _forgotWithOthers = false;
            LogMark(VoteRecordKind.Spoken, _stable, default);
        }
        _observer?.OnCommitted(Id, entry.Seq, entry.Digest);
        _clock.Committed();
        ExecuteDeferredReads();
        if (entry.Seq.Value % _config.CheckpointPeriod == 0)
        {
            LogMark(VoteRecordKind.Checkpoint, entry.Seq, _pages.CheckpointDigest(entry.Seq));
            _disk.Want(entry.Seq);
            if (IsRestoring)
            {
                AnnounceCheckpoint(entry.Seq);
            }
            if (_viewActive && !IsRestoring && !IsAdopting && _clock.IsRotationDue(entry.Seq))
            {
                Leave(_view.Next, ViewChangeReason.Regular);
            }
        }
    }

    private void Execute(LogEntry entry, bool tentative)
    {
        long time = _execution.Begin(entry, tentative);
        try
        {
            ExecuteRequests(entry, time, tentative);
        }
        catch (DamagedStateException)
        {
            // Undone before anything else is executed.
            return;
        }
        finally
        {
            _pages.Operation.Clear();
        }
        entry.ExecutedMicros = _now.MonotonicMicros;
        Counters.BatchesExecuted++;
        _observer?.OnExecuted(Id, entry.View, entry.Seq, entry.Digest, tentative);
        if (entry.Seq.Value % _config.CheckpointPeriod == 0)
        {
            TakeCheckpoint(entry.Seq);
        }
    }

    private void ExecuteRequests(LogEntry entry, long time, bool tentative)
    {
        for (int i = 0; i < entry.ItemCount; i++)
        {
            ref BatchItem item = ref entry.Items[i];
            BfsAssert.That(entry.TryGetRequest(item, _format, out Request request));
            if (item.Body is { } body && item.InlineBytes == 0)
            {
                _pages.Operation.Set(body.Buffer, Request.HeaderBytes + body.OperationBytes, body.Blocks,
                    body.BlockCount);
            }
            ExecuteRequest(entry, item.ClientIndex, request, time, tentative);
            _pages.Operation.Clear();
        }
    }

    /// <summary>
    /// How long a request of the batch waited for the primary alone. While as many batches are under way as may be, the
    /// primary waits itself.
    /// </summary>
    private long WaitedForPrimary(StoredRequest request, LogEntry entry)
    {
        long mayOrderMicros = _log.Find(new SeqNum(entry.Seq.Value - _config.WindowSize))?.ExecutedMicros ?? 0;
        return entry.PrePreparedMicros - Math.Max(request.ArrivedMicros, mayOrderMicros);
    }

    /// <summary>
    /// A client complained of a request: the primary is to blame if that took most of the time, and not what followed,
    /// the other replicas, their disks and the operation itself.
    /// </summary>
    private void NoteComplaint(int client, StoredRequest request, LogEntry entry)
    {
        long waited = WaitedForPrimary(request, entry);
        if (waited > 2 * (_now.MonotonicMicros - entry.PrePreparedMicros))
        {
            _clock.Complained(client, _now.MonotonicMicros, waited);
        }
    }

    private void ExecuteRequest(LogEntry entry, int client, in Request request, long time, bool tentative)
    {
        int place = (client * _config.SlotsPerClient) + request.Slot;
        ushort replier = request.Replier;
        ref StoredRequest? waiting = ref _pending[place];
        if (waiting is not null && (waiting.Session < request.Session
            || (waiting.Session == request.Session && waiting.Timestamp <= request.Timestamp)))
        {
            replier = waiting.WantsFullReply ? Request.AllReplicas : replier;
            _clock.Answered(_now.MonotonicMicros - waiting.ArrivedMicros);
            if (waiting.WantsFullReply)
            {
                NoteComplaint(client, waiting, entry);
            }
            Forget(ref waiting);
        }
        if (IsReplica(client))
        {
            ExecuteOfReplica(entry, ReplicaAt(client), request, time);
            return;
        }
        if (_execution.Replies.Compare(client, request.Slot, request.Session, request.Timestamp) <= 0)
        {
            // Executed before (§2.3.3: exactly once). Decided from the state alone, so every replica decides the same.
            return;
        }
        bool begins = request.Slot == 0 && request.Session > _execution.Replies.Last(client, slot: 0).Session;
        ReadOnlySpan<byte> result = _execution.Execute(client, request, out Digest digest);
        if (begins)
        {
            // What the client asked for in earlier sessions is executed no more. If somebody waited for that, a right
            // primary would be blamed.
            ForgetExecutedRequests();
        }

        Counters.RequestsExecuted++;
        _clock.Executed(client, request.OperationBytes);
        bool waitsForDisks = MustWaitForDisks(request, place);
        if (!_leases.MayReply(place, _leases.Executed(client)) || waitsForDisks)
        {
            return;
        }
        ReplyFlags flags = ChooseReplyForm(replier, result.Length)
            | (tentative ? ReplyFlags.Tentative : ReplyFlags.None);
        SendReply(client, request.Slot, request.Session, request.Timestamp, flags, digest,
            new SeqNum(_execution.Replies.VerifierOf(client, request.Slot)), result);
    }

    /// <summary>Only the designated replier sends a result above the threshold (§5.1.1).</summary>
    private ReplyFlags ChooseReplyForm(ushort replier, int resultBytes) =>
        resultBytes <= _config.DigestReplyThresholdBytes || replier == Id.Value || replier == Request.AllReplicas
            ? ReplyFlags.None
            : ReplyFlags.DigestOnly;

    /// <param name="state">See <see cref="Reply.State"/>.</param>
    private void SendReply(int client, int slot, ulong session, ulong timestamp, ReplyFlags flags, in Digest digest,
        SeqNum state, ReadOnlySpan<byte> result)
    {
        ClientId id = _config.Clients[client].Id;
        View view = (flags & ReplyFlags.Tentative) != 0 ? _execution.TentativeView : _view;
        int size = Reply.Write(_outbox.Buffer, _format, flags, view, session, timestamp, id, slot, Id, digest, state,
            result);
        _outbox.Reply(client, _outbox.Buffer.AsSpan(0, size), Reply.HeaderBytes, _format.ReplyProofBytes);
    }
}
