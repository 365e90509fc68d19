using BfsReplica.FileService.Diagnostics.Tables;
using BfsReplica.FileService.Storage;
using Directory = BfsReplica.FileService.Storage.Directory;

namespace BfsReplica.Offline.Rescue;

/// <summary>
/// Finds the damaged files of all snapshots, and reads what they share once. It counts the newest snapshot in full, and
/// then only what differs in each older one. A snapshot is walked only to name damage: if its structure is unsound, or
/// if it has other damaged pages or paths than the one after it.
/// </summary>
/// <param name="onInodes">Is told how many inodes were visited.</param>
internal sealed class SnapshotSurvey(DriveView drive, IChunkPool pool, DamageList found, Action<long> onInodes)
    : IDisposable
{
    private const int InodesPerPage = VolumeLayout.InodesPerPage;
    private const int MaxRemembered = 1 << 14;

    private Workspace _workspace = new(pool);

    /// <summary>Of the last snapshot; null if that was unsound.</summary>
    private SnapshotTally? _tally;

    /// <summary>The last walk, if it found damaged pages alone, and few files.</summary>
    private Walk? _walk;

    public void Run(SavedSnapshots snapshots)
    {
        SavedSnapshot[] all = [.. snapshots.All.OrderByDescending(snapshot => snapshot.Entry.Epoch)];
        using var queues = new Workspace(pool);
        ChangedPages? changed = all.Length == 0 || snapshots.AreTablesDamaged ? null
            : new ChangedPages(drive.Volume, [.. all.Select(snapshot => snapshot.Entry.Epoch)], queues);
        Volume? newer = null;
        foreach (SavedSnapshot snapshot in all)
        {
            Volume view = drive.Volume.NewView().Select(snapshot.Entry);
            if (changed is not null)
            {
                Count(view, newer, changed);
            }
            if (_tally is not { DamagedOffsets.Count: 0 })
            {
                NameDamage(view, $"/.snapshots/{snapshot.Name}");
            }
            newer = view;
        }
    }

    public void Dispose() => _workspace.Dispose();

    private void Count(Volume view, Volume? newer, ChangedPages changed)
    {
        if (newer is not null)
        {
            changed.Advance();
        }
        try
        {
            if (_tally is null)
            {
                CountAll(view);
            }
            else
            {
                CountChanges(_tally, view, newer!, changed);
            }
            SnapshotTally.Require(_tally!.IsBalanced);
        }
        catch (Exception e) when (e is InvalidDataException || DriveView.IsOfInvalidStructure(e))
        {
            _tally = null;
            _workspace.Dispose();
            _workspace = new Workspace(pool);
        }
    }

    private void CountAll(Volume view)
    {
        _tally = new SnapshotTally(_workspace, drive.IsDamagedAt, new SavedChunks(drive));
        var counter = new InodeCounter(_tally, view, other: null, sign: 1);
        for (uint first = 0; first <= Math.Max(1, view.LastInode); first += InodesPerPage)
        {
            Count(counter, first);
        }
    }

    /// <summary>A block may move between files, so all is removed before anything is added.</summary>
    private void CountChanges(SnapshotTally tally, Volume view, Volume newer, ChangedPages changed)
    {
        using var workspace = new Workspace(pool);
        LargeSet inodePages = new(workspace), blocks = new(workspace);
        foreach (long page in changed.Pages().Where(page => page >= view.Layout.InodeTablePage))
        {
            (Part part, long index) = view.Layout.PartAt(page);
            if (part == Part.Data && tally.IsUsed(index + 1))
            {
                blocks.Add(index + 1);
            }
            else if (part == Part.InodeTable && index * InodesPerPage <= view.LastInode)
            {
                inodePages.Add(index);
            }
        }
        Count(new InodeCounter(tally, newer, view, sign: -1), inodePages);
        foreach (long block in blocks.Members.Where(tally.IsUsed))
        {
            // Only data changes below a pointer that stays. Anything else changes together with its inode.
            SnapshotTally.Require(!tally.IsParsed(block));
            tally.CountBlock(newer, block, isParsed: false, sign: -1);
            tally.CountBlock(view, block, isParsed: false, sign: 1);
        }
        Count(new InodeCounter(tally, view, newer, sign: 1), inodePages);
    }

    private void Count(InodeCounter counter, LargeSet inodePages)
    {
        foreach (long index in inodePages.Members)
        {
            Count(counter, (uint)index * InodesPerPage);
        }
    }

    private void Count(InodeCounter counter, uint first)
    {
        counter.CountPage(first);
        onInodes(InodesPerPage);
    }

    private void NameDamage(Volume view, string prefix)
    {
        if (_tally is not null && _walk is { } last && last.Offsets.SetEquals(_tally.DamagedOffsets)
            && last.Files.TrueForAll(file => IsUnchanged(file, last.View, view)))
        {
            last.Files.ForEach(file => found.Add(file, prefix));
            return;
        }
        List<Damage> files = [];
        using var walk = new DriveWalk(drive with { Volume = view }, pool, readsRuns: false, damage =>
        {
            found.Add(damage, prefix);
            if (files.Count < MaxRemembered)
            {
                files.Add(damage);
            }
        });
        foreach (DriveEntry _ in walk.Entries())
        {
            onInodes(1);
        }
        bool isReusable = _tally is not null && files.Count < MaxRemembered;
        _walk = isReusable ? new Walk(view, [.. _tally!.DamagedOffsets], files) : null;
    }

    /// <summary>Whether a file has the same path, and no further ones, in a sound snapshot.</summary>
    private static bool IsUnchanged(Damage file, Volume walked, Volume view)
    {
        try
        {
            var directories = new Directory(view);
            ReadOnlySpan<byte> path = file.Path;
            uint number = 1;
            foreach (Range name in path.Split((byte)'/'))
            {
                if (!path.IsEmpty && number != 0)
                {
                    ref readonly Inode parent = ref view.GetInode(number);
                    number = parent.IsDirectory ? directories.Find(parent, path[name]) : 0;
                }
            }
            ref readonly Inode inode = ref view.GetInode(number);
            return number == file.Inode && (inode.IsDirectory || inode.Nlink == walked.GetInode(number).Nlink);
        }
        catch (Exception e) when (DriveView.IsOfInvalidStructure(e))
        {
            return false;
        }
    }

    private sealed record Walk(Volume View, HashSet<long> Offsets, List<Damage> Files);
}
