using BfsCore;

namespace BfsHosting;

/// <summary>Which replica a host runs. As configuration: { "Cluster": "cluster", "Id": 0 }.</summary>
public sealed class ReplicaOptions
{
    /// <summary>The cluster's directory, with the cluster file and the replica's key.</summary>
    public string Cluster { get; set; } = "";

    /// <summary>From 0.</summary>
    public int Id { get; set; } = -1;

    /// <summary>
    /// Make the cluster if there is none, with all its replicas on this machine: to develop and test.
    /// </summary>
    public bool CreateCluster { get; set; }

    /// <summary>
    /// With <see cref="CreateCluster"/>: the faults that the cluster must tolerate. Null accepts any existing cluster,
    /// and makes a Byzantine one.
    /// </summary>
    public FaultModel? Tolerates { get; set; }
}
