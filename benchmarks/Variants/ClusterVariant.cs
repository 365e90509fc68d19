using BfsCore;

namespace BfsBench;

/// <summary>One system of a <see cref="ClusterComparison"/>: a cluster that tolerates one fault.</summary>
internal sealed record ClusterVariant(string Name, FaultModel Faults = FaultModel.Byzantine,
    Durability Durability = Durability.Disk, bool SyncVotes = false, bool HasSlowFlushes = false)
{
    /// <summary>Starts a cluster of the null service.</summary>
    public BenchCluster StartCluster() =>
        new(ClusterMode.Bft, clients: 1, replicas: Faults == FaultModel.Crashes ? 3 : 4, change: Configure,
            tolerates: Faults, slowFlushes: HasSlowFlushes);

    public BfsMount NewDrive() =>
        new(Name, ["--tolerate", Faults == FaultModel.Crashes ? "crashes" : "byzantine"], Configure)
        {
            HasSlowFlushes = HasSlowFlushes,
        };

    private ClusterConfig Configure(ClusterConfig config) =>
        config with { Durability = Durability, SyncVotes = SyncVotes, WatchdogSeconds = 0 };
}
