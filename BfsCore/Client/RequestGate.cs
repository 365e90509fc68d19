using BfsCore.Model.Configuration;

namespace BfsCore.Client;

/// <summary>
/// Admission control: requests wait in their slots until the links can take them. The transport then holds about a
/// second's worth at most, so the copies of a request reach the replicas together, and a change of keys invalidates
/// neither queued requests nor queued results.
/// </summary>
internal sealed class RequestGate(LinkSurvey links, ClientSlot[] slots, ClusterConfig config)
{
    /// <summary>How often the links are looked at while requests are held and nothing arrives.</summary>
    public const long PollMicros = 10_000;

    /// <summary>An operation or result up to this size takes a packet or two, and no link long.</summary>
    public const int BulkBytes = 2_048;

    /// <summary>A small request keeps its place behind large ones for so long; it may be a lock's renewal.</summary>
    private const long MaxSmallWaitMicros = 1_000_000;

    /// <summary>A replica that is further behind has a slow link of its own, and is not waited for.</summary>
    private const long MaxLagBytes = 256 << 10;

    /// <summary>Reads in flight are limited to as many as could return large results in this time.</summary>
    private const long ReadBacklogMicros = 1_500_000;

    /// <summary>A change of keys waits so long for copies to replicas that were not needed for the result.</summary>
    private const long LagMicros = 600_000;

    private readonly List<ClientSlot> _writes = [];
    private readonly List<ClientSlot> _reads = [];
    private long _busyMicros;

    public int HeldCount => _writes.Count + _reads.Count;

    /// <summary>Whether a new request has to wait; then <see cref="TryRelease"/> returns it later.</summary>
    /// <param name="keysAreDue">Nothing new is sent over a busy link until the keys have changed.</param>
    public bool Holds(ClientSlot slot, bool keysAreDue, long nowMicros)
    {
        List<ClientSlot> queue = slot.ReadOnly ? _reads : _writes;
        // Held first, so that it does not count among the reads in flight.
        slot.Hold(nowMicros);
        if (queue.Count == 0 && !(keysAreDue && (HeldCount > 0 || links.AreBusy)) && HasRoomFor(slot))
        {
            slot.Release();
            return false;
        }
        queue.Add(slot);
        return true;
    }

    /// <summary>A read that was sent in vain goes first.</summary>
    public void HoldAgain(ClientSlot slot)
    {
        slot.HoldAgain();
        _reads.Insert(0, slot);
    }

    /// <summary>The next held request that may be sent now, or null.</summary>
    public ClientSlot? TryRelease(bool keysAreDue, long nowMicros)
    {
        if (keysAreDue)
        {
            return null;
        }
        if (_reads.Count > 0 && HasRoomFor(_reads[0]))
        {
            return Release(_reads, 0);
        }
        if (_writes.Count > 0 && HasRoomFor(_writes[0]))
        {
            return Release(_writes, 0);
        }
        for (int i = 1; i < _writes.Count && nowMicros - _writes[i].SentMicros >= MaxSmallWaitMicros; i++)
        {
            if (!IsBulk(_writes[i]))
            {
                return Release(_writes, i);
            }
        }
        return null;
    }

    /// <summary>Asked while keys are due: whether requests are held, and nothing under the old keys is left.</summary>
    public bool HasDrained(long nowMicros)
    {
        if (HeldCount == 0 || Array.Exists(slots, static slot => slot.Busy && !slot.Held))
        {
            _busyMicros = nowMicros;
            return false;
        }
        return nowMicros - _busyMicros >= LagMicros
            || !links.Any(static link => link.HasRequests && link.BacklogBytes <= MaxLagBytes);
    }

    private static ClientSlot Release(List<ClientSlot> queue, int index)
    {
        ClientSlot slot = queue[index];
        queue.RemoveAt(index);
        slot.Release();
        return slot;
    }

    private static bool IsBulk(ClientSlot slot) => slot.OperationBytes > BulkBytes;

    private bool HasRoomFor(ClientSlot slot) => IsBulk(slot) ? HasRoomToSend() : !slot.ReadOnly || HasRoomToReceive();

    /// <summary>Behind a bottleneck that all links share, the last one is waited for too.</summary>
    private bool HasRoomToSend() => !links.AreBacklogged
        && !(links.Any(static link => link.BacklogBytes is > 0 and <= MaxLagBytes) && links.AreQueueing);

    private bool HasRoomToReceive()
    {
        int reads = 0;
        foreach (ClientSlot slot in slots)
        {
            reads += slot.Busy && slot.ReadOnly && !slot.Held ? 1 : 0;
        }
        return reads <= config.Quorum || reads * (links.AnyIsReceiving ? links.ExpectedTransferMicros
            : links.TransferMicros) < config.Quorum * ReadBacklogMicros;
    }
}
