using BfsCore.Messages;

namespace BfsCore.Replication;

/// <summary>A backup relays requests to the primary, whose own copy may be lost (§2.3.2).</summary>
internal sealed class RequestRelay(ReplicaCore core, PendingRequests pending)
{
    /// <summary>Between two relays of one request: replicas in different views would send it back and forth.</summary>
    private const long IntervalMicros = 10_000;

    /// <summary>When the first request may be relayed if it is large, and whether that is still to come.</summary>
    private long _largeMicros;
    private bool _isLargeDue;

    public long DeadlineMicros => _isLargeDue ? _largeMicros : long.MaxValue;

    /// <summary>
    /// Relays a retransmitted request, and a small one: clients send those to the primary alone, so this client has
    /// missed a view change. A large one waits until it is the first.
    /// </summary>
    public void Offer(in Request request, StoredRequest stored, bool retransmitted)
    {
        if ((retransmitted || request.OperationBytes <= core.Config.InlineThresholdBytes) && !core.View.IsPrimary
            && !LargeTraffic.IsLarge(stored) && core.NowMicros - stored.RelayedMicros >= IntervalMicros)
        {
            stored.RelayedMicros = core.NowMicros;
            Send(request.Message);
        }
    }

    /// <summary>
    /// The primary is held to another request. A large one probably waits in its queue, where copies from all backups
    /// would only add to the load, so it is relayed after half of the timeout.
    /// </summary>
    public void OnAnotherFirst()
    {
        _isLargeDue = pending.FirstSigned is { } first && LargeTraffic.IsLarge(first);
        _largeMicros = core.NowMicros + (core.Timeouts.TimeoutMicros / 2);
        SendFirst();
    }

    public void Tick()
    {
        if (core.NowMicros >= DeadlineMicros)
        {
            _isLargeDue = false;
            SendFirst();
        }
    }

    /// <summary>Relays the request that the primary is held to.</summary>
    public void SendFirst()
    {
        if (core.View.IsActive && !core.View.IsPrimary && pending.FirstSigned is { } first
            && (!LargeTraffic.IsLarge(first) || core.NowMicros >= _largeMicros))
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
