using BfsCore.Messages;

namespace BfsCore.Client;

/// <summary>The deadlines of a client's requests, from the response times of each kind of request (§5.2).</summary>
internal sealed class RequestTimeouts(ClusterConfig config, ClientClock clock, IEntropy entropy)
{
    /// <summary>Replicas supply a bulk request to each other sooner, and a retransmission costs n copies.</summary>
    private const long MinBulkTimeoutMicros = 400_000;

    private readonly RoundTripEstimate _ordered = new();
    private readonly RoundTripEstimate _readOnly = new();
    private readonly RoundTripEstimate _durable = new();
    private readonly RoundTripEstimate _bulk = new() { MinLargeTimeoutMicros = MinBulkTimeoutMicros };
    private readonly ResultTimes _results = new(config.N, config.Quorums.Blocking);

    public RoundTripEstimate EstimateFor(ClientSlot slot) => slot.Kind switch
    {
        _ when slot.IsBulk => _bulk,
        RequestKind.ReadOnly => _readOnly,
        RequestKind.Durable => _durable,
        _ => _ordered,
    };

    /// <summary>A read's designated replier has sent the result.</summary>
    public void OnResult(ClientSlot slot) => _results.Measured(slot.Replier, clock.Micros - slot.SentMicros);

    /// <summary>A request has completed without retransmission (Karn's rule).</summary>
    public void OnCompleted(ClientSlot slot) => EstimateFor(slot).Measured(clock.Micros - slot.SentMicros);

    /// <param name="toPreferred">Each member of a preferred quorum is needed, so none is awaited for long.</param>
    public long ForAttempt(ClientSlot slot, bool toPreferred) =>
        Deadline(EstimateFor(slot), slot.Attempts, slot.IsLarge, toPreferred);

    public long ForRepeatedRead(bool toPreferred) => Deadline(_readOnly, attempts: 0, large: false, toPreferred);

    public long AfterNewKeys() => Deadline(_ordered, attempts: 0, large: false, toPreferred: false);

    /// <summary>For a request that lacks only its result.</summary>
    public long ForResult(ClientSlot slot)
    {
        long deadline = clock.Micros + EstimateFor(slot).ResultWaitMicros;
        return slot.ReadOnly ? Math.Max(deadline, ForLongResult(slot)) : deadline;
    }

    public long ForLongResult(ClientSlot slot) => slot.SentMicros + _results.WaitMicros;

    /// <summary>The replier was asked first, and no longer ago than a long result may take.</summary>
    public bool ResultMayStillCome(ClientSlot slot) => slot.ReadOnly && slot.Attempts == 0 && !slot.CommittedOnly
        && (slot.Unanswered >> slot.Replier & 1) != 0 && clock.Micros < ForLongResult(slot);

    /// <summary>How long replicas are given once the transport has delivered the request.</summary>
    public long AfterDeliveryMicros(ClientSlot slot, bool toPreferred) =>
        toPreferred ? EstimateFor(slot).QuorumWaitMicros : EstimateFor(slot).TimeoutMicros(0, 0, slot.IsLarge);

    private long Deadline(RoundTripEstimate estimate, int attempts, bool large, bool toPreferred)
    {
        Span<byte> jitter = stackalloc byte[1];
        entropy.Fill(jitter);
        long timeout = estimate.TimeoutMicros(attempts, jitter[0], large);
        return clock.Micros + (toPreferred ? Math.Min(timeout, estimate.QuorumWaitMicros) : timeout);
    }
}
