using System.Diagnostics;
using System.Net;
using System.Text;
using BfsClient.Admin.Status;
using BfsClient.Admin.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Hosting.Recovery;
using Prometheus;
using Spectre.Console;

namespace BfsClient.Admin.Monitoring;

/// <summary>
/// Serves /metrics, /health and /. It queries the replicas as "bfs status" does, and runs as a separate process, so
/// that no HTTP input reaches a replica.
/// </summary>
/// <param name="config">As read at the start.</param>
/// <param name="warn">Told when the cluster's files become unreadable.</param>
internal sealed class MonitoringServer(ClusterDirectory directory, ClusterConfig config, Action<string> warn)
{
    /// <summary>A status is cached for this long.</summary>
    private static readonly TimeSpan CacheTtl = TimeSpan.FromSeconds(1);

    private readonly Stopwatch _age = new();
    private ClusterConfig _config = config;
    private ClusterStatus? _status;

    /// <summary>Why the cluster's files cannot be read; null if they can.</summary>
    private string? _problem;

    public HttpReply Answer(string path) => path switch
    {
        "/" => Page(Status()),
        "/metrics" => Metrics(Status()),
        "/health" => Health(Status()),
        _ => HttpReply.Line(HttpStatusCode.NotFound, "/, /metrics or /health"),
    };

    private HttpReply Page(ClusterStatus status) => new(HttpStatusCode.OK, "text/html; charset=utf-8",
        Encoding.UTF8.GetBytes(StatusPage.Write(status, Recoveries(status))), StatusPage.ContentPolicy);

    private HttpReply Metrics(ClusterStatus status)
    {
        using var text = new MemoryStream();
        ClusterMetrics.Write(status, Recoveries(status), text);
        return new HttpReply(HttpStatusCode.OK, PrometheusConstants.TextContentTypeWithVersionAndEncoding,
            text.ToArray());
    }

    private HttpReply Health(ClusterStatus status) =>
        HttpReply.Line(status.HasQuorum ? HttpStatusCode.OK : HttpStatusCode.ServiceUnavailable,
            StatusText.Summary(status).RemoveMarkup() + (_problem is null ? "" : "; " + UserText.Of(_problem)));

    /// <summary>Rates cover the time since the previous status, or a short interval if there is none.</summary>
    private ClusterStatus Status()
    {
        if (_status is null || _age.Elapsed >= CacheTtl)
        {
            FollowMembers();
            ClusterStatus? earlier = _status?.Config.N == _config.N ? _status : null;
            _status = StatusSample.Take(directory, _config, earlier,
                earlier is null ? StatusSample.Interval : TimeSpan.Zero);
            _age.Restart();
        }
        return _status;
    }

    /// <summary>A mistake in the cluster's files must not end the monitoring that is to report it.</summary>
    private void FollowMembers()
    {
        try
        {
            _config = CurrentMembers.Read(directory);
            _problem = null;
        }
        catch (Exception e) when (e is ClusterFileException or IOException or UnauthorizedAccessException)
        {
            if (e.Message != _problem)
            {
                warn($"{e.Message}; until then the last known replicas are asked");
            }
            _problem = e.Message;
        }
    }

    /// <summary>Of this machine's replicas, oldest first.</summary>
    private RecoveryRecord[] Recoveries(ClusterStatus status) => [.. status.Config.Replicas.SelectMany(replica =>
    {
        try
        {
            return RecoveryJournal.Read(directory.Recoveries(replica.Id), out _);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return [];
        }
    }).OrderBy(record => record.Time)];
}
