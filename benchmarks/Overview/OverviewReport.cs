using Spectre.Console;

namespace BfsBench;

/// <summary>The README's table and plot: the speed of BFS over that of each other system.</summary>
internal static class OverviewReport
{
    private static readonly Row[] s_rows =
    [
        new("andrew", "Andrew: mostly compiling", "andrew-total"),
        new("postmark", "PostMark", "postmark-transactions"),
        new("tree-copy", "copying a source tree", "tree-copy"),
        new("tree-read", "reading it", "tree-read"),
        new("dbench", "dbench", "dbench"),
        new("synced-file", "creating a file with fsync", SyncedFiles.LatencyFigure),
        new("synced-write", "random 4 KB writes with fdatasync", "fio-random-synced"),
        new("write", "writing a large file", "sequential-write"),
        new("write-coded", "writing it, coded", "sequential-write", SystemNames.BfsCoded),
        new("read", "reading it from cold servers", "sequential-cold-read"),
        new("read-coded", "reading it, coded", "sequential-cold-read", SystemNames.BfsCoded),
    ];

    public static string[] Others => [SystemNames.NoRep, SystemNames.GlusterFs, SystemNames.CephFs];

    /// <summary>As figures of a kind of their own, so that a plot of several runs takes them all from one.</summary>
    public static void AddRatios(Results results)
    {
        IReadOnlyList<Figure> figures = results.Figures();
        foreach (Row row in s_rows)
        {
            if (Find(figures, row.Measured, row.System) is not { } own)
            {
                continue;
            }
            foreach (Figure other in Others.Select(system => Find(figures, row.Measured, system)).OfType<Figure>())
            {
                bool isTime = own.Unit is "s" or "us";
                results.Add(row.Ratio, other.System, "times",
                    isTime ? other.Value / own.Value : own.Value / other.Value);
            }
        }
    }

    /// <summary>The title and the ratios of each row that was measured.</summary>
    public static BarGroup[] Ratios(IReadOnlyList<Figure> figures) =>
    [
        .. s_rows.Select(row => new BarGroup(row.Title,
                [.. figures.Where(f => f.Benchmark == row.Ratio).Select(f => (f.System, f.Value))]))
            .Where(group => group.Bars.Count > 0),
    ];

    public static void Print(IAnsiConsole console, IReadOnlyList<Figure> figures)
    {
        ResultTable.Print(console, [.. figures.Where(figure => !s_rows.Any(row => row.Ratio == figure.Benchmark))]);
        Table table = new Table().RoundedBorder().AddColumn("the speed of BFS over that of")
            .AddColumns([.. Others.Select(system => new TableColumn(system).RightAligned())]);
        foreach (Row row in s_rows)
        {
            table.AddRow([row.Title, .. Others.Select(system =>
                Find(figures, row.Ratio, system) is { } ratio ? ResultTable.Text(ratio.Value) : "")]);
        }
        console.Write(table);
    }

    public static Plot? Plot(IReadOnlyList<Figure> figures) => Ratios(figures) is { Length: > 0 } groups
        ? Charts.Ratios("The speed of BFS over that of other systems", groups)
            .WithCaption("Where a bar points to the right, BFS is faster than that system.")
        : null;

    private static Figure? Find(IReadOnlyList<Figure> figures, string benchmark, string system) =>
        figures.FirstOrDefault(figure => figure.Benchmark == benchmark && figure.System == system);

    /// <param name="Measured">The figure that is compared.</param>
    /// <param name="System">Whose figure stands for BFS.</param>
    private sealed record Row(string Name, string Title, string Measured, string System = SystemNames.Bfs)
    {
        public string Ratio => $"overview-{Name}";
    }
}
