using BfsCore.Hosting;
using BfsCore.Platform;

namespace BfsCore.Host;

/// <summary>
/// The free space of a replica's disk. Replicas of one cluster that share a disk write the same data at the same time,
/// so each can count only on its share.
/// </summary>
internal sealed class HostSpace(ClusterDirectory directory, ClusterConfig config, ReplicaId id)
{
    /// <summary>A replica that exited on a full disk is not restarted with less free space.</summary>
    public const long MinFreeBytes = 16 << 20;

    /// <summary>This replica's share; practically unlimited if the file system does not report its size.</summary>
    /// <exception cref="IOException">The file system cannot be queried.</exception>
    public long FreeBytes
    {
        get
        {
            var disk = new DriveInfo(directory.Replica(id));
            return disk.TotalSize == 0 ? long.MaxValue / 2 : disk.AvailableFreeSpace / Sharing;
        }
    }

    private int Sharing =>
        Math.Max(1, config.Replicas.Count(r => HostDisks.ShareSpace(directory.Replica(id), directory.Replica(r.Id))));
}
