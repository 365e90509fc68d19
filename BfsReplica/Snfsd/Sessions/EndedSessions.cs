using BfsCore;
using BfsCore.FileProtocol;

namespace BfsReplica.Snfsd;

/// <summary>
/// The sessions that the administrators have ended, by revoking or evicting their clients. No ReclaimOrphans may ever
/// come from those, so the replicas release what they hold. An evicted client is fenced until it mounts again.
/// </summary>
internal sealed class EndedSessions(ClusterConfig config, Volume volume, BlockReclaimer blocks,
    SessionOperations sessions)
{
    /// <summary>Whether the client is not fenced. The first operation of a new mount lifts the fence.</summary>
    public bool Admits(FileOp op, int client, bool isOrdered)
    {
        if (!volume.Super.Evicted.Contains(client))
        {
            return true;
        }
        if (op != FileOp.ReclaimOrphans || !isOrdered)
        {
            return false;
        }
        volume.ChangeSuper().Evicted.Remove(client);
        volume.ChangeSuper().Reclaimed.Remove(client);
        return true;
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
        for (int i = 0; Feature.RevokedClientCleanup.IsIn(context.Version) && i < context.Clients?.Count; i++)
        {
            bool hasEnded = context.Clients[i].IsRevoked || volume.Super.Evicted.Contains(i);
            if (hasEnded && !volume.Super.Reclaimed.Contains(i))
            {
                return i;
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
