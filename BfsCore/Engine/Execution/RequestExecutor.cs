using BfsCore.Engine.Administration;
using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Requests;
using BfsCore.Engine.Syncing;
using BfsCore.Messages;

namespace BfsCore.Engine.Execution;

/// <summary>Executes one request of a batch, exactly once, and replies (§2.3.3).</summary>
internal sealed class RequestExecutor(ReplicaCore core, StateMachine machine, LeaseTable leases,
    PendingRequests pending, ReplySender replies, DurableReplies durable, SystemOperations system,
    Complaints complaints)
{
    public void Execute(LogEntry entry, int requester, in Request request, long timeNanos, bool tentative)
    {
        ushort replier = Dequeue(entry, requester, request);
        if (core.IsReplica(requester))
        {
            system.Execute(request, core.ReplicaAt(requester), entry.Seq, timeNanos);
            return;
        }
        if (machine.Replies.Compare(requester, request.Slot, request.Session, request.Timestamp) <= 0)
        {
            return;
        }
        bool newSession = request.Slot == 0 && request.Session > machine.Replies.Last(requester, slot: 0).Session;
        ReadOnlySpan<byte> result = machine.Execute(requester, request, out Digest digest);
        if (newSession)
        {
            // Requests of earlier sessions will never execute; waiting for them would blame a correct primary.
            pending.RemoveExecuted(machine.Replies);
        }
        core.Counters.RequestsExecuted++;
        core.Timeouts.Watch.Executed(request.OperationBytes, requester);
        complaints.OnRequestExecuted(entry, requester, request);

        int place = core.PlaceOf(requester, request.Slot);
        bool waitsForDisks = durable.MustWait(request, place);
        if (leases.MayReply(place, leases.Executed(requester)) && !waitsForDisks)
        {
            ReplyFlags flags = replies.ChooseForm(replier, result.Length);
            if (tentative)
            {
                flags |= ReplyFlags.Tentative;
            }
            replies.Send(requester, request.Slot, request.Session, request.Timestamp, flags, digest,
                new SeqNum(machine.Replies.VerifierOf(requester, request.Slot)), result);
        }
    }

    /// <summary>Ends the wait for the request, or for an earlier one of its slot.</summary>
    /// <returns>Who is to send the whole result: all replicas, if the client has retransmitted.</returns>
    private ushort Dequeue(LogEntry entry, int requester, in Request request)
    {
        if (pending.At(requester, request.Slot) is not { } waiting || waiting.Session > request.Session
            || (waiting.Session == request.Session && waiting.Timestamp > request.Timestamp))
        {
            return request.Replier;
        }
        bool retransmitted = waiting.WantsFullReply;
        long waitedMicros = core.NowMicros - waiting.ArrivedMicros;
        core.Timeouts.Answered(waitedMicros);
        core.Counters.RequestLatency.Record(waitedMicros);
        if (retransmitted)
        {
            complaints.OnRetransmissionExecuted(entry, waiting);
        }
        pending.Remove(waiting);
        return retransmitted ? Request.AllReplicas : request.Replier;
    }
}
