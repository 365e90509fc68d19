using System.CommandLine;
using System.Net.Sockets;
using BfsClient.Commands.Machine;
using BfsClient.Commands.Options;
using BfsClient.Commands.Terminal;
using BfsCore.Hosting;

namespace BfsClient.Commands.Monitoring;

[SupportedOSPlatform("linux")]
internal static class MetricsCommand
{
    private const int UsualPort = 9470;

    public static Command Create()
    {
        Option<int> port = new("--port")
        {
            Description = "TCP port on this machine; others cannot reach it",
            HelpName = "PORT",
            DefaultValueFactory = _ => UsualPort
        };
        var command = new Command("metrics", "Serve the cluster's status for Prometheus (/metrics), for load balancers "
            + "(/health) and for people (/), until Ctrl-C. Also serves alert rules (/alerts.yml) and a Grafana "
            + "dashboard (/dashboard.json). Needs cluster.json, but no key.")
        {
            Cli.ClusterOption(), port,
        }.WithExamples("""
            bfs metrics
            curl http://localhost:9470/metrics
            curl -O http://localhost:9470/alerts.yml
            """);
        command.SetAction(parsed =>
        {
            ClusterDirectory directory = Cli.Directory(parsed);
            int number = RequirePort(port.Name, parsed.GetValue(port));
            // A missing or invalid file fails the start; later it is only reported.
            var monitoring = new MonitoringServer(directory, ClusterFile.Read(directory.ClusterFile), Output.Warn);
            using LoopbackHttpServer server = Listen(number, monitoring);
            Serve(server, monitoring);
        });
        return command;
    }

    /// <exception cref="CommandException">The option's value is no TCP port.</exception>
    public static int RequirePort(string option, int port) => port is >= 1 and <= 65_535 ? port
        : throw UsageError.Of($"{option} must be from 1 to 65535");

    private static LoopbackHttpServer Listen(int port, MonitoringServer monitoring)
    {
        try
        {
            return new LoopbackHttpServer(port, monitoring.Answer);
        }
        catch (SocketException e)
        {
            throw new CommandException($"cannot listen on port {port} ({e.Message}); choose another with --port", e);
        }
    }

    /// <summary>Serves until SIGINT or SIGTERM.</summary>
    private static void Serve(LoopbackHttpServer server, MonitoringServer monitoring)
    {
        using var end = new CancellationTokenSource();
        using var signals = new StopSignals(_ => end.Cancel());
        Output.Say($"http://localhost:{server.Port}/ shows the status; Ctrl-C ends");
        Systemd.NotifyReady();
        Task.WhenAll(server.RunAsync(end.Token), monitoring.RecordAsync(end.Token)).GetAwaiter().GetResult();
    }
}
