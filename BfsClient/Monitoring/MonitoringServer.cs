using System.Diagnostics;
using System.Globalization;
using System.Net;
using System.Runtime.InteropServices;
using System.Text;
using BfsClient.Commands;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Hosting.Recovery;
using Prometheus;
using Spectre.Console;

namespace BfsClient.Monitoring;

/// <summary>
/// Serves /metrics, /health and a page on a port of loopback. It asks the replicas as "bfs status" does, and is a
/// process of its own, so that nothing that comes over HTTP is near a replica. One request at a time is enough for it.
/// </summary>
internal sealed class MonitoringServer(ClusterDirectory directory)
{
    private const int PatienceSeconds = 10;

    /// <summary>Whoever asks more often gets the same status.</summary>
    private static readonly TimeSpan LeastAge = TimeSpan.FromSeconds(1);

    private readonly Stopwatch _age = new();
    private ClusterStatus? _status;
    private volatile bool _ends;

    /// <summary>Serves until a signal comes.</summary>
    /// <param name="ready">Called when it can be asked.</param>
    /// <exception cref="CommandException">The port is in use.</exception>
    public void Run(int port, Action ready)
    {
        using var listener = new HttpListener();
        listener.Prefixes.Add(string.Create(CultureInfo.InvariantCulture, $"http://127.0.0.1:{port}/"));
        listener.Prefixes.Add(string.Create(CultureInfo.InvariantCulture, $"http://localhost:{port}/"));
        listener.TimeoutManager.DrainEntityBody = TimeSpan.FromSeconds(PatienceSeconds);
        try
        {
            listener.Start();
        }
        catch (HttpListenerException e)
        {
            throw new CommandException($"cannot listen on port {port} ({e.Message}); choose another with --port", e);
        }
        void Stop(PosixSignalContext context)
        {
            context.Cancel = true;
            // Who waits for a request may hear of the end before the listener says so.
            _ends = true;
            listener.Stop();
        }
        using var terminate = PosixSignalRegistration.Create(PosixSignal.SIGTERM, Stop);
        using var interrupt = PosixSignalRegistration.Create(PosixSignal.SIGINT, Stop);
        ready();
        while (Next(listener) is { } context)
        {
            try
            {
                Answer(context.Request, context.Response);
            }
            catch (Exception e) when (e is HttpListenerException or IOException or ObjectDisposedException)
            {
                // Whoever asked has gone.
            }
        }
    }

    private HttpListenerContext? Next(HttpListener listener)
    {
        try
        {
            return listener.GetContext();
        }
        catch (Exception e) when (_ends && e is HttpListenerException or ObjectDisposedException
            or InvalidOperationException)
        {
            return null;
        }
    }

    private void Answer(HttpListenerRequest request, HttpListenerResponse response)
    {
        if (request.HttpMethod is not ("GET" or "HEAD"))
        {
            response.AddHeader("Allow", "GET, HEAD");
            Send(request, response, HttpStatusCode.MethodNotAllowed, "text/plain", "only GET\n"u8.ToArray());
            return;
        }
        switch (request.Url?.AbsolutePath)
        {
            case "/":
                response.AddHeader("Content-Security-Policy", StatusPage.ContentPolicy);
                Send(request, response, HttpStatusCode.OK, "text/html; charset=utf-8",
                    Encoding.UTF8.GetBytes(StatusPage.Write(Status(), Recoveries(Status()))));
                break;
            case "/metrics":
                using (var text = new MemoryStream())
                {
                    ClusterMetrics.Write(Status(), Recoveries(Status()), text);
                    Send(request, response, HttpStatusCode.OK,
                        PrometheusConstants.TextContentTypeWithVersionAndEncoding, text.ToArray());
                }
                break;
            case "/health":
                ClusterStatus status = Status();
                Send(request, response, status.HasQuorum ? HttpStatusCode.OK : HttpStatusCode.ServiceUnavailable,
                    "text/plain; charset=utf-8",
                    Encoding.UTF8.GetBytes(StatusText.Summary(status).RemoveMarkup() + "\n"));
                break;
            default:
                Send(request, response, HttpStatusCode.NotFound, "text/plain", "/, /metrics or /health\n"u8.ToArray());
                break;
        }
    }

    private static void Send(HttpListenerRequest request, HttpListenerResponse response, HttpStatusCode code,
        string type, byte[] body)
    {
        response.StatusCode = (int)code;
        response.ContentType = type;
        response.AddHeader("Cache-Control", "no-store");
        response.AddHeader("X-Content-Type-Options", "nosniff");
        response.ContentLength64 = body.Length;
        if (request.HttpMethod != "HEAD")
        {
            response.OutputStream.Write(body);
        }
        response.Close();
    }

    /// <summary>
    /// Rates are those since the status before, or of a moment if there is none. Who the replicas are may change.
    /// </summary>
    private ClusterStatus Status()
    {
        if (_status is null || _age.Elapsed >= LeastAge)
        {
            _status = StatusSample.Take(directory, Cli.PresentMembers(directory, Config()), _status,
                _status is null ? StatusSample.Interval : TimeSpan.Zero);
            _age.Restart();
        }
        return _status;
    }

    /// <summary>A mistake in the cluster file must not end the monitoring that is to report it.</summary>
    private ClusterConfig Config()
    {
        try
        {
            return ClusterFile.Read(directory.ClusterFile);
        }
        catch (ClusterFileException) when (_status is not null)
        {
            return _status.Config;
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
