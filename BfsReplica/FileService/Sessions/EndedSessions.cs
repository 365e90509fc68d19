using BfsCore;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Operations;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Sessions;

/// <summary>
/// The sessions that the administrators have ended, by revoking or evicting their clients. No ReclaimOrphans may ever
/// come from those, so the replicas release what they hold. An evicted client is fenced until it mounts again.
/// </summary>
internal sealed class EndedSessions(ClusterConfig config, Volume volume, BlockReclaimer blocks,
    SessionOperations sessions, ClientCensus census)
{
    public bool IsFenced(int client) => volume.Super.Evicted.Contains(client);

    /// <summary>Call when the client's place holds nothing any more.</summary>
    public void Readmit(int client)
    {
        volume.ChangeSuper().Evicted.Remove(client);
        volume.ChangeSuper().Reclaimed.Remove(client);
    }

    /// <summary>Clears a place for another client, which is fenced if orphans are left.</summary>
    public void Forget(int client, in ExecutionContext context)
    {
        ChangeCounts.SkipToNewNumbers(volume, client);
        volume.ChangeSuper().Reclaimed.Remove(client);
        Release(client, context);
        if (volume.Super.Reclaimed.Contains(client))
        {
            Readmit(client);
        }
        else
        {
            volume.ChangeSuper().Evicted.Add(client);
        }
    }

    public void Evict(ClientId id, in ExecutionContext context)
    {
        int client = config.ClientIndex(id);
        if (client < 0)
        {
            return;
        }
        volume.ChangeSuper().Evicted.Add(client);
        // Its mount must neither serve from its cache nor predict any more.
        volume.Touched?.ChangeAll();
        Release(client, context);
    }

    public bool NeedsCleanUp(in ExecutionContext context) => NextToRelease(context) >= 0;

    public void CleanUp(in ExecutionContext context)
    {
        if (NextToRelease(context) is >= 0 and var client)
        {
            Release(client, context);
        }
    }

    /// <summary>A client without a session that may still hold something; -1 if there is none.</summary>
    private int NextToRelease(in ExecutionContext context)
    {
        ref readonly ClientSet revoked = ref census.Of(context.Clients).Revoked;
        ref readonly Superblock super = ref volume.Super;
        for (int i = 0; Feature.RevokedClientCleanup.IsIn(context.Version) && i < context.Clients?.Count; i += 64)
        {
            ulong ended = (revoked[i / 64] | super.Evicted[i / 64]) & ~super.Reclaimed[i / 64];
            if (ended != 0)
            {
                return i + (int)ulong.TrailingZeroCount(ended);
            }
        }
        return -1;
    }

    /// <summary>The delegation and the locks go at once; many orphans take several steps.</summary>
    private void Release(int client, in ExecutionContext context)
    {
        blocks.GrantAllowance(isBatched: false);
        if (sessions.TryReleaseAll(Caller.For(client, volume, context)))
        {
            volume.ChangeSuper().Reclaimed.Add(client);
        }
    }
}
