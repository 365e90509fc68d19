using BfsCore.Hosting.Replicas;
using BfsCore.Logging;
using Microsoft.Extensions.Logging;

namespace BfsCore.Hosting;

/// <summary>
/// Runs a replica of a service in this process. What it knows is on the disk before others are told, so it goes on from
/// there however the process ended; what it misses it fetches from the others; and from time to time it recovers: it
/// starts anew from its files, with new keys, and has its state compared with that of the others (docs/operating.md).
///
/// It takes the commands of "bfs": status, recover, recoveries, and stop.
/// </summary>
public static class ReplicaHost
{
    /// <summary>The meter of the replicas in this process, for dotnet-counters or OpenTelemetry.</summary>
    public const string MeterName = ReplicaMetrics.MeterName;

    /// <summary>Runs a replica until it is told to stop, and saves its state.</summary>
    /// <param name="directory">The cluster's directory, with the cluster file and this replica's key.</param>
    /// <param name="id">Which of the replicas it is, from 0.</param>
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
    /// <exception cref="IOException">Files cannot be made, read or written.</exception>
    public static Task RunAsync(string directory, int id, IService service, CancellationToken cancellation = default)
    {
        var reopened = new ReopenedService(service);
        var definition = new ServiceDefinition(service.GetType().Name, _ => reopened);
        return RunAsync(directory, id, definition, TextLogger.ToStandardError(), cancellation);
    }

    /// <summary>The same, with a new instance of the service whenever the replica starts anew.</summary>
    /// <param name="directory">The cluster's directory.</param>
    /// <param name="id">Which of the replicas it is, from 0.</param>
    /// <param name="service">Its name, and how it is made.</param>
    /// <param name="logger">Is told what happens.</param>
    /// <param name="cancellation">Stops it. Without one, Ctrl-C and SIGTERM do.</param>
    public static Task RunAsync(string directory, int id, ServiceDefinition service, ILogger logger,
        CancellationToken cancellation = default) =>
        RunAsync(directory, id, service, logger, running: () => { }, cancellation);

    /// <summary>The same, for a caller that waits for the replica.</summary>
    /// <param name="directory">The cluster's directory.</param>
    /// <param name="id">Which of the replicas it is, from 0.</param>
    /// <param name="service">Its name, and how it is made.</param>
    /// <param name="logger">Is told what happens.</param>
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
