using System.Net;
using System.Text;
using BfsClient.Commands.Misbehavior;
using BfsClient.Commands.Status;
using BfsClient.Dashboard;
using BfsCore.Net.Calls;
using BfsTests.Health;

namespace BfsTests.Monitoring;

/// <summary>The status page in Chromium, with made-up samples.</summary>
public sealed class DashboardTests : IAsyncDisposable
{
    private readonly CancellationTokenSource _end = new();
    private readonly History _history = new();
    private readonly HttpServer _server;
    private readonly Task _running;
    private volatile MonitoringSample _sample = Healthy(10);

    public DashboardTests()
    {
        _server = new HttpServer(0, path => path switch
        {
            "/" => MonitoringServer.Page(_sample with { Trend = _history.Points() }),
            "/history.json" => new HttpReply(HttpStatusCode.OK, "application/json",
                Encoding.UTF8.GetBytes(HistoryPlots.Write(_history.Points(), DateTimeOffset.UtcNow))),
            _ => MonitoringServer.Static(path),
        });
        _running = _server.RunAsync(_end.Token);
    }

    public async ValueTask DisposeAsync()
    {
        await _end.CancelAsync();
        await _running;
        _server.Dispose();
        _end.Dispose();
    }

    /// <summary>One test, because a browser takes seconds to start.</summary>
    [Fact]
    public void The_first_screen_shows_a_healthy_cluster_a_rebuild_a_lost_quorum_and_a_liar()
    {
        using var browser = new Browser(OptionalProgram.Require("chromium"));
        _history.Add(Healthy(5), DateTimeOffset.UtcNow - History.Interval);
        _history.Add(Healthy(10), DateTimeOffset.UtcNow);

        Show(browser, "healthy", Healthy(10), "Healthy", ["primary", "backup", "backup", "backup"]);
        Assert.Empty(browser.Texts("#attention li"));
        Assert.Equal(6, browser.Texts(".link.working").Length);
        Assert.Equal(["100/s", "2.0 MB/s", "400 kB/s"], browser.Texts("#throughput strong"));
        Assert.Equal(["files: 192 MiB", "snapshots: 64 MiB", "available: 768 MiB"], browser.Texts("#capacity .key"));
        Assert.True(browser.Evaluate<bool>("overview.getBoundingClientRect().bottom <= innerHeight"));

        Show(browser, "rebuilding", Rebuilding(), "Needs attention",
            ["primary", "backup", "backup", "rebuilding, 25 %"]);
        Assert.Equal([CheckNames.Replicas, CheckNames.Tolerance], browser.Texts("#attention .warning b"));

        Show(browser, "no-quorum", Healthy(10).Without(2).Without(3), "Not working",
            ["waiting", "waiting", "unreachable", "unreachable"]);
        Assert.Contains("disasters.md", browser.Texts("#attention .critical")[0], StringComparison.Ordinal);
        Assert.Contains(browser.Texts("#attention .unknown b"),
            names => names.Contains("quotas", StringComparison.Ordinal));
        Assert.Single(browser.Texts(".link.working"));

        Show(browser, "liar", Samples.After(10), "Needs attention",
            ["primary", "backup, accused", "lied", "rebuilding, 1 %"]);
        Assert.All(["h1", "#picture .host", "#events td:last-child", "#proposals li", "#mounts td"],
            selector => Assert.StartsWith("<img src=x", browser.Texts(selector)[0], StringComparison.Ordinal));
        Assert.Empty(browser.Texts("img, form, button, input"));
        Assert.Empty(browser.Errors);
    }

    private static MonitoringSample Healthy(int seconds)
    {
        MonitoringSample sample = Samples.After(seconds);
        ClusterStatus status = sample.Status;
        return sample with
        {
            Name = "archive",
            Problem = null,
            Status = status with
            {
                Config = status.Config with
                {
                    Replicas = [.. status.Config.Replicas.Select(r => r with { Host = $"host{r.Id.Value}.example" })],
                },
                Answers = [.. status.Answers.Select(answer => (MonitorAnswer?)(answer!.Value with
                {
                    TransferTarget = 0,
                }))],
                Builds = [.. status.Answers.Select(_ => new BuildReport("1.0", 9, 9))],
                Misbehavior = MisbehaviorReport.None(status.Config),
                Mounts = [],
            },
        };
    }

    private static MonitoringSample Rebuilding()
    {
        MonitoringSample sample = Healthy(10);
        sample.Status.Figures[3]!.With(Figure.TransferPagesLeft, 3000);
        return sample.With(3,
            sample.Status.Answers[3]!.Value with { Activity = ReplicaActivity.Fetching, TransferTarget = 128 }, null);
    }

    /// <summary>On a phone in dark mode, where nothing may stick out, and then on a desktop.</summary>
    private void Show(Browser browser, string name, MonitoringSample sample, string verdict, string[] roles)
    {
        _sample = sample;
        browser.Emulate(width: 360, dark: true, timeZone: "UTC");
        Open("phone");
        Assert.True(browser.Evaluate<bool>("document.documentElement.scrollWidth <= 360"));
        browser.Emulate(width: 1200, dark: false, timeZone: "UTC");
        Open("desktop");
        Assert.Equal([verdict], browser.Texts(".verdict strong"));
        Assert.Equal(roles, browser.Texts("#picture .role"));

        void Open(string device)
        {
            browser.Open($"http://127.0.0.1:{_server.Port}/?{name}-{device}");
            ClusterFixture.WaitFor(() => browser.Texts("figure").Length > 0);
            browser.Screenshot($"{name}-{device}");
        }
    }
}
