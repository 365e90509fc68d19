using System.CommandLine;
using System.Net.Sockets;
using BfsClient.Commands.Machine;
using BfsClient.Commands.Options;
using BfsClient.Commands.Terminal;
using BfsCore.Hosting;

namespace BfsClient.Dashboard;

[SupportedOSPlatform("linux")]
internal static class MetricsCommand
{
    private const string Revealed = "can read, without a password or encryption: the replicas' addresses and "
        + "faults, usage and traffic, the names of clients and administrators, mount points, signed changes and open "
        + "proposals; but no file or key";

    public static Command Create()
    {
        Option<int?> port = new("--port")
        {
            Description = $"TCP port; default: {HttpAddress.UsualPort}",
            HelpName = "PORT"
        };
        Option<string> listen = new("--listen")
        {
            Description = "IP address to listen on, with or without a port; 0.0.0.0 or [::] for all. Default: "
                + $"localhost, which other machines cannot reach. Whoever reaches it {Revealed}",
            HelpName = "ADDRESS"
        };
        Option<string> name = new("--name")
        {
            Description = "The cluster's name on the status page; default: that of its directory",
            HelpName = "NAME"
        };
        var command = new Command("metrics", "Serve the cluster's status for Prometheus (/metrics), for load balancers "
            + "(/health) and for people (/), until Ctrl-C. Also serves alert rules (/alerts.yml) and a Grafana "
            + "dashboard (/dashboard.json). Needs cluster.json, but no key.")
        {
            Cli.ClusterOption(), port, listen, name,
        }.WithExamples("""
            bfs metrics
            bfs metrics --listen 192.0.2.7:9470 --name archive
            curl http://localhost:9470/metrics
            curl -O http://localhost:9470/alerts.yml
            """);
        command.SetAction(parsed =>
        {
            ClusterDirectory directory = Cli.Directory(parsed);
            var address = HttpAddress.Parse(listen.Name, parsed.GetValue(listen),
                parsed.GetValue(port) is { } number ? RequirePort(port.Name, number) : null);
            // A missing or invalid file fails the start; later it is only reported.
            var monitoring = new MonitoringServer(directory, ClusterFile.Read(directory.ClusterFile), Output.Warn,
                parsed.GetValue(name));
            using HttpServer server = Listen(address, monitoring);
            Serve(server, monitoring, address);
        });
        return command;
    }

    /// <exception cref="CommandException">The option's value is no TCP port.</exception>
    public static int RequirePort(string option, int port) => port is >= 1 and <= 65_535 ? port
        : throw UsageError.Of($"{option} must be from 1 to 65535");

    private static HttpServer Listen(HttpAddress address, MonitoringServer monitoring)
    {
        try
        {
            return new HttpServer(address.Port, monitoring.Answer, address.Address);
        }
        catch (SocketException e)
        {
            throw new CommandException(e.SocketErrorCode == SocketError.AddressNotAvailable
                ? $"cannot listen on {address}: this machine does not have that address; choose another with --listen"
                : $"cannot listen on port {address.Port} ({e.Message}); choose another with --port", e);
        }
    }

    /// <summary>Serves until SIGINT or SIGTERM.</summary>
    private static void Serve(HttpServer server, MonitoringServer monitoring, HttpAddress address)
    {
        using var end = new CancellationTokenSource();
        using var signals = new StopSignals(_ => end.Cancel());
        Output.Say($"http://{address}/ shows the status; Ctrl-C ends");
        if (!address.IsLoopback)
        {
            Output.Warn($"whoever reaches that address {Revealed}");
        }
        Systemd.NotifyReady();
        Task.WhenAll(server.RunAsync(end.Token), monitoring.RecordAsync(end.Token)).GetAwaiter().GetResult();
    }
}
