using BfsCore.Messages;

namespace BfsCore.Replication;

/// <summary>
/// Requests that wait for execution: at most one per slot, each in a queue in order of arrival (§2.3.5, §5.5).
/// </summary>
internal sealed class PendingRequests(ReplicaCore core)
{
    /// <summary>So many bulk requests of all clients may wait unclaimed, each for so long.</summary>
    private const int MaxUnclaimed = 128;
    private const long UnclaimedMicros = 10_000_000;

    private readonly StoredRequest?[] _slots =
        new StoredRequest?[core.Config.RequesterCount * core.Config.SlotsPerClient];

    /// <summary>In order of arrival.</summary>
    private readonly List<StoredRequest> _bulk = [];

    public RequestQueue Queue { get; } = new();

    /// <summary>Signed requests of suspected clients, which get a bounded share of each batch.</summary>
    public RequestQueue Suspects { get; } = new(firstArrival: 1L << 62);

    public bool Any => Queue.Count > 0 || Suspects.Count > 0;

    /// <summary>
    /// The request that a backup holds the primary to. It is signed, so a correct primary can order it whatever MACs
    /// its client wrote (pitfalls 1 and 5).
    /// </summary>
    public StoredRequest? FirstSigned => Queue.FirstSigned ?? Suspects.First;

    public StoredRequest? At(int requester, int slot) => _slots[core.PlaceOf(requester, slot)];

    public StoredRequest? Of(ReplicaId replica) => At(core.RequesterOf(replica), slot: 0);

    /// <summary>Stores an authentic request, in place of an earlier one of its slot.</summary>
    /// <param name="proven">Its signature was verified.</param>
    /// <param name="orderableMicros">Not before this is it ordered.</param>
    public StoredRequest Add(in Request request, int requester, bool proven, bool fromSuspect = false,
        long orderableMicros = 0)
    {
        Remove(At(requester, request.Slot));
        StoredRequest stored = core.Pool.Keep(request, requester, authentic: true, proven);
        (stored.ArrivedMicros, stored.OrderableMicros, stored.IsFromSuspect) =
            (core.NowMicros, orderableMicros, fromSuspect);
        QueueOf(stored).Append(stored);
        if (stored.IsBulk)
        {
            ReclaimBulk();
            _bulk.Add(stored);
        }
        return _slots[core.PlaceOf(requester, request.Slot)] = stored;
    }

    public void Remove(StoredRequest? request)
    {
        if (request is null)
        {
            return;
        }
        ref StoredRequest? slot = ref _slots[core.PlaceOf(request.ClientIndex, request.Slot)];
        BfsAssert.That(slot == request);
        slot = null;
        if (request.Queued)
        {
            QueueOf(request).Remove(request);
        }
        if (request.IsBulk)
        {
            _bulk.Remove(request);
        }
        core.Pool.Release(request);
    }

    /// <summary>
    /// Drops old bulk requests that are unclaimed: in no batch, and unsigned, so that no timer depends on them. A
    /// correct client retransmits with a signature.
    /// </summary>
    public void ReclaimBulk()
    {
        for (int i = _bulk.Count - 1, unclaimed = 0; i >= 0; i--)
        {
            if (_bulk[i] is { Signed: false, IsInBatch: false } request
                && (++unclaimed > MaxUnclaimed || core.NowMicros - request.ArrivedMicros > UnclaimedMicros))
            {
                Remove(request);
            }
        }
    }

    /// <summary>Removes the requests that the state has executed, or will never execute.</summary>
    public void RemoveExecuted(ReplyTable replies)
    {
        foreach (StoredRequest? request in _slots)
        {
            if (request is not null
                && replies.Compare(request.ClientIndex, request.Slot, request.Session, request.Timestamp) <= 0)
            {
                Remove(request);
            }
        }
    }

    /// <summary>A request that was taken out of its batch goes to the end of its queue.</summary>
    public void Requeue(StoredRequest request)
    {
        QueueOf(request).Remove(request);
        request.Ordered = false;
        QueueOf(request).Append(request);
    }

    /// <summary>A new view orders everything that waits again.</summary>
    public void ForgetOrder()
    {
        Queue.ForgetOrder();
        Suspects.ForgetOrder();
    }

    /// <summary>Another copy of a waiting request has arrived; a signed one replaces an unproven one.</summary>
    public void Merge(StoredRequest waiting, in Request copy, bool proven)
    {
        waiting.WantsFullReply |= (copy.Flags & RequestFlags.Retransmission) != 0;
        if (!copy.Signed || waiting.Proven)
        {
            return;
        }
        if (!waiting.Signed)
        {
            QueueOf(waiting).NoteSigned(true);
        }
        RequestPool.Replace(waiting, copy, proven);
    }

    /// <summary>The request's signature was checked. With a wrong one it stays, but counts as unsigned.</summary>
    public void NoteSignature(StoredRequest request, bool right)
    {
        request.Proven = right;
        if (!right)
        {
            request.Signed = false;
            QueueOf(request).NoteSigned(false);
        }
    }

    private RequestQueue QueueOf(StoredRequest request) => request.IsFromSuspect ? Suspects : Queue;
}
