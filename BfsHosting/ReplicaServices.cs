using BfsCore;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;

namespace BfsHosting;

/// <summary>Adds a replica to an application host.</summary>
public static class ReplicaServices
{
    /// <summary>
    /// Runs a replica of a service in this host, with its logging. Its counters are those of the meter
    /// <see cref="BfsCore.Hosting.ReplicaHost.MeterName"/>.
    /// </summary>
    /// <param name="services">The host's.</param>
    /// <param name="configuration">A section with what <see cref="ReplicaOptions"/> has.</param>
    /// <typeparam name="TService">The service; created by dependency injection whenever the replica starts.</typeparam>
    public static IServiceCollection AddReplica<TService>(this IServiceCollection services,
        IConfiguration configuration)
        where TService : class, IService =>
        services.AddReplica<TService>(configuration.Bind);

    /// <summary>The same, with options that the program sets itself.</summary>
    /// <param name="services">The host's.</param>
    /// <param name="configure">Sets cluster and replica.</param>
    /// <typeparam name="TService">The service.</typeparam>
    public static IServiceCollection AddReplica<TService>(this IServiceCollection services,
        Action<ReplicaOptions> configure)
        where TService : class, IService
    {
        services.AddOptions<ReplicaOptions>(OptionsOf<TService>()).Configure(configure)
            .Validate(options => options.Cluster.Length > 0, "Cluster: name the cluster's directory")
            .Validate(options => options.Id >= 0, "Id: say which replica this is, from 0")
            .Validate(options => options.Tolerates is null || options.CreateCluster,
                "Tolerates: needs CreateCluster; otherwise the cluster file decides")
            .ValidateOnStart();
        return services.AddHostedService<ReplicaHostedService<TService>>();
    }

    /// <summary>A host may have replicas of several services.</summary>
    internal static string OptionsOf<TService>() => typeof(TService).FullName!;
}
