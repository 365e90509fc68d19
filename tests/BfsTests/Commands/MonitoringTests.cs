using System.Text;
using BfsClient.Admin.Monitoring;
using BfsClient.Admin.Status;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Hosting.Net;
using BfsCore.Hosting.Recovery;

namespace BfsTests.Commands;

/// <summary>The page and the metrics that "bfs metrics" serves.</summary>
public sealed class MonitoringTests
{
    private static readonly ClusterConfig s_config = new()
    {
        Replicas = [.. Enumerable.Range(0, 4).Select(i =>
            new ReplicaInfo(new ReplicaId(i), "a.example", 7000 + i, default))],
        Clients = [],
    };

    [Fact]
    public void What_files_say_is_text_on_the_page()
    {
        RecoveryRecord[] recoveries = [new() { Cause = "<script>alert(1)</script>", Error = "\"'><img src=x>" }];
        string page = StatusPage.Write(Status(new MonitorAnswer()), recoveries);
        Assert.Contains("&lt;script&gt;alert(1)&lt;/script&gt;", page, StringComparison.Ordinal);
        Assert.DoesNotContain("<script", page, StringComparison.Ordinal);
        Assert.DoesNotContain("<img", page, StringComparison.Ordinal);
    }

    [Fact]
    public void Metrics_leave_out_what_is_not_known()
    {
        string text = MetricsOf(Status(new MonitorAnswer { RequestsExecuted = 7 }));
        Assert.Contains("\nbfs_health 2\n", text, StringComparison.Ordinal);
        Assert.Contains("\nbfs_replica_requests_total{replica=\"0\"} 7\n", text, StringComparison.Ordinal);
        Assert.Contains("\nbfs_replica_reachable{replica=\"1\"} 0\n", text, StringComparison.Ordinal);
        Assert.DoesNotContain("bfs_replica_requests_total{replica=\"1\"}", text, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(long.MinValue)]
    [InlineData(long.MaxValue)]
    public void A_replica_that_lies_does_not_disturb(long number)
    {
        ClusterStatus status = Status(new MonitorAnswer
        {
            RequestsExecuted = number,
            UptimeMicros = number,
            ViewChanges = number,
            PagesDamaged = number,
            SpaceLeftBytes = number,
            ViewChangeAgoMicros = number,
        }, new LinkReport(long.MaxValue, number, number));
        Assert.Contains("bfs_replica_uptime_seconds{replica=\"0\"}", MetricsOf(status), StringComparison.Ordinal);
        Assert.EndsWith("</html>\n", StatusPage.Write(status, []), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(4_280_000, "4.3 s")]
    [InlineData(119_000_000, "119.0 s")]
    [InlineData(485_000_000, "8 min")]
    [InlineData(108_000_000_000, "30 h")]
    [InlineData(432_000_000_000, "5 days")]
    public void Times_are_in_units_that_people_read_at_once(long micros, string text)
    {
        ClusterStatus status =
            Status(new MonitorAnswer { UptimeMicros = micros, ViewChanges = 1, ViewChangeAgoMicros = micros });
        string page = StatusPage.Write(status, []);
        Assert.Contains($"<td data-name=\"uptime\">{text}</td>", page, StringComparison.Ordinal);
        Assert.Contains($", {text} ago, because ", page, StringComparison.Ordinal);
    }

    private static string MetricsOf(ClusterStatus status)
    {
        using var text = new MemoryStream();
        ClusterMetrics.Write(status, [], text);
        return Encoding.UTF8.GetString(text.ToArray());
    }

    /// <summary>Replica 0 answers, the others do not.</summary>
    private static ClusterStatus Status(MonitorAnswer answer, LinkReport link = default)
    {
        MonitorAnswer?[] answers = [answer, null, null, null];
        return new ClusterStatus(s_config, answers, answers) { Links = [[link, link, link, link], null, null, null] };
    }
}
