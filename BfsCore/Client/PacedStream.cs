using BfsCore.Model;

namespace BfsCore.Client;

/// <summary>
/// Tells backpressure from loss (docs/internals/transport.md, "Backpressure"). In sustained writing the primary makes
/// pauses, and retransmissions would only add to the load. It serves requests in order, so one that is overtaken was
/// lost.
/// </summary>
internal sealed class PacedStream(ClusterConfig config, ClientClock clock)
{
    /// <summary>Fewer requests in a row hardly exhaust the credit.</summary>
    private const int SustainedRequests = 16;

    private int _requests;

    /// <summary>Until then the next completion may be delayed by a pause.</summary>
    private long _untilMicros;

    /// <summary>When the latest of the completed requests was sent.</summary>
    private long _sentMicros;

    public void OnCompleted(ClientSlot slot)
    {
        if (IsPaced(slot))
        {
            _requests = clock.Micros < _untilMicros ? Math.Min(_requests + 1, SustainedRequests) : 1;
            _untilMicros = clock.Micros + (FlowLimits.MaxPauseMicros(config.ViewChangeTimeoutMillis) * 3 / 2);
            _sentMicros = Math.Max(_sentMicros, slot.SentMicros);
        }
    }

    /// <summary>How much longer an overdue request may be waiting for credit; not positive if it cannot.</summary>
    public long ExtensionMicros(ClientSlot slot) =>
        IsPaced(slot) && !slot.AnyReply && _requests == SustainedRequests && slot.SentMicros >= _sentMicros
            ? _untilMicros - clock.Micros : 0;

    private static bool IsPaced(ClientSlot slot) => !slot.ReadOnly && slot.OperationBytes >= FlowLimits.PacedBytes;
}
