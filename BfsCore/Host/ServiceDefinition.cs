using BfsCore.State;

namespace BfsCore.Hosting;

/// <summary>A service as the program of its replicas knows it (<see cref="ReplicaProgram"/>).</summary>
/// <param name="Name">
/// Tells its state from that of others, so that no service takes another one's for its own; null: that of drives, which
/// has no name.
/// </param>
/// <param name="Create">Makes an instance for a cluster, whenever a replica starts.</param>
public sealed record ServiceDefinition(string? Name, Func<ClusterConfig, IService> Create)
{
    /// <summary>
    /// Says what pages of the state belong to, in words, where some were found damaged; null when nobody can say. It is
    /// given the service's region, the offset of that in the whole state, and the numbers of pages of the whole state.
    /// </summary>
    public Func<StateRegion, long, IReadOnlyList<long>, IReadOnlyList<string?>>? DescribePages { get; init; }
}
