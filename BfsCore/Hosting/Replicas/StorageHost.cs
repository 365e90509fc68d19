using BfsCore.Hosting.Replicas;

namespace BfsCore.Hosting.Storage;

/// <summary>Where a replica's files are.</summary>
/// <param name="FreeBytes">The replica's share of the free disk space; may throw <see cref="IOException"/>.</param>
/// <param name="SaveAfterBytes">The state is saved when this much has changed, or sooner if space is short.</param>
internal sealed record StorageHost(IStorageSystem System, string Directory, Func<long> FreeBytes,
    long SaveAfterBytes = StateFile.LargeBytes)
{
    public BulkOptions Bulk { get; init; } = new();

    /// <summary>What the image takes of the disk; null if that is unknown.</summary>
    public Func<long?> ImageBytes { get; init; } = () => null;

    /// <summary>The replica's directory on this machine.</summary>
    public static StorageHost Of(ClusterDirectory directory, ClusterConfig config, ReplicaId id) =>
        new(SystemStorage.Instance, directory.Replica(id), () => new HostSpace(directory, config, id).FreeBytes)
        {
            ImageBytes = () => new StateFiles(directory.Replica(id)).ImageBytes,
        };
}
