using System.Globalization;
using Spectre.Console;

namespace BfsBench;

/// <summary>Prints figures, and then their ratios.</summary>
internal static class RatioTable
{
    /// <param name="ratios">The columns of the second table, each the quotient of two systems' figures.</param>
    public static void Print(IAnsiConsole console, IReadOnlyList<Figure> figures,
        IReadOnlyList<(string Title, string Over, string Under)> ratios)
    {
        ResultTable.Print(console, figures);
        Table table = new Table().RoundedBorder().AddColumn("benchmark").AddColumn("unit")
            .AddColumns([.. ratios.Select(ratio => new TableColumn(ratio.Title).RightAligned())]);
        foreach (IGrouping<string, Figure> row in figures.GroupBy(figure => figure.Benchmark))
        {
            double? Of(string system) => row.FirstOrDefault(figure => figure.System == system)?.Value;
            table.AddRow([row.Key, row.First().Unit, .. ratios.Select(ratio =>
                (Of(ratio.Over) / Of(ratio.Under))?.ToString("0.00", CultureInfo.InvariantCulture) ?? "")]);
        }
        console.Write(table);
    }
}
