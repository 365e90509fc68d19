using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics;
using BfsReplica.FileService.Snapshots;
using BfsReplica.FileService.Storage;
using BfsSim;
using BfsSim.Services;

namespace BfsTests.Snfsd;

/// <summary>
/// Mixes the changes of a <see cref="TreeModel"/> with snapshots, deletions in any order, restores and resizes, on a
/// drive that is often full. In the model a snapshot is a copy of the tree. Delegations, schedules, and changes of
/// the files that are being restored are left to <see cref="FileServiceFuzzer"/>.
/// </summary>
internal sealed class TreeModelDriver : IDisposable
{
    public const string Taken = "snapshots", Freed = "deletions that freed what was listed",
        RestoredAll = "whole restores", RestoredPath = "restores of a path", Refused = "refused restores",
        Tight = "restores on a nearly full drive", UnderQuota = "restores under quotas", Moved = "files moved back",
        Undone = "undone restores", Resized = "resizes", Guessed = "reads by guessed handles",
        Crowded = "restores while others filled the drive", Overtaken = "snapshots during a restore";

    private const long MaxBytes = 32 << 20;
    private const int MaxSnapshots = 12;
    private const int TightBlocks = 40;

    private readonly SimRandom _random;
    private readonly TestVolume _volume;
    private readonly TreeModel _model;
    private readonly SortedDictionary<uint, TreeNode> _snapshots = [];
    private readonly List<uint> _deleted = [];
    private readonly bool _hasChunks;
    private long _sizeBytes;

    public TreeModelDriver(ulong seed, bool hasChunks = false)
    {
        (_random, _hasChunks) = (new SimRandom(seed), hasChunks);
        _sizeBytes = _random.Choose(5, 6, 8, 12) << 20;
        _volume = new TestVolume(_sizeBytes, maxBytes: MaxBytes,
            zoneBlocks: _random.PerMille(250) ? _sizeBytes / Volume.BlockBytes / 3 : Zone.DefaultBlocks,
            restoreStep: _random.Choose(32, 32, 32, RestoreClient.MaxPerStep));
        _model = new TreeModel(_volume, _random.Fork(), hasChunks);
    }

    /// <summary>What has happened, and the errors of changes.</summary>
    public Tally Events => _model.Refusals;

    private DriveReader Reader => _volume.Reader;

    private Volume Drive => _volume.Service.Volume;

    private RestorePlan Plan => Drive.Super.RestorePlan;

    /// <summary>A reference gives no space back while its chunk has another, so then only its count is known.</summary>
    private long UsedBytes =>
        _hasChunks ? Drive.Super.Snapshots.HeldBlocks * Volume.BlockBytes : Drive.Space.UsedBytes;

    public void Dispose() => _volume.Dispose();

    public void Run(int steps)
    {
        for (int step = 0; step < steps; step++)
        {
            _volume.NextTime += _random.Choose(0, 0, 100_000, _random.PerMille(100) ? 20_000_000_000 : 0);
            Action action = _random.Below(200) switch
            {
                < 8 => Take,
                < 13 => Delete,
                < 17 => Restore,
                < 18 => Resize,
                < 20 => _model.Fill,
                < 24 => CompareAll,
                < 34 => Guess,
                < 50 when _volume.HasBackgroundWork => _volume.DoBackgroundWork,
                _ => _model.Change,
            };
            action();
            if (_hasChunks)
            {
                Assert.Empty(ConsistencyCheck.Run(_volume.Service));
            }
        }
        CompareAll();
        CheckThatAllSpaceComesBack();
    }

    private void CompareAll()
    {
        Assert.Empty(ConsistencyCheck.Run(_volume.Service));
        _model.Compare();
        Assert.Equal(_snapshots.Keys, Reader.Snapshots().Snapshots
            .Where(listed => !listed.Flags.HasFlag(SnapshotFlags.Deleted)).Select(listed => listed.Id).Order());
        foreach ((uint id, TreeNode tree) in _snapshots)
        {
            TreeComparison.RequireSame(tree, Reader.ReadSnapshot(id), $"snapshot {id}");
        }
    }

    private void Take()
    {
        if (_snapshots.Count < MaxSnapshots)
        {
            NoteTaken(_volume.CreateSnapshot($"s{_volume.NextTime}"));
        }
    }

    /// <summary>Nobody holds a delegation, so a snapshot is taken at once.</summary>
    private bool NoteTaken(Reply reply)
    {
        // The first one does not count on the blocks of removed files that are not free yet.
        bool isShort = _model.IsShortOfSpace || _volume.Service.Volume.Zones.FreeIn(Reach.Wide) < TreeModel.AmpleBlocks;
        Assert.True(reply.Status == Errno.Ok || (reply.Status == Errno.ENOSPC && isShort),
            $"a snapshot is refused with {reply.Status}");
        if (reply.Status == Errno.Ok)
        {
            uint id = BitConverter.ToUInt32(reply.Body);
            Assert.DoesNotContain(id, _deleted);
            _snapshots.Add(id, _model.Root.Copy());
            Events.Add(Taken);
        }
        return reply.Status == Errno.Ok;
    }

    /// <summary>Several at once, while the drive changes; or one, to see what that frees.</summary>
    private void Delete()
    {
        if (_snapshots.Count == 0)
        {
            return;
        }
        uint[] ids = [.. Enumerable.Range(0, _random.Choose(1, 1, 1, 3))
            .Select(_ => _random.Choose([.. _snapshots.Keys])).Distinct()];
        if (ids is not [var id] || _snapshots.Count == 1 || _random.PerMille(400))
        {
            Delete(ids);
            return;
        }
        _volume.FinishBackgroundWork();
        SnapshotInfo listed = Reader.Snapshots().Snapshots.Single(snapshot => snapshot.Id == id);
        long used = UsedBytes;
        Delete(ids);
        _volume.FinishBackgroundWork();
        Assert.Equal((SnapshotFlags.None, listed.ExclusiveBlocks),
            (listed.Flags, (used - UsedBytes) / Volume.BlockBytes));
        Events.Add(Freed, listed.ExclusiveBlocks > 0 ? 1 : 0);
    }

    private void Delete(uint[] ids)
    {
        _volume.Command(new DriveCommand(ids));
        _deleted.AddRange(ids);
        Array.ForEach(ids, id => _snapshots.Remove(id));
    }

    /// <summary>Often after renames, under a new quota, or with just the space that a dry run asks for.</summary>
    private void Restore()
    {
        if (_snapshots.Count is 0 or >= MaxSnapshots - 2)
        {
            return;
        }
        bool isRecent = _random.PerMille(400) && NoteTaken(_volume.CreateSnapshot($"s{_volume.NextTime}"));
        if (isRecent || _random.PerMille(500))
        {
            _model.Shuffle();
        }
        if (_random.PerMille(100))
        {
            _model.Limit();
        }
        uint id = isRecent ? Reader.Snapshots().Snapshots[^1].Id : _random.Choose([.. _snapshots.Keys]);
        TreeNode named = _random.PerMille(150) ? _model.Root : _snapshots[id];
        string path = _random.PerMille(400) ? "" : _random.Choose([.. named.Walk().DistinctBy(e => e.Node)]).Path;
        if (path.Length > SnapshotWire.MaxPathBytes)
        {
            return;
        }
        if (_random.PerMille(500) && Restore(id, path, RestoreOptions.DryRun) is { Error: Errno.Ok })
        {
            _model.FillUpTo(Plan.NeededBlocks + _random.Below(40));
        }
        if (Restore(id, path, RestoreOptions.None) is { Error: Errno.Ok } done && _random.PerMille(300)
            && Restore(done.Undo, path[..Plan.UndoPathBytes], RestoreOptions.None) is { Error: Errno.Ok })
        {
            Events.Add(Undone);
        }
    }

    /// <returns>Null if the drive is too full for its snapshot.</returns>
    private RestoreStatus? Restore(uint id, string path, RestoreOptions options)
    {
        _volume.FinishBackgroundWork();
        long free = Drive.Zones.FreeIn(Reach.Wide) - Drive.Space.BlocksForVersions;
        if (!NoteTaken(_volume.RestoreSnapshot(id, path, options | RestoreOptions.MayRemovePath)))
        {
            return null;
        }
        bool isCrowded = _random.PerMille(500);
        if (isCrowded)
        {
            CrowdRestore();
        }
        _volume.FinishBackgroundWork();
        RestoreStatus status = Reader.Snapshots().Restore;
        Assert.Equal((options == RestoreOptions.DryRun ? RestorePhase.None : RestorePhase.Ended, id),
            (status.Phase, status.Source));
        if (status.Error == Errno.Ok && options == RestoreOptions.None)
        {
            long taken = free - Drive.Zones.FreeIn(Reach.Wide) + Drive.Space.BlocksForVersions;
            Assert.True(isCrowded || taken <= Plan.NeededBlocks, $"the restore has taken {taken} blocks: {Plan}");
            RequireRestored(_snapshots[id].Find(path), path);
        }
        else
        {
            RequireUnchanged(status, path, isInSource: _snapshots[id].Find(path) is not null);
        }
        return status;
    }

    /// <summary>Between the steps of a restore that has begun, takes snapshots and all space that is left.</summary>
    private void CrowdRestore()
    {
        // A file without a name lies in no restored path.
        Reply filler = _volume.CreateUnnamed(FileHandle.Root);
        byte[] data = [.. Enumerable.Repeat((byte)1, FileLimits.MaxTransferBytes)];
        ulong size = 0;
        List<uint> snapshots = [];
        for (; Drive.Super.Snapshots.RestoreBlock != 0; _volume.DoBackgroundWork())
        {
            Assert.False(Drive.Super.Snapshots.Restore.IsPaused, $"the restore lacks space: {Plan}");
            if (RestoreJobs.ReservationOf(Drive) != Reservation.Held)
            {
                continue;
            }
            if (_random.PerMille(400) && _volume.CreateSnapshot($"s{_volume.NextTime}") is { Status: Errno.Ok } taken)
            {
                snapshots.Add(BitConverter.ToUInt32(taken.Body));
            }
            bool fills = filler.Status == Errno.Ok && _random.PerMille(600);
            while (fills && _volume.Write(filler.Handle, size, data).Status == Errno.Ok)
            {
                size += (ulong)data.Length;
            }
        }
        if (filler.Status == Errno.Ok)
        {
            Assert.Equal(Errno.Ok, _volume.ReleaseOrphan(filler.Handle).Status);
        }
        Array.ForEach([.. snapshots.Chunk(DriveCommand.MaxDeleted)], Delete);
        Events.Add(Crowded, size > 0 ? 1 : 0);
        Events.Add(Overtaken, snapshots.Count);
    }

    private void RequireUnchanged(RestoreStatus status, string path, bool isInSource)
    {
        TreeNode[] above = [.. _model.Root.Walk().Where(e => e.Path != path && IsIn(path, e.Path)).Select(e => e.Node)];
        Assert.True(!Plan.HasBegun && status.Error switch
        {
            Errno.Ok => true,
            Errno.ENOSPC => Plan.NeededBlocks > Plan.FreeBlocks || Plan.NeededInodes > Plan.FreeInodes
                || (Plan.NeededBlocks == 0 && _model.IsShortOfSpace),
            Errno.ENOENT => !isInSource && _model.Root.Find(path) is null,
            Errno.ENOTDIR => !above[^1].IsDirectory,
            Errno.EPERM => (above[^1].Attributes.Flags & AttributeFlags.Protection) != 0,
            _ => false,
        }, $"the restore of /{path} ends with {status.Error}: {Plan}");
        _snapshots.Remove(status.Undo);
        _deleted.Add(status.Undo);
        CompareAll();
        Events.Add(Refused, status.Error == Errno.ENOSPC ? 1 : 0);
    }

    /// <param name="source">Null if the snapshot lacks the path.</param>
    private void RequireRestored(TreeNode? source, string path)
    {
        TreeNode after = Reader.Read(FileHandle.Root);
        Assert.Equal(source is null, after.Find(path) is null);
        if (source is not null)
        {
            // Links may be lost only where the restore says so.
            TreeComparison.RequireRestored(source, after.Find(path)!, $"restored /{path}",
                withLinks: Plan.NoteCount == 0);
        }
        if (path.Length == 0 && !_model.HasQuotas)
        {
            HashSet<FileHandle> surviving = [.. _model.Root.Walk().Select(e => e.Node.Handle)];
            Assert.All(source!.Walk().Where(e => surviving.Contains(e.Node.Handle)),
                e => Assert.Equal(e.Node.Handle, after.Find(e.Path)!.Handle));
        }
        RequireUntouchedOutside(path, _model.Root, after, source);
        _model.Adopt(after);
        Events.Add(path.Length == 0 ? RestoredAll : RestoredPath);
        Events.Add(Tight, Plan.FreeBlocks - Plan.NeededBlocks < TightBlocks ? 1 : 0);
        Events.Add(UnderQuota, _model.HasQuotas ? 1 : 0);
        Events.Add(Moved, (int)Plan.Moved);
    }

    private static bool IsIn(string inner, string outer) =>
        outer.Length == 0 || $"{inner}/".StartsWith($"{outer}/", StringComparison.Ordinal);

    /// <summary>
    /// Whatever is neither above nor below the restored path keeps its content and its attributes, unless it is another
    /// name of a restored file.
    /// </summary>
    private static void RequireUntouchedOutside(string path, TreeNode before, TreeNode after, TreeNode? source)
    {
        List<(string Path, TreeNode Node)> Outside(TreeNode root) =>
            [.. root.Walk().Where(e => !IsIn(e.Path, path) && !IsIn(path, e.Path))];
        HashSet<FileHandle> restored = [.. (source?.Walk() ?? []).Where(e => !e.Node.IsDirectory)
            .Select(e => e.Node.Handle).Intersect(before.Find(path)?.Walk().Select(e => e.Node.Handle) ?? [])];
        Assert.Equal(Outside(before).Select(e => e.Path), Outside(after).Select(e => e.Path));
        foreach ((string other, TreeNode node) in Outside(before).DistinctBy(e => e.Node)
            .Where(e => !e.Node.Walk().Any(below => restored.Contains(below.Node.Handle))))
        {
            TreeComparison.RequireRestored(node, after.Find(other)!, $"/{other}, after a restore of /{path}");
        }
    }

    private void Resize()
    {
        long sizeBytes = _sizeBytes + (_random.Choose(1, 1, 2, 7) << 20);
        if (sizeBytes <= MaxBytes)
        {
            _volume.Resize(_sizeBytes = sizeBytes);
            Events.Add(Resized);
        }
    }

    /// <summary>Any inode of any snapshot: it is stale, or can be read and not changed.</summary>
    private void Guess()
    {
        uint id = _random.Choose([.. _snapshots.Keys, .. _deleted.TakeLast(2), (uint)_random.NextUInt64()]);
        uint inode = (uint)_random.Choose(_random.Below(40), _random.Below(40), _random.Below(5000), int.MaxValue);
        FileHandle handle = SnapshotWire.HandleOf(id, inode);
        TreeNode? node = _snapshots.GetValueOrDefault(id)?.Walk().Select(e => e.Node)
            .FirstOrDefault(file => file.Handle.Inode == inode);
        if (node is null)
        {
            // Files that had no name are not in the snapshot.
            Assert.Equal((handle, Errno.ESTALE), (handle, _volume.GetAttr(handle).Status));
            return;
        }
        Errno status = _random.Below(4) switch
        {
            0 => _volume.Write(handle, 0, [1]).Status,
            1 => _volume.SetAttr(handle, SetAttrMask.Mode).Status,
            2 => _volume.Mkdir(handle, "new").Status,
            _ => _volume.Rename(FileHandle.Root, "a", handle, "a").Status,
        };
        Assert.True(status == Errno.EROFS || (status == Errno.ENOSPC && _model.IsShortOfSpace), $"{status}");
        if (node.IsRegular && !node.Attributes.Flags.HasFlag(AttributeFlags.HasChunks))
        {
            // Unlike the reader, this has whole pages placed into the result.
            ulong offset = (ulong)(_random.Choose(0, 11) * Volume.BlockBytes);
            ulong size = Math.Max(node.Attributes.SizeBytes, offset);
            Assert.Equal(node.Read(offset, (int)Math.Min(size - offset, FileLimits.MaxTransferBytes)),
                _volume.Read(handle, offset, FileLimits.MaxTransferBytes).Body);
            Events.Add(Guessed);
        }
    }

    private void CheckThatAllSpaceComesBack()
    {
        _volume.FinishBackgroundWork();
        SnapshotState state = _volume.Service.Volume.Super.Snapshots;
        long held = Reader.Snapshots().HeldBlocks + state.Catalog.Blocks + state.Versions.Blocks
            + (Annex.Read(Drive, AnnexPage.RestoreNotes).Length / Volume.BlockBytes);
        long used = _volume.Service.Volume.Space.UsedBytes;
        while (_snapshots.Count > 0)
        {
            Delete([_random.Choose([.. _snapshots.Keys])]);
        }
        _volume.FinishBackgroundWork();
        CompareAll();
        if (!_hasChunks)
        {
            Assert.Equal(held, (used - _volume.Service.Volume.Space.UsedBytes) / Volume.BlockBytes);
        }
        _model.Empty();
        // Each operation frees a few retained files.
        for (int i = 0; i < 100; i++)
        {
            _volume.NextTime += 40_000_000_000;
            _model.Remount();
        }
        _volume.FinishBackgroundWork();
        using var empty = new TestVolume(_volume.FoundingBytes, maxBytes: MaxBytes,
            zoneBlocks: _volume.Service.ZoneBlocks);
        empty.Resize(_sizeBytes);
        Assert.Equal(empty.Free(),
            (_volume.Free().BlocksFree + Drive.BlocksOfChunkTables(), _volume.Free().InodesFree));
        Assert.Equal(0, Drive.Super.FragmentBytes);
        Assert.Empty(ConsistencyCheck.Run(_volume.Service));
    }
}
