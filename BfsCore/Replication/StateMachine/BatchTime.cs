using System.Runtime.InteropServices;

namespace BfsCore.Replication;

/// <summary>
/// The three agreed times of a batch (docs/protocol.md, "Time"), in nanoseconds. Each follows from those of the batch
/// before and the time that the primary proposed.
/// </summary>
/// <param name="Logical">Increases strictly (§5.4), so it stands still after the clocks are set back.</param>
/// <param name="Clock">For dates: it follows the clocks back when they are corrected.</param>
/// <param name="Elapsed">For timeouts.</param>
[StructLayout(LayoutKind.Sequential)]
internal readonly record struct BatchTime(long Logical, long Clock, long Elapsed)
{
    /// <summary>An outage, or a clock that is set forward, counts for no more than this towards a timeout.</summary>
    public const long MaxStepNanos = 10_000_000_000;

    /// <summary>
    /// Proposals that correct replicas accept at one moment differ by at most this many times the allowed skew. A
    /// smaller step back is waited out: a primary could otherwise make time elapse by proposing back and forth.
    /// </summary>
    private const int SkewsOfCorrection = 3;

    /// <param name="version">The protocol version that the next batch is executed by.</param>
    public BatchTime Next(long proposed, int version, ClusterConfig config)
    {
        long logical = Math.Max(proposed, Logical + 1);
        if (version < ProtocolFeatures.SeparateClocks)
        {
            return new BatchTime(logical, logical, logical);
        }
        bool corrected = proposed < Clock - (SkewsOfCorrection * (config.MaxClockSkewMillis * 1_000_000L));
        long clock = corrected ? proposed : Math.Max(proposed, Clock + 1);
        return new BatchTime(logical, clock, Elapsed + Math.Clamp(clock - Clock, 1, MaxStepNanos));
    }
}
