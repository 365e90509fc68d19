using BfsCore.Model;

namespace BfsReplica.FileService.Storage;

/// <summary>
/// Finds a page's content as of any snapshot. The copies of one page form a treap, keyed by birth and linked through
/// their own entries, so a search takes logarithmic time and needs no blocks of its own. Changing an entry cannot fail:
/// the space for the whole table is reserved while there are snapshots.
/// </summary>
internal sealed class VersionTable(Volume volume)
{
    /// <summary>A tree is not deeper than it has nodes. More is a cycle that an attacker left.</summary>
    private const int MaxDepth = 2 * SnapshotCatalog.MaxCount;

    public ref readonly PageVersion this[long page] =>
        ref volume.Super.Snapshots.Versions.Get<PageVersion>(volume, page);

    public ref PageVersion Change(long page) =>
        ref volume.ChangeSuper().Snapshots.Versions.Change<PageVersion>(volume, page);

    /// <summary>The page that holds what a page held at the end of an epoch; 0 if it held nothing.</summary>
    public long Locate(long page, uint epoch)
    {
        ref readonly PageVersion live = ref this[page];
        if (live.Birth <= epoch)
        {
            return page;
        }
        long found = 0;
        for (long at = live.Copies, depth = 0; at != 0; depth++)
        {
            BfsAssert.That(depth < MaxDepth);
            ref readonly PageVersion copy = ref this[at];
            (found, at) = copy.CopyBirth <= epoch ? (at, copy.Newer) : (found, copy.Older);
        }
        return found;
    }

    /// <summary>Records a copy of a page's present content, which is newer than all its other copies.</summary>
    public void AddCopy(long origin, long copy)
    {
        ref PageVersion entry = ref Change(copy);
        (entry.Origin, entry.CopyBirth) = (origin, this[origin].Birth);
        Change(origin).Copies = Join(this[origin].Copies, copy, depth: 0);
    }

    public void RemoveCopy(long copy)
    {
        ref PageVersion entry = ref Change(copy);
        long parent = 0, rest = Join(entry.Older, entry.Newer, depth: 0);
        for (long at = this[entry.Origin].Copies, depth = 0; at != copy; depth++)
        {
            BfsAssert.That(at != 0 && depth < MaxDepth);
            (parent, at) = (at, entry.CopyBirth < this[at].CopyBirth ? this[at].Older : this[at].Newer);
        }
        if (parent == 0)
        {
            Change(entry.Origin).Copies = rest;
        }
        else if (this[parent].Older == copy)
        {
            Change(parent).Older = rest;
        }
        else
        {
            Change(parent).Newer = rest;
        }
        (entry.Origin, entry.CopyBirth, entry.Older, entry.Newer) = (0, 0, 0, 0);
    }

    /// <returns>The root of one tree with the nodes of both.</returns>
    private long Join(long older, long newer, int depth)
    {
        BfsAssert.That(depth < MaxDepth);
        if (older == 0 || newer == 0)
        {
            return older | newer;
        }
        bool isOlderAbove = PriorityOf(older) > PriorityOf(newer);
        long below = isOlderAbove ? this[older].Newer : this[newer].Older;
        long joined = isOlderAbove ? Join(below, newer, depth + 1) : Join(older, below, depth + 1);
        // Only a link that changes makes its page dirty.
        if (joined != below && isOlderAbove)
        {
            Change(older).Newer = joined;
        }
        else if (joined != below)
        {
            Change(newer).Older = joined;
        }
        return isOlderAbove ? older : newer;
    }

    /// <summary>Fibonacci hashing spreads consecutive epochs evenly, which balances the tree.</summary>
    private uint PriorityOf(long copy) => unchecked(this[copy].CopyBirth * 0x9E37_79B1u);
}
