using BfsCore;
using BfsCore.Net.Calls;

namespace BfsClient.Commands.Status;

/// <summary>How many clients the cluster has, against its limits.</summary>
/// <param name="Taken">By clients, and by their further mounts.</param>
/// <param name="Free">Neither taken, nor reserved by an invitation.</param>
/// <param name="Mounted">Null if too few replicas report it.</param>
internal sealed record ClientCensus(int Places, int Taken, int Free, long? Mounted)
{
    /// <summary>What a cluster is made for (docs/reference/limits.md).</summary>
    public const int MaxMounted = 256;

    public static ClientCensus Of(ClusterStatus status)
    {
        ClusterConfig members = status.Config;
        return new ClientCensus(members.Clients.Count, members.Clients.Count(client => client.Exists),
            members.FreeClientPlaces(ClockReport.WallNanos).Count(), DriveState.ClientsMounted(status));
    }
}
