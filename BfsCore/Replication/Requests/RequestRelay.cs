using BfsCore.Messages;

namespace BfsCore.Replication;

/// <summary>A backup relays requests to the primary, whose own copy may be lost (§2.3.2).</summary>
internal sealed class RequestRelay(ReplicaCore core, PendingRequests pending)
{
    /// <summary>Between two relays of one request: replicas in different views would send it back and forth.</summary>
    private const long IntervalMicros = 10_000;

    /// <summary>
    /// The primary usually has a bulk request or is about to, so one is relayed only when the primary has been held to
    /// it for this part of the shortest timeout, and again after each timeout.
    /// </summary>
    private const int BulkWaitPart = 4;

    private byte[]? _bulkMessage;
    private long _bulkArrival;

    public long DeadlineMicros { get; private set; } = long.MaxValue;

    private long ShortestTimeoutMicros => core.Settings.ViewChangeTimeoutMillis * 1000L / 4;

    /// <summary>
    /// Relays a retransmitted request, and a small one: clients send those to the primary alone, so this client has
    /// missed a view change.
    /// </summary>
    public void Offer(in Request request, StoredRequest stored, bool retransmitted)
    {
        if ((retransmitted || request.OperationBytes <= core.Config.InlineThresholdBytes) && !core.View.IsPrimary
            && !request.IsBulk && core.NowMicros - stored.RelayedMicros >= IntervalMicros)
        {
            stored.RelayedMicros = core.NowMicros;
            Send(request.Message);
        }
    }

    /// <summary>Relays the request that the primary is held to.</summary>
    public void SendFirst()
    {
        if (core.View.IsActive && !core.View.IsPrimary && pending.FirstSigned is { IsBulk: false } first)
        {
            Send(first.Message);
        }
    }

    /// <summary>The same for a bulk request.</summary>
    public void Tick()
    {
        if (!core.View.IsActive || core.View.IsPrimary || pending.FirstSigned is not { IsBulk: true } first)
        {
            (_bulkArrival, DeadlineMicros) = (0, long.MaxValue);
        }
        else if (first.Arrival != _bulkArrival)
        {
            (_bulkArrival, DeadlineMicros) = (first.Arrival, core.NowMicros + (ShortestTimeoutMicros / BulkWaitPart));
        }
        else if (core.NowMicros >= DeadlineMicros)
        {
            DeadlineMicros = core.NowMicros + ShortestTimeoutMicros;
            if (!IsProposed(first))
            {
                Send(first.Message, _bulkMessage ??= new byte[BulkLimits.MaxMessageBytes]);
            }
        }
    }

    /// <summary>The previous primary hands over what only it received, so that clients need not retry.</summary>
    public void HandOver()
    {
        if (core.View.IsPrimary || new View(core.View.Current.Value - 1).Primary(core.N) != core.Id)
        {
            return;
        }
        for (StoredRequest? request = pending.Queue.First; request is not null; request = request.Next)
        {
            if (!request.IsBulk)
            {
                Send(request.Message);
            }
        }
    }

    private bool IsProposed(StoredRequest request)
    {
        for (SeqNum seq = core.Marks.Low.Next; seq <= core.Marks.High; seq = seq.Next)
        {
            LogEntry? entry = core.EntryInView(seq);
            for (int i = 0; i < entry?.ItemCount; i++)
            {
                if (entry.Items[i].Digest == request.Digest)
                {
                    return true;
                }
            }
        }
        return false;
    }

    private void Send(ReadOnlySpan<byte> request) => Send(request, core.Outbox.Buffer);

    private void Send(ReadOnlySpan<byte> request, Span<byte> buffer) =>
        core.Outbox.Send(core.View.Primary, buffer[..Relay.Write(buffer, core.Id, request)], Relay.HeaderBytes);
}
