using BfsBench;

namespace BfsTests.Benchmarks;

/// <summary>The benchmark of syncVotes notices if its slow disks are not slow.</summary>
public sealed class SyncVotesBenchmarkTests
{
    [Theory]
    [InlineData(ClusterComparison.NullFigure, SystemNames.SyncVotesSlowDisk, 900, true)]
    [InlineData(SyncedFiles.LatencyFigure, SystemNames.BfsSlowDisk, 900, true)]
    [InlineData(SyncedFiles.LatencyFigure, SystemNames.BfsSlowDisk, 6000, false)]
    [InlineData(ClusterComparison.NullFigure, SystemNames.BfsSlowDisk, 900, false)]
    public void A_run_fails_if_an_operation_is_faster_than_its_flush(string figure, string system, int micros,
        bool fails)
    {
        var results = new Results();
        results.Add(figure, system, "us", micros);
        SyncVotesBenchmark.CheckSlowFlushes(results);
        Assert.Equal(fails, results.AnyFailure);
    }
}
