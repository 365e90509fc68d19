namespace BfsCore.Hosting.Storage;

/// <summary>
/// What is free on the disk that a replica writes to. Replicas of one cluster on one disk write the same at the same
/// time, so that each may count on its share only.
/// </summary>
internal sealed class HostSpace(ClusterDirectory directory, ClusterConfig config, ReplicaId id)
{
    /// <summary>With less than that a replica that ended for want of room is not started again.</summary>
    public const long LeastBytes = 16 << 20;

    /// <summary>This replica's share; very much if the file system does not say what is free.</summary>
    /// <exception cref="IOException">The disk cannot be asked.</exception>
    public long FreeBytes
    {
        get
        {
            var disk = new DriveInfo(directory.Replica(id));
            return disk.TotalSize == 0 ? long.MaxValue / 2 : disk.AvailableFreeSpace / Sharing;
        }
    }

    private int Sharing
    {
        get
        {
            ulong own = LibC.DeviceOf(directory.Replica(id));
            return Math.Max(1, config.Replicas.Count(r => LibC.DeviceOf(directory.Replica(r.Id)) == own));
        }
    }
}
