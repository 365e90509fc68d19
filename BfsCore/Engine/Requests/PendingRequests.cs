using BfsCore.Engine.Core;
using BfsCore.Engine.Flow;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Messages;
using BfsCore.Model;

namespace BfsCore.Engine.Requests;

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

    /// <summary>The bytes of all paced requests, at most a unit of each: no pause is longer.</summary>
    private long _pacedBytes;

    public RequestQueue Queue { get; } = new();

    /// <summary>Signed requests of suspected clients, which get a bounded share of each batch.</summary>
    public RequestQueue Suspects { get; } = new(firstArrival: 1L << 62);

    public bool Any => Queue.Count > 0 || Suspects.Count > 0;

    public bool AnySigned => Queue.AnySigned || Suspects.AnySigned;

    /// <summary>The first of the signed requests; those of suspects come last.</summary>
    public StoredRequest? FirstSigned => Queue.FirstSigned ?? Suspects.FirstSigned;

    public StoredRequest? NextSigned(StoredRequest request) => request.IsFromSuspect
        ? Suspects.SignedFrom(request.Next) : Queue.SignedFrom(request.Next) ?? Suspects.FirstSigned;

    private long BatchesAheadMicros =>
        (Queue.Count + Suspects.Count) / core.Config.MaxBatchRequests * core.Timeouts.ConfiguredMicros;

    public StoredRequest? At(int requester, int slot) => _slots[core.PlaceOf(requester, slot)];

    public StoredRequest? Of(ReplicaId replica) => At(core.RequesterOf(replica), slot: 0);

    /// <summary>Stores an authentic request, in place of an earlier one of its slot.</summary>
    /// <param name="proven">Its signature was verified.</param>
    /// <param name="orderableMicros">Not before this is it ordered.</param>
    public StoredRequest Add(in Request request, int requester, bool proven, bool fromSuspect = false,
        long orderableMicros = 0)
    {
        StoredRequest stored = core.Pool.Keep(request, requester, authentic: true, proven);
        (stored.ArrivedMicros, stored.OrderableMicros, stored.IsFromSuspect) =
            (core.NowMicros, orderableMicros, fromSuspect);
        stored.Age = new RequestAge(core.NowMicros);
        stored.TurnMicros = TurnMicros(stored);
        Enqueue(stored, At(requester, request.Slot));
        _pacedBytes += PacedBytesOf(stored);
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
        _pacedBytes -= PacedBytesOf(request);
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
            waiting.Age = new RequestAge(core.NowMicros);
            waiting.TurnMicros = Math.Max(waiting.TurnMicros, BatchesAheadMicros);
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

    /// <summary>
    /// At the primary a request takes over the turn of the one that it replaces. Otherwise a client could keep its slot
    /// from being ordered, while backups wait for an earlier request of that slot.
    /// </summary>
    private void Enqueue(StoredRequest request, StoredRequest? replaced)
    {
        if (core.View.IsPrimary && replaced is { Ordered: false } && replaced.IsFromSuspect == request.IsFromSuspect)
        {
            request.OrderableMicros = Math.Min(request.OrderableMicros, replaced.OrderableMicros);
            QueueOf(request).InsertAfter(replaced, request);
        }
        else
        {
            QueueOf(request).Append(request);
        }
        Remove(replaced);
    }

    /// <summary>A correct primary commits a batch in each timeout, and a unit of paced data after each pause.</summary>
    private long TurnMicros(StoredRequest request)
    {
        long pause = FlowLimits.MaxPauseMicros(core.Settings.ViewChangeTimeoutMillis);
        long pacedAhead = PacedTraffic.IsPaced(request) ? _pacedBytes : 0;
        return BatchesAheadMicros + (pause * pacedAhead / core.Host.CreditUnitBytes);
    }

    private long PacedBytesOf(StoredRequest request) =>
        PacedTraffic.IsPaced(request) ? Math.Min(request.OperationBytes, core.Host.CreditUnitBytes) : 0;

    private RequestQueue QueueOf(StoredRequest request) => request.IsFromSuspect ? Suspects : Queue;
}
