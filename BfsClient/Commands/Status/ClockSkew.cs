using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Net.Calls;

namespace BfsClient.Commands.Status;

/// <summary>Compares the replicas' clocks with each other, with this machine's, and with the agreed time.</summary>
/// <param name="reports">By replica; null if it sent no report.</param>
internal sealed class ClockSkew(ClusterConfig config, IReadOnlyList<ClockReport?> reports)
{
    private readonly ClockReport[] _known = [.. reports.OfType<ClockReport>()];

    /// <summary>Between the earliest and the latest replica; null without any report.</summary>
    public double? SpreadSeconds =>
        _known.Length == 0 ? null : _known.Max(r => r.OffsetSeconds) - _known.Min(r => r.OffsetSeconds);

    /// <summary>How far this machine's clock is ahead of the replicas' median; negative if behind.</summary>
    public double? LocalAheadSeconds => 0 - Median;

    /// <summary>How far the agreed time is ahead of the replicas' clocks, as f+1 of them say.</summary>
    public double? AgreedAheadSeconds =>
        _known.Select(r => (double?)r.AgreedAheadSeconds).OrderDescending().ElementAtOrDefault(config.F);

    /// <summary>Two clocks that are each this far from the rest reach the limit between them.</summary>
    private double ToleranceSeconds => config.MaxClockSkewMillis / 2e3;

    private double? Median =>
        _known.Select(r => (double?)r.OffsetSeconds).Order().ElementAtOrDefault(_known.Length / 2);

    /// <summary>How far a replica's clock is ahead of this machine's; negative if behind.</summary>
    public double? OffsetSeconds(ReplicaId id) => reports[id.Value]?.OffsetSeconds;

    /// <summary>Each clock that needs attention, and what to do.</summary>
    public IEnumerable<(string Cause, string Remedy)> Warnings()
    {
        const string remedy = "synchronize the clocks (NTP)";
        foreach (ReplicaInfo replica in config.Replicas)
        {
            if (Deviation(replica.Id) is { } ahead)
            {
                yield return ($"the clock of replica {replica.Id.Value} is {Text(ahead)} the other replicas'", remedy);
            }
        }
        if (LocalAheadSeconds is { } local && Math.Abs(local) > ToleranceSeconds)
        {
            yield return ($"this machine's clock is {Text(local)} the replicas'", remedy);
        }
        // A primary's clock may be ahead by the whole limit.
        if (AgreedAheadSeconds is { } agreed && agreed > 2 * ToleranceSeconds)
        {
            yield return ($"the agreed time is {Text(agreed)} the replicas' clocks, which were set back",
                "it follows them with the next write, once all replicas speak version 8");
        }
    }

    /// <summary>
    /// How far a clock is ahead of f+1 others, or behind if negative; null within the tolerance. A liar could move the
    /// median towards a wrong clock, and so hide it. If nobody lies, all others that answer are enough.
    /// </summary>
    private double? Deviation(ReplicaId id)
    {
        double[] ahead = [.. reports.Where((_, i) => i != id.Value)
            .Select(other => OffsetSeconds(id) - other?.OffsetSeconds).OfType<double>().OrderDescending()];
        int witnesses = Math.Clamp(ahead.Length, config.WeakQuorum, config.F + 1);
        if (ahead.Length < witnesses)
        {
            return null;
        }
        if (ahead[witnesses - 1] > ToleranceSeconds)
        {
            return ahead[witnesses - 1];
        }
        return ahead[^witnesses] < -ToleranceSeconds ? ahead[^witnesses] : null;
    }

    public static string Text(double aheadSeconds) =>
        TimeText.Of((long)(Math.Abs(aheadSeconds) * 1e6)) + (aheadSeconds > 0 ? " ahead of" : " behind");
}
