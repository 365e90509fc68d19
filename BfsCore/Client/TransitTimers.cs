using System.Numerics;
using BfsCore.Messages;
using BfsCore.Model.Configuration;

namespace BfsCore.Client;

/// <summary>
/// Postpones a slot's timeout while its request or its result is still in transit. Every postponement rests on f+1
/// links or is bounded, so faulty replicas cannot keep a client from retransmitting.
/// </summary>
internal sealed class TransitTimers(LinkSurvey links, ClusterConfig config)
{
    private const long PollMicros = 20_000;

    /// <summary>Longest wait for a single replica's copy of a request, while the client's own link is full.</summary>
    private const long MaxLagMicros = 4_000_000;

    /// <summary>
    /// The least timeout of a large request behind full links. Every vote waits in their queues, the replier may be the
    /// last to get its copy, and a retransmission would delay all that follows.
    /// </summary>
    private const long BulkTimeoutMicros = 1_000_000;

    /// <summary>
    /// A result may take this many times as long as those of f+1 replicas did: these may have had the link alone.
    /// </summary>
    private const int ResultTransfers = 8;

    private long _keysChosenMicros;

    /// <summary>
    /// Results of earlier requests are awaited no longer: those in transit are void, and a liar could send a first
    /// reply under each new key.
    /// </summary>
    public void OnNewKeys(long nowMicros) => _keysChosenMicros = nowMicros;

    /// <summary>A replica's first reply to a request. If it is large, those to later requests waited for it.</summary>
    public static void OnResult(ClientSlot answered, in Reply reply, ClientSlot[] slots, long nowMicros)
    {
        if (reply.Result.Length <= RequestGate.BulkBytes)
        {
            return;
        }
        int replica = reply.Replica.Value;
        foreach (ClientSlot slot in slots)
        {
            if (slot.Busy && slot.SentMicros >= answered.SentMicros && (slot.Replier == replica || slot.ForAll))
            {
                slot.NoteProgress(nowMicros);
            }
        }
    }

    /// <summary>How much longer to wait for a slot whose timer has expired; zero or less: not at all.</summary>
    /// <param name="timeoutMicros">What replicas are given once they have the request.</param>
    public long ExtensionMicros(ClientSlot slot, ReplicaId primary, long timeoutMicros, long nowMicros)
    {
        if (slot.SentMicros >= _keysChosenMicros && IsResultInTransit(slot, nowMicros))
        {
            return PollMicros;
        }
        long since = links.MicrosSinceQuorumDelivery(slot.Index);
        long minTimeout = slot.OperationBytes > RequestGate.BulkBytes && links.AreQueueing ? BulkTimeoutMicros : 0;
        if (slot.ReplyCount >= config.Quorum)
        {
            return minTimeout - since;
        }
        if (since == 0)
        {
            slot.NoteProgress(nowMicros);
        }
        else if (nowMicros - Math.Max(slot.SentMicros, slot.ProgressMicros) < MaxLagMicros && links.AreQueueing)
        {
            for (ulong rest = slot.ReadOnly ? slot.Unanswered : 1UL << primary.Value; rest != 0; rest &= rest - 1)
            {
                since = Math.Min(since, links.MicrosSinceDelivery(BitOperations.TrailingZeroCount(rest), slot.Index));
            }
        }
        return Math.Max(timeoutMicros, minTimeout) - since;
    }

    private bool IsResultInTransit(ClientSlot slot, long nowMicros)
    {
        // Behind a full link, the first fragment may be late too.
        bool receiving = links.AnyIsReceiving && links.AreBusy && (slot.Unanswered >> slot.Replier & 1) != 0;
        for (ulong rest = slot.Unanswered & (slot.ForAll ? ulong.MaxValue : 1UL << slot.Replier); rest != 0;
            rest &= rest - 1)
        {
            receiving |= links[BitOperations.TrailingZeroCount(rest)].IsReceiving;
        }
        return receiving && !slot.HasAnyResult && nowMicros - Math.Max(slot.SentMicros, slot.ProgressMicros)
            < ResultTransfers * links.ExpectedTransferMicros;
    }
}
