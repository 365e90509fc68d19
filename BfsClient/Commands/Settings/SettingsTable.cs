using System.Globalization;
using System.Text.Json;
using System.Text.Json.Nodes;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Membership;
using BfsCore.Model.Configuration;
using BfsCore.Net.Calls;
using Spectre.Console;

namespace BfsClient.Commands.Settings;

/// <summary>A cluster's settings, how each changes, and the replicas that say they use another value.</summary>
/// <param name="reports">By replica; null if it did not answer.</param>
/// <param name="only">The name of the one setting to show; null for all.</param>
internal sealed class SettingsTable(ClusterConfig config, IReadOnlyList<SettingsReport?> reports, string? only)
{
    private static readonly string[] s_members = ["replicas", "clients", "administrator", "administrators"];

    /// <param name="Value">In force.</param>
    /// <param name="Reported">What a replica should report: for a fixed field, the founding value.</param>
    /// <param name="Command">The command that overrides a fixed field, if there is one.</param>
    private sealed record Row(string Name, string Value, string Reported, FieldKind Kind, bool IsAgreed,
        string? Command = null)
    {
        public string Changes => Kind switch
        {
            FieldKind.Tunable => "online",
            FieldKind.Offline => "offline",
            _ => Command is null ? "never" : "by command",
        };
    }

    /// <summary>The tunable ones first. The members have commands of their own.</summary>
    private IEnumerable<Row> Rows => Fields
        .Where(row => only is null ? !s_members.Contains(row.Name) : row.Name == only)
        .OrderByDescending(row => row.Kind);

    private IEnumerable<Row> Fields => ClusterFields.Summary(config).Select(entry => RowOf(entry.Key, entry.Value));

    public void Show()
    {
        Table table = new Table().Border(TableBorder.Rounded).AddColumns("setting", "value", "from", "changes");
        foreach (Row row in Rows)
        {
            table.AddRow(row.Name, UserText.Markup(row.Value), row.IsAgreed ? "agreed" : "file",
                (TunableSettings.Find(row.Name)?.Range ?? row.Command) is { } how
                    ? $"{row.Changes}: {how}" : row.Changes);
        }
        Output.Rich.Write(table);
        Output.Say("online: bfs cluster set NAME VALUE; offline: edit every cluster.json while all is stopped");
        foreach ((int replica, Row row, string value) in Differences())
        {
            Output.Say($"replica {replica} says that it runs with {row.Name} {value}, not {row.Reported}: "
                + (row is { IsAgreed: true, Kind: FieldKind.Tunable } ? "it is behind, see bfs status"
                    : "its cluster.json differs from this one"));
        }
        if (reports.All(report => report is null))
        {
            Output.Say("no replica reports its settings, so these are the values that this machine last knew");
        }
    }

    public string ToJson() => new JsonObject
    {
        ["settings"] = new JsonArray([.. Rows.Select(row => new JsonObject
        {
            ["name"] = row.Name,
            ["value"] = row.Value switch
            {
                var text when long.TryParse(text, out long number) => number,
                var text when bool.TryParse(text, out bool flag) => flag,
                var text => text == ClusterFields.Absent ? null : (JsonNode)text,
            },
            ["agreed"] = row.IsAgreed,
            ["changes"] = row.Changes,
        })]),
        ["replicasAnswering"] = reports.Count(report => report is not null),
        ["differences"] = new JsonArray([.. Differences().Select(found =>
            new JsonObject { ["replica"] = found.Replica, ["name"] = found.Row.Name, ["value"] = found.Value })]),
    }.ToJsonString(new JsonSerializerOptions { WriteIndented = true });

    private Row RowOf(string name, string inFile)
    {
        Row Overridden(long value, ChangeKind kind, string command) =>
            new(name, value.ToString(CultureInfo.InvariantCulture), inFile, FieldKind.Fixed,
                config.Changes.Any(change => change.Kind == kind), command);
        string value = TunableSettings.Find(name)?.TextIn(config) ?? inFile;
        return name switch
        {
            "signatures" =>
                Overridden(config.Administrators.Threshold, ChangeKind.Administrators, "bfs administrator set"),
            "serviceStateBytes" => Overridden(config.SizeBytes, ChangeKind.Size, "bfs cluster resize"),
            _ => new Row(name, value, value, ClusterFields.KindOf(name),
                config.Changes.Any(change => change.Settings.Any(s => s.Name == name))),
        };
    }

    private IEnumerable<(int Replica, Row Row, string Value)> Differences() =>
        from row in Fields
        where only is null || row.Name == only
        from report in reports.Index()
        let value = (row.Kind == FieldKind.Fixed ? report.Item?.Fixed : report.Item?.Tunable)
            ?.GetValueOrDefault(row.Name)
        where value is not null && value != row.Reported
        select (report.Index, row, value);
}
