using BfsCore.Messages;
using BfsCore.State;

namespace BfsCore.Replication;

/// <summary>
/// What the others do when a replica recovers (§4.3.2): its request is agreed on like any other; who executes it
/// chooses new keys, so that nothing an attacker learnt at that replica is good above the recovery point; and the
/// primary fills the log with null batches up to there if there is no work.
/// </summary>
public sealed partial class Replica
{
    /// <summary>
    /// A replica's requests are executed no more often than this: each makes everybody choose keys and fill the log.
    /// The thesis proposes half of T_w, but operators recover replicas by hand too.
    /// </summary>
    public const long RecoveryIntervalNanos = 2_000_000_000;

    /// <summary>How often a silent replica may have the log filled with null batches.</summary>
    private const long HelpIntervalMicros = 10_000_000;

    private readonly ulong[] _recoveriesSeen;
    private readonly long[] _recoverySinceMicros;
    private SeqNum _nullThrough;

    /// <summary>Up to here the primary has null batches agreed on though nobody insists on it.</summary>
    private SeqNum _nullOffered;
    private readonly long[] _helpedMicros;

    /// <summary>H_R = floor(n_R / K) K + L: no log has anything above it when the request at n_R is executed.</summary>
    private SeqNum RecoveryPoint(SeqNum request) =>
        new((request.Value / _config.CheckpointPeriod * _config.CheckpointPeriod) + _config.LogSize);

    /// <summary>The place of a replica among those who make requests is behind the clients.</summary>
    private bool IsReplica(int requester) => requester >= _config.Clients.Count;

    private ReplicaId ReplicaAt(int requester) => new(requester - _config.Clients.Count);

    /// <summary>The replicas whose recovery takes longer than it may, one bit each (§4.3.3, pitfall 42).</summary>
    public ulong SlowRecoveries
    {
        get
        {
            ulong slow = 0;
            for (int i = 0; i < _n; i++)
            {
                bool outstanding = StateIsWhole
                && _execution.Replies.LastRecovery(new ReplicaId(i)).Point > _stable.Value;
                slow |= outstanding && _now.MonotonicMicros - _recoverySinceMicros[i] > _config.RecoveryAlarmSeconds
                    * 1_000_000L ? 1UL << i : 0;
            }
            return slow;
        }
    }

    /// <summary>
    /// Agreed time of a replica's last recovery request, nanoseconds; 0 when there was none (pitfall 42: a watchdog
    /// that is slow).
    /// </summary>
    public long LastRecoveryNanos(ReplicaId replica) =>
        StateIsWhole ? _execution.Replies.LastRecovery(replica).TimeNanos : 0;

    private void OnReplicaRequest(in Request request, int requester, bool proven)
    {
        if (proven && !request.ReadOnly && RecoveryRequest.TryParse(request.Operation, out _))
        {
            OnRecoveryRequest(request, requester);
        }
        else if (proven && !request.ReadOnly && SpaceRequest.TryParse(request.Operation, out _))
        {
            OnSpaceRequest(request, requester);
        }
        else if (proven && !request.ReadOnly && MemberRequest.TryParse(request.Operation, out _))
        {
            OnMemberRequest(request, requester);
        }
        else if (proven && !request.ReadOnly && VersionStatement.TryParse(request.Operation, out _, out _))
        {
            OnVersionStatement(request, requester);
        }
        else if (proven && !request.ReadOnly && VersionRequest.TryParse(request.Operation, _format))
        {
            QueueOfReplica(request, requester);
        }
        else
        {
            Drop(proven ? DropReason.Malformed : DropReason.BadSignature);
        }
    }

    private void OnRecoveryRequest(in Request request, int requester)
    {
        ReplicaId replica = ReplicaAt(requester);
        ReplyTable.Recovery last = StateIsWhole ? _execution.Replies.LastRecovery(replica) : default;
        if (request.Timestamp <= last.Counter)
        {
            if (request.Timestamp == last.Counter && replica != Id)
            {
                SendRecoveryReply(replica, last);
            }
            Drop(DropReason.Stale);
            return;
        }
        if (IsTooSoon(last, _now.WallNanos))
        {
            Drop(DropReason.OverBudget);
            return;
        }
        QueueOfReplica(request, requester);
    }

    /// <summary>A recovery that is dated far in the future was before the clocks were set back.</summary>
    private static bool IsTooSoon(in ReplyTable.Recovery last, long timeNanos) => last.Counter > 0
        && timeNanos - last.TimeNanos is > -RecoveryIntervalNanos and < RecoveryIntervalNanos;

    /// <summary>A replica has one request at a time, and a later one takes its place.</summary>
    private void QueueOfReplica(in Request request, int requester)
    {
        ref StoredRequest? place = ref _pending[requester * _config.SlotsPerClient];
        if (place is { } waiting)
        {
            if (waiting.Timestamp >= request.Timestamp)
            {
                Relay(request, waiting, again: true);
                Drop(DropReason.Duplicate);
                return;
            }
            Forget(ref place);
        }
        place = _pool.Keep(request, requester, authentic: true, proven: true);
        place.ArrivedMicros = _now.MonotonicMicros;
        _queue.Append(place);
        Relay(request, place, again: true);
    }

    private void ExecuteOfReplica(LogEntry entry, ReplicaId replica, in Request request, long time)
    {
        if (!_execution.IsOfMember(replica, request))
        {
            return;
        }
        if (SpaceRequest.TryParse(request.Operation, out long limitBytes))
        {
            ExecuteSpace(replica, request, limitBytes);
        }
        else if (MemberRequest.TryParse(request.Operation, out _))
        {
            ExecuteMember(entry, request);
        }
        else if (VersionRequest.TryParse(request.Operation, _format))
        {
            ExecuteVersion(request, time);
        }
        else
        {
            ExecuteRecovery(entry, replica, request, time);
        }
    }

    /// <summary>Decided from the state and the batch alone, so that every replica decides the same.</summary>
    private void ExecuteRecovery(LogEntry entry, ReplicaId replica, in Request request, long time)
    {
        ReplyTable.Recovery last = _execution.Replies.LastRecovery(replica);
        SeqNum point = RecoveryPoint(entry.Seq);
        if (request.Timestamp <= last.Counter || IsTooSoon(last, time)
            || !RecoveryRequest.TryParse(request.Operation, out SeqNum bound) || bound > point + (2 * _config.LogSize))
        {
            // A correct replica's H_M is never that high: its log would end below.
            return;
        }
        var recovery = new ReplyTable.Recovery(request.Timestamp, entry.Seq.Value, Last(bound, point).Value, time);
        _execution.Replies.StoreRecovery(replica, recovery);
        Counters.RecoveriesExecuted++;
        NoteRecovery(replica, recovery);
        if (replica != Id && !IsRestoring)
        {
            SendRecoveryReply(replica, recovery);
        }
    }

    private void NoteRecovery(ReplicaId replica, in ReplyTable.Recovery recovery)
    {
        _nullThrough = Last(_nullThrough, new SeqNum(recovery.Point));
        _recoverySinceMicros[replica.Value] = _now.MonotonicMicros;
        if (recovery.Counter > _recoveriesSeen[replica.Value])
        {
            _recoveriesSeen[replica.Value] = recovery.Counter;
            _refreshWanted |= replica != Id && !IsRestoring;
        }
    }

    /// <summary>
    /// State that was fetched reflects recovery requests as if they had been executed (pitfall 41). What the state
    /// before it said counts no more: an attacker may have left that.
    /// </summary>
    private void NoteRecoveriesInState()
    {
        _nullThrough = default;
        for (int i = 0; i < _n; i++)
        {
            ReplyTable.Recovery recovery = _execution.Replies.LastRecovery(new ReplicaId(i));
            _recoveriesSeen[i] = Math.Min(_recoveriesSeen[i], recovery.Counter);
            if (recovery.Counter > _recoveriesSeen[i])
            {
                NoteRecovery(new ReplicaId(i), recovery);
            }
            _nullThrough = Last(_nullThrough, new SeqNum(recovery.Point));
        }
    }

    private void SendRecoveryReply(ReplicaId replica, in ReplyTable.Recovery recovery)
    {
        Span<byte> result = stackalloc byte[sizeof(long)];
        BitConverter.TryWriteBytes(result, recovery.Seq);
        int size = Reply.Write(_outbox.Buffer, _format, ReplyFlags.None, _view, 0, recovery.Counter,
            new ClientId(replica.Value), 0, Id, ContentDigest.Of(result), default, result);
        _outbox.Send(replica, _outbox.Buffer.AsSpan(0, size), Reply.HeaderBytes);
    }

    /// <summary>
    /// A replica that may have forgotten its votes is silent until enough batches have been executed. Where there is no
    /// work that would be for ever, and with the next one that loses its power there would be no quorum. A liar can
    /// have the log filled this way, and by sending again what others once asked have views end, but not often.
    /// </summary>
    private void HelpToSpeak(ReplicaId silent)
    {
        ref long last = ref _helpedMicros[silent.Value];
        if (last > 0 && _now.MonotonicMicros - last < HelpIntervalMicros - QueryMicros)
        {
            return;
        }
        last = _now.MonotonicMicros;
        _nullOffered = RecoveryPoint(Last(_lastIssued, LastExecuted)) + _config.CheckpointPeriod;
        if (_viewActive && silent == _view.Primary(_n))
        {
            // It proposes nothing, and says so itself.
            Leave(_view.Next, ViewChangeReason.PrimaryLeft);
        }
    }

    /// <summary>
    /// There is nothing to do: the primary has null batches agreed on until the next checkpoint. With its image no log
    /// is left that the next start would have to execute.
    /// </summary>
    internal void ReachCheckpoint()
    {
        if (LastExecuted.Value % _config.CheckpointPeriod != 0)
        {
            _nullOffered = Last(_nullOffered, NextCheckpoint(LastExecuted));
        }
    }

    /// <summary>As primary with nothing else to do.</summary>
    private void IssueNull()
    {
        _lastIssued = _lastIssued.Next;
        BatchBuilder batch = Begin(_log.GetOrAdd(_lastIssued, _view));
        Send(ref batch, PrePrepareFlags.None);
    }
}
