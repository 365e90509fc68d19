using Spectre.Console;

namespace BfsBench;

/// <summary>The scale benchmark's tables, and a plot of the costs that should not grow.</summary>
internal static class ScaleReport
{
    private const string NamesPrefix = ScaleColumn.Prefix + LargeDirectory.Prefix;
    private const string SizingPrefix = ScaleColumn.Prefix + Sizing.Prefix;

    public static void Print(IAnsiConsole console, IReadOnlyList<Figure> figures)
    {
        Figure[] drives = Drives(figures), names = With(figures, NamesPrefix);
        PrintTable("Drives", [.. drives, .. Ratios(drives)]);
        PrintTable("Directories, per name", [.. names, .. Ratios(names)]);
        PrintTable("Larger drives: calculated, not measured", With(figures, SizingPrefix));

        void PrintTable(string title, Figure[] table)
        {
            if (table.Length > 0)
            {
                console.WriteLine(title);
                ResultTable.Print(console, table);
            }
        }
    }

    public static Plot? Plot(IReadOnlyList<Figure> figures)
    {
        BarGroup[] groups = [.. Ratios(Drives(figures)).Where(IsIndependentOfSize)
            .Concat(Ratios(With(figures, NamesPrefix)))
            .Select(ratio => new BarGroup(ratio.Benchmark[ScaleColumn.Prefix.Length..], [("", ratio.Value)]))];
        if (groups.MaxBy(group => group.Bars[0].Value) is not { } worst)
        {
            return null;
        }
        return Charts.Bars("Costs at two sizes", "cost", "the large size over the small one", groups)
            .WithCaption($"Of memory, downtime and the time per name, {worst.Name} grows most: "
                + $"{worst.Bars[0].Value:0.00} times.");
    }

    private static bool IsIndependentOfSize(Figure figure) =>
        figure.Benchmark.Split('-')[^1] is "memory" or "downtime";

    private static Figure[] With(IReadOnlyList<Figure> figures, string prefix) =>
        [.. figures.Where(f => f.Benchmark.StartsWith(prefix, StringComparison.Ordinal))];

    private static Figure[] Drives(IReadOnlyList<Figure> figures) =>
        [.. With(figures, ScaleColumn.Prefix).Except(With(figures, NamesPrefix)).Except(With(figures, SizingPrefix))];

    /// <summary>The large size's figures over the small one's, which was measured first.</summary>
    private static IEnumerable<Figure> Ratios(Figure[] figures)
    {
        foreach (IGrouping<string, Figure> row in figures
            .Where(f => !f.System.StartsWith(ScaleSizes.SparsePrefix, StringComparison.Ordinal))
            .GroupBy(f => f.Benchmark))
        {
            if (row.ToArray() is [{ Value: > 0 } small, var large])
            {
                string column = $"{large.System} / {small.System}";
                yield return large with { System = column, Value = large.Value / small.Value };
            }
        }
    }
}
