using BfsReplica.FileService.Diagnostics.Tables;
using BfsReplica.FileService.Storage;

namespace BfsReplica.Offline.Rescue;

/// <summary>
/// Goes back through the snapshots, and tells which pages each one reads from another place than the one after it. It
/// uses only the links that a read follows, so it is right even if the dead lists are not. Each block of the table of
/// versions is queued for the next snapshot in which one of its pages changes.
/// </summary>
internal sealed class ChangedPages
{
    private const int MaxDepth = 2 * SnapshotCatalog.MaxCount;

    /// <summary>The place of a page whose copies form a cycle.</summary>
    private const long Nowhere = -1;

    private static readonly int s_pagesPerBlock = Volume.BlockBytes / Unsafe.SizeOf<PageVersion>();

    private readonly Volume _volume;
    private readonly uint[] _epochs;

    /// <summary>The queues, as lists of the blocks' indexes plus one.</summary>
    private readonly uint[] _first;
    private readonly LargeArray<uint> _next;
    private int _place;

    /// <param name="volume">The live drive. The block map of its table must be valid.</param>
    /// <param name="epochs">Of the snapshots, descending. It begins at the first.</param>
    public ChangedPages(Volume volume, uint[] epochs, Workspace workspace)
    {
        (_volume, _epochs) = (volume, epochs);
        (_first, _next) = (new uint[epochs.Length], new LargeArray<uint>(workspace));
        volume.SystemMap(Reach.Wide).Visit(volume.Super.Snapshots.Versions.Map, (_, levels, index) =>
        {
            bool exists = index * s_pagesPerBlock < volume.Layout.Pages;
            if (exists && levels == 0)
            {
                Enqueue((uint)index);
            }
            return exists;
        });
    }

    /// <summary>Goes to the next older snapshot.</summary>
    public void Advance()
    {
        for (uint link = _first[_place]; link != 0;)
        {
            uint block = link - 1;
            link = _next[block];
            Enqueue(block);
        }
        _place++;
    }

    /// <summary>The pages that differ between this snapshot and the next newer one.</summary>
    public IEnumerable<long> Pages()
    {
        for (uint link = _first[_place]; link != 0; link = _next[link - 1])
        {
            for (long page = FirstPageOf(link - 1); page < EndOf(link - 1); page++)
            {
                (long newer, uint since) = Find(page, _epochs[_place - 1]);
                if (since > _epochs[_place] && Find(page, _epochs[_place]).Place != newer)
                {
                    yield return page;
                }
            }
        }
    }

    private static long FirstPageOf(uint block) => (long)block * s_pagesPerBlock;

    private long EndOf(uint block) => Math.Min(FirstPageOf(block + 1), _volume.Layout.Pages);

    private void Enqueue(uint block)
    {
        uint since = 0;
        for (long page = FirstPageOf(block); page < EndOf(block); page++)
        {
            since = Math.Max(since, Find(page, _epochs[_place]).Since);
        }
        int place = Array.FindIndex(_epochs, _place + 1, epoch => epoch < since);
        if (place >= 0)
        {
            (_next[block], _first[place]) = (_first[place], block + 1);
        }
    }

    /// <summary>As <see cref="VersionTable.Locate"/>, with the first epoch for which the search is the same.</summary>
    private (long Place, uint Since) Find(long page, uint epoch)
    {
        ref readonly PageVersion live = ref _volume.Versions[page];
        if (live.Birth <= epoch)
        {
            return (page, live.Birth);
        }
        (long found, uint since) = (0, 0);
        for (long at = live.Copies, depth = 0; at != 0; depth++)
        {
            if (depth == MaxDepth)
            {
                return (Nowhere, since);
            }
            ref readonly PageVersion copy = ref _volume.Versions[at];
            if (copy.CopyBirth > epoch)
            {
                at = copy.Older;
                continue;
            }
            (found, since, at) = (at, Math.Max(since, copy.CopyBirth), copy.Newer);
        }
        return (found, since);
    }
}
