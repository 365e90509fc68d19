using BfsCore.Host;
using BfsCore.Platform.Logging;
using BfsCore.Supervisor;
using Microsoft.Extensions.Logging;

namespace BfsCore.Hosting;

/// <summary>
/// Runs a replica of a service in this process. The replica logs before it sends, so it resumes from its files however
/// the process ended, and fetches what it has missed from the others. Periodically it recovers: it restarts from its
/// files with new keys, and verifies its state against the others' (docs/operate/operating.md).
///
/// It accepts the commands of "bfs": status, recover, recoveries and stop.
/// </summary>
public static class ReplicaHost
{
    /// <summary>The meter of the replicas in this process, for dotnet-counters or OpenTelemetry.</summary>
    public const string MeterName = ReplicaMetrics.MeterName;

    /// <summary>Runs a replica until it is told to stop, and saves its state.</summary>
    /// <param name="directory">The cluster's directory, with the cluster file and this replica's key.</param>
    /// <param name="id">The replica's index, from 0.</param>
    /// <param name="service">
    /// Used by this replica alone. When the replica recovers, <see cref="IService.Open"/> is called again, and then
    /// <see cref="IService.StateReplaced"/>.
    /// </param>
    /// <param name="cancellation">Stops it. Without one, Ctrl-C and SIGTERM do.</param>
    /// <exception cref="ClusterFileException">The cluster file or a key cannot be used.</exception>
    /// <exception cref="ReplicaStartException">
    /// Another process is this replica, or its state is not this service's.
    /// </exception>
    /// <exception cref="Net.TransportException">The port is in use, or a host is unknown.</exception>
    /// <exception cref="IOException">Files cannot be created, read or written.</exception>
    public static Task RunAsync(string directory, int id, IService service, CancellationToken cancellation = default)
    {
        var reopened = new ReopenedService(service);
        var definition = new ServiceDefinition(service.GetType().Name, _ => reopened);
        return RunAsync(directory, id, definition, TextLogger.ToStandardError(), cancellation);
    }

    /// <summary>Runs a replica, with a new instance of the service at each restart.</summary>
    /// <param name="directory">The cluster's directory.</param>
    /// <param name="id">The replica's index, from 0.</param>
    /// <param name="service">The service's name and factory.</param>
    /// <param name="logger">Receives the replica's log.</param>
    /// <param name="cancellation">Stops it. Without one, Ctrl-C and SIGTERM do.</param>
    public static Task RunAsync(string directory, int id, ServiceDefinition service, ILogger logger,
        CancellationToken cancellation = default) =>
        RunAsync(directory, id, service, logger, running: () => { }, cancellation);

    /// <summary>Runs a replica, and reports when it has started.</summary>
    /// <param name="directory">The cluster's directory.</param>
    /// <param name="id">The replica's index, from 0.</param>
    /// <param name="service">The service's name and factory.</param>
    /// <param name="logger">Receives the replica's log.</param>
    /// <param name="running">Called when the replica has started: at first, and again in each recovery.</param>
    /// <param name="cancellation">Stops it. Without one, Ctrl-C and SIGTERM do.</param>
    public static async Task RunAsync(string directory, int id, ServiceDefinition service, ILogger logger,
        Action running, CancellationToken cancellation = default)
    {
        if (!OperatingSystem.IsLinux())
        {
            throw new PlatformNotSupportedException("replicas run on Linux");
        }
        using var replica = new ReplicaInProcess(new ClusterDirectory(directory), new ReplicaId(id), service, logger,
            running);
        await replica.RunAsync(cancellation).ConfigureAwait(false);
    }
}
