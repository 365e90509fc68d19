using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics.Tables;
using BfsReplica.FileService.Storage;
using Directory = BfsReplica.FileService.Storage.Directory;

namespace BfsReplica.FileService.Diagnostics;

/// <summary>
/// The part of <see cref="ConsistencyCheck"/> for inodes and names; it runs the others. The inode table may be larger
/// than memory, so one pass over it counts, and a second one compares.
/// </summary>
internal sealed class VolumeCheck(Volume volume, UsedPages used, Workspace workspace, Inconsistencies problems,
    Action onInode)
{
    private readonly Directory _directories = new(volume);
    private readonly QuotaTable _quotas = new(volume);
    private readonly BlockCheck _blocks = new(volume, used, workspace, problems);
    private readonly LargeArray<uint> _names = new(workspace);

    /// <summary>Of a directory: its subdirectories. Of a file: its names in its first parent.</summary>
    private readonly LargeArray<uint> _related = new(workspace);
    private readonly LargeSet _namedInSecondParent = new(workspace);

    public void Run()
    {
        var chunks = new ChunkTableCheck(volume, _blocks, workspace, problems);
        var maps = new ChunkMapCheck(volume, _blocks, chunks, problems);
        var lists = new ListCheck(volume, _blocks, maps, workspace, problems);
        var quotas = new QuotaRecount(volume, _blocks, problems);
        var keyrings = new KeyringCheck(volume, _blocks, problems);
        problems.Try("the table of chunks", chunks.ReadTables);
        problems.Try("the table of keyrings", keyrings.ReadTable);
        problems.Try("the list of deferred frees", lists.CheckDeferred);
        problems.Try("the list of locks", lists.CheckLocks);
        problems.Try("the table of delegations", lists.CheckDelegation);
        CheckInodes(lists, maps);
        problems.Try("a list of orphans", lists.CheckOrphans);
        problems.Try("the queue of directories", lists.CheckQueue);
        quotas.ReadTable();
        foreach (uint number in problems.About(used.Inodes()))
        {
            ref readonly Inode inode = ref volume.GetInode(number);
            CheckLinks(number, inode);
            CheckParents(number, inode);
            lists.CheckMembership(number, inode);
            quotas.Charge(number, inode);
            keyrings.Check(number, inode);
            onInode();
        }
        quotas.Compare();
        problems.Try("the list of snapshots", new SnapshotCheck(volume, _blocks, chunks, problems).Run);
        problems.Try("the table of chunks", chunks.Compare);
        _blocks.CheckBitmap();
    }

    private void CheckInodes(ListCheck lists, ChunkMapCheck maps)
    {
        // Those of a resize may not be added yet.
        uint all = Math.Clamp(volume.Super.InodeCount, volume.Layout.FoundingInodes, volume.Layout.InodeCount);
        problems.Compare("inodes", volume.Super.InodeCount, all);
        var allocated = new LargeSet(workspace);
        foreach (uint number in problems.About(used.Inodes().Where(number => volume.GetInode(number).Mode != 0)))
        {
            allocated.Add(number);
            if (!volume.InodeUsed(number) || number > volume.LastInode)
            {
                problems.Add($"inode {number} is used but marked free");
            }
            string what = $"inode {number}";
            problems.Try(what, () => CheckContent(what, number, lists, maps));
            onInode();
        }
        foreach (long bit in used.SetBits(Part.InodeBitmap, volume.LastInode + 1L))
        {
            if (bit > 0 && !allocated.Contains(bit))
            {
                problems.Add($"inode {bit} is marked used but free");
            }
        }
        problems.Compare("free inodes", volume.Super.InodesFree, all - allocated.Count);
    }

    private void CheckContent(string what, uint number, ListCheck lists, ChunkMapCheck maps)
    {
        ref readonly Inode inode = ref volume.GetInode(number);
        if (inode.HasXattrs)
        {
            _ = _blocks.Reference(what, inode.XattrBlock);
        }
        (long before, long found) = (_blocks.Count, problems.Count);
        if (inode.IsDirectory)
        {
            _directories.VisitBlocks(inode,
                (block, _, level) => _blocks.Reference(what, block, level > 0 ? Reach.Near : Reach.Narrow));
            // Listing an index that is no tree might not end.
            if (problems.Count == found)
            {
                CheckNames(number, inode);
            }
        }
        else if (!inode.IsInline)
        {
            _blocks.Reference(what, inode.Map, volume.MapOf(inode.Flags));
            if (inode.IsRegular)
            {
                maps.CheckFile(what, number, lists.DeferredInChunksOf(number));
            }
            CheckTail(number, inode);
        }
        problems.Compare("blocks of inode", number, inode.Blocks,
            (uint)(_blocks.Count - before) + lists.DeferredOf(number) + (inode.IsRegular ? inode.Freed : 0));
    }

    private void CheckTail(uint number, in Inode inode)
    {
        int within = (int)(inode.Size % Volume.BlockBytes);
        long last = within == 0 ? 0
            : volume.MapOf(inode.Flags).Find(inode, (long)(inode.Size / Volume.BlockBytes));
        if (last != 0 && volume.Block(last)[within..].ContainsAnyExcept((byte)0))
        {
            problems.Add($"inode {number} has bytes beyond its end");
        }
    }

    private void CheckNames(uint number, in Inode inode)
    {
        var state = (Check: this, Directory: number, Count: 0u, LastKey: 0ul);
        _directories.Visit(inode, 0, ref state,
            static (ref (VolumeCheck Check, uint Directory, uint Count, ulong LastKey) s,
            ulong key, uint target, scoped ReadOnlySpan<byte> name) =>
        {
            s.Check.CheckName(s.Directory, key, s.LastKey, target, name);
            s.Count++;
            s.LastKey = key;
            return true;
        });
        problems.Compare("entries of directory", number, inode.Entries, state.Count);
    }

    private void CheckName(uint directory, ulong key, ulong lastKey, uint target, scoped ReadOnlySpan<byte> name)
    {
        if (key != NameHash.KeyOf(name) || key < lastKey)
        {
            problems.Add($"a name in directory {directory} has the wrong key or position");
        }
        if (!volume.InodeExists(target) || volume.GetInode(target).Mode == 0)
        {
            problems.Add($"a name in directory {directory} refers to inode {target}, which is free");
            return;
        }
        _names.Change(target)++;
        CheckTree(directory, target);
        ref readonly Inode inode = ref volume.GetInode(target);
        if (inode.IsDirectory)
        {
            _related.Change(directory)++;
            problems.Compare("parent of directory", target, inode.Parent, directory);
            return;
        }
        if (inode.FirstParent == directory)
        {
            _related.Change(target)++;
        }
        if (inode.SecondParent == directory)
        {
            _namedInSecondParent.Add(target);
        }
    }

    private void CheckLinks(uint number, in Inode inode)
    {
        uint names = _names[number];
        if (inode.Mode == 0 || (inode.OrphanOwner != 0 && names == 0 && inode.Nlink == 0))
        {
            return;
        }
        problems.Compare("links of inode", number, inode.Nlink, inode.IsDirectory ? 2L + _related[number] : names);
        if (inode.IsDirectory && number != 1)
        {
            problems.Compare("names of directory", number, names, 1);
        }
    }

    /// <summary>A file's parents hold names of it, and it has one unless a scan is due.</summary>
    private void CheckParents(uint number, in Inode file)
    {
        if (file.Nlink == 0 || file.IsDirectory)
        {
            return;
        }
        bool isComplete = volume.Super.Parents is { WasScanned: true, IsIncomplete: false, NextInode: 0 };
        (uint first, uint second) = (file.FirstParent, file.SecondParent);
        long neededNames = first == second ? Math.Max(2, file.Nlink) : 1;
        bool isFirstWrong = first == 0
            ? second != 0 || (isComplete && volume.Has(Feature.LimitedClients))
            : _related[number] < neededNames;
        if (isFirstWrong || (second != 0 && !_namedInSecondParent.Contains(number)))
        {
            problems.Add($"inode {number} has the wrong parents {first} and {second}");
        }
    }

    /// <summary>
    /// An entry belongs to its directory's tree, unless it is the top of one. Files may have, or have had, hard
    /// links elsewhere that predate the quota.
    /// </summary>
    private void CheckTree(uint directory, uint target)
    {
        ref readonly Inode inode = ref volume.GetInode(target);
        ushort tree = volume.GetInode(directory).Tree;
        if (!_quotas.IsCounting && (inode.IsDirectory ? inode.Tree != tree : inode.Tree == 0 && tree != 0)
            && _quotas.OfTree(inode.Tree).Directory != target)
        {
            problems.Add($"inode {target} is in directory {directory}, but not in its tree");
        }
    }
}
