using System.Text;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using BfsClient.Commands.Status;
using BfsClient.Dashboard;

namespace BfsTests.Monitoring;

/// <summary>The metrics, and the manual, alert rules and dashboard that depend on them.</summary>
public sealed partial class MetricsTests
{
    private const string Files = "packaging/monitoring/";

    private static readonly string s_metrics = ClusterMetrics.Write(Samples.After(10));

    /// <summary>The labels of each series, by its name.</summary>
    private static readonly Dictionary<string, string[]> s_series = Sample().Matches(s_metrics)
        .DistinctBy(m => m.Groups["name"].Value)
        .ToDictionary(m => m.Groups["name"].Value, m => m.Groups["label"].Captures.Select(c => c.Value).ToArray());

    [Fact]
    public void The_manual_lists_each_metric_with_its_type_and_labels()
    {
        IEnumerable<string> served = s_metrics.Split('\n').Select(line => line.Split(' '))
            .Where(words => words is ["#", "TYPE", _, _]).Select(words => $"{words[2]} {words[3]} "
                + string.Join(", ", s_series[words[2] + (words[3] == "histogram" ? "_sum" : "")]));
        IEnumerable<string> documented = Read("docs/reference/diagnostics.md").Split('\n')
            .Where(line => line.StartsWith("| `bfs_", StringComparison.Ordinal))
            .Select(line => string.Join(' ', line.Split('|', StringSplitOptions.TrimEntries)[1..4]))
            .Select(row => row.Replace("`", "", StringComparison.Ordinal));
        Assert.Equal(served.Order(), documented.Order());
    }

    [Theory]
    [InlineData("bfs_health 1")]
    [InlineData("bfs_replicas 4")]
    [InlineData("bfs_view 0")]
    [InlineData("bfs_clock_skew_seconds 0.75")]
    [InlineData("bfs_replica_clock_offset_seconds{replica='2'} 0.5")]
    [InlineData("bfs_replica_primary{replica='0'} 1")]
    [InlineData("bfs_replica_requests_total{replica='1'} 1000")]
    [InlineData("bfs_replica_disk_free_bytes{replica='1'} 1099511627776")]
    [InlineData("bfs_replica_transfer_remaining_seconds{replica='3'} 2.048")]
    [InlineData("bfs_replica_scrub_progress_ratio{replica='0'} 0.4")]
    [InlineData("bfs_replica_scrub_age_seconds{replica='0'} 259200")]
    [InlineData("bfs_replica_unsaved_seconds{replica='0'} 0")]
    [InlineData("bfs_link_round_trip_seconds{from='1',to='2'} 0.0002")]
    [InlineData("bfs_health_check{check='quorum'} 0")]
    [InlineData("bfs_health_check{check='misbehavior'} 1")]
    [InlineData("bfs_health_check_unknown{check='versions'} 1")]
    [InlineData("bfs_snapshot_age_seconds 43200")]
    [InlineData("bfs_quota_fullest_ratio 0.89")]
    [InlineData("bfs_drive_sealed 0")]
    [InlineData("bfs_client_places_taken 1")]
    [InlineData("bfs_mount_up{mountpoint='HOSTILE'} 0")]
    [InlineData("bfs_drive_used_bytes 268435456")]
    [InlineData("bfs_drive_inodes_used 100")]
    [InlineData("bfs_replica_confirmed_faulty{replica='1'} 0")]
    [InlineData("bfs_replica_confirmed_faulty{replica='2'} 1")]
    [InlineData("bfs_misbehavior_confirmed{replica='2',kind='wrong_answer'} 14")]
    [InlineData("bfs_misbehavior_claimed{replica='1',kind='bad_result'} 3")]
    [InlineData("bfs_session_locks{client='1024',name='HOSTILE'} 2")]
    [InlineData("bfs_replica_sync_duration_seconds_bucket{replica='3',le='0.000512'} 0")]
    [InlineData("bfs_replica_sync_duration_seconds_bucket{replica='3',le='0.001024'} 1000")]
    [InlineData("bfs_replica_sync_duration_seconds_bucket{replica='3',le='+Inf'} 1000")]
    [InlineData("bfs_replica_sync_duration_seconds_sum{replica='3'} 1")]
    [InlineData("bfs_replica_sync_duration_seconds_count{replica='3'} 1000")]
    [InlineData("bfs_mount_operation_duration_seconds_bucket{MOUNT,operation='write',le='0.000032'} 0")]
    [InlineData("bfs_mount_operation_duration_seconds_bucket{MOUNT,operation='write',le='0.000064'} 100")]
    [InlineData("bfs_mount_longest_wait_seconds{MOUNT} 2")]
    public void A_sample_has_its_value(string line) => Assert.Contains(new StringBuilder(line)
        .Replace("MOUNT", "client='1024',mountpoint='HOSTILE'").Replace('\'', '"')
        .Replace("HOSTILE", @"<img src=x onerror=alert(1)>\""'\\\\012").ToString(), s_metrics.Split('\n'));

    [Fact]
    public void Unknown_values_are_left_out()
    {
        string[] lines = ClusterMetrics.Write(Samples.After(10).Without(0).Without(1).Without(2) with
        {
            Sessions = null,
        }).Split('\n');
        Assert.Contains("bfs_health 2", lines);
        Assert.Contains("bfs_replica_reachable{replica=\"1\"} 0", lines);
        Assert.DoesNotContain(lines, line => Unknown().IsMatch(line));
    }

    [Theory]
    [InlineData(long.MinValue)]
    [InlineData(long.MaxValue)]
    public void A_liar_changes_only_its_own_series(long number)
    {
        string[] lines = ClusterMetrics.Write(Samples.After(10).WithLiar(1, number)).TrimEnd().Split('\n');
        Assert.All(lines.Except(s_metrics.Split('\n')), line => Assert.Matches(
            "^bfs_health_check.* 1$|^bfs_(faults|chunks_(degraded|faults))|(replica|from)=\"1\"", line));
        Assert.All(lines.Where(line => line[0] != '#'), line => Assert.Matches(Sample(), line));
        Assert.DoesNotContain(lines, line => NegativeCount().IsMatch(line));
    }

    [Fact]
    public void Rules_and_dashboard_use_only_metrics_labels_and_checks_that_exist()
    {
        string rules = Read(Files + "alerts.yml");
        string[] labels = ["job", "instance", .. s_series.Values.SelectMany(names => names)];
        foreach (string text in Queries().Append(rules))
        {
            Assert.NotEmpty(Metric().Matches(text));
            Assert.All(Metric().Matches(text), metric => Assert.Contains(metric.Value, s_series.Keys));
            Assert.All(Label().Matches(text).SelectMany(m => m.Groups["label"].Captures),
                label => Assert.Contains(label.Value, labels));
        }
        Assert.Equal(CheckNames.All.Order(),
            Check().Matches(rules).SelectMany(m => m.Groups[1].Value.Split('|')).Distinct().Order());
    }

    [Fact]
    public void Each_alert_has_a_summary_a_remedy_and_a_unit_test()
    {
        string tests = Read(Files + "alerts.test.yml");
        string[] alerts = Read(Files + "alerts.yml").Split("- alert: ")[1..];
        Assert.NotEmpty(alerts);
        Assert.All(alerts, alert =>
        {
            Assert.Matches("(?s)severity: (warning|critical).* summary: .* remedy: ", alert);
            Assert.Contains($"- alertname: {alert.Split('\n')[0]}\n", tests, StringComparison.Ordinal);
        });
    }

    [Fact]
    public void Promtool_accepts_metrics_rules_and_queries()
    {
        string promtool = OptionalProgram.Require("promtool");
        using var scratch = new ClusterFixture();
        File.WriteAllText(scratch.PathOf("metrics"),
            ClusterMetrics.Write(Samples.After(10).WithLiar(1, long.MaxValue)));
        // As recording rules, whose syntax it checks. JSON is YAML.
        JsonNode[] queries = [.. Queries().Select((query, i) => new JsonObject
        {
            ["record"] = $"query{i}",
            ["expr"] = query.Replace("$__rate_interval", "1m", StringComparison.Ordinal),
        })];
        File.WriteAllText(scratch.PathOf("queries.yml"),
            $$"""{"groups": [{"name": "dashboard", "rules": {{new JsonArray(queries).ToJsonString()}}}]}""");
        scratch.Work(Path.Combine(Repository.Root, Files), $"""
            '{promtool}' check metrics < '{scratch.PathOf("metrics")}'
            '{promtool}' check rules alerts.yml '{scratch.PathOf("queries.yml")}'
            '{promtool}' test rules alerts.test.yml
            """);
    }

    private static IEnumerable<string> Queries() => JsonNode.Parse(Read(Files + "dashboard.json"))!["panels"]!.AsArray()
        .SelectMany(panel => panel!["targets"]?.AsArray() ?? []).Select(target => (string)target!["expr"]!);

    private static string Read(string file) => File.ReadAllText(Path.Combine(Repository.Root, file));

    [GeneratedRegex("""^(?<name>\w+)(\{((?<label>\w+)="([^"\\\n]|\\["\\])*",?)+\})? -?[\d.]+(E[+-]\d+)?$""",
        RegexOptions.Multiline)]
    private static partial Regex Sample();

    [GeneratedRegex(@"\bbfs_\w+")]
    private static partial Regex Metric();

    [GeneratedRegex(@"\b(by|on|ignoring) \(((?<label>\w+)(, )?)+\)|\{(?<label>\w+)=|\$labels\.(?<label>\w+)")]
    private static partial Regex Label();

    [GeneratedRegex("check=~?\"([^\"]+)\"")]
    private static partial Regex Check();

    [GeneratedRegex("^bfs_(drive|snapshot|quota|session|replica_(request|sync).*replica=\"1\")")]
    private static partial Regex Unknown();

    [GeneratedRegex(@"^\w+_(total|bucket|sum|count)\b.* -")]
    private static partial Regex NegativeCount();
}
