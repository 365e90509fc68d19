using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Requests;
using BfsCore.Messages;

namespace BfsCore.Engine.Syncing;

/// <summary>
/// Delays the reply to a durable request until its batch is on disk. The first reply says that this replica's synced
/// log binds the batch; a client that has it from all replicas is done. The second reply is sent when the batch is
/// quorum-durable.
/// </summary>
internal sealed class DurableReplies(ClusterConfig config, ReplicaClock clock, ReceiptKey receiptKey, Voter voter,
    StateMachine machine, LeaseTable leases, ReplySender replies, DiskProgress disk, BoundPrefix bound,
    DurabilityMark mark, DiskReports reports, NextRequests nextRequests)
{
    /// <summary>
    /// Keys in <see cref="_waiting"/> that are no client's slot: for the last member change, checkpoint and
    /// registration.
    /// </summary>
    private const int MemberChangePlace = -1, CheckpointPlace = -2, RegistrationPlace = -3;

    /// <summary>Per waiting slot: the number that must be on disks, and when the first reply left, or 0.</summary>
    private readonly SortedDictionary<int, (SeqNum Seq, long RepliedMicros)> _waiting = [];

    /// <summary>
    /// Per slot, the request that is being answered. The state does not say which requests are durable, so a delayed
    /// reply is sent for this one only.
    /// </summary>
    private readonly Dictionary<int, (ulong Session, ulong Timestamp, bool Durable)> _answering = [];

    /// <summary>When to ask the other replicas for ON-DISK reports, unless the clients are done by then.</summary>
    private long _reportDeadlineMicros = long.MaxValue;

    public long DeadlineMicros => Math.Min(_reportDeadlineMicros, mark.DeadlineMicros);

    private SeqNum? LowestAwaited => _waiting.Count > 0 ? _waiting.Values.Min(w => w.Seq) : null;

    /// <summary>
    /// Whether the reply to an executed request must wait for the disks. If so, this class sends it later.
    /// </summary>
    public bool MustWait(in Request request, int place)
    {
        _answering[place] = (request.Session, request.Timestamp, request.Durable);
        return MustWait(place, request.Durable);
    }

    /// <summary>
    /// Sends a reply that has waited for leases. Checks durability again, because the view may have changed meanwhile.
    /// </summary>
    public void ReplyAfterLeases(int place)
    {
        if (MustWait(place, _answering.GetValueOrDefault(place).Durable))
        {
            SendReady();
        }
        else
        {
            SendDelayed(place);
        }
    }

    /// <summary>Makes a member change durable, although no client's request waits for it.</summary>
    public void AwaitMemberChange(SeqNum seq) => Await(MemberChangePlace, seq);

    public void AwaitRegistration(SeqNum seq) => Await(RegistrationPlace, seq);

    public void AwaitCheckpoint(SeqNum seq) => Await(CheckpointPlace, seq);

    /// <summary>Sends the delayed replies whose batches are now on disk.</summary>
    public void SendReady()
    {
        if (_waiting.Count == 0)
        {
            return;
        }
        foreach ((int place, (SeqNum seq, long repliedMicros)) in _waiting.ToArray())
        {
            if (seq <= disk.Durable)
            {
                _waiting.Remove(place);
            }
            else if (seq <= disk.Vouched && repliedMicros == 0)
            {
                _waiting[place] = (seq, clock.Micros);
                _reportDeadlineMicros = Math.Min(_reportDeadlineMicros, clock.Micros + DurabilityMark.LaggardMicros);
                if (receiptKey.IsInUse && !bound.IsOfView)
                {
                    continue;
                }
            }
            else
            {
                continue;
            }
            SendDelayed(place);
        }
        mark.Advance(LowestAwaited);
    }

    /// <summary>Sends this replica's ON-DISK, if there is news.</summary>
    /// <param name="urgent">The fast path is unlikely to complete, so ask the other replicas to report too.</param>
    public void Report(bool urgent) => reports.Send(everything: urgent && _waiting.Count > 0);

    /// <summary>Restarts all waits, because a new view may have begun with fewer batches than the disks had.</summary>
    public void EnterView()
    {
        foreach ((int place, (SeqNum seq, _)) in _waiting.ToArray())
        {
            _waiting.Remove(place);
            Await(place, seq);
        }
    }

    public void ForgetAbove(SeqNum seq)
    {
        foreach (int place in _waiting.Where(w => w.Value.Seq > seq).Select(w => w.Key).ToArray())
        {
            _waiting.Remove(place);
        }
    }

    /// <summary>
    /// Call after a state transfer: the fetched state may have executed these requests in other batches. Their clients
    /// retransmit them.
    /// </summary>
    public void ForgetRequests() => _answering.Clear();

    public void Tick()
    {
        if (clock.Micros >= _reportDeadlineMicros)
        {
            ReportIfClientsWait();
        }
        if (clock.Micros >= mark.DeadlineMicros)
        {
            mark.Advance(LowestAwaited);
        }
    }

    private bool MustWait(int place, bool durable)
    {
        if (_waiting.Count > 0 && _waiting.Remove(place) && _waiting.Count == 0)
        {
            _reportDeadlineMicros = long.MaxValue;
        }
        if (!durable || machine.ExecutedThrough(place) <= disk.Durable)
        {
            return false;
        }
        Await(place, machine.ExecutedThrough(place));
        return true;
    }

    private void Await(int place, SeqNum seq)
    {
        // The new mark replaces that of an earlier view, so it must reach at least as far.
        seq = SeqNum.Max(seq, mark.Seq);
        if (_waiting.TryGetValue(place, out (SeqNum Seq, long) waiting) && waiting.Seq == seq)
        {
            return;
        }
        _waiting[place] = (seq, 0);
        disk.Want(seq);
        // Send delayed COMMITs now, because the sync waits for the batch to commit.
        voter.FlushCommits();
        if (place is MemberChangePlace or CheckpointPlace or RegistrationPlace)
        {
            // The batch may be on this disk already.
            SendReady();
        }
    }

    private void SendDelayed(int place)
    {
        if (!_answering.TryGetValue(place, out (ulong Session, ulong Timestamp, bool) request)
            || !machine.IsWhole || leases.IsWaiting(place))
        {
            return;
        }
        (int client, int slot) = Math.DivRem(place, config.SlotsPerClient);
        if (machine.Replies.Compare(client, slot, request.Session, request.Timestamp) == 0)
        {
            replies.SendLast(client, slot, request.Session, request.Timestamp, onOwnDisk: _waiting.ContainsKey(place));
        }
    }

    /// <summary>
    /// Starts the quorum path if a client has sent no new request since our first reply: it may still lack another
    /// replica's.
    /// </summary>
    private void ReportIfClientsWait()
    {
        _reportDeadlineMicros = long.MaxValue;
        bool overdue = false;
        foreach ((int place, (_, long repliedMicros)) in _waiting.Where(w => w.Value.RepliedMicros > 0))
        {
            long deadline = repliedMicros + DurabilityMark.LaggardMicros;
            overdue = overdue || (deadline <= clock.Micros && !nextRequests.HasArrived(place));
            _reportDeadlineMicros =
                Math.Min(_reportDeadlineMicros, deadline > clock.Micros ? deadline : long.MaxValue);
        }
        if (overdue)
        {
            Report(urgent: true);
        }
    }
}
