using Spectre.Console;

namespace BfsBench;

/// <summary>A column of the comparison.</summary>
/// <param name="Name">In the JSON file.</param>
internal sealed record ProtocolFigure(string Name, string Title, string Unit)
{
    public static readonly ProtocolFigure Machines = new("protocols-machines", "machines", "machines");
    public static readonly ProtocolFigure Crashes = new("protocols-crashes", "crashes", "replicas");
    public static readonly ProtocolFigure Liars = new("protocols-liars", "liars", "replicas");
    public static readonly ProtocolFigure Delays = new("protocols-delays", "delays", "delays/operation");
    public static readonly ProtocolFigure Messages = new("protocols-messages", "messages", "messages/operation");
    public static readonly ProtocolFigure Latency = new("protocols-latency", "latency, us", "us");
    public static readonly ProtocolFigure Throughput = new("protocols-throughput", "ops/s", "operations/s");

    public static readonly ProtocolFigure[] Counted = [Machines, Crashes, Liars, Delays, Messages];
    public static readonly ProtocolFigure[] Timed = [Latency, Throughput];

    public void Add(Results results, string protocol, double value) => results.Add(Name, protocol, Unit, value);

    public string Text(double value) => Timed.Contains(this) ? ResultTable.Text(value) : $"{value:0}";
}

/// <summary>The comparison as a table and as plots, with a row for each protocol.</summary>
internal static class ProtocolReport
{
    public static void Print(IAnsiConsole console, IReadOnlyList<Figure> figures)
    {
        ProtocolFigure[] columns = [.. ProtocolFigure.Counted, .. ProtocolFigure.Timed];
        // Without borders it fits 80 columns.
        Table table = new Table().NoBorder().AddColumn(new TableColumn("protocol").NoWrap().PadLeft(0));
        Array.ForEach(columns, column => table.AddColumn(new TableColumn(column.Title).RightAligned().PadLeft(0)));
        foreach (IGrouping<string, Figure> row in figures.GroupBy(f => f.System))
        {
            table.AddRow([row.Key, .. columns.Select(column =>
                row.FirstOrDefault(f => f.Benchmark == column.Name) is { } figure ? column.Text(figure.Value) : "")]);
        }
        console.Write(table);
    }

    public static Plot?[] Plots(IReadOnlyList<Figure> figures) =>
    [
        Draw("What protocols need and tolerate", figures, ProtocolFigure.Counted, logarithmic: false)?.WithCaption(
            "Crashes survived, and the message delays and messages of one operation, are counted in the simulator. "
            + "Liars are the Byzantine replicas that a protocol is designed for."),
        Draw("Speed of protocols (logarithmic)", figures, ProtocolFigure.Timed, logarithmic: true)?.WithCaption(
            "Null operations on loopback: the latency of one client, and the throughput of many."),
    ];

    /// <summary>A panel for each column, in which the product's modes stand out; null without figures.</summary>
    private static Plot? Draw(string title, IReadOnlyList<Figure> figures, ProtocolFigure[] columns, bool logarithmic)
    {
        BarGroup[] panels = [.. columns.Select(column => new BarGroup(column.Title,
            [.. figures.Where(f => f.Benchmark == column.Name).Select(f => (f.System, f.Value))]))
            .Where(panel => panel.Bars.Count > 0)];
        return panels.Length == 0 ? null : Charts.Panels(title, panels, logarithmic, label: columns[0].Text,
            standsOut: name => name is SystemNames.NoRep or SystemNames.CrashOnly or "BFT" or "BFT-PK");
    }
}
