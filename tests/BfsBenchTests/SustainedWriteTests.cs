using BfsBench;

namespace BfsTests.Benchmarks;

[Trait("Category", "Mounted")]
[Collection("Mounted")]
public sealed class SustainedWriteTests
{
    [Fact]
    [Trait("Category", "Long")]
    public void Each_run_adds_a_sample()
    {
        var settings = new BenchmarkSettings { Systems = [SystemNames.Bfs], Megabytes = 16, Runs = 2 };
        var results = new Results();

        SustainedWrite.Run(settings, results);

        Assert.Contains(results.Figures(), figure => figure is { Benchmark: "sustained-write", Runs: 2 });
    }
}
