namespace BfsCore.Model;

/// <summary>
/// What clients and replicas assume about backpressure (docs/internals/transport.md, "Backpressure").
/// </summary>
internal static class FlowLimits
{
    /// <summary>Requests with an operation of at least this size are paced.</summary>
    public const int PacedBytes = 32 << 10;

    /// <summary>The unit of all limits on credit.</summary>
    public const int UnitBytes = 1 << 20;

    /// <summary>The longest pause that a correct primary makes between two batches of paced requests.</summary>
    public static long MaxPauseMicros(int viewChangeTimeoutMillis) =>
        Math.Min(viewChangeTimeoutMillis * 1000L / 2, 500_000);
}
