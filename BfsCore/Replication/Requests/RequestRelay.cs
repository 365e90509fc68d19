using BfsCore.Messages;

namespace BfsCore.Replication;

/// <summary>A backup relays requests to the primary, whose own copy may be lost (§2.3.2).</summary>
internal sealed class RequestRelay(ReplicaCore core, PendingRequests pending)
{
    /// <summary>Between two relays of one request: replicas in different views would send it back and forth.</summary>
    private const long IntervalMicros = 10_000;

    /// <summary>
    /// Relays a retransmitted request, and a small one: clients send those to the primary alone, so this client has
    /// missed a view change.
    /// </summary>
    public void Offer(in Request request, StoredRequest stored, bool retransmitted)
    {
        if ((retransmitted || request.OperationBytes <= core.Config.InlineThresholdBytes) && !core.View.IsPrimary
            && core.NowMicros - stored.RelayedMicros >= IntervalMicros)
        {
            stored.RelayedMicros = core.NowMicros;
            Send(request.Message);
        }
    }

    /// <summary>Relays the request that the primary is held to.</summary>
    public void SendFirst()
    {
        if (core.View.IsActive && !core.View.IsPrimary && pending.FirstSigned is { } first)
        {
            Send(first.Message);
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
            Send(request.Message);
        }
    }

    private void Send(ReadOnlySpan<byte> request)
    {
        int size = Relay.Write(core.Outbox.Buffer, core.Id, request);
        core.Outbox.Send(core.View.Primary, core.Outbox.Buffer.AsSpan(0, size), Relay.HeaderBytes);
    }
}
