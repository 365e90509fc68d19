using System.Diagnostics;
using System.Globalization;
using BfsBench;
using BfsClient.Commands.Relays;
using BfsClient.Commands.Status;
using BfsCore.Net.Calls;

namespace BfsTests.Mounted;

/// <summary>"bfs metrics" beside a real cluster with a mounted drive.</summary>
[Trait("Category", "Mounted")]
[Collection("Mounted")]
public sealed class ServedClusterTests(ServedClusterTests.Served served) : IClassFixture<ServedClusterTests.Served>
{
    private const string Name = "<img src=x onerror=alert(1)>&amp;\"'";

    [MountedFact]
    public void Metrics_count_the_work()
    {
        served.Work();
        ClusterFixture.WaitFor(() => Sum("bfs_mount_written_bytes_total") >= 100_000 && Sum("bfs_sessions ") >= 1
            && Sum("bfs_drive_used_bytes") >= 100_000 && Sum("bfs_mount_operation_duration_seconds_count") > 0
            && Sum("bfs_replica_request_duration_seconds_sum") > 0 && Sum("bfs_replica_sync_duration_seconds_sum") > 0);
        Assert.All(["alerts.yml", "dashboard.json"], file => Assert.Equal(
            File.ReadAllText(Path.Combine(Repository.Root, "packaging/monitoring", file)), served.Get(file)));

        double Sum(string name) => served.Get("metrics").Split('\n')
            .Where(line => line.StartsWith(name, StringComparison.Ordinal))
            .Sum(line => double.Parse(line.Split(' ')[^1], CultureInfo.InvariantCulture));
    }

    [MountedFact]
    public void The_replicas_report_snapshots_quotas_traffic_and_changes()
    {
        served.Work();
        served.Cluster.Work(served.Drive, "mkdir limited; touch limited/only");
        string limited = Path.Combine(served.Drive, "limited");
        served.Cluster.Bfs("quota", "set", limited, "--files", "1").Succeeded();
        served.Cluster.Bfs("snapshot", "create", "first").Succeeded();

        ClusterStatus status = served.Cluster.AwaitStatus(now => now.Drive is { Snapshots: 1, Quotas: 1 });
        Assert.InRange(status.Drive!.NewestSnapshotAgeMicros!.Value, 0, TimeSpan.MicrosecondsPerHour);
        Assert.StartsWith("a quota is used up", status.Checks.Single(c => c.Name == CheckNames.Quotas).Cause,
            StringComparison.Ordinal);
        // The replicas count their mounts once a second.
        served.Cluster.AwaitStatus(now => now.Figures.Any(figures => figures?[Figure.ReceivedBytes] >= 100_000
            && figures[Figure.SentToClientsBytes] > 0 && figures[Figure.ClientsMounted] > 0));
        served.Cluster.Bfs("quota", "clear", limited).Succeeded();

        served.Cluster.Bfs("snapshot", "schedule", "--weekly", "1").Succeeded();
        Assert.Matches("""^\{"time":"[^"]+Z","kind":"change","level":"info","replica":null,"text":"change 1: set""",
            served.Cluster.Bfs("events", "--json", "--kind", "change").Succeeded().Output);
    }

    [MountedFact]
    public void A_dead_mount_is_named_until_it_is_unmounted()
    {
        _ = served.Drive;
        string dead = served.Cluster.Mount("dead");
        Assert.Contains(new LocalMount(dead, IsAlive: true), Mounts());

        ClusterFixture.Kill(RunningRelay.All(served.Cluster.Files).Single(relay => relay.MountPoint == dead).Pid);
        ClusterFixture.WaitFor(() => served.Get("metrics")
            .Contains($"bfs_mount_up{{mountpoint=\"{dead}\"}} 0\n", StringComparison.Ordinal));
        Assert.Contains($"the relay of {dead} has died", served.Get("health"), StringComparison.Ordinal);
        string link = Directory.CreateSymbolicLink(served.Cluster.PathOf("link"), served.Cluster.Home).FullName;
        Assert.Contains(new LocalMount(dead, IsAlive: false), LocalMount.All(new(link), served.Cluster.Config)!);

        served.Cluster.Bfs("unmount", dead);
        Assert.Equal([new LocalMount(served.Drive, IsAlive: true)], Mounts());

        IReadOnlyList<LocalMount> Mounts() => LocalMount.All(served.Cluster.Files, served.Cluster.Config)!;
    }

    [MountedFact]
    public void A_browser_shows_checks_plots_and_clients_and_says_when_they_are_stale()
    {
        using var browser = new Browser(OptionalProgram.Require("chromium"));
        browser.Emulate(width: 1200, dark: false, timeZone: "Asia/Kolkata");
        browser.Open(served.Url);
        ClusterFixture.WaitFor(() => browser.Texts("#clients [data-name=name]").Contains(Name));
        Assert.Equal(CheckNames.All.Order(), browser.Texts("#checks [data-name=check]").Order());
        Assert.Empty(browser.Texts("img"));

        served.Cluster.Bfs("replica", "stop", "2").Succeeded();
        ClusterFixture.WaitFor(() => browser.Texts("#checks tr.warning").Any(row =>
            row.Contains("replica 2 does not answer", StringComparison.Ordinal)
            && row.Contains("bfs replica start 2", StringComparison.Ordinal)) && IsDrawn("path.level.warning"));
        browser.Screenshot("warning");
        served.Cluster.Bfs("replica", "start", "2").Succeeded();
        ClusterFixture.WaitFor(() =>
        {
            served.Work();
            Thread.Sleep(1000);
            return browser.Texts("#checks tr.ok [data-name=check]").Contains(CheckNames.Replicas)
                && browser.Texts("figure").Length == 8 && browser.Evaluate<bool>(
                    "[...document.querySelectorAll('figure')].every(f => f.querySelector('path[d^=M]'))");
        });
        Assert.Contains("100 %", browser.Texts("figure.percent text"));
        Assert.Contains(browser.Texts("figure.seconds text"), label => label.EndsWith(" ms", StringComparison.Ordinal));
        Assert.True(browser.Evaluate<bool>("""
            [...Array(12).keys()].map(i => new Date(Date.now() - i * 6e4)
                .toLocaleTimeString([], { timeStyle: 'short', timeZone: 'Asia/Kolkata' }))
                .includes([...document.querySelectorAll('figure.health text')].at(-1).textContent)
            """));
        browser.Screenshot("desktop");

        browser.Emulate(width: 360, dark: true, timeZone: "Asia/Kolkata");
        ClusterFixture.WaitFor(() => browser.Evaluate<bool>("""
            [...document.querySelectorAll('svg path, td')].every(e => e.getBoundingClientRect().right <= 360)
            """));
        Assert.Equal("rgb(17, 21, 26)", browser.Evaluate<string>("getComputedStyle(document.body).backgroundColor"));
        browser.Screenshot("phone");
        Assert.Empty(browser.Texts("#stale:not([hidden])"));
        Assert.Empty(browser.Errors);

        served.StopServer();
        ClusterFixture.WaitFor(() => browser.Texts("#stale:not([hidden])") is [var text]
            && text.EndsWith("bfs metrics does not answer", StringComparison.Ordinal));
        browser.Screenshot("stale");
        // So errors are noticed.
        Assert.NotEmpty(browser.Errors);

        bool IsDrawn(string path) => browser.Texts(path + "[d^=M]").Length > 0;
    }

    /// <summary>Cluster, mount and server start at their first use.</summary>
    public sealed class Served : IDisposable
    {
        private readonly Lazy<string> _drive;
        private Process? _server;
        private string _url = "";

        public Served() => _drive = new Lazy<string>(() =>
        {
            Cluster.Init("--size", "64M");
            Cluster.Configure(config =>
                config with { Clients = [config.Clients[0] with { Name = Name }, .. config.Clients.Skip(1)] });
            Cluster.Bfs("cluster", "start").Succeeded();
            return Cluster.Mount();
        });

        internal ClusterFixture Cluster { get; } = new();

        internal string Drive => _drive.Value;

        internal string Url
        {
            get
            {
                _ = _drive.Value;
                _server ??= StartServer();
                return _url;
            }
        }

        internal string Get(string path)
        {
            using var client = new HttpClient();
            return client.GetStringAsync(new Uri(Url + path)).Result;
        }

        internal void Work() =>
            Cluster.Work(_drive.Value, "head -c 100000 /dev/urandom > file; sync file; ls -l >/dev/null");

        internal void StopServer()
        {
            _server?.Kill();
            _server?.WaitForExit();
            _server?.Dispose();
            _server = null;
        }

        public void Dispose()
        {
            StopServer();
            Cluster.Dispose();
        }

        private Process StartServer()
        {
            int port = FreePorts.Find(1);
            _url = $"http://127.0.0.1:{port}/";
            Process server = Cluster.Launch(ClusterFixture.Program, "metrics", "--port", $"{port}");
            Assert.NotNull(server.StandardOutput.ReadLine());
            return server;
        }
    }
}
