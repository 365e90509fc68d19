using System.Globalization;
using System.Xml.Linq;
using BfsBench;

namespace BfsTests.Benchmarks;

/// <summary>Goals beside the measured figures.</summary>
public sealed class GoalTests
{
    private static RunFigures Run(string name, params (string Benchmark, string System, double Value)[] values)
    {
        var results = new Results();
        foreach ((string benchmark, string system, double value) in values)
        {
            results.Add(benchmark, system, "x", value);
        }
        return results.ToRun(name);
    }

    [Theory]
    [InlineData("latency-0/0-rw", 300, 100, 3, true)]
    [InlineData("latency-0/0-rw", 301, 100, 3.01, false)]
    [InlineData("latency-result-8192-rw", 150, 100, 1.5, true)]
    [InlineData("postmark-transactions", 75, 100, 0.75, true)]
    [InlineData("postmark-transactions", 74, 100, 0.74, false)]
    [InlineData("sequential-write", 41, 100, 0.41, true)]
    public void Ratios_over_NO_REP_are_held_against_what_is_asked(string benchmark, double bfs, double noRep,
        double expected, bool reached)
    {
        var table = new GoalTable([Run("r", (benchmark, "BFS", bfs), (benchmark, "NO-REP", noRep))]);
        // An absolute figure may be asked of the same benchmark.
        (Goal goal, IReadOnlyList<double?> values) = table.Rows[0];
        Assert.Equal(expected, values[0]!.Value, 9);
        Assert.Equal(reached, goal.IsReached(values[0]!.Value));
    }

    [Fact]
    public void Times_faster_than_GlusterFS_are_of_times_and_of_rates()
    {
        var table = new GoalTable([Run("r", ("andrew-2-copy", "BFS", 2), ("andrew-2-copy", "GlusterFS", 12),
            ("dbench", "BFS", 12), ("dbench", "GlusterFS", 3))]);
        Assert.Equal([6.0, 4.0], table.Rows.Select(r => r.Values[0]!.Value));
        Assert.Equal([true, false], table.Rows.Select(r => r.Goal.IsReached(r.Values[0]!.Value)));
    }

    /// <summary>A round trip takes NO-REP 20 us, the datagrams of an ordered operation BFS 70.</summary>
    [Theory]
    [InlineData("latency-0/0-rw", 90, 25, "3.60 (3.00)")]
    [InlineData("latency-0/0-ro", 50, 25, "2.00 (1.40)")]
    [InlineData("latency-result-8192-rw", 100, 25, "4.00 (3.80)")]
    [InlineData("latency-argument-8192-rw", 100, 25, "4.00 (4.20)")]
    [InlineData("latency-0/0-rw", 75, 25, "3.00 ✓")]
    [InlineData("sequential-read", 30, 100, "0.30")]
    public void What_was_not_reached_has_what_datagrams_and_digests_alone_allow(string benchmark, double bfs,
        double noRep, string cell)
    {
        RunFigures run = Run("r", (benchmark, "BFS", bfs), (benchmark, "NO-REP", noRep), ("model-echo", "BFS", 30),
            ("model-echo", "NO-REP", 20),
            ("model-echo-ordered", "BFS", 70), ("model-echo-ordered", "NO-REP", 20), ("model-digest-fixed", "BFS", 2),
                ("model-digest-per-kilobyte", "BFS", 1));
        Assert.Contains($"| {cell} |", new GoalTable([run]).ToMarkdown(), StringComparison.Ordinal);
    }

    [Fact]
    public void A_table_has_a_column_for_each_run_and_leaves_out_what_none_measured()
    {
        var table = new GoalTable([Run("first", ("checkpoint-page-random", "BFS", 2.5)),
            Run("second", ("growth-ratio-files", "BFS", 1.3))]);
        Assert.Equal("""
            | what | thesis | asked | first | second |
            | --- | ---: | ---: | ---: | ---: |
            | a modified page in a checkpoint, at random, us | 101 | ≤ 8 | 2.50 ✓ |  |
            | growth at snfsd alone, by files |  | ≤ 1.2 |  | 1.30 |

            """, table.ToMarkdown());
    }

    [Fact]
    public void Of_several_runs_all_figures_of_a_kind_are_of_the_one_that_has_most()
    {
        RunFigures small = Run("small", ("latency-1", "BFS", 1), ("dbench", "BFS", 1), ("dbench", "BFS-PK", 1));
        RunFigures large = Run("large", ("latency-1", "BFS", 2), ("latency-2", "BFS", 2), ("dbench", "BFS", 2),
            ("andrew-total", "BFS", 2));
        (string, string, double)[] expected = [("dbench", "BFS", 1), ("dbench", "BFS-PK", 1), ("latency-1", "BFS", 2),
            ("latency-2", "BFS", 2), ("andrew-total", "BFS", 2)];
        Assert.Equal(expected, RunFigures.Together([small, large]).Select(f => (f.Benchmark, f.System, f.Value)));
    }

    [Fact]
    public void Of_runs_with_as_many_figures_it_is_the_first() =>
        Assert.Equal(1,
            Assert.Single(
            RunFigures.Together([Run("a", ("growth-state-10", "BFS", 1)),
            Run("b", ("growth-state-10", "BFS", 2))])).Value);

    [Fact]
    public void The_plot_has_what_is_better_than_asked_to_the_right()
    {
        XNamespace svg = "http://www.w3.org/2000/svg";
        Plot plot = GoalPlot.For(
            new GoalTable([Run("a", ("checkpoint-page-random", "BFS", 4)),
            Run("b", ("checkpoint-page-random", "BFS", 16)), Run("c", ("checkpoint-page-random", "BFS", 100_000))]))!;
        (double X, string Color)[] dots = [.. XDocument.Parse(plot.ToSvg()).Descendants(svg + "circle")
            .Select(c =>
                (double.Parse(c.Attribute("cx")!.Value, CultureInfo.InvariantCulture), c.Attribute("fill")!.Value))];
        Assert.Equal(3, dots.Length);
        Assert.True(dots[0].X > dots[1].X && dots[1].X > dots[2].X);
        Assert.NotEqual(dots[0].Color, dots[1].Color);
        Assert.Equal(dots[1].Color, dots[2].Color);
        Assert.Contains("0 of 1 are reached", plot.Caption, StringComparison.Ordinal);
        Assert.Contains("4.00 – 100,000 (≤ 8)", plot.ToSvg(), StringComparison.Ordinal);
    }

    private static readonly string s_docs = Path.Combine(Repository.Root, "docs");

    private static RunFigures[] DocumentedRuns =>
        [.. Directory.GetFiles(Path.Combine(s_docs, "figures"), "*.json").Order(StringComparer.Ordinal)
            .Select(f => new RunFigures(Path.GetFileNameWithoutExtension(f), Results.Read(f)))];

    [Fact]
    public void The_plots_in_the_documentation_are_drawn_from_its_figures()
    {
        Dictionary<string, string> drawn = PlotCatalog.For(DocumentedRuns)
            .ToDictionary(p => p.FileName, p => p.ToSvg());
        string[] files = Directory.GetFiles(Path.Combine(s_docs, "plots"));
        Assert.NotEmpty(files);
        Assert.All(files, f => Assert.Equal(drawn[Path.GetFileName(f)], File.ReadAllText(f)));
    }
}
