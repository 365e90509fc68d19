using System.Globalization;
using System.Text.RegularExpressions;
using BfsBench;

namespace BfsTests.Benchmarks;

/// <summary>
/// The tables of performance.md and scale.md show what the commands above them have written to docs/figures.
/// </summary>
public sealed partial class FigureTests
{
    private static readonly string s_page =
        File.ReadAllText(Path.Combine(Project.Root, "docs/reference/performance.md"))
        + File.ReadAllText(Path.Combine(Project.Root, "docs/reference/scale.md"));

    [Fact]
    public void Each_table_shows_the_figures_of_the_command_before_it()
    {
        IReadOnlyList<Figure> figures = [];
        string[]? header = null;
        int checkedCells = 0;
        foreach (string line in s_page.Split('\n'))
        {
            if (FigureFile().Match(line) is { Success: true } file)
            {
                figures = Results.Read(Path.Combine(Project.Root, file.Groups[1].Value));
            }
            string[] cells = line.Split('|', StringSplitOptions.TrimEntries);
            if (!line.StartsWith('|') || header is null)
            {
                header = line.StartsWith('|') ? cells : null;
                continue;
            }
            foreach ((string column, string cell) in header.Zip(cells))
            {
                if (cell is [>= '0' and <= '9', ..] && Measured(figures, column) is { Length: > 0 } values)
                {
                    Assert.True(values.Contains(cell), $"{cell} is not a figure of {column}: {line}");
                    checkedCells++;
                }
            }
        }
        Assert.True(checkedCells > 20, $"only {checkedCells} figures were found on the page");
    }

    [Fact]
    public void The_table_of_the_README_has_every_ratio_of_the_overview()
    {
        string readme = File.ReadAllText(Path.Combine(Project.Root, "README.md"));
        BarGroup[] rows = OverviewReport.Ratios(Results.Read(Path.Combine(Project.Root, "docs/figures/overview.json")));
        Assert.NotEmpty(rows);
        foreach (BarGroup row in rows)
        {
            Dictionary<string, string> cells = row.Bars.ToDictionary(b => b.Name, b => ResultTable.Text(b.Value));
            string ratios = string.Join(" | ", OverviewReport.Others.Select(s => cells.GetValueOrDefault(s, "-")));
            Assert.Contains($"| {row.Name} | {ratios} |", readme, StringComparison.Ordinal);
        }
    }

    [Fact]
    public void Each_file_of_figures_has_its_command_on_the_page() => Assert.Equal(
        Directory.GetFiles(Path.Combine(Project.Root, "docs", "figures"), "*.json", SearchOption.AllDirectories)
            .Select(f => Path.GetRelativePath(Project.Root, f)).Order(StringComparer.Ordinal),
        FigureFile().Matches(s_page).Select(m => m.Groups[1].Value).Distinct().Order(StringComparer.Ordinal));

    [Fact]
    public void The_plots_in_the_documentation_are_drawn_from_its_figures()
    {
        string docs = Path.Combine(Project.Root, "docs");
        Dictionary<string, Plot> drawn = PlotCatalog.For(RunFigures.Together(
            [.. Directory.GetFiles(Path.Combine(docs, "figures"), "*.json").Order(StringComparer.Ordinal)
                .Select(f => new RunFigures(f, Results.Read(f)))])).ToDictionary(plot => plot.FileName);
        string[] files = Directory.GetFiles(Path.Combine(docs, "plots"));
        Assert.NotEmpty(files);
        Assert.All(files, f => Assert.Equal(drawn[Path.GetFileName(f)].ToSvg(), File.ReadAllText(f)));
    }

    /// <param name="column">A system's name, optionally followed by a colon and a label, or "A / B".</param>
    private static string[] Measured(IReadOnlyList<Figure> figures, string column) =>
        column.Split(" / ") is [var over, var under]
        ? [.. figures.Where(f => f.System == over).Join(figures.Where(f => f.System == under), f => f.Benchmark,
            f => f.Benchmark, (a, b) => (a.Value / b.Value).ToString("0.00", CultureInfo.InvariantCulture))]
        : [.. figures.Where(f => f.System == column.Split(':')[0]).SelectMany(Texts)];

    /// <summary>A cell has the median, alone or with its range.</summary>
    private static string[] Texts(Figure figure)
    {
        string median = ResultTable.Text(figure.Value);
        return [median, $"{median} ({ResultTable.Text(figure.Min)}–{ResultTable.Text(figure.Max)})"];
    }

    [GeneratedRegex(@"--json (docs/figures/\S+\.json)")]
    private static partial Regex FigureFile();
}
