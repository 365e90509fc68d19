using BfsCore.Model;
using BfsCore.Net.Calls;

namespace BfsTests.Monitoring;

/// <summary>The replicas' histograms, and their report.</summary>
public sealed class LatencyTests
{
    [Theory]
    [InlineData(-5, 0)]
    [InlineData(0, 0)]
    [InlineData(16, 0)]
    [InlineData(17, 1)]
    [InlineData(32, 1)]
    [InlineData(1 << 24, 20)]
    [InlineData((1 << 24) + 1, 21)]
    [InlineData(long.MaxValue, 21)]
    public void A_bucket_includes_its_upper_bound(long micros, int bucket)
    {
        var histogram = new LatencyHistogram();
        histogram.Record(micros);
        Assert.Equal(bucket, histogram.Counts.IndexOf(1));
        Assert.Equal(Math.Max(0, micros), histogram.SumMicros);
    }

    [Fact]
    public void A_report_has_the_counts_and_none_is_negative()
    {
        var histogram = new LatencyHistogram();
        histogram.Record(100);
        histogram.Record(110);
        var negative = new LatencyCounts([.. Enumerable.Repeat(-1L, LatencyHistogram.Buckets)], -1);
        LatencyReport report = new LatencyReport(LatencyCounts.Of(histogram), negative).Bounded()!;
        Assert.Equal(histogram.Counts.ToArray(), report.Requests.Counts);
        Assert.Equal(210, report.Requests.SumMicros);
        Assert.All([report.Syncs.SumMicros, .. report.Syncs.Counts], number => Assert.Equal(0, number));
    }
}
