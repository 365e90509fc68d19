using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using BfsCore.FileProtocol;

namespace BfsReplica.Snfsd;

/// <summary>
/// The holders that have not answered a recall or a snapshot. The replicas cannot tell one that has died from one that
/// is cut off with changes in its queue. So the next snapshot says that it may miss a mount, and later ones do not
/// wait; if changes do arrive, every snapshot since the silence began is marked.
/// </summary>
internal sealed class SilentHolders(Volume volume)
{
    /// <summary>As many as the superblock's page has room for.</summary>
    public const int Capacity = 16;

    private ref readonly SilentHolderTable Table => ref volume.Super.SilentHolders;

    /// <summary>Whether a client has not answered since it fell silent.</summary>
    public bool Contains(int client) => IndexOf(client) is >= 0 and var index && !Table[index].HasAnswered;

    public void Add(int client)
    {
        if (!volume.Has(Feature.ExactSnapshots) || Contains(client))
        {
            return;
        }
        int index = IndexOf(client);
        uint epoch = index < 0 ? volume.Super.Snapshots.Epoch : Table[index].Epoch;
        Change(index < 0 ? FreeOrOldest() : index) = new SilentHolder { Client = (ushort)(client + 1), Epoch = epoch };
    }

    /// <summary>The client has nothing left of its former delegation.</summary>
    public void Remove(int client)
    {
        if (IndexOf(client) is >= 0 and var index)
        {
            Change(index) = default;
        }
    }

    public void NoteAnswer(int client)
    {
        if (Contains(client))
        {
            Change(IndexOf(client)).HasAnswered = true;
        }
    }

    /// <summary>The client has written back changes.</summary>
    public void NoteChanges(int client)
    {
        if (IndexOf(client) is not (>= 0 and var index))
        {
            return;
        }
        NoteAnswer(client);
        SnapshotCatalog catalog = volume.Catalog;
        for (int place = catalog.Before(catalog.Count); place >= 0 && catalog[place].Epoch >= Table[index].Epoch;
            place = catalog.Before(place))
        {
            if ((catalog[place].Flags & SnapshotFlags.MissesMount) == 0)
            {
                catalog.Change(place).Flags |= SnapshotFlags.MissesMount;
            }
        }
    }

    /// <summary>Whether a holder is silent that no snapshot has reported. From now on all count as reported.</summary>
    public bool TakeUnreported()
    {
        bool found = false;
        for (int index = 0; index < Capacity; index++)
        {
            if (Table[index] is { Client: > 0, HasAnswered: false, IsReported: false })
            {
                Change(index).IsReported = true;
                found = true;
            }
        }
        return found;
    }

    /// <summary>The snapshot of this epoch is withdrawn, so the next one must report its silent holders.</summary>
    public void ReportAgain(uint epoch)
    {
        for (int index = 0; index < Capacity; index++)
        {
            if (Table[index].IsReported && Table[index].Epoch == epoch)
            {
                ref SilentHolder holder = ref Change(index);
                (holder.Epoch, holder.IsReported) = (epoch + 1, false);
            }
        }
    }

    private ref SilentHolder Change(int index) => ref volume.ChangeSuper().SilentHolders[index];

    private int IndexOf(int client)
    {
        ReadOnlySpan<SilentHolder> holders = Table;
        for (int index = 0; index < holders.Length; index++)
        {
            if (holders[index].Client == client + 1)
            {
                return index;
            }
        }
        return -1;
    }

    private int FreeOrOldest()
    {
        int oldest = 0;
        for (int index = 0; index < Capacity; index++)
        {
            if (Table[index].Client == 0)
            {
                return index;
            }
            if (Table[index].Epoch < Table[oldest].Epoch)
            {
                oldest = index;
            }
        }
        return oldest;
    }
}

[StructLayout(LayoutKind.Sequential)]
internal struct SilentHolder
{
    /// <summary>That of the first snapshot which may lack its changes.</summary>
    public uint Epoch;

    /// <summary>The client's index plus one; 0: the entry is free.</summary>
    public ushort Client;

    /// <summary>It is back, but more of its changes may follow.</summary>
    public bool HasAnswered;
    public bool IsReported;
}

[InlineArray(SilentHolders.Capacity)]
internal struct SilentHolderTable
{
    private SilentHolder _first;
}
