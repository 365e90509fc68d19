using BfsCore.Messages;

namespace BfsCore.Replication;

/// <summary>
/// Delays the reply to a durable request until its batch is on disk. A first reply says that this disk binds it,
/// and a client that has that from all replicas is done. A second one leaves when the batch is quorum-durable.
/// </summary>
internal sealed class DurableReplies(ClusterConfig config, ReplicaClock clock, ReceiptKey receiptKey, Voter voter,
    StateMachine machine, LeaseTable leases, ReplySender replies, DiskProgress disk, BoundPrefix bound,
    DurabilityMark mark, DiskReports reports, NextRequests nextRequests)
{
    /// <summary>Stand for the last member change, checkpoint and registration among the slots that wait.</summary>
    private const int MemberChangePlace = -1, CheckpointPlace = -2, RegistrationPlace = -3;

    /// <summary>Per waiting slot: the number that must be on disks, and when the first reply left, or 0.</summary>
    private readonly SortedDictionary<int, (SeqNum Seq, long RepliedMicros)> _waiting = [];

    /// <summary>
    /// Per slot, the request that is being answered. The state does not say which requests are durable, so a delayed
    /// reply is sent for this one only.
    /// </summary>
    private readonly Dictionary<int, (ulong Session, ulong Timestamp, bool Durable)> _answering = [];

    /// <summary>When the other replicas are asked for their disks, unless clients are done by then.</summary>
    private long _reportDeadlineMicros = long.MaxValue;

    public long DeadlineMicros => Math.Min(_reportDeadlineMicros, mark.DeadlineMicros);

    private SeqNum? LowestAwaited => _waiting.Count > 0 ? _waiting.Values.Min(w => w.Seq) : null;

    /// <summary>Whether the reply to an executed request must wait; then it is sent from here.</summary>
    public bool MustWait(in Request request, int place)
    {
        _answering[place] = (request.Session, request.Timestamp, request.Durable);
        return MustWait(place, request.Durable);
    }

    /// <summary>A reply has waited for leases. What was durable then need not be in the current view.</summary>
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

    /// <summary>Makes a member change durable, for which no client retransmits.</summary>
    public void AwaitMemberChange(SeqNum seq) => Await(MemberChangePlace, seq);

    public void AwaitRegistration(SeqNum seq) => Await(RegistrationPlace, seq);

    public void AwaitCheckpoint(SeqNum seq) => Await(CheckpointPlace, seq);

    /// <summary>Sends the replies that the disks allow by now.</summary>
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

    /// <summary>Reports this disk to the other replicas.</summary>
    /// <param name="urgent">Clients cannot expect first replies from all, so the others are asked to report
    /// too.</param>
    public void Report(bool urgent) => reports.Send(everything: urgent && _waiting.Count > 0);

    /// <summary>A new view may have begun with less than the disks had: all waiting starts again.</summary>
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

    /// <summary>A fetched state may have executed the requests in other batches; clients retransmit them.</summary>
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
        // A mark of this view replaces that of an earlier one, so it must reach as far.
        seq = SeqNum.Max(seq, mark.Seq);
        if (_waiting.TryGetValue(place, out (SeqNum Seq, long) waiting) && waiting.Seq == seq)
        {
            return;
        }
        _waiting[place] = (seq, 0);
        disk.Want(seq);
        // The sync waits for the batch to commit.
        voter.FlushCommits();
        if (place is MemberChangePlace or CheckpointPlace or RegistrationPlace)
        {
            // This disk may have it already.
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

    /// <summary>A client that has not moved on after its first reply may lack that of another replica.</summary>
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
