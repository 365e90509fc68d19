using BfsCore.Host;
using BfsCore.State;

namespace BfsCore.Hosting;

/// <summary>A service as the program of its replicas knows it (<see cref="ReplicaProgram"/>).</summary>
/// <param name="Name">
/// Marks the stored state, so that no other service opens it; null for the file service.
/// </param>
/// <param name="Create">Creates an instance for a cluster, whenever a replica starts.</param>
public sealed record ServiceDefinition(string? Name, Func<ClusterConfig, IService> Create)
{
    /// <summary>
    /// Describes what damaged pages belong to; may be null. Its arguments are the service's region, that region's
    /// offset in the whole state, and page numbers in the whole state.
    /// </summary>
    public Func<StateRegion, long, IReadOnlyList<long>, IReadOnlyList<string?>>? DescribePages { get; init; }

    /// <summary>Builds what the service runs beside the engine. An unreplicated server does not call it.</summary>
    internal Func<PartContext, IServicePart[]> OpenParts { get; init; } = context => [new ActiveClients(context)];
}
