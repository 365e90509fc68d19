namespace BfsCore;

/// <summary>What clients and replicas assume about backpressure (docs/protocol.md, "Backpressure").</summary>
internal static class FlowLimits
{
    /// <summary>Requests with an operation of at least this size are paced.</summary>
    public const int LargeBytes = 32 << 10;

    /// <summary>The unit in which credit is given.</summary>
    public const int UnitBytes = 1 << 20;

    /// <summary>The longest pause between two batches of large requests: half of the shortest view timeout.</summary>
    public static long MaxPauseMicros(int viewChangeTimeoutMillis) => viewChangeTimeoutMillis * 1000L / 8;
}
