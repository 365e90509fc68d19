using BfsCore.Engine.Core;
using BfsCore.Engine.Ordering;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Messages;
using BfsCore.Model;
using BfsCore.Replication;
using BfsCore.State;

namespace BfsCore.Engine.Administration;

/// <summary>
/// A replica's recovery request (§4.3.2). Each replica that executes it refreshes its keys, so that nothing an attacker
/// learned is valid above the recovery point; and the primary fills the log up to there, with null batches if need be.
/// </summary>
internal sealed class RecoveryOperation(ReplicaCore core, StateMachine machine, SystemRequests requests,
    Proposer proposer) : ISystemOperation
{
    /// <summary>See <see cref="Replica.RecoveryIntervalNanos"/>.</summary>
    public const long IntervalNanos = 2_000_000_000;

    /// <summary>
    /// Per replica, the counter of the last recovery that keys were refreshed for, and when that was.
    /// </summary>
    private readonly ulong[] _seen = new ulong[core.N];
    private readonly long[] _sinceMicros = new long[core.N];

    /// <summary>The replicas whose recovery takes longer than it may, one bit each (§4.3.3, pitfall 42).</summary>
    public ulong Slow
    {
        get
        {
            ulong slow = 0;
            for (int i = 0; i < core.N && machine.IsWhole; i++)
            {
                if (machine.Replies.LastRecovery(new ReplicaId(i)).Point > core.Marks.Stable.Value
                    && core.NowMicros - _sinceMicros[i] > core.Settings.RecoveryAlarmSeconds * 1_000_000L)
                {
                    slow |= 1UL << i;
                }
            }
            return slow;
        }
    }

    public bool Matches(ReadOnlySpan<byte> operation) => RecoveryRequest.TryParse(operation, out _);

    public void Admit(in Request request, ReplicaId from)
    {
        ReplyTable.Recovery last = machine.IsWhole ? machine.Replies.LastRecovery(from) : default;
        if (request.Timestamp <= last.Counter)
        {
            if (request.Timestamp == last.Counter && from != core.Id)
            {
                SendReply(from, last);
            }
            core.Inbox.Drop(DropReason.Stale, from);
        }
        else if (IsTooSoon(last, core.Clock.Now.WallNanos))
        {
            core.Inbox.Drop(DropReason.OverBudget, from);
        }
        else
        {
            requests.Queue(request, from);
        }
    }

    public void Execute(in Request request, ReplicaId from, SeqNum seq, long timeNanos)
    {
        ReplyTable.Recovery last = machine.Replies.LastRecovery(from);
        SeqNum point = core.Marks.RecoveryPoint(seq);
        bool isValid = RecoveryRequest.TryParse(request.Operation, out SeqNum bound);
        BfsAssert.That(isValid);
        // A correct replica's H_M is never that high: its log would end below.
        if (request.Timestamp <= last.Counter || IsTooSoon(last, timeNanos)
            || bound > point + (2 * core.Config.LogSize))
        {
            return;
        }
        var recovery = new ReplyTable.Recovery(request.Timestamp, seq.Value, SeqNum.Max(bound, point).Value, timeNanos);
        machine.Replies.StoreRecovery(from, recovery);
        core.Counters.RecoveriesExecuted++;
        Note(from, recovery);
        if (from != core.Id && !core.Mode.IsReplaying)
        {
            SendReply(from, recovery);
        }
    }

    /// <summary>
    /// The recoveries in a loaded or fetched state count as executed (pitfall 41). Those of the previous state no
    /// longer do: an attacker may have left it.
    /// </summary>
    public void FollowState()
    {
        proposer.RequireNoBatches();
        for (int i = 0; i < core.N; i++)
        {
            ReplyTable.Recovery recovery = machine.Replies.LastRecovery(new ReplicaId(i));
            _seen[i] = Math.Min(_seen[i], recovery.Counter);
            if (recovery.Counter > _seen[i])
            {
                Note(new ReplicaId(i), recovery);
            }
            proposer.RequireBatchesThrough(new SeqNum(recovery.Point));
        }
    }

    /// <summary>A new machine's counter starts again.</summary>
    public void NoteReplaced(ReplicaId replica) => _seen[replica.Value] = 0;

    /// <summary>A recovery that is dated far in the future was before the clocks were set back.</summary>
    private static bool IsTooSoon(in ReplyTable.Recovery last, long timeNanos) =>
        last.Counter > 0 && timeNanos - last.TimeNanos is > -IntervalNanos and < IntervalNanos;

    private void Note(ReplicaId replica, in ReplyTable.Recovery recovery)
    {
        proposer.RequireBatchesThrough(new SeqNum(recovery.Point));
        _sinceMicros[replica.Value] = core.NowMicros;
        if (recovery.Counter > _seen[replica.Value] && replica != core.Id && !core.Mode.IsReplaying)
        {
            core.Agenda.PostKeyRefresh();
        }
        _seen[replica.Value] = Math.Max(_seen[replica.Value], recovery.Counter);
    }

    private void SendReply(ReplicaId replica, in ReplyTable.Recovery recovery)
    {
        Span<byte> result = stackalloc byte[sizeof(long)];
        BitConverter.TryWriteBytes(result, recovery.Seq);
        int size = Reply.Write(core.Outbox.Buffer, core.Format, ReplyFlags.None, core.View.Current, 0, recovery.Counter,
            new ClientId(replica.Value), 0, core.Id, ContentDigest.Of(result), default, result);
        core.Outbox.Send(replica, core.Outbox.Buffer.AsSpan(0, size), Reply.HeaderBytes);
    }
}
