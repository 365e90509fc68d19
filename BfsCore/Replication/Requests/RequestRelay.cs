using BfsCore.Messages;

namespace BfsCore.Replication;

/// <summary>A backup relays requests to the primary, whose own copy may be lost (§2.3.2).</summary>
internal sealed class RequestRelay(ReplicaCore core, PendingRequests pending)
{
    /// <summary>Between two relays of one request: replicas in different views would send it back and forth.</summary>
    private const long IntervalMicros = 10_000;

    private byte[]? _pacedMessage;
    private long _pacedArrival;
    private long _pacedMicros = long.MaxValue;

    /// <summary>
    /// The primary usually has a paced request, and may be holding it. So one is relayed only when half a timeout is
    /// left for it, and again after each timeout.
    /// </summary>
    public long DeadlineMicros => Math.Max(_pacedMicros, core.Timeouts.RequestHalfTimeMicros);

    private long ShortestTimeoutMicros => core.Settings.ViewChangeTimeoutMillis * 1000L / 4;

    /// <summary>
    /// Relays a retransmitted request, and a small one: clients send those to the primary alone, so this client has
    /// missed a view change.
    /// </summary>
    public void Offer(in Request request, StoredRequest stored, bool retransmitted)
    {
        if ((retransmitted || request.OperationBytes <= core.Config.InlineThresholdBytes) && !core.View.IsPrimary
            && !PacedTraffic.IsPaced(stored) && core.NowMicros - stored.RelayedMicros >= IntervalMicros)
        {
            stored.RelayedMicros = core.NowMicros;
            Send(request.Message);
        }
    }

    /// <summary>Relays the request that the primary is held to.</summary>
    public void SendFirst()
    {
        if (core.View.IsActive && !core.View.IsPrimary && pending.FirstSigned is { } first
            && !PacedTraffic.IsPaced(first))
        {
            Send(first.Message);
        }
    }

    /// <summary>The same for a paced request.</summary>
    public void Tick()
    {
        if (!core.View.IsActive || core.View.IsPrimary || pending.FirstSigned is not { } first
            || !PacedTraffic.IsPaced(first))
        {
            (_pacedArrival, _pacedMicros) = (0, long.MaxValue);
        }
        else if (first.Arrival != _pacedArrival)
        {
            (_pacedArrival, _pacedMicros) = (first.Arrival, core.NowMicros);
        }
        else if (core.NowMicros >= DeadlineMicros)
        {
            _pacedMicros = core.NowMicros + ShortestTimeoutMicros;
            if (!IsProposed(first))
            {
                Send(first.Message, _pacedMessage ??= new byte[BulkLimits.MaxMessageBytes]);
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
