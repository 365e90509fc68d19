using System.Runtime.InteropServices;
using BfsCore.Model;

namespace BfsCore.Engine.ReplicatedState;

/// <summary>
/// The three agreed times of a batch (docs/internals/agreement.md, "Time"), in nanoseconds. Each is derived from the
/// previous batch's times and the primary's proposal.
/// </summary>
/// <param name="Logical">Strictly increasing (§5.4), so it nearly stops after the clocks are set back.</param>
/// <param name="Clock">For dates: it follows the clocks back when they are corrected.</param>
/// <param name="Elapsed">For timeouts.</param>
[StructLayout(LayoutKind.Sequential)]
internal readonly record struct BatchTime(long Logical, long Clock, long Elapsed)
{
    /// <summary>The most that an outage, or a clock that is set forward, counts towards a timeout.</summary>
    public const long MaxStepNanos = 10_000_000_000;

    /// <summary>
    /// Proposals that correct replicas accept at one moment differ by at most this multiple of the allowed skew. A
    /// smaller step back is ignored: otherwise a primary could make time elapse by proposing back and forth.
    /// </summary>
    private const int SkewsOfCorrection = 3;

    /// <param name="version">The protocol version under which the next batch executes.</param>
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
