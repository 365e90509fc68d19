using ExecutionContext = BfsCore.ExecutionContext;

namespace BfsReplica.Snfsd;

/// <summary>
/// Work that no client waits for, in bounded steps that the replicas request themselves: freeing deferred blocks,
/// cleaning up after revoked clients, the scans for quotas and for the parents of files, and snapshots.
/// </summary>
internal sealed class BackgroundWork(Volume volume, MutationScope mutation, BlockReclaimer blocks,
    SessionOperations sessions, QuotaUsage usage, QuotaScan quotaScan, FileParents parents, SnapshotWork snapshots)
{
    /// <summary>Whether there is work that follows from the state alone.</summary>
    public bool IsPending => blocks.HasDeferred || quotaScan.IsDue || snapshots.IsPending || volume.CanAddInodes;

    /// <summary>Also considers work that depends on the list of clients, or on the clock.</summary>
    public bool IsPendingIn(in ExecutionContext context) =>
        IsPending || NextRevoked(context) >= 0 || IsParentScanDue(context) || snapshots.IsDueAt(context.ClockNanos);

    public void Step(in ExecutionContext context)
    {
        mutation.Begin();
        blocks.Step(context.ElapsedNanos);
        CleanUpRevoked(context);
        usage.Settle();
        quotaScan.Step();
        if (IsParentScanDue(context))
        {
            parents.Scan();
        }
        mutation.End();
        snapshots.Step(context);
    }

    /// <inheritdoc cref="SnapshotWork.Execute"/>
    public void Execute(ReadOnlySpan<byte> command, in ExecutionContext context) =>
        snapshots.Execute(command, context.ClockNanos);

    /// <summary>Only the handles of limited clients are checked against the parents of files.</summary>
    private bool IsParentScanDue(in ExecutionContext context) => Feature.ConfinedClients.IsIn(context.Version)
        && parents.NeedsScan && context.Clients is { } clients && clients.Any(c => c.IsLimited && !c.IsRevoked);

    /// <summary>A revoked client that may still hold something; -1 if there is none.</summary>
    private int NextRevoked(in ExecutionContext context)
    {
        for (int i = 0; Feature.RevokedClientCleanup.IsIn(context.Version) && i < context.Clients?.Count; i++)
        {
            if (context.Clients[i].IsRevoked && !volume.Super.Reclaimed.Contains(i))
            {
                return i;
            }
        }
        return -1;
    }

    /// <summary>A revoked client never mounts again, so this does the work of its ReclaimOrphans.</summary>
    private void CleanUpRevoked(in ExecutionContext context)
    {
        if (NextRevoked(context) is not (>= 0 and var client))
        {
            return;
        }
        blocks.GrantAllowance(isBatched: false);
        if (sessions.TryReleaseAll(Caller.For(client, volume, context)))
        {
            volume.ChangeSuper().Reclaimed.Add(client);
        }
    }
}
