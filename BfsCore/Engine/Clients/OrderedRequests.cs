using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Requests;
using BfsCore.Engine.Syncing;
using BfsCore.Messages;

namespace BfsCore.Engine.Clients;

/// <summary>Queues a client's request for ordering, or answers it again if it was executed (§2.3.2).</summary>
internal sealed class OrderedRequests(ReplicaCore core, StateMachine machine, LeaseTable leases,
    PendingRequests pending, RequestAuthenticator authenticator, RequestRelay relay, ReplySender replies,
    DurableReplies durable)
{
    /// <summary>A signed request is delayed by at most one part in so many of the shortest timeout.</summary>
    private const int SignedDelayPart = 8;

    public void OnRequest(in Request request, int client, int payer, bool proven)
    {
        // The reply table comes first: an executed request starts no timer (pitfall 7). While the state is being
        // replaced the table says nothing, and execution will check again.
        int order = machine.IsWhole
            ? machine.Replies.Compare(client, request.Slot, request.Session, request.Timestamp) : 1;
        if (order <= 0 && machine.IsInDoubt)
        {
            return;
        }
        if (order < 0)
        {
            (ulong session, ulong timestamp, Digest digest) = machine.Replies.Last(client, request.Slot);
            replies.Send(client, request.Slot, session, timestamp, ReplyFlags.Stale, digest);
            core.Inbox.Drop(DropReason.Stale, request.Client);
        }
        else if (order == 0)
        {
            ReplyAgain(request, client);
        }
        else if (!authenticator.PenaltyOf(client).Suspected || proven)
        {
            Queue(request, client, proven);
        }
        else if (authenticator.IsProvenBySuspect(request, client, payer))
        {
            Queue(request, client, proven: true);
        }
        else
        {
            core.Inbox.Drop(request.Signed ? DropReason.BadSignature : DropReason.Unsigned, request.Client);
            authenticator.DemandSignature(request, client);
        }
    }

    private void Queue(in Request request, int client, bool proven)
    {
        Store(request, client, proven);
        if ((request.Signed || proven) && pending.At(client, request.Slot) is { } waiting)
        {
            // Backups time this slot, whichever of its requests waits here: a penalty must not outlast their timeout.
            waiting.OrderableMicros = Math.Min(waiting.OrderableMicros,
                core.NowMicros + (core.Timeouts.ShortestMicros / SignedDelayPart));
        }
    }

    private void Store(in Request request, int client, bool proven)
    {
        bool retransmitted = (request.Flags & RequestFlags.Retransmission) != 0;
        if (pending.At(client, request.Slot) is { } waiting)
        {
            if (waiting.Digest == request.Digest)
            {
                if (!core.View.IsPrimary && waiting.Signed && request.Signed
                    && !(waiting.Message.StartsWith(request.Header) && waiting.Message.EndsWith(request.Signature)))
                {
                    // MACs do not cover the signature, so a primary could replace it, and thereby stop the timer.
                    _ = authenticator.IsProven(waiting);
                }
                pending.Merge(waiting, request, proven);
                relay.Offer(request, waiting, retransmitted);
                core.Inbox.Drop(DropReason.Duplicate, request.Client);
                return;
            }
            if (waiting.Session > request.Session
                || (waiting.Session == request.Session && waiting.Timestamp >= request.Timestamp))
            {
                core.Inbox.Drop(DropReason.Stale, request.Client);
                return;
            }
        }
        ClientPenalty penalty = authenticator.PenaltyOf(client);
        long orderableMicros = penalty.Delay(core.Config.IsSeparate(request.OperationBytes), core.NowMicros);
        relay.Offer(request, pending.Add(request, client, proven, penalty.Suspected, orderableMicros), retransmitted);
        machine.Preload(request);
    }

    private void ReplyAgain(in Request request, int client)
    {
        int place = core.PlaceOf(client, request.Slot);
        if (durable.MustWait(request, place))
        {
            // The client lacks replies of other replicas.
            durable.SendReady();
            durable.Report(urgent: true);
        }
        else if (!leases.IsWaiting(place) && leases.MayReply(place, default))
        {
            replies.SendLast(client, request.Slot, request.Session, request.Timestamp, onOwnDisk: false);
            core.Counters.Retransmitted++;
        }
    }
}
