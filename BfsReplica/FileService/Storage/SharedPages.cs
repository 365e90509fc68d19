namespace BfsReplica.FileService.Storage;

/// <summary>
/// Keeps the content of snapshots from changing. The live drive stays in place: a page that the newest snapshot
/// contains is copied before its first change, and such a block is not freed. Either way a block joins that snapshot's
/// dead list. Callers have checked the space for copies (<see cref="Headroom"/>).
/// </summary>
internal sealed class SharedPages(Volume volume, VersionTable versions, SnapshotCatalog catalog)
{
    private ref readonly SnapshotState State => ref volume.Super.Snapshots;

    public bool IsShared(long page) => State.SharedBefore is > 0 and var end && versions[page].Birth < end;

    /// <summary>A page has new content, which no snapshot contains.</summary>
    public void NoteBirth(long page)
    {
        if (State.SharedBefore > 0)
        {
            versions.Change(page).Birth = State.Epoch;
        }
    }

    /// <summary>Copies a shared page that is about to change.</summary>
    /// <param name="isEmpty">Nothing that a snapshot can reach is on the page.</param>
    public void Preserve(long page, bool isEmpty = false)
    {
        // An empty page needs a copy only to hide its older ones.
        if (!isEmpty || versions[page].Copies != 0)
        {
            long block = volume.Zones.Allocate(Reach.Wide), copy = volume.Layout.PageOfBlock(block);
            volume.Page(page).CopyTo(volume.ChangeSystemBlock(block));
            versions.AddCopy(page, copy);
            Hold(copy);
        }
        NoteBirth(page);
    }

    /// <summary>Gives the newest snapshot a block or a reference that the live drive no longer needs.</summary>
    public void Hold(long entry)
    {
        AddDead(entry, State.NewestPlace - 1, State.OlderBefore);
        volume.ChangeSuper().Snapshots.HeldBlocks += Describe(entry).Blocks;
    }

    /// <param name="entry">A page, or a reference to a chunk.</param>
    public DeadEntry Describe(long entry) => ChunkReferences.IsReference(entry)
        ? new DeadEntry(volume.References[entry].Birth, volume.References[entry].Blocks, volume.References[entry].Next)
        : new DeadEntry(versions[entry].ContentBirth, Blocks: 1, versions[entry].NextDead);

    /// <summary>Puts an entry on a snapshot's dead list.</summary>
    /// <param name="olderBefore"><see cref="SnapshotCatalog.EndOf"/> the readable snapshot before that one.</param>
    public void AddDead(long entry, int place, uint olderBefore)
    {
        ref Snapshot owner = ref catalog.Change(place);
        if (ChunkReferences.IsReference(entry))
        {
            volume.References.Change(entry).Next = owner.FirstDead;
        }
        else
        {
            versions.Change(entry).NextDead = owner.FirstDead;
        }
        owner.FirstDead = entry;
        if (Describe(entry) is var dead && dead.Birth >= olderBefore)
        {
            owner.Exclusive += dead.Blocks;
        }
    }

    /// <summary>Frees an entry that has left its dead list, as no snapshot contains it any more.</summary>
    public void Release(long entry)
    {
        volume.ChangeSuper().Snapshots.HeldBlocks -= Describe(entry).Blocks;
        if (ChunkReferences.IsReference(entry))
        {
            volume.References.Free(entry);
        }
        else
        {
            ReleasePage(entry);
        }
    }

    private void ReleasePage(long page)
    {
        if (versions[page].Origin != 0)
        {
            volume.Freeing?.ChargePage(versions[page].Origin);
            versions.RemoveCopy(page);
        }
        versions.Change(page).NextDead = 0;
        volume.FreeSystemBlock(volume.Layout.PartAt(page).Index + 1);
    }
}

/// <summary>An entry of a dead list.</summary>
/// <param name="Birth">Of its content.</param>
/// <param name="Blocks">What it counts in a snapshot's space.</param>
internal readonly record struct DeadEntry(uint Birth, long Blocks, long Next);

/// <summary>
/// With snapshots nearly every change may need copies. Instead of predicting them, each kind of work starts only while
/// so many blocks are free; it takes fewer than would keep the next lower kind from starting.
/// </summary>
internal enum Headroom
{
    /// <summary>Freeing a nameless file. It returns all that it takes once its deferred blocks are free.</summary>
    Cleanup = 32,

    /// <summary>Removing a file that no snapshot contains, which must stay possible on a full drive.</summary>
    NewFileRemoval = 128,

    /// <summary>An operation of a planned restore, which must go on when clients have filled the drive.</summary>
    Restore = 256,

    /// <summary>Any operation. The most demanding ones, Copy and writes, copy or hold fewer than 300 blocks.</summary>
    Operation = 512,
}
