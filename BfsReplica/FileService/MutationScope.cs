using BfsReplica.FileService.Access;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService;

/// <summary>The bookkeeping around every request that changes the state, and around each change in a Changes.</summary>
internal sealed class MutationScope(Volume volume, FileParents parents, QuotaUsage usage, Timestamps times,
    InodeReclaimer inodes, BlockReclaimer blocks, WorkBudget budget)
{
    /// <summary>Upgrades the superblock to the version in force, and starts quota accounting.</summary>
    public void Begin()
    {
        volume.Upgrade();
        parents.Upgrade();
        KeyringScan.Begin(volume);
        usage.Track();
    }

    /// <summary><see cref="Begin"/> for a client's operation, which first does its share of deferred work.</summary>
    /// <param name="argumentBytes">The size of the operation's arguments.</param>
    public void BeginOperation(scoped in Caller caller, int argumentBytes)
    {
        Begin();
        times.TrackClock(caller);
        blocks.RevokeAllowance();
        inodes.FreeExpired(caller.ElapsedNanos);
        blocks.FreeDue(caller.ElapsedNanos);
        blocks.GrantAllowance(caller.HasBatchBudget);
        budget.BeginOperation(volume.Zones.Allocated, caller.HasBatchBudget ? argumentBytes : null);
    }

    /// <summary>Charges the changes to quotas.</summary>
    public void End() => usage.Commit();
}
