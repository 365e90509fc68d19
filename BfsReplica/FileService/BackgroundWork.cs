using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Operations;
using BfsReplica.FileService.Quotas;
using BfsReplica.FileService.Sessions;
using BfsReplica.FileService.Snapshots;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService;

/// <summary>
/// Work that no client waits for, in bounded steps that the replicas request themselves: freeing deferred blocks
/// and expired files, cleaning up after ended sessions, aging locks and reservations, the scans for quotas, keyrings
/// and the parents of files, and snapshots.
/// </summary>
internal sealed class BackgroundWork(Volume volume, MutationScope mutation, BlockReclaimer blocks,
    InodeReclaimer inodes, EndedSessions ended, LockOperations locks, QuotaUsage usage, QuotaScan quotaScan,
    FileParents parents, SnapshotTaker taker, SnapshotDeleter deleter, SnapshotScheduler scheduler, Restorer restorer,
    ChunkReservations reservations, ClientCensus census)
{
    /// <summary>Whether there is work that follows from the state alone.</summary>
    public bool IsPending => blocks.HasDeferred || quotaScan.IsDue || volume.Super.Snapshots.IsPending || deleter.IsDue
        || restorer.IsDue || volume.CanAddInodes || KeyringScan.IsDue(volume);

    /// <summary>Also considers work that depends on the list of clients, or on the clock.</summary>
    public bool IsPendingIn(in ExecutionContext context) => !volume.Super.IsSealed && (
        IsPending || ended.NeedsCleanUp(context) || IsParentScanDue(context) || scheduler.IsDue(context.ClockNanos)
        || restorer.IsRetryDue(context.ClockNanos) || locks.IsClockDue(context.Version, context.ClockNanos)
        || inodes.IsExpiryDue(context.Version, context.ClockNanos) || reservations.IsExpiryDue(context.ClockNanos)
        || KeyringScan.IsToBegin(volume, context.Version));

    public void Step(in ExecutionContext context)
    {
        mutation.Begin();
        blocks.Step(context.ElapsedNanos);
        ended.CleanUp(context);
        inodes.Step(context.ElapsedNanos, context.ClockNanos);
        locks.AdvanceClock(context.ElapsedNanos, context.ClockNanos);
        reservations.Step(context.ClockNanos);
        usage.Settle();
        quotaScan.Step();
        KeyringScan.Step(volume);
        if (IsParentScanDue(context))
        {
            parents.Scan();
        }
        mutation.End();
        taker.Step(Caller.ForReplicas(volume, context));
        scheduler.Step(Caller.ForReplicas(volume, context));
        deleter.Step();
        if (volume.Super.Snapshots.RestoreBlock != 0)
        {
            restorer.Step(context);
        }
    }

    /// <summary>Executes the operation of a change that the administrators have signed.</summary>
    public void Execute(ReadOnlySpan<byte> command, in ExecutionContext context)
    {
        if (volume.Has(Feature.Eviction) && EvictCommand.Read(command) is { } eviction)
        {
            mutation.Begin();
            ended.Evict(eviction.Client, context);
            mutation.End();
        }
        else if (volume.Has(Feature.Snapshots) && DriveCommand.Read(command) is { } change)
        {
            scheduler.Apply(change, context.ClockNanos);
        }
        else if (volume.Has(Feature.Seals) && SealCommand.Read(command) is { } seal)
        {
            volume.ChangeSuper().SealedNanos = seal.IsSealed ? Math.Max(1, context.ClockNanos) : 0;
            // No mount may go on confirming changes under its delegation.
            volume.Touched?.ChangeAll();
        }
    }

    /// <summary>Clears a place for another client.</summary>
    public void Forget(int client, in ExecutionContext context)
    {
        mutation.Begin();
        ended.Forget(client, context);
        mutation.End();
    }

    private bool IsParentScanDue(in ExecutionContext context) => Feature.LimitedClients.IsIn(context.Version)
        && parents.NeedsScan && census.Of(context.Clients).NeedsParents;
}
