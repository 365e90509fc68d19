using BfsCore.Model;

namespace BfsCore.Net.Calls;

/// <summary>A copy of a <see cref="LatencyHistogram"/>. No number is negative.</summary>
/// <param name="Counts">By bucket; not cumulative.</param>
internal sealed record LatencyCounts(IReadOnlyList<long> Counts, long SumMicros)
{
    public static LatencyCounts Of(LatencyHistogram histogram) => new([.. histogram.Counts], histogram.SumMicros);

    /// <returns>Null unless it has all buckets.</returns>
    public LatencyCounts? Bounded() => Counts?.Count == LatencyHistogram.Buckets
        ? new LatencyCounts([.. Counts.Select(count => Math.Max(0, count))], Math.Max(0, SumMicros)) : null;
}

/// <summary>A replica's latencies since its start. A faulty replica may report anything.</summary>
/// <param name="Requests">From the arrival of an ordered request to its execution.</param>
/// <param name="Syncs">Of the write-ahead log to its disk.</param>
internal sealed record LatencyReport(LatencyCounts Requests, LatencyCounts Syncs)
{
    /// <returns>Null unless both histograms are complete.</returns>
    public LatencyReport? Bounded() =>
        Requests?.Bounded() is { } requests && Syncs?.Bounded() is { } syncs ? new(requests, syncs) : null;
}
