using System.Globalization;
using System.Net;
using System.Text;
using BfsClient.Admin.Status;
using BfsClient.Admin.Terminal;
using BfsCore;
using BfsCore.Hosting.Recovery;
using Spectre.Console;

namespace BfsClient.Admin.Monitoring;

/// <summary>
/// A status as a page without scripts or external resources. All text from replicas and files is escaped, since it may
/// be hostile.
/// </summary>
internal static class StatusPage
{
    /// <summary>The page's Content-Security-Policy.</summary>
    public const string ContentPolicy = "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'";

    private const int ShownRecoveries = 10;

    /// <summary>On narrow screens each row becomes a block, with the column's name before each value.</summary>
    private const string Style = """
        :root { color-scheme: light dark; font: 16px/1.5 system-ui, sans-serif }
        body { margin: 0 auto; max-width: 70rem; padding: 1rem; overflow-wrap: anywhere }
        h1 { font-size: 1.2rem; padding: .7rem 1rem; border-left: .5rem solid }
        .h0 h1 { border-color: #2a2 } .h1 h1 { border-color: #d80 } .h2 h1 { border-color: #d22 }
        table { border-collapse: collapse; width: 100% }
        th, td { text-align: left; padding: .3rem .7rem .3rem 0; border-bottom: 1px solid #8886; vertical-align: top }
        @media (max-width: 45rem) {
          thead { display: none }
          tr { display: block; padding: .5rem 0; border-bottom: 1px solid #888 }
          td { display: block; border: 0; padding: 0 } td:empty { display: none }
          td::before { content: attr(data-name) ": "; opacity: .7 }
        }
        """;

    public static string Write(ClusterStatus status, IReadOnlyList<RecoveryRecord> recoveries)
    {
        var page = new StringBuilder($"""
            <!doctype html>
            <html lang="en">
            <head>
            <meta charset="utf-8">
            <meta name="viewport" content="width=device-width, initial-scale=1">
            <meta http-equiv="refresh" content="5">
            <title>BFS</title>
            <style>
            {Style}
            </style>
            </head>
            <body class="h{status.Health}">
            <h1>{Escape(StatusText.Summary(status).RemoveMarkup())}</h1>

            """);
        Table(page, ["replica", "address", "is", "view", "operations/s", "answers after", "uptime", "room on disk"],
            status.Config.Replicas.Select(replica => Row(status, replica)));
        foreach (string note in StatusText.Notes(status))
        {
            page.Append(CultureInfo.InvariantCulture, $"<p>{Escape(note.RemoveMarkup())}</p>\n");
        }
        if (recoveries.Count > 0)
        {
            page.Append("<h2>Last recoveries</h2>\n");
            Table(page, ["began (UTC)", "replica", "cause", "outcome", "took"],
                recoveries.TakeLast(ShownRecoveries).Reverse().Select(Row));
        }
        return page.Append("</body>\n</html>\n").ToString();
    }

    private static string[] Row(ClusterStatus status, ReplicaInfo replica)
    {
        string[] name = [Text($"{replica.Id.Value}"), $"{replica.Host}:{replica.Port}"];
        return status.Answers[replica.Id.Value] is not { } answer
            ? [.. name, status.Unreachable(replica.Id), "", "", "", "", ""]
            :
            [
                .. name, status.Activity(answer), Text($"{answer.View}"),
                Text($"{status.RequestsPerSecond(replica.Id):F0}"),
                Text($"{status.ResponseTimes[replica.Id.Value].TotalMilliseconds:F1} ms"),
                TimeText.Of(answer.UptimeMicros),
                answer.SpaceLeftBytes is { } bytes ? Text($"{bytes >> 20} MB") : "",
            ];
    }

    private static string[] Row(RecoveryRecord record) =>
    [
        Text($"{record.Time:yyyy-MM-dd HH:mm:ss}"), Text($"{record.Replica}"), record.Cause,
        record.Error is null ? record.Outcome : $"{record.Outcome}: {record.Error}",
        record.Phases.Count == 0 ? "" : Text($"{record.TotalMillis / 1000:F2} s"),
    ];

    private static void Table(StringBuilder page, string[] columns, IEnumerable<string[]> rows)
    {
        page.Append("<table>\n<thead><tr>").AppendJoin("", columns.Select(name => $"<th>{name}</th>"))
            .Append("</tr></thead>\n");
        foreach (string[] row in rows)
        {
            page.Append("<tr>").AppendJoin("", row.Select((text, i) =>
                $"<td data-name=\"{columns[i]}\">{Escape(text)}</td>")).Append("</tr>\n");
        }
        page.Append("</table>\n");
    }

    private static string Escape(string text) => WebUtility.HtmlEncode(text);

    private static string Text(FormattableString text) => FormattableString.Invariant(text);
}
