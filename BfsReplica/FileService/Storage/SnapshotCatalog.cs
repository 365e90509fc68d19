using BfsDrive.Protocol;

namespace BfsReplica.FileService.Storage;

/// <summary>The list of snapshots, oldest first. A <em>place</em> is an index into it.</summary>
internal sealed class SnapshotCatalog(Volume volume)
{
    public const int MaxCount = 2 * SnapshotWire.MaxPerOrigin;

    /// <summary>Where <see cref="Find(uint)"/> last succeeded; only a hint, so it is not part of the state.</summary>
    private int _lastFound;

    public int Count => Math.Clamp(volume.Super.Snapshots.Count, 0, MaxCount);

    public ref readonly Snapshot this[int place] => ref volume.Super.Snapshots.Catalog.Get<Snapshot>(volume, place);

    public ref Snapshot Change(int place) => ref volume.ChangeSuper().Snapshots.Catalog.Change<Snapshot>(volume, place);

    /// <returns>-1 if there is none.</returns>
    public int Find(uint id)
    {
        for (int i = 0, count = Count; i < count; i++)
        {
            int place = (_lastFound + i) % count;
            if (this[place].Id == id)
            {
                return _lastFound = place;
            }
        }
        return -1;
    }

    /// <returns>-1 if there is none, or if it is pending or deleted.</returns>
    public int FindReadable(uint id) => Find(id) is >= 0 and var place && this[place].IsReadable ? place : -1;

    /// <returns>-1 if no snapshot but a deleted one has this name.</returns>
    public int Find(scoped ReadOnlySpan<byte> name)
    {
        for (int place = Count - 1; place >= 0; place--)
        {
            ref readonly Snapshot snapshot = ref this[place];
            if (!snapshot.IsDeleted && snapshot.Name.SequenceEqual(name))
            {
                return place;
            }
        }
        return -1;
    }

    /// <summary>The last readable snapshot before a place; -1 if there is none.</summary>
    public int Before(int place)
    {
        while (--place >= 0 && !this[place].IsReadable)
        {
        }
        return Math.Max(place, -1);
    }

    /// <summary>The first readable snapshot after a place; -1 if there is none.</summary>
    public int After(int place)
    {
        while (++place < Count && !this[place].IsReadable)
        {
        }
        return place < Count ? place : -1;
    }

    /// <summary>What was born before this epoch is old enough for a snapshot; 0 for the place -1.</summary>
    public uint EndOf(int place) => place < 0 ? 0 : this[place].Epoch + 1;

    /// <summary>Appends a blank entry; the caller has checked the space.</summary>
    public ref Snapshot Add() => ref Change(volume.ChangeSuper().Snapshots.Count++);

    public void RemoveAt(int place)
    {
        int last = --volume.ChangeSuper().Snapshots.Count;
        for (; place < last; place++)
        {
            Change(place) = this[place + 1];
        }
        Change(last) = default;
        FindNewest();
    }

    /// <summary>Makes a snapshot readable, or deleted.</summary>
    public void SetFlags(int place, SnapshotFlags flags, long clockNanos)
    {
        Change(place).Flags = flags;
        ref SnapshotState state = ref volume.ChangeSuper().Snapshots;
        state.Readable = this[place].IsReadable ? state.Readable + 1 : state.Readable - 1;
        state.ChangedNanos = Math.Max(clockNanos, state.ChangedNanos + 1);
        FindNewest();
    }

    private void FindNewest()
    {
        int newest = Before(Count);
        ref SnapshotState state = ref volume.ChangeSuper().Snapshots;
        (state.NewestPlace, state.SharedBefore, state.OlderBefore) = (newest + 1, EndOf(newest), EndOf(Before(newest)));
    }
}
