using BfsCore.Engine.Core;
using BfsCore.Engine.Recovery;
using BfsCore.Messages;
using BfsCore.Model.Configuration;

namespace BfsCore.Engine;

/// <summary>Hands each message to its component, and carries results upward where several are concerned.</summary>
internal sealed class MessageDispatcher(ReplicaComponents parts)
{
    private readonly Inbox _inbox = parts.Core.Inbox;

    /// <returns>False if no component has seen the message.</returns>
    public bool Dispatch(ReadOnlySpan<byte> message, SourceAddress source, ReadOnlySpan<Digest> blocks)
    {
        if (!MessageHeader.TryReadTag(message, out MessageTag tag))
        {
            _inbox.Drop(DropReason.Malformed);
            return false;
        }
        if (parts.Core.Mode.IsEstimating && !ProactiveRecovery.ServesEstimation(tag))
        {
            _inbox.Drop(DropReason.Stale);
            return false;
        }
        _inbox.Begin(source);
        parts.Schedule.NoteMessage(tag);
        Handle(tag, message, blocks);
        return true;
    }

    private void Handle(MessageTag tag, ReadOnlySpan<byte> message, ReadOnlySpan<Digest> blocks)
    {
        switch (tag)
        {
            case MessageTag.Request: parts.Router.OnRequest(message, blocks); break;
            case MessageTag.Relay: parts.Router.OnRelay(message); break;
            case MessageTag.Lease: parts.Leases.OnLease(message); break;
            case MessageTag.Report: parts.Testifier.OnReport(message); break;
            case MessageTag.PrePrepare: parts.Agreement.OnPrePrepare(message); break;
            case MessageTag.Prepare: parts.Agreement.OnPrepare(message); break;
            case MessageTag.Commit: parts.Agreement.OnCommit(message); break;
            case MessageTag.Committed: parts.CatchUp.OnCommitted(message); break;
            case MessageTag.Batch: OnBatch(message); break;
            case MessageTag.OnDisk: parts.Sync.OnOnDisk(message); break;
            case MessageTag.Credit: parts.Credits.OnCredit(message); break;
            case MessageTag.Checkpoint: OnCheckpoint(message); break;
            case MessageTag.Fetch: parts.FetchAnswers.OnFetch(message); break;
            case MessageTag.MetaData: parts.Transfers.OnMetaData(message); break;
            case MessageTag.Data: parts.Transfers.OnData(message); break;
            case MessageTag.ViewChange: parts.ViewExit.OnViewChange(message); break;
            case MessageTag.ViewChangeAck: parts.ViewExit.OnAck(message); break;
            case MessageTag.NewView: parts.NewViews.OnNewView(message); break;
            case MessageTag.Receipt: parts.LostVotes.OnReceipt(message); break;
            case MessageTag.StatusActive: parts.ActiveStatus.OnStatus(message); break;
            case MessageTag.StatusPending: parts.PendingStatus.OnStatus(message); break;
            case MessageTag.NewKey: parts.Keys.OnNewKey(message); break;
            case MessageTag.KeyRequest: parts.Keys.OnKeyRequest(message); break;
            case MessageTag.QueryStable: parts.Queries.OnQuery(message); break;
            case MessageTag.ReplyStable: parts.Rejoin.OnReplyStable(message); break;
            case MessageTag.Reply: parts.Recovery.OnReply(message); break;
            case MessageTag.Member: OnMember(message); break;
            case MessageTag.MemberQuery: parts.Confirmation.OnQuery(message); break;
            default: _inbox.Drop(DropReason.UnknownTag); break;
        }
    }

    private void OnBatch(ReadOnlySpan<byte> message)
    {
        if (!BatchMessage.TryParse(message, out SeqNum seq, out ReadOnlySpan<byte> batch))
        {
            _inbox.Drop(DropReason.Malformed);
            return;
        }
        parts.CatchUp.OnBatch(seq, batch);
        parts.LostVotes.OnBatch(seq, batch);
        parts.Decided.OnBatch(seq, batch);
    }

    private void OnCheckpoint(ReadOnlySpan<byte> message)
    {
        if (!parts.Checkpoints.TryCount(message, out SeqNum seq, out bool proved))
        {
            return;
        }
        if (proved)
        {
            parts.OwnViewChange.AnnounceIfHeldBack();
        }
        parts.RetainedCheckpoints.ReachIfStable(seq);
        parts.Checkpoints.CheckStable(seq);
        if (!parts.Machine.IsWhole || parts.Machine.IsInDoubt)
        {
            parts.Transfers.Consider(stuck: false);
        }
    }

    private void OnMember(ReadOnlySpan<byte> message)
    {
        if (!MemberMessage.TryParse(message, out MemberMessage member))
        {
            _inbox.Drop(DropReason.Malformed);
            return;
        }
        bool isAnswer = member.Replica.Value < parts.Core.N;
        if (isAnswer)
        {
            parts.Confirmation.OnAnswer(member);
        }
        if (!isAnswer && RegistrationRequest.TryRead(member.Change) is { } registration)
        {
            parts.Registrations.OnRequest(registration);
        }
        else if (parts.MemberChanges.OnChange(member.Change, isAnswer))
        {
            parts.CatchUp.ExecuteClaimed();
        }
    }
}
