using BfsBench;

namespace BfsTests.Benchmarks;

[Trait("Category", "Mounted")]
[Collection("Mounted")]
public sealed class SnapshotBenchmarkTests
{
    /// <summary>The large file has chunks, in which a first overwrite takes space also without a snapshot.</summary>
    [Fact]
    [Trait("Category", "Long")]
    public void Deleting_the_snapshots_returns_all_space_that_they_held()
    {
        SnapshotSizes sizes = SnapshotSizes.For(new BenchmarkSettings { Size = BenchmarkSize.Quick });
        var results = new Results();

        SnapshotHistory.Run(sizes with { Snapshots = 2, Runs = 0 }, results, onDone: _ => { });

        Assert.Contains(results.Figures(), figure => figure is { Benchmark: "snapshots-delete-held", Value: > 0 });
        Assert.Contains(results.Figures(), figure => figure is { Benchmark: "snapshots-delete-returned", Value: 100 });
    }
}
