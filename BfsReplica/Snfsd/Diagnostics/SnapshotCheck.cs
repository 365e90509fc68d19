using BfsCore.FileProtocol;

namespace BfsReplica.Snfsd;

/// <summary>
/// The part of <see cref="ConsistencyCheck"/> for snapshots: each block that they hold is on one dead list, belongs
/// there, and can be found from its origin.
/// </summary>
internal sealed class SnapshotCheck(Volume volume, BlockCheck blocks, Inconsistencies problems)
{
    private ref readonly SnapshotState State => ref volume.Super.Snapshots;

    public void Run()
    {
        long found = problems.Count;
        Reference("the list of snapshots", State.Catalog);
        Reference("the table of versions", State.Versions);
        if (State.RestoreBlock != 0 && blocks.Reference("the restore", State.RestoreBlock, Reach.Wide))
        {
            blocks.Reference("the restore", RestoreJobs.Get(volume).PathBlock, Reach.Wide);
            Reference("the restore", RestoreJobs.Get(volume).Inodes);
        }
        foreach (long block in volume.Super.Annex)
        {
            if (block != 0)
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

    private void Reference(string what, in SystemFile file)
    {
        long before = blocks.Count;
        blocks.Reference(what, file.Map, volume.SystemMap(Reach.Wide));
        problems.Compare($"blocks of {what}", file.Blocks, blocks.Count - before);
    }

    /// <returns>The length of a snapshot's dead list.</returns>
    private long CheckDead(int place)
    {
        ref readonly Snapshot snapshot = ref volume.Catalog[place];
        string what = $"snapshot {PrintableName.Of(snapshot.Name)}";
        (long count, long exclusive, uint olderEnd) = (0, 0, volume.Catalog.EndOf(volume.Catalog.Before(place)));
        for (long page = snapshot.FirstDead; page != 0 && blocks.Reference(what, BlockOn(page), Reach.Wide); count++)
        {
            ref readonly PageVersion version = ref volume.Versions[page];
            if (version.ContentBirth >= olderEnd)
            {
                exclusive++;
            }
            if (volume.Versions.Locate(version.Origin != 0 ? version.Origin : page, snapshot.Epoch) != page
                && (snapshot.IsReadable || version.ContentBirth > snapshot.Epoch))
            {
                problems.Add($"{what} holds block {BlockOn(page)}, but cannot find it");
            }
            page = version.NextDead;
        }
        if (!State.IsDeleting)
        {
            problems.Compare($"exclusive blocks of {what}", snapshot.Exclusive, exclusive);
        }
        return count;
    }

    /// <returns>0 if the page holds no block.</returns>
    private long BlockOn(long page) => volume.Layout.PartAt(page) is (Part.Data, var index) ? index + 1 : 0;
}
