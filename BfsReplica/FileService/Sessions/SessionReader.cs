using BfsCore;
using BfsDrive.Protocol;
using BfsDrive.Sessions;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Storage;
using Directory = BfsReplica.FileService.Storage.Directory;

namespace BfsReplica.FileService.Sessions;

/// <summary>Reads what each client holds: locks, a delegation and orphans.</summary>
internal sealed class SessionReader(ClusterConfig config, Volume volume, Directory directories)
{
    /// <summary>Of one client's list, which also has its reserved inodes.</summary>
    private const int MaxOrphansRead = 2048;

    /// <inheritdoc cref="ISessionState.ReadSessions"/>
    public SessionReport Read(bool withLocks, ClientInfo? asker)
    {
        var table = new LockTable(volume);
        table.Open();
        int[] counts = new int[config.Clients.Count];
        List<HeldLock> listed = [];
        Confinement view = asker is null ? default : Confinement.Of(volume, asker, config.ClientIndex(asker.Id));
        for (int i = 0; i < table.Count; i++)
        {
            // The table's order is part of the state, so all replicas list the same ones.
            HeldLock held = table[i];
            if (volume.Super.LockClock.HasExpired(held))
            {
                continue;
            }
            counts[held.Client]++;
            if (withLocks && listed.Count < SessionReport.MaxLocks && (!view.Applies || IsInside(held, view)))
            {
                listed.Add(held);
            }
        }
        IEnumerable<ClientSession> clients = config.Clients.Select((client, i) => DelegationOf(client.Id, i) with
        {
            Locks = counts[i],
            Orphans = OrphansOf(i),
        });
        var paths = new FilePaths(volume, directories, asker, view.TopInode,
            listed.Where(Exists).Select(held => held.Inode));
        return new SessionReport([.. clients.Where(client => client != new ClientSession(client.Client))],
            [.. listed.Select(held => new SessionLock(config.Clients[held.Client].Id, held.Inode,
                Exists(held) ? paths.PathOf(held.Inode) : null, held.Kind == (byte)LockKind.Exclusive, held.Flock != 0,
                held.First, held.Last))]);
    }

    private ClientSession DelegationOf(ClientId client, int index)
    {
        int slot = volume.Super.Delegations.ActiveSlotOf(index);
        bool holdsDrive = volume.Super.DelegatedTo == index + 1;
        ulong changes = 0;
        if (holdsDrive)
        {
            changes = volume.Super.DelegatedChanges;
        }
        else if (slot >= 0)
        {
            changes = volume.GetDelegation(slot).Changes;
        }
        return new ClientSession(client)
        {
            HasDelegation = holdsDrive || slot >= 0,
            HoldsDrive = holdsDrive,
            DelegatedChanges = int.CreateSaturating(changes),
            Recalls = slot >= 0 ? int.CreateSaturating(volume.GetDelegation(slot).Recalls) : 0,
        };
    }

    private bool Exists(HeldLock held) => volume.InodeUsed(held.Inode)
        && volume.PeekInode(held.Inode) is { Nlink: > 0 } inode && inode.Generation == held.Generation;

    private bool IsInside(HeldLock held, Confinement view) => Exists(held) && view.Contains(volume, held.Inode);

    private int OrphansOf(int client)
    {
        int count = 0;
        uint number = volume.OrphanHead(client);
        for (int read = 0; read < MaxOrphansRead && number != 0; read++)
        {
            ref readonly Inode inode = ref volume.PeekInode(number);
            if (!inode.IsReserved)
            {
                count++;
            }
            number = inode.OrphanNext;
        }
        return count;
    }
}
