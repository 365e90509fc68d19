namespace BfsReplica.FileService.Storage;

/// <summary>How much of a volume is free, for which purpose, on the drive and on the hosts' disks.</summary>
internal sealed class VolumeSpace(Volume volume)
{
    private const int BlockBytes = Volume.BlockBytes;

    /// <summary>Less than the hosts' reserve.</summary>
    private const long MaxExcessBytes = 16 << 20;

    /// <summary>On the hosts' disks, so many new blocks may take one more, in the table of versions.</summary>
    private const int BlocksPerVersionBlock = 64;

    private Zones Zones => volume.Zones;

    private ref readonly Superblock Super => ref volume.Super;

    /// <summary>Free blocks that file content may use.</summary>
    public long BlocksAvailable =>
        Math.Min(BlocksUnused - Math.Min(BlocksUnused, Volume.ReservedBlocks + BlocksForNames), BlocksOnDisks);

    /// <summary>
    /// Blocks that the holder of the delegation may rely on: none if directories could run out of space, and a third
    /// if there are snapshots, as no holder predicts the copies.
    /// </summary>
    public long BlocksPromised => Zones.Count > 1 && Zones.FreeIn(Reach.Near) < BlocksForNames / 2
        ? 0 : BlocksAvailable / BlocksPerPromised;

    private int BlocksPerPromised => volume.HasSnapshots ? 3 : 1;

    /// <summary>Free blocks that are kept for the rest of the <see cref="VersionTable"/>.</summary>
    public long BlocksForVersions =>
        SystemFile.MaxBlocksFor<PageVersion>(volume.Layout.Pages) - Super.Snapshots.Versions.Blocks;

    /// <summary>A planned restore is changing the drive. It may use the reserves that others may have used.</summary>
    public bool IsRestoring => RestoreJobs.ReservationOf(volume) == Reservation.Spending;

    /// <summary>What the current operation needs in order to start.</summary>
    public Headroom OperationHeadroom => IsRestoring ? Headroom.Restore : Headroom.Operation;

    /// <summary>Free blocks that are kept for a running restore: its own headroom, as others use up theirs.</summary>
    public long BlocksForRestore => IsReserved ? RestoreJobs.Get(volume).ReservedBlocks + (int)Headroom.Restore : 0;

    /// <summary>Those of them that must be in the zones which directories and narrow files reach.</summary>
    public long LowBlocksForRestore => IsReserved && RestoreJobs.Get(volume) is var job
        ? Math.Min(job.ReservedBlocks, job.Cost.NearBlocks + job.Cost.NarrowBlocks) : 0;

    /// <summary>What that restore may take on the hosts' disks.</summary>
    public long DiskBytesForRestore => DiskBytesFor(BlocksForRestore, InodesForRestore);

    /// <summary>Free inodes, and those of retained files that can be evicted, less those kept for a restore.</summary>
    public long InodesAvailable => Super.InodesFree + Super.Unclaimed.Inodes - InodesForRestore;

    public long InodesForRestore => IsReserved ? RestoreJobs.Get(volume).ReservedInodes : 0;

    private bool IsReserved => RestoreJobs.ReservationOf(volume) == Reservation.Held;

    /// <summary>Free blocks that no allocation but a copy for a snapshot, or a restore, may take.</summary>
    public long BlocksForSnapshots =>
        volume.HasSnapshots ? BlocksForVersions + BlocksForRestore + (int)OperationHeadroom : 0;

    /// <summary>Deferred blocks that are sure to become free: a snapshot may contain any of them.</summary>
    public long BlocksBeingFreed => volume.HasSnapshots ? 0 : Super.DeferredBlocks;

    /// <summary>The same for retained files that can be evicted.</summary>
    private long BlocksEvictable => volume.HasSnapshots ? 0 : Super.UnclaimedBlocks;

    /// <summary>Free blocks, including the reserved ones.</summary>
    public long BlocksFree => Math.Min(BlocksUnused, BlocksOnDisks);

    /// <summary>The size of the drive in blocks, reduced to what the hosts' disks can hold.</summary>
    public long BlockCount => Zones.Blocks + BlocksAfterUpgrade - BlocksUnused + BlocksFree - BlocksSetAside;

    /// <summary>The reserve of snapshots holds nothing, so it reduces the size instead of counting as used.</summary>
    private long BlocksSetAside => volume.Has(Feature.ReserveIsNotUsed)
        ? Math.Min(BlocksForSnapshots, Zones.FreeIn(Reach.Wide) + BlocksAfterUpgrade) : 0;

    /// <summary>Free blocks, plus deferred ones and those of retained files that can be evicted.</summary>
    private long BlocksUnused => Math.Max(0,
        Zones.FreeIn(Reach.Wide) + BlocksAfterUpgrade + BlocksEvictable + BlocksBeingFreed - BlocksForSnapshots);

    /// <summary>Blocks that the next <see cref="Volume.Upgrade"/> adds.</summary>
    private long BlocksAfterUpgrade => volume.Has(Feature.LargeDrives) ? volume.Layout.BlockCount - Zones.Blocks : 0;

    /// <summary>The agreed limit of <see cref="UsedBytes"/> for the current request; null if there is none.</summary>
    public long? LimitBytes { get; set; }

    /// <summary>Bytes that the drive occupies on the hosts' disks.</summary>
    public long UsedBytes => StateBytes + Super.FragmentBytes;

    private long StateBytes =>
        (Zones.UsedBlocks * BlockBytes) + ((long)(Super.InodeCount - Super.InodesFree) * Inode.SizeBytes);

    /// <summary>Bytes left under the limit once the deferred blocks are free; negative above the limit.</summary>
    public long LeftBytes => LimitBytes is { } limit
        ? limit - UsedBytes + ((BlocksBeingFreed - DiskBlocksForVersions) * BlockBytes) - DiskBytesForRestore
        : long.MaxValue;

    /// <summary>
    /// The disks cannot hold what is allocated, by more than names and write-back may exceed the limit. Blocks of zeros
    /// are holes there, and something else has taken their space.
    /// </summary>
    public bool IsOvercommitted => LeftBytes < -MaxExcessBytes;

    /// <summary>What removing all files would add to the <see cref="VersionTable"/>, if they lie together.</summary>
    private long DiskBlocksForVersions => !volume.HasSnapshots ? 0
        : Math.Max(0, SystemFile.MaxBlocksFor<PageVersion>(StateBytes / BlockBytes) - Super.Snapshots.Versions.Blocks);

    private long BlocksOnDisks =>
        LimitBytes is null ? long.MaxValue : Math.Max(0, (LeftBytes / BlockBytes) + BlocksEvictable);

    /// <summary>
    /// Blocks reserved for directories, so that files can be created, linked and moved on a full drive: one in 64, at
    /// most 4 MB, and always enough for one name. With several zones one in 256, because directories cannot use blocks
    /// that are freed in the other zones.
    /// </summary>
    public long BlocksForNames =>
        volume.Has(Rule.BlocksForNames) ? Math.Max(Directory.MaxNewBlocks, ShareForNames) : 0;

    private long ShareForNames => Zones.Count > 1 ? Zones.Blocks / 256 : Math.Min(Zones.Blocks / 64, 1024);

    /// <summary>What new blocks and inodes may take on the hosts' disks while there are snapshots.</summary>
    public static long DiskBytesFor(long blocks, long inodes) =>
        ((blocks + (blocks / BlocksPerVersionBlock)) * BlockBytes) + (inodes * Inode.SizeBytes);
}
