using BfsCore;
using BfsCore.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;

namespace BfsHosting;

/// <summary>
/// Ties the replica's lifetime to the host's: when the replica is stopped the host exits, so that its supervisor
/// restarts both.
/// </summary>
internal sealed class ReplicaHostedService<TService>(IServiceProvider services, IOptionsMonitor<ReplicaOptions> options,
    IHostApplicationLifetime host, ILogger<TService> logger) : BackgroundService
    where TService : class, IService
{
    private readonly TaskCompletionSource _running = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>Waits until the replica runs, so that a failure to start it fails the host's start.</summary>
    public override async Task StartAsync(CancellationToken cancellationToken)
    {
        await base.StartAsync(cancellationToken).ConfigureAwait(false);
        await (await Task.WhenAny(_running.Task, ExecuteTask!).ConfigureAwait(false)).ConfigureAwait(false);
    }

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        ReplicaOptions replica = options.Get(ReplicaServices.OptionsOf<TService>());
        if (replica.CreateCluster)
        {
            LocalCluster.Ensure(replica.Cluster, replica.Tolerates is { } faults ? LocalCluster.PlanFor(faults) : null);
        }
        var service = new ServiceDefinition(typeof(TService).Name,
            _ => ActivatorUtilities.CreateInstance<TService>(services));
        await ReplicaHost.RunAsync(replica.Cluster, replica.Id, service, logger, () => _running.TrySetResult(),
            stoppingToken).ConfigureAwait(false);
        host.StopApplication();
    }
}
