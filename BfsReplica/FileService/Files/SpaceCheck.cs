using BfsReplica.FileService.Access;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Files;

/// <summary>
/// Decides, before an operation changes anything, whether the drive and the replicas' disks have space for it. A check
/// frees deferred blocks if it needs them.
/// </summary>
internal sealed class SpaceCheck(Volume volume, WorkBudget budget, BlockReclaimer reclaimer)
{
    /// <summary>
    /// From this value on, <see cref="Superblock.NextGeneration"/> restarts before any file gets a block. Until then
    /// each of 2^30 inodes takes at most two more IDs.
    /// </summary>
    private const uint LastTruncationId = int.MaxValue;

    /// <summary>More than any operation needs; on a large drive names may have used far more of the reserve.</summary>
    private const int MaxFreedPerCheck = 4096;

    /// <summary>
    /// By how much directories may exceed the disks' limit, so that files can still be created, linked and moved. The
    /// hosts reserve more than this and <see cref="SpareBytesForWriteBack"/> together.
    /// </summary>
    private const long SpareBytesForNames = 8 << 20;

    /// <summary>The excess for changes that a mount confirmed before it could know that the disks were full.</summary>
    private const long SpareBytesForWriteBack = 8 << 20;

    /// <param name="forName">The blocks may come from the reserve for directories.</param>
    public bool HasBlocks(long needed, scoped in Caller caller, bool forName = false, Reach reach = Reach.Near)
    {
        if (needed == 0 && caller.Has(Rule.ExactSpaceCheck))
        {
            return true;
        }
        forName |= volume.Space.IsRestoring;
        if (needed > 0 && !FitsDisks(needed * Volume.BlockBytes, caller, forName))
        {
            return false;
        }
        long inReach = needed + Volume.ReservedBlocks, inAll = inReach + volume.Space.BlocksForSnapshots
            + (forName ? 0 : volume.Space.BlocksForNames);
        inReach += volume.Space.LowBlocksForRestore;
        long Lacking() => Math.Max(inReach - volume.Zones.FreeIn(reach), inAll - volume.Zones.FreeIn(Reach.Wide));
        reclaimer.FreeDeferred(budget.TakeForDrive((int)Math.Clamp(Lacking(), 0, MaxFreedPerCheck)));
        return Lacking() <= 0;
    }

    /// <summary>Whether work may start that can copy pages for snapshots.</summary>
    public bool HasHeadroom(Headroom headroom, long moreBlocks = 0)
    {
        long Lacking() => Volume.ReservedBlocks + volume.Space.BlocksForVersions + (int)headroom + moreBlocks
            + volume.Space.BlocksForRestore - volume.Zones.FreeIn(Reach.Wide);
        if (Lacking() > 0)
        {
            // Blocks that a snapshot contains do not become free, so more may have to be tried than are lacking.
            reclaimer.FreeDeferred(budget.TakeForDrive(MaxFreedPerCheck / 4));
        }
        return Lacking() <= 0;
    }

    /// <summary>The same for any operation, on the replicas' disks too.</summary>
    /// <param name="forName">It may use the reserve for directories, so that files can be removed.</param>
    public bool HasRoomForCopies(scoped in Caller caller, bool forName)
    {
        forName |= volume.Space.IsRestoring;
        Headroom headroom = volume.Space.OperationHeadroom;
        return HasHeadroom(headroom, forName ? 0 : volume.Space.BlocksForNames)
            && FitsDisks((long)headroom * Volume.BlockBytes, caller, forName);
    }

    /// <summary>For an operation on names, which may also need an inode.</summary>
    public bool HasRoomForNames(long blocks, bool takesInode, scoped in Caller caller) =>
        HasBlocks(blocks, caller, forName: true) && (!takesInode || HasRoomForInode(blocks, caller));

    /// <summary>Whether a restore can spare an inode, and the disks have space for it with these blocks.</summary>
    public bool HasRoomForInode(long blocks, scoped in Caller caller) =>
        (volume.Space.InodesForRestore == 0 || volume.Space.InodesAvailable > 0)
        && FitsDisks(Inode.SizeBytes + (volume.Has(Feature.SingleSpaceCheck) ? blocks * Volume.BlockBytes : 0), caller,
            forName: true);

    /// <summary>
    /// For a file's content. A file that is truncated and extended faster than its blocks are freed must not overflow
    /// its block count.
    /// </summary>
    public bool HasBlocksFor(in Inode inode, long needed, scoped in Caller caller) =>
        (needed == 0 || (budget.MayAllocate(volume.Zones.Allocated) && HasTruncationIds()))
            && HasBlocks(needed, caller, reach: volume.MapOf(inode.Flags).Reach)
            && (long)inode.AllBlocks - inode.Freed + needed + Volume.ReservedBlocks <= uint.MaxValue;

    /// <summary>The IDs tie deferred blocks to their files, so they restart only when nothing is deferred.</summary>
    private bool HasTruncationIds()
    {
        if (!volume.Has(Feature.UniqueTruncationIds) || volume.Super.NextGeneration < LastTruncationId)
        {
            return true;
        }
        reclaimer.FreeDeferred(budget.TakeForDrive(MaxFreedPerCheck));
        if (!reclaimer.HasDeferred)
        {
            volume.ChangeSuper().NextGeneration = 1;
        }
        return !reclaimer.HasDeferred;
    }

    /// <summary>On full disks deferred blocks are freed first, so that the usage does not grow.</summary>
    private bool FitsDisks(long bytes, scoped in Caller caller, bool forName)
    {
        if (volume.Space.LimitBytes is not { } limit)
        {
            return true;
        }
        if (volume.Space.UsedBytes + bytes > limit)
        {
            reclaimer.FreeDeferred(budget.TakeForDisks(BlockReclaimer.MaxPerOperation));
        }
        return bytes <= volume.Space.LeftBytes + (forName ? SpareBytesForNames : 0)
            + (caller.IsWriteBack ? SpareBytesForWriteBack : 0);
    }
}
