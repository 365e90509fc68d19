using BfsBench;

namespace BfsTests.Benchmarks;

/// <summary>The scale benchmark's sizing table, for drives of 1 GiB and 10 GiB.</summary>
public sealed class ScaleTests
{
    private static double OfOneTerabyte(string calculated, string measured, double small, double large,
        double? sparse = null)
    {
        var sizes = ScaleSizes.For(BenchmarkSize.Usual);
        var results = new Results();
        results.Add($"scale-{measured}", "1 GiB", "", small);
        results.Add($"scale-{measured}", "10 GiB", "", large);
        if (sparse is { } value)
        {
            results.Add($"scale-{measured}", sizes.SparseLabel, "", value);
        }
        Sizing.Add(sizes, results);
        Figure figure = Assert.Single(results.Figures(), f => f.System == "1 TB");
        Assert.Equal($"scale-calculated-{calculated}", figure.Benchmark);
        return figure.Value;
    }

    [Theory]
    [InlineData(15, 60, 10 + (5 * 931.3))]
    [InlineData(60, 50, 5 * 931.3)]
    public void Calculated_times_always_grow_with_the_size(double small, double large, double seconds) =>
        Assert.Equal(seconds, 3600 * OfOneTerabyte("rebuild", RebuildParts.Time, small, large), tolerance: 1);

    [Theory]
    [InlineData(200, 230, 100, 230)]
    [InlineData(300, 200, 100, 300)]
    [InlineData(200, 290, 100, 190 + 9313.2)]
    [InlineData(200, 200, 700, 700)]
    public void Calculated_memory_extends_growth_but_not_noise(double small, double large, double sparse,
        double megabytes) => Assert.Equal(megabytes,
        OfOneTerabyte("rebuild-memory", RebuildParts.Memory, small, large, sparse), tolerance: 1);

    [Fact]
    public void Calculated_memory_of_fsck_ends_at_the_limit_of_its_tables() =>
        Assert.Equal(60 + 270, OfOneTerabyte("fsck-memory", OfflineParts.FsckMemory, 30, 60, 270), tolerance: 1);
}
