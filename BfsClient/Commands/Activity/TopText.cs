using BfsClient.Commands.Terminal;
using BfsClient.Mount.Statistics;
using Spectre.Console;
using Spectre.Console.Rendering;
using static System.FormattableString;

namespace BfsClient.Commands.Activity;

/// <summary>The screen of "bfs top". Waiting calls come first, so that a short terminal shows them.</summary>
internal static class TopText
{
    private const int MaxWaitingShown = 5;

    public static IRenderable Of(TopSample sample)
    {
        string hits = sample.CacheHitPercent is { } percent ? Invariant($"{percent:F0}%") : "-";
        IEnumerable<string> lines =
        [
            Invariant($"[bold]{UserText.Markup(sample.MountPoint)}[/]  {sample.Time:HH:mm:ss}  ")
                + $"client {sample.Client}, process {sample.Pid}{(sample.HasDelegation ? ", has the delegation" : "")}",
            $"read {ByteSize.Text((long)sample.ReadBytesPerSecond)}/s, "
                + $"written {ByteSize.Text((long)sample.WrittenBytesPerSecond)}/s, "
                + $"dirty {ByteSize.Text(sample.DirtyBytes)}, cache hits {hits}, waiting calls {sample.WaitingCalls}",
            .. sample.Waiting.Take(MaxWaitingShown).Select(call => $"[yellow]{UserText.Markup(Line(call))}[/]"),
            .. sample.WaitingCalls > MaxWaitingShown ? [$"and {sample.WaitingCalls - MaxWaitingShown} more"]
                : Array.Empty<string>(),
            .. sample.Misbehavior.Select(line => $"[red]{UserText.Markup(line)}; see bfs status[/]"),
            .. sample.ReplicaWork.Select(UserText.Markup),
        ];
        return new Rows(lines.Select(line => new Markup(line)).Append<IRenderable>(Table(sample)));
    }

    /// <summary>Two or three digits, which is all that the histogram knows.</summary>
    internal static string Latency(long? micros) => micros switch
    {
        null => "-",
        < 1000 => Invariant($"{micros} us"),
        < 10_000 => Invariant($"{micros / 1e3:F1} ms"),
        < 1_000_000 => Invariant($"{micros / 1e3:F0} ms"),
        _ => TimeText.Of(micros.Value),
    };

    private static string Line(WaitingCall call) => call.Operation + (call.Pid == 0 ? "" : $" of process {call.Pid}")
        + $" has waited {TimeText.Of(call.WaitedMicros)}: {call.Reason}";

    private static Table Table(TopSample sample)
    {
        Table table = new Table().Border(TableBorder.Rounded).AddColumn("operation");
        foreach (string heading in (string[])["calls/s", "errors/s", "cached", "median", "99%", "max", "total"])
        {
            table.AddColumn(new TableColumn(heading).RightAligned());
        }
        foreach (OperationRates row in sample.Operations.OrderByDescending(o => o.CallsPerSecond).Prepend(sample.Total))
        {
            table.AddRow(UserText.Markup(row.Name), Rate(row.CallsPerSecond), Rate(row.ErrorsPerSecond),
                row.CachedPercent is { } cached ? Invariant($"{cached:F0}%") : "-", Latency(row.MedianMicros),
                Latency(row.P99Micros), Latency(row.MaxMicros), Invariant($"{row.TotalCalls}"));
        }
        return table;
    }

    private static string Rate(double perSecond) =>
        perSecond < 10 ? Invariant($"{perSecond:0.#}") : Invariant($"{perSecond:F0}");
}
