using BfsCore.Engine.Core;
using BfsCore.Engine.Ordering;
using BfsCore.Engine.Syncing;
using BfsCore.Messages;
using BfsCore.Model;

namespace BfsCore.Engine.Views;

/// <summary>
/// The first half of a view change (§2.3.5, §3.2.4): leaves the view, and collects and acknowledges the VIEW-CHANGEs of
/// the others. <see cref="NewViews"/> is the second half.
/// </summary>
internal sealed class ViewExit(ReplicaCore core, StableCertificates certificates, Agreement agreement,
    DecidedBatches decided, StatusSchedule schedule, LogSync sync, ViewChangeProofs proofs, ViewChangeStore store,
    IVoteHistory history, OwnViewChange own, ViewChangeStatus status, ViewChangeReport report)
{
    /// <summary>
    /// Stops taking part in the current view and tells the others (Figure 3-2). These steps must keep their order:
    /// 1. Waiting commits are sent before the VIEW-CHANGE, because a replica that follows it drops them.
    /// 2. The report and the history read the view that is left, so they come before the view changes.
    /// 3. A cold restart weakens the votes after they are added, but not the executed batches, which are added later.
    /// 4. The VIEW-CHANGE is written when P and Q are complete and the view has changed, since it has all three.
    /// 5. A cold restart is logged after the VIEW-CHANGE, whose record has what was retained: a replay resumes voting
    ///    at this mark.
    /// </summary>
    public void LeaveFor(View view, ViewChangeReason reason)
    {
        if (view <= core.View.Current)
        {
            return;
        }
        core.Counters.ViewChanges++;
        report.NoteLeaving(view, reason);
        core.Voter.FlushCommits();
        history.AddVotesOfView();
        bool cold = core.Mode.ColdRestart == ColdRestart.LeavingView;
        if (cold)
        {
            core.Mode.Enter(ColdRestart.AwaitingCommit);
            history.WeakenForColdRestart();
        }
        history.AddExecutedBatches();

        sync.LeaveView();
        core.View.LeaveFor(view);
        decided.WantNothing();
        status.LeaveView();
        agreement.LeaveView();
        core.Timeouts.Leave();
        store.ClearAcks();

        own.Announce();
        if (cold)
        {
            core.Wal.Mark(VoteRecordKind.ColdRestart, core.Marks.Stable);
        }
        for (int j = 0; j < core.N; j++)
        {
            Acknowledge(new ReplicaId(j));
        }
        schedule.Reset();
        core.Agenda.PostViewChangeInput();
    }

    /// <summary>
    /// A recovery goes back to an earlier view (§4.3.2). The replica may have voted there before, so it is non-voting
    /// until it has recovered.
    /// </summary>
    public void Retreat(View view, SeqNum recoveryPoint)
    {
        report.NoteLeaving(view, ViewChangeReason.Recovery);
        core.Mode.StopVoting(recoveryPoint);
        core.Wal.Mark(VoteRecordKind.NonVoting, recoveryPoint);
        GoBackTo(view);
        core.Wal.Mark(VoteRecordKind.Retreated, recoveryPoint);
        decided.WantNothing();
        core.Timeouts.Leave();
        core.Ports.Store.SaveView(view);
        agreement.Recount();
    }

    /// <summary>The part of a retreat that its replay repeats.</summary>
    public void GoBackTo(View view)
    {
        core.View.RetreatTo(view);
        sync.LeaveView();
        store.Own.Withdraw();
    }

    public void OnViewChange(ReadOnlySpan<byte> message)
    {
        if (!ViewChange.TryParse(message, core.Config, out ViewChange viewChange))
        {
            core.Inbox.Drop(DropReason.Malformed);
            return;
        }
        if (!IsNewAndAuthentic(viewChange))
        {
            return;
        }
        if (!proofs.ProvesItsFacts(viewChange))
        {
            core.Inbox.Drop(DropReason.BadCertificate, viewChange.Replica);
            return;
        }
        if (certificates.Learn(viewChange))
        {
            own.AnnounceIfHeldBack();
        }
        store[viewChange.Replica.Value].Set(viewChange, message.ToArray());
        if (core.View.IsActive && viewChange.Replica == core.View.Primary && viewChange.View == core.View.Current.Next)
        {
            // A faulty primary may say so too, and is as well replaced (§4.3.2). No timeout has passed (pitfall 39).
            core.Agenda.PostLeave(viewChange.View, ViewChangeReason.PrimaryLeft);
        }
        else if (store.ViewToJoin() is { } view)
        {
            core.Agenda.PostLeave(view, ViewChangeReason.OthersLeft);
        }
        else if (!core.View.IsActive)
        {
            Acknowledge(viewChange.Replica);
            core.Agenda.PostViewChangeInput();
        }
    }

    /// <summary>
    /// A status message names its sender's view. Where one replica is believed, that is reason enough to follow: a
    /// non-voting one sends no VIEW-CHANGE, and learns nothing outside its view.
    /// </summary>
    public void NoteStatus(View view)
    {
        if (view > core.View.Current && core.Quorums.RestOfWeak == 0)
        {
            core.Agenda.PostLeave(view, ViewChangeReason.OthersLeft);
        }
    }

    public void OnAck(ReadOnlySpan<byte> message)
    {
        if (core.Format.Signed || !ViewChangeAck.TryParse(message, core.Format, out ViewChangeAck ack)
            || ack.Replica == ack.Subject)
        {
            core.Inbox.Drop(DropReason.Malformed);
            return;
        }
        if (ack.View != core.View.Current || core.View.IsActive)
        {
            core.Inbox.Drop(DropReason.WrongView, ack.Replica);
            return;
        }
        if (core.Inbox.Verify(ack.Replica, ack.Header, ack.Authenticator))
        {
            store[ack.Subject.Value].Acks.Add(ack.Replica, ack.Identity);
            core.Agenda.PostViewChangeInput();
        }
    }

    public void ResendAck(ReplicaId to, ReplicaId subject)
    {
        if (MayAcknowledge(subject))
        {
            core.Outbox.Resend(to, WriteAck(subject), ViewChangeAck.HeaderBytes);
        }
    }

    /// <summary>A message that fails here is still stored as unproven, for others to vouch for.</summary>
    private bool IsNewAndAuthentic(in ViewChange viewChange)
    {
        ReplicaId from = viewChange.Replica;
        ViewChangeRecord known = store[from.Value];
        if (from != core.Id && (viewChange.View < core.View.Current || viewChange.View < known.View))
        {
            core.Inbox.Drop(DropReason.WrongView, from);
            return false;
        }
        if (from != core.Id && core.Inbox.Verify(from, viewChange.Header, viewChange.Authenticator(core.Format)))
        {
            if (!known.IsFor(viewChange.View))
            {
                return true;
            }
            bool same = known.Identity == viewChange.Identity;
            core.Inbox.Drop(same ? DropReason.Duplicate : DropReason.Conflicting, from);
        }
        store.AddUnproven(viewChange);
        return false;
    }

    private void Acknowledge(ReplicaId subject)
    {
        if (MayAcknowledge(subject))
        {
            core.Outbox.Multicast(WriteAck(subject), ViewChangeAck.HeaderBytes);
        }
    }

    /// <summary>A signature needs no acknowledgment.</summary>
    private bool MayAcknowledge(ReplicaId subject) => subject != core.Id
        && store[subject.Value].IsFor(core.View.Current) && core.Mode.IsVoting && !core.Format.Signed
        && core.Quorums.ViewChangeAcks > 0;

    private Span<byte> WriteAck(ReplicaId subject) => core.Outbox.Buffer.AsSpan(0, ViewChangeAck.Write(
        core.Outbox.Buffer, core.Format, core.View.Current, core.Id, subject, store[subject.Value].Identity));
}
