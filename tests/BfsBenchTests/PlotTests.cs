using System.Globalization;
using System.Xml.Linq;
using BfsBench;
using Spectre.Console;

namespace BfsTests.Benchmarks;

/// <summary>Plots are well-formed, and their marks match the values.</summary>
public sealed class PlotTests
{
    private static readonly XNamespace s_svg = "http://www.w3.org/2000/svg";

    [Theory]
    [InlineData(false, 1, 2, 4)]
    [InlineData(true, 1, 10, 1000)]
    public void A_bar_has_its_value_and_a_length_in_proportion(bool logarithmic, double one, double two, double four)
    {
        Plot plot = Charts.Bars("Title <&>", "x", "seconds",
            [new("a", [("BFS", two), ("NO-REP", one)]), new("b", [("BFS", four)])], logarithmic);
        XElement svg = XElement.Parse(plot.ToSvg());
        Assert.All(new[] { "Title <&>", "seconds", "BFS", "b", ResultTable.Text(two) },
            text => Assert.Contains(text, Texts(svg)));
        double[] lengths = [.. Bars(svg).Select(bar => Number(bar, "width"))];
        Assert.Equal([2, 4, 1], lengths.Select(length => Math.Round(length / lengths[^1], 2)));
    }

    [Fact]
    public void A_line_goes_through_its_points_from_left_to_right()
    {
        Plot plot = Charts.Lines("t", "clients", "us", [new("BFS", [(10, 5), (1, 1), (100, 3)])], logarithmicX: true);
        double[][] points = [.. XElement.Parse(plot.ToSvg()).Descendants(s_svg + "polyline")
            .Select(line => line.Attribute("points")!.Value.Split(' ')).Single(line => line.Length == 3)
            .Select(point => point.Split(',').Select(n => double.Parse(n, CultureInfo.InvariantCulture)).ToArray())];
        Assert.True(points[0][0] < points[1][0]);
        // The axis is logarithmic, and downwards is less.
        Assert.Equal(points[1][0] - points[0][0], points[2][0] - points[1][0], 0.5);
        Assert.True(points[0][1] > points[2][1] && points[2][1] > points[1][1]);
    }

    [Fact]
    public void The_table_and_the_plots_of_protocols_have_a_row_for_each()
    {
        string[] protocols = ["NO-REP", "register-majority", "BFT"];
        var results = new Results();
        foreach (ProtocolFigure column in ProtocolFigure.Counted.Concat(ProtocolFigure.Timed))
        {
            Array.ForEach(protocols, protocol => column.Add(results, protocol, protocol.Length));
        }
        using var text = new StringWriter();
        IAnsiConsole console =
            AnsiConsole.Create(new AnsiConsoleSettings { Ansi = AnsiSupport.No, Out = new AnsiConsoleOutput(text) });
        console.Profile.Width = 80;

        ProtocolReport.Print(console, results.Figures());

        Assert.Equal(["protocol", .. protocols], text.ToString().Trim().Split('\n').Select(line => line.Split(' ')[0]));
        Assert.Equal([5 * protocols.Length, 2 * protocols.Length],
            PlotCatalog.For(results.Figures()).Select(plot => Bars(XElement.Parse(plot.ToSvg())).Count()));
    }

    /// <summary>Of every kind of figure that there is a plot for.</summary>
    [Fact]
    public void A_report_is_well_formed_and_has_a_caption_for_each_plot()
    {
        var results = new Results();
        foreach (string system in new[] { "BFS", "NO-REP", "GlusterFS" })
        {
            double value = system.Length;
            foreach (string benchmark in new[]
            {
                "latency-argument-8-rw", "latency-argument-4096-rw", "latency-result-8-ro", "latency-result-4096-ro",
                    "throughput-0/0-rw-1",
                "throughput-0/0-rw-20", "latency-0/0-rw-n4", "latency-0/0-rw-n7", "latency-0/0-rw",
                    "cpu-busiest-server-0/4-rw-50", "throughput-0/0-rw-20-with-batching",
                    "throughput-0/0-rw-20-without-batching",
                "andrew-1-mkdir", "andrew-2-copy", "andrew-3-stat", "andrew-4-read", "andrew-5-compile", "andrew-total",
                    "postmark-transactions",
                "postmark-create", "postmark-delete", "postmark-read", "postmark-append", "sequential-write",
                    "sequential-read", "dbench",
                "checkpoint-copy-random-8", "checkpoint-digest-random-8", "checkpoint-page-random", "growth-state-10",
                    "growth-state-100",
                "growth-state-all-in-use-10", "growth-state-all-in-use-100", "view-change-idle",
                    "view-change-mean-idle", "view-change-p90-idle", "transfer-idle",
            })
            {
                results.Add(benchmark, system, "s", value++);
            }
        }
        results.Note("a note with <brackets>");
        IReadOnlyList<Plot> plots = PlotCatalog.For(results.Figures());
        Assert.Equal(14, plots.Count);
        Assert.Distinct(plots.Select(p => p.FileName));
        Assert.All(plots, p => Assert.Matches("^[a-z0-9-]+\\.svg$", p.FileName));
        XDocument page = XDocument.Parse(HtmlReport.Render(results.Figures(), results.Notes, "title & more", "machine")
            .Replace("<!DOCTYPE html>", "", StringComparison.Ordinal));
        XElement[] images = [.. page.Descendants("img").Select(image =>
            XElement.Load(new MemoryStream(Convert.FromBase64String(image.Attribute("src")!.Value.Split(',')[1]))))];
        Assert.Equal(14, images.Length);
        Assert.All(images, svg => Assert.Contains(Texts(svg), text => text.EndsWith('.')));
        Assert.All(images, svg => Assert.DoesNotContain("NaN", svg.ToString(), StringComparison.Ordinal));
    }

    [Fact]
    public void A_long_caption_is_written_in_several_lines()
    {
        string[] words = [.. Enumerable.Range(1, 60).Select(i => $"word{i}")];
        Plot plot = Charts.Bars("t", "x", "y", [new("a", [("BFS", 2)])]).WithCaption(string.Join(' ', words));
        string[] lines = [.. Texts(XElement.Parse(plot.ToSvg())).Where(text => text.Contains("word"))];
        Assert.InRange(lines.Length, 2, 5);
        Assert.Equal(words, lines.SelectMany(line => line.Split(' ')));
    }

    [Fact]
    public void Without_figures_there_are_no_plots() => Assert.Empty(PlotCatalog.For([]));

    private static IEnumerable<string> Texts(XElement svg) => svg.Descendants(s_svg + "text").Select(t => t.Value);

    /// <summary>The frame has another stroke, and the legend's boxes no hint for rendering.</summary>
    private static IEnumerable<XElement> Bars(XElement svg) => svg.Descendants(s_svg + "rect").Where(rect =>
        rect.Attribute("shape-rendering") is not null
        && rect.Attribute("style")!.Value.EndsWith("stroke-width:0", StringComparison.Ordinal));

    private static double Number(XElement element, string name) => (double)element.Attribute(name)!;
}
