using System.Net;
using System.Text;
using BfsClient.Commands.Events;
using BfsClient.Commands.Members;
using BfsClient.Commands.Status;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Membership.Joining;
using Spectre.Console;

namespace BfsClient.Dashboard;

/// <summary>
/// What "bfs metrics" serves (docs/operate/monitoring.md). It queries the replicas as "bfs status" does, and runs as a
/// separate process, so that no HTTP input reaches a replica.
/// </summary>
/// <param name="config">As read at the start.</param>
/// <param name="warn">Told when the cluster's files become unreadable, or sampling fails.</param>
/// <param name="name">Of the cluster; null for that of its directory.</param>
internal sealed class MonitoringServer(ClusterDirectory directory, ClusterConfig config, Action<string> warn,
    string? name = null)
{
    private const int ShownEvents = 20;
    private const string Json = "application/json";

    private readonly Sampler _sampler = new(directory, config, warn);
    private readonly History _history = new();
    private readonly EventHistory _events = new(directory, ShownEvents);
    private readonly string _fingerprint = ClusterFingerprint.Text(config);

    /// <summary>One call at a time.</summary>
    public HttpReply Answer(string path) => path switch
    {
        "/" => Page(ForPage(_sampler.Current())),
        "/metrics" => Text(Exposition.ContentType, ClusterMetrics.Write(WithRecoveries(_sampler.Current()))),
        "/health" => Health(_sampler.Current()),
        "/history.json" => Text(Json, HistoryPlots.Write(_history.Points(), DateTimeOffset.UtcNow)),
        _ => Static(path),
    };

    /// <summary>What does not depend on the cluster.</summary>
    public static HttpReply Static(string path) => path switch
    {
        "/page.css" => Asset(path, "text/css; charset=utf-8"),
        "/page.js" or "/plots.js" => Asset(path, "text/javascript; charset=utf-8"),
        "/alerts.yml" => Asset(path, "text/plain; charset=utf-8"),
        "/dashboard.json" => Asset(path, Json),
        _ => HttpReply.Line(HttpStatusCode.NotFound, "/, /metrics, /health, /alerts.yml or /dashboard.json"),
    };

    /// <summary>Samples for the plots until it is cancelled.</summary>
    public async Task RecordAsync(CancellationToken end)
    {
        using var timer = new PeriodicTimer(History.Interval);
        using CancellationTokenRegistration ending = end.Register(timer.Dispose);
        string? failure = null;
        do
        {
            try
            {
                _history.Add(await Task.Run(_sampler.Current, CancellationToken.None).ConfigureAwait(false),
                    DateTimeOffset.UtcNow);
                failure = null;
            }
            catch (Exception e) when (e is not OutOfMemoryException)
            {
                // Monitoring must survive any failure. The plots get a gap.
                if (e.Message != failure)
                {
                    warn("the status is unknown: " + (failure = e.Message));
                }
            }
        }
        while (await timer.WaitForNextTickAsync(CancellationToken.None).ConfigureAwait(false));
    }

    /// <summary>One line, that of "bfs status --check": it has each failing check with its cause and remedy.</summary>
    public static HttpReply Health(MonitoringSample sample) => HttpReply.Line(
        sample.Status.Health == ClusterStatus.DoesNotWork ? HttpStatusCode.ServiceUnavailable : HttpStatusCode.OK,
        UserText.Of(StatusText.Summary(sample.Status).RemoveMarkup()
            + (sample.Problem is { } problem ? "; " + problem : "")));

    public static HttpReply Page(MonitoringSample sample) =>
        Text("text/html; charset=utf-8", StatusPage.Write(sample)) with { ContentPolicy = StatusPage.ContentPolicy };

    private static HttpReply Text(string contentType, string text) =>
        new(HttpStatusCode.OK, contentType, Encoding.UTF8.GetBytes(text));

    private static HttpReply Asset(string path, string contentType)
    {
        using var reader = new StreamReader(typeof(MonitoringServer).Assembly.GetManifestResourceStream(path[1..])!);
        return Text(contentType, reader.ReadToEnd());
    }

    /// <summary>The journals are read on request only: the plots do not need them.</summary>
    private MonitoringSample WithRecoveries(MonitoringSample sample) =>
        sample with { Recoveries = _events.Recoveries(sample.Status.Config) };

    private MonitoringSample ForPage(MonitoringSample sample) => sample with
    {
        Name = name ?? Path.GetFileName(directory.Path).TrimStart('.'),
        Fingerprint = _fingerprint,
        Events = _events.Latest(sample.Status, DateTimeOffset.UtcNow),
        Proposals = OpenProposals.In(directory, sample.Status.Config),
        Trend = _history.Points(),
    };
}
