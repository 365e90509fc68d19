using System.Globalization;
using Spectre.Console;

namespace BfsBench;

/// <summary>The figures as a table: one row for each, the systems side by side.</summary>
internal static class ResultTable
{
    public static void Print(IAnsiConsole console, IReadOnlyList<Figure> figures)
    {
        string[][] rows = [.. Rows(figures)];
        Table table = new Table().RoundedBorder().AddColumns(rows[0][..2])
            .AddColumns([.. rows[0][2..].Select(title => new TableColumn(Markup.Escape(title)).RightAligned())]);
        foreach (string[] row in rows[1..])
        {
            table.AddRow([.. row.Select(Markup.Escape)]);
        }
        console.Write(table);
    }

    public static string ToMarkdown(IReadOnlyList<Figure> figures)
    {
        List<string[]> rows = [.. Rows(figures)];
        rows.Insert(1, [.. rows[0].Select((_, column) => column < 2 ? "---" : "---:")]);
        return string.Concat(rows.Select(row => $"| {string.Join(" | ", row)} |\n"));
    }

    /// <summary>Formats a value with its significant digits.</summary>
    public static string Text(double value) => value.ToString(Math.Abs(value) switch
    {
        >= 1000 => "#,0",
        >= 10 => "0.0",
        >= 1 or 0 => "0.00",
        var size => "0." + new string('0', 1 - (int)Math.Floor(Math.Log10(size))),
    }, CultureInfo.InvariantCulture);

    /// <summary>The first row has the titles.</summary>
    private static IEnumerable<string[]> Rows(IReadOnlyList<Figure> figures)
    {
        string[] systems = [.. figures.Select(f => f.System).Distinct().OrderBy(SystemNames.Rank)];
        string[] ratio = systems.Contains(SystemNames.Bfs) && systems.Contains(SystemNames.NoRep)
            ? ["BFS / NO-REP"] : [];
        yield return ["benchmark", "unit", .. systems, .. ratio];
        foreach (IGrouping<string, Figure> row in figures.GroupBy(f => f.Benchmark))
        {
            Figure? Of(string system) => row.FirstOrDefault(f => f.System == system);
            string overNoRep = Of(SystemNames.Bfs)?.OverNoRep?.ToString("0.00", CultureInfo.InvariantCulture) ?? "";
            yield return [row.Key, row.First().Unit, .. systems.Select(s => Of(s) is { } f ? Text(f.Value) : ""),
                .. ratio.Select(_ => overNoRep)];
        }
    }
}
