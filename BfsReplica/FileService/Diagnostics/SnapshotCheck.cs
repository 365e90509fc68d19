using BfsDrive.Protocol;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Diagnostics;

/// <summary>
/// The part of <see cref="ConsistencyCheck"/> for snapshots: each block or reference that they hold is on one dead
/// list and belongs there, and a block can be found from its origin.
/// </summary>
internal sealed class SnapshotCheck(Volume volume, BlockCheck blocks, ChunkTableCheck chunks, Inconsistencies problems)
{
    private ref readonly SnapshotState State => ref volume.Super.Snapshots;

    public void Run()
    {
        long found = problems.Count;
        blocks.Reference("the list of snapshots", State.Catalog);
        blocks.Reference("the table of versions", State.Versions);
        if (State.RestoreBlock != 0 && blocks.Reference("the restore", State.RestoreBlock, Reach.Wide))
        {
            blocks.Reference("the restore", RestoreJobs.Get(volume).PathBlock, Reach.Wide);
            blocks.Reference("the restore", RestoreJobs.Get(volume).Inodes);
        }
        ReadOnlySpan<long> annex = volume.Super.Annex;
        for (int page = 0; page < annex.Length; page++)
        {
            if ((AnnexPage)page is not (AnnexPage.Chunks or AnnexPage.Keyrings) && annex[page] is not 0 and var block)
            {
                blocks.Reference("the annex", block, Reach.Wide);
            }
        }
        if (problems.Count > found)
        {
            return;
        }
        SnapshotCatalog catalog = volume.Catalog;
        (long held, uint readable) = (0, 0);
        for (int place = 0; place < catalog.Count; place++)
        {
            held += CheckDead(place);
            if (catalog[place].IsReadable)
            {
                readable++;
            }
            if (catalog[place].IsReadable && catalog.EndOf(catalog.Before(place)) > catalog[place].Epoch)
            {
                problems.Add($"snapshot {place} is out of order");
            }
        }
        int newest = catalog.Before(catalog.Count);
        problems.Compare("snapshots", State.Readable, readable);
        problems.Compare("the newest snapshot", State.NewestPlace, newest + 1);
        problems.Compare("the newest snapshot's epoch", State.SharedBefore, catalog.EndOf(newest));
        problems.Compare("blocks of snapshots", State.HeldBlocks, held);
    }

    /// <returns>The blocks that a snapshot's dead list counts.</returns>
    private long CheckDead(int place)
    {
        ref readonly Snapshot snapshot = ref volume.Catalog[place];
        string what = $"snapshot {PrintableName.Of(snapshot.Name)}";
        (long count, long exclusive, uint olderEnd) = (0, 0, volume.Catalog.EndOf(volume.Catalog.Before(place)));
        for (long entry = snapshot.FirstDead; entry != 0 && CheckEntry(what, entry, snapshot);)
        {
            DeadEntry dead = volume.Shared.Describe(entry);
            if (dead.Birth >= olderEnd)
            {
                exclusive += dead.Blocks;
            }
            (count, entry) = (count + dead.Blocks, dead.Next);
        }
        if (!State.IsDeleting)
        {
            problems.Compare($"exclusive blocks of {what}", snapshot.Exclusive, exclusive);
        }
        return count;
    }

    /// <returns>Whether the list can be followed further.</returns>
    private bool CheckEntry(string what, long entry, in Snapshot snapshot)
    {
        bool isReference = ChunkReferences.IsReference(entry);
        if (!(isReference ? chunks.Reference(what, entry) : blocks.Reference(what, BlockOn(entry), Reach.Wide)))
        {
            return false;
        }
        if (!isReference)
        {
            CheckVersion(what, entry, snapshot);
        }
        else if (volume.References[entry].Birth > snapshot.Epoch)
        {
            problems.Add($"{what} holds a later reference to chunk {volume.References[entry].Slot}");
        }
        return true;
    }

    private void CheckVersion(string what, long page, in Snapshot snapshot)
    {
        ref readonly PageVersion version = ref volume.Versions[page];
        if (volume.Versions.Locate(version.Origin != 0 ? version.Origin : page, snapshot.Epoch) != page
            && (snapshot.IsReadable || version.ContentBirth > snapshot.Epoch))
        {
            problems.Add($"{what} holds block {BlockOn(page)}, but cannot find it");
        }
    }

    /// <returns>0 if the page holds no block.</returns>
    private long BlockOn(long page) => volume.Layout.PartAt(page) is (Part.Data, var index) ? index + 1 : 0;
}
