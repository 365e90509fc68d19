using BfsBench;

namespace BfsTests.Benchmarks;

/// <summary>The ratios of the README's table.</summary>
public sealed class OverviewTests
{
    [Fact]
    public void A_ratio_above_one_means_that_BFS_is_faster_for_times_and_for_rates()
    {
        var results = new Results();
        results.Add("tree-copy", SystemNames.Bfs, "s", 2);
        results.Add("tree-copy", SystemNames.GlusterFs, "s", 8);
        results.Add("sequential-write", SystemNames.Bfs, "MB/s", 50);
        results.Add("sequential-write", SystemNames.BfsCoded, "MB/s", 200);
        results.Add("sequential-write", SystemNames.CephFs, "MB/s", 100);
        results.Add("dbench", SystemNames.NoRep, "MB/s", 100);
        OverviewReport.AddRatios(results);
        (string, string, double)[] expected =
        [
            ("copying a source tree", SystemNames.GlusterFs, 4),
            ("writing a large file", SystemNames.CephFs, 0.5),
            ("writing it, coded", SystemNames.CephFs, 2),
        ];
        Assert.Equal(expected, OverviewReport.Ratios(results.Figures())
            .SelectMany(row => row.Bars, (row, bar) => (row.Name, bar.Name, bar.Value)));
    }
}
