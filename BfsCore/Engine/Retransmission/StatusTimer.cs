using BfsCore.Engine.Checkpoints;
using BfsCore.Engine.Core;
using BfsCore.Engine.Ordering;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Requests;
using BfsCore.Engine.Status;
using BfsCore.Engine.Views;

namespace BfsCore.Engine.Retransmission;

/// <summary>
/// Retransmission is driven by the receiver (§5.2): a replica that makes no progress sends its status.
/// </summary>
internal sealed class StatusTimer(ReplicaCore core, StateMachine machine, RequestRelay relay, DecidedBatches decided,
    Backlog backlog, StatusSchedule schedule, StatusSender status, StateTransfers transfers,
    OwnViewChange ownViewChange, ViewChangeStatus viewChangeStatus, MissingBodies bodies)
{
    private (SeqNum Committed, SeqNum Stable) _atLastCheck;

    public void Tick()
    {
        if (core.NowMicros < schedule.DeadlineMicros)
        {
            return;
        }
        core.Keys.RequestMissingKeys(core.NowMicros);
        transfers.Consider(stuck: false);
        bool progress = machine.LastCommitted > _atLastCheck.Committed || core.Marks.Stable > _atLastCheck.Stable;
        _atLastCheck = (machine.LastCommitted, core.Marks.Stable);
        bool idle = false;
        if (core.View.IsActive && machine.IsWhole && bodies.IsNextOnItsWay)
        {
            // A status would make every replica send the batches that are in this one's queue already.
            schedule.NoteProgress();
        }
        else if (progress)
        {
            schedule.NoteProgress();
            SendStatusIf(status.IsCatchingUp);
        }
        else if (!core.View.IsActive)
        {
            RetryViewChange();
        }
        else if (backlog.Exists)
        {
            RetryOrdering();
        }
        else
        {
            idle = true;
            SendStatusIf(core.NowMicros - status.SentMicros >= StatusSchedule.IdleStatusMicros);
        }
        schedule.ScheduleNext(idle);
    }

    private void SendStatusIf(bool due)
    {
        if (due)
        {
            status.Send();
        }
    }

    private void RetryViewChange()
    {
        // The answers to the first status may be all that is missing.
        transfers.Consider(stuck: schedule.HasBackedOff);
        viewChangeStatus.Send();
        status.Send();
        ownViewChange.Repeat();
        if (core.Format.Signed)
        {
            ownViewChange.AnnounceIfHeldBack();
        }
        schedule.BackOff();
    }

    private void RetryOrdering()
    {
        if (decided.Missing.Count > 0)
        {
            viewChangeStatus.Send();
        }
        transfers.Consider(stuck: core.Mode.IsListening || schedule.HasBackedOffFully);
        status.Send();
        relay.SendFirst();
        schedule.BackOff();
    }
}
