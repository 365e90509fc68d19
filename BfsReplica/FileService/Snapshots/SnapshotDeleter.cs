using BfsDrive.Protocol;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Snapshots;

/// <summary>
/// Deletes snapshots, and frees their blocks in bounded steps. Each version on a deleted snapshot's dead list is either
/// in no other snapshot, or moves to the list of the one before, as in ZFS. None of this allocates a block.
/// </summary>
internal sealed class SnapshotDeleter(Volume volume)
{
    /// <summary>Versions per round. Each may lie on a page of its own, which may have to be read from disk.</summary>
    private const int MaxPerRound = 512;

    /// <summary>For a round's work on the catalog.</summary>
    private const int CostOfRound = 64;

    private SnapshotCatalog Catalog => volume.Catalog;

    /// <summary>The tables are freed after the last snapshot.</summary>
    public bool IsDue => volume.Super.Snapshots.IsDeleting
        || (!volume.HasSnapshots && volume.Super.Snapshots is not { Catalog.Blocks: 0, Versions.Blocks: 0 });

    /// <summary>Does nothing to a snapshot that is younger than its minimum age, whoever asks.</summary>
    public void Delete(int place, long clockNanos)
    {
        ref SnapshotState state = ref volume.ChangeSuper().Snapshots;
        if (state.Age.Nanos < Catalog[place].ProtectedUntilNanos)
        {
            return;
        }
        Catalog.SetFlags(place, SnapshotFlags.Deleted, clockNanos);
        state.IsDeleting = true;
        if (Catalog.After(place) is >= 0 and var next)
        {
            // It may now be the only one to contain versions that it shared with this one.
            ref Snapshot later = ref Catalog.Change(next);
            (later.Exclusive, later.Uncounted) = (0, later.FirstDead);
        }
        volume.Touched?.ChangeObject(SnapshotWire.Directory.Inode);
    }

    /// <summary>Takes back the snapshot of a restore that has changed nothing: it would only hold space.</summary>
    public void Withdraw(int place, long clockNanos)
    {
        Catalog.Change(place).ProtectedUntilNanos = 0;
        new SilentHolders(volume).PassOn(place);
        Delete(place, clockNanos);
    }

    /// <summary>One round, or several in a large step.</summary>
    public void Step()
    {
        do
        {
            RunRound();
            volume.Freeing?.Charge(CostOfRound);
        }
        while (IsDue && volume.MayFreeMore);
    }

    private void RunRound()
    {
        if (volume.Super.Snapshots.IsDeleting)
        {
            int left = MaxPerRound;
            volume.ChangeSuper().Snapshots.IsDeleting = !(TryFreeDeleted(ref left) && TryCount(ref left));
        }
        else if (IsDue)
        {
            // A snapshot may be taken before this ends. Without versions, it does not matter which births are left.
            ref SnapshotState state = ref volume.ChangeSuper().Snapshots;
            Annex.Free(volume, AnnexPage.RestoreNotes);
            state.Catalog.Free(volume, int.MaxValue);
            state.Versions.Free(volume, MaxPerRound);
        }
    }

    /// <returns>Whether no deleted snapshot is left.</returns>
    private bool TryFreeDeleted(ref int left)
    {
        // From the end, so that removing an entry moves few others.
        for (int place = Catalog.Count - 1; place >= 0; place--)
        {
            if (!Catalog[place].IsDeleted)
            {
                continue;
            }
            if (!TryEmpty(place, ref left))
            {
                return false;
            }
            Catalog.RemoveAt(place);
            left -= 1 + ((Catalog.Count - place) / 8);
            if (!volume.HasSnapshots)
            {
                volume.Touched?.ChangeObject(FileHandle.Root.Inode);
            }
        }
        return true;
    }

    private bool TryEmpty(int place, ref int left)
    {
        int older = Catalog.Before(place);
        (uint olderEnd, uint oldestEnd) = (Catalog.EndOf(older), Catalog.EndOf(Catalog.Before(older)));
        for (; left > 0 && Catalog[place].FirstDead is not 0 and var page; left--)
        {
            DeadEntry dead = volume.Shared.Describe(page);
            Catalog.Change(place).FirstDead = dead.Next;
            if (dead.Birth < olderEnd)
            {
                volume.Freeing?.ChargePage(page);
                volume.Shared.AddDead(page, older, oldestEnd);
            }
            else
            {
                volume.Shared.Release(page);
            }
        }
        return left > 0;
    }

    /// <returns>Whether every snapshot's exclusive blocks are counted.</returns>
    private bool TryCount(ref int left)
    {
        for (int place = 0; place < Catalog.Count; place++)
        {
            if (Catalog[place].Uncounted == 0)
            {
                continue;
            }
            uint olderEnd = Catalog.EndOf(Catalog.Before(place));
            ref Snapshot snapshot = ref Catalog.Change(place);
            for (; left > 0 && snapshot.Uncounted != 0; left--)
            {
                volume.Freeing?.ChargePage(snapshot.Uncounted);
                DeadEntry dead = volume.Shared.Describe(snapshot.Uncounted);
                if (dead.Birth >= olderEnd)
                {
                    snapshot.Exclusive += dead.Blocks;
                }
                snapshot.Uncounted = dead.Next;
            }
            if (snapshot.Uncounted != 0)
            {
                return false;
            }
        }
        return true;
    }
}
