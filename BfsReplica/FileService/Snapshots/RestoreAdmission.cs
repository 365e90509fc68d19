using BfsDrive.Protocol;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Snapshots;

/// <summary>Refuses a restore that may not fit, or reserves its blocks and inodes against other writers.</summary>
internal sealed class RestoreAdmission(Volume volume, Volume present, RestoreClient client)
{
    private ref RestoreJob Job => ref RestoreJobs.Change(volume);

    private ref RestorePlan Plan => ref volume.ChangeSuper().RestorePlan;

    public void Move()
    {
        RestoreCost cost = Job.Cost;
        Plan.Removed = Math.Max(0, cost.PresentNames - cost.KeptNames - Plan.Moved);
        Plan.NeededBlocks = cost.Blocks(volume.Super.InodeCount - volume.Super.InodesFree);
        Plan.FreeBlocks = Math.Max(0, FreeBlocks(cost, Plan.NeededBlocks));
        (Plan.NeededInodes, Plan.FreeInodes) = (cost.NewInodes, volume.Space.InodesAvailable);
        bool fits = Plan.NeededBlocks <= Plan.FreeBlocks && Plan.NeededInodes <= Plan.FreeInodes;
        if (!fits && (Job.Options & RestoreOptions.Force) == 0)
        {
            client.Fail(Errno.ENOSPC);
        }
        else if ((Job.Options & RestoreOptions.DryRun) != 0)
        {
            RestoreJobs.End(volume, Errno.Ok);
        }
        else if (volume.Super.Snapshots.IsPending)
        {
            // Only a snapshot that is requested later reserves the copies that it causes.
            client.Fail(Errno.EAGAIN);
        }
        else if (volume.Super.DelegatedTo != 0 || TakesSharesOfHolders())
        {
            // Holders have confirmed changes that rely on the space.
            client.Recall(all: volume.Super.DelegatedTo == 0);
        }
        else
        {
            Begin();
        }
    }

    /// <summary>The least that the drive, its zones and the hosts' disks have for a restore with these needs.</summary>
    private long FreeBlocks(in RestoreCost cost, long needed)
    {
        long onDisks = needed - (int)Headroom.Operation
            + ((volume.Space.LeftBytes - VolumeSpace.DiskBytesFor(needed, cost.NewInodes)) / Volume.BlockBytes);
        long spareInZones = Math.Min(volume.Zones.FreeIn(Reach.Near), volume.Zones.FreeIn(Reach.Narrow)
            - cost.NarrowBlocks) - cost.NearBlocks - Volume.ReservedBlocks;
        long free = Math.Min(volume.Space.BlocksAvailable, onDisks);
        return spareInZones >= 0 ? free : Math.Min(free, needed + spareInZones);
    }

    private bool TakesSharesOfHolders() => volume.Super.Delegations.Count is > 0 and var holders
        && volume.Space.BlocksPromised - Plan.NeededBlocks <= (holders + 1) * DelegationWire.SpareBlocks;

    private void Begin()
    {
        (Plan.HasBegun, Job.Reservation) = (true, Reservation.Held);
        Job.ReservedBlocks = Math.Min(Plan.NeededBlocks, Plan.FreeBlocks);
        Job.ReservedInodes = Math.Min(Plan.NeededInodes, Plan.FreeInodes);
        (Job.Depth, Job.Next) = (0, default);
        if (Job.Top == 0)
        {
            (Job.Stage, Job.Live) = (RestoreStage.Sweeping, present.HandleOf(Job.PresentContainer));
        }
        else
        {
            (Job.Stage, Job.Live, Job.Directory) = (RestoreStage.Descending, FileHandle.Root, FileHandle.Root.Inode);
        }
    }
}
