using System.Text.Json;
using BfsBench;

namespace BfsTests.Benchmarks;

public sealed class ResultsTests
{
    private static Results Some()
    {
        var results = new Results();
        foreach (double value in new double[] { 4, 1, 3 })
        {
            results.Add("latency-0/0-rw", "BFS", "us", value);
        }
        results.Add("latency-0/0-rw", "NO-REP", "us", 2);
        results.Add("alone", "local", "s", 0.5);
        return results;
    }

    [Fact]
    public void A_figure_is_the_median_and_its_ratio_that_of_medians()
    {
        Figure bfs = Some().Figures()[0];
        Assert.Equal(new Figure("latency-0/0-rw", "BFS", 3, "us", 3, 1, 4, 1.5), bfs);
        Assert.Equal(1, Some().Figures()[1].OverNoRep);
        Assert.Null(Some().Figures()[2].OverNoRep);
    }

    [Fact]
    public void A_table_has_a_column_for_each_system_and_the_ratio() => Assert.Equal("""
        | benchmark | unit | BFS | NO-REP | local | BFS / NO-REP |
        | --- | --- | ---: | ---: | ---: | ---: |
        | latency-0/0-rw | us | 3.00 | 2.00 |  | 1.50 |
        | alone | s |  |  | 0.50 |  |

        """, ResultTable.ToMarkdown(Some().Figures()));

    [Fact]
    public void Figures_of_one_kind_come_from_the_first_run_that_has_most_of_them()
    {
        static RunFigures Run(int value, params string[] names) =>
            new($"{value}", [.. names.Select(name => new Figure(name, "BFS", value, "s", 1, value, value, null))]);
        RunFigures first = Run(1, "latency-1", "dbench-1", "dbench-2", "growth-1");
        RunFigures second = Run(2, "latency-1", "latency-2", "dbench-1", "andrew-total", "growth-1");
        Assert.Equal(["dbench-1 1", "dbench-2 1", "growth-1 1", "latency-1 2", "latency-2 2", "andrew-total 2"],
            RunFigures.Together([first, second]).Select(f => $"{f.Benchmark} {f.Value}"));
    }

    [Fact]
    public void Percents_have_no_ratio()
    {
        var results = new Results();
        results.Add("error", "BFS", "%", 10);
        results.Add("error", "NO-REP", "%", 5);
        Assert.All(results.Figures(), f => Assert.Null(f.OverNoRep));
    }

    [Fact]
    public void The_json_is_an_array_of_objects_with_fixed_fields()
    {
        JsonElement root = JsonElement.Parse(Some().ToJson());
        Assert.Equal(3, root.GetArrayLength());
        foreach (JsonElement figure in root.EnumerateArray())
        {
            Assert.Equal(["benchmark", "system", "value", "unit", "runs", "min", "max", "overNoRep"],
                figure.EnumerateObject().Select(p => p.Name));
        }
        Assert.Equal("latency-0/0-rw", root[0].GetProperty("benchmark").GetString());
        Assert.Equal(3, root[0].GetProperty("value").GetDouble());
        Assert.Equal(3, root[0].GetProperty("runs").GetInt32());
        Assert.Equal(JsonValueKind.Null, root[2].GetProperty("overNoRep").ValueKind);
    }

    [Theory]
    [InlineData("[{}]")]
    [InlineData("[null]")]
    [InlineData("null")]
    [InlineData("{}")]
    [InlineData("")]
    public void A_file_without_figures_is_refused(string text)
    {
        using var directory = new TempDirectory();
        string path = Path.Combine(directory.Path, "figures.json");
        File.WriteAllText(path, text);
        BenchException e = Assert.Throws<BenchException>(() => Results.Read(path));
        Assert.Equal(2, e.ExitCode);
        Assert.Contains(path, e.Message, StringComparison.Ordinal);
        File.WriteAllText(path, Some().ToJson());
        Assert.Equal(Some().Figures(), Results.Read(path));
    }

    [Fact]
    public void A_value_that_is_not_a_number_is_refused() =>
        Assert.Throws<InvalidOperationException>(() => new Results().Add("b", "BFS", "s", double.NaN));

    [Theory]
    [InlineData(2, 2.0)]
    [InlineData(2.5, 1.0, 2.0, 3.0, 9.0)]
    [InlineData(2, 3.0, 2.0, 1.0)]
    public void The_median_is_the_middle_value_or_the_mean_of_the_middle_two(double expected, params double[] values) =>
        Assert.Equal(expected, Statistics.Median(values));

    [Theory]
    [InlineData(0.5, 5)]
    [InlineData(0.9, 9)]
    [InlineData(0.99, 10)]
    [InlineData(0, 1)]
    [InlineData(1, 10)]
    public void A_quantile_is_the_smallest_value_that_covers_its_share(double part, double expected) =>
        Assert.Equal(expected, Statistics.Quantile(Enumerable.Range(1, 10).Select(i => (double)i), part));

    [Fact]
    public void Least_squares_finds_the_line_through_collinear_points()
    {
        (double intercept, double slope) = Statistics.Line([(0, 7), (1, 9), (5, 17)]);
        Assert.Equal(7, intercept, 9);
        Assert.Equal(2, slope, 9);
    }

    [Theory]
    [InlineData(0, "0.00")]
    [InlineData(0.0000318, "0.000032")]
    [InlineData(0.5, "0.50")]
    [InlineData(3.456, "3.46")]
    [InlineData(45.67, "45.7")]
    [InlineData(12345.6, "12,346")]
    public void A_table_shows_the_digits_that_count(double value, string text) =>
        Assert.Equal(text, ResultTable.Text(value));

    [Fact]
    public void Andrew_is_as_large_as_in_the_thesis_when_that_is_asked_for()
    {
        static IEnumerable<string> Of(BenchmarkSettings settings) =>
            BenchmarkCatalog.Andrew(settings)
            .Select(w => w.Description[..w.Description.IndexOf(" copies", StringComparison.Ordinal)]);
        Assert.Equal(["andrew: 10"], Of(new BenchmarkSettings()));
        Assert.Equal(["andrew: 2"], Of(new BenchmarkSettings { Size = BenchmarkSize.Quick }));
        Assert.Equal(["andrew: 100", "andrew500: 500"], Of(new BenchmarkSettings { Size = BenchmarkSize.Thesis }));
        Assert.Equal(["andrew: 7"], Of(new BenchmarkSettings { Size = BenchmarkSize.Thesis, Copies = 7 }));
        IFileWorkload large = BenchmarkCatalog.Andrew(new BenchmarkSettings { Size = BenchmarkSize.Thesis })[1];
        Assert.Equal([true, false, false], Enumerable.Range(0, 3).Select(run => large.TakesPart(SystemNames.Bfs, run)));
    }

    [Fact]
    public void A_quick_run_measures_dbench_and_the_large_file_once_on_the_main_systems()
    {
        IFileWorkload[] quick = [new DbenchProgram(20, once: true), new SequentialFiles("large", 1, once: true)];
        Assert.All(quick, w => Assert.Equal((true, true, false, false),
            (w.TakesPart("BFS", 0), w.TakesPart("GlusterFS", 0), w.TakesPart("BFS", 1), w.TakesPart("BFS-PK", 0))));
        IFileWorkload[] usual = [new DbenchProgram(30, once: false), new SequentialFiles("large", 1, once: false)];
        Assert.All(usual, w => Assert.True(w.TakesPart("BFS-PK", 2)));
        Assert.True(new AndrewBenchmark("andrew", 2).TakesPart("BFS-PK", 1));
    }
}
