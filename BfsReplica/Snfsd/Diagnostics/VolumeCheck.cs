using BfsCore.FileProtocol;

namespace BfsReplica.Snfsd;

/// <summary>The part of <see cref="ConsistencyCheck"/> for inodes, names and quotas; it runs the others.</summary>
internal sealed class VolumeCheck(Volume volume, UsedPages used, BlockCheck blocks, Inconsistencies problems)
{
    private readonly Directory _directories = new(volume);
    private readonly QuotaTable _quotas = new(volume);
    private readonly List<uint> _inodes = [.. used.Inodes()];
    private readonly Dictionary<uint, uint> _names = [];
    private readonly Dictionary<uint, uint> _subdirectories = [];
    private readonly Dictionary<(uint File, uint Directory), int> _namesIn = [];

    public void Run()
    {
        var lists = new ListCheck(volume, _inodes, blocks, problems);
        problems.Try("the list of deferred frees", lists.CheckDeferred);
        problems.Try("the list of locks", lists.CheckLocks);
        problems.Try("the table of delegations", lists.CheckDelegation);
        CheckInodes(lists);
        CheckLinks();
        problems.Try("a list of orphans", lists.CheckOrphans);
        CheckParents();
        problems.Try("the queue of directories", lists.CheckQueue);
        problems.Try("the quota table", CheckQuotas);
        problems.Try("the list of snapshots", new SnapshotCheck(volume, blocks, problems).Run);
        blocks.CheckBitmap();
    }

    private void CheckInodes(ListCheck lists)
    {
        // Those of a resize may not be added yet.
        uint all = Math.Clamp(volume.Super.InodeCount, volume.Layout.FoundingInodes, volume.Layout.InodeCount);
        problems.Compare("inodes", volume.Super.InodeCount, all);
        foreach (long bit in used.SetBits(Part.InodeBitmap, volume.LastInode + 1L))
        {
            if (bit > 0 && volume.GetInode((uint)bit).Mode == 0)
            {
                problems.Add($"inode {bit} is marked used but free");
            }
        }
        uint count = 0;
        foreach (uint number in problems.About(_inodes.Where(number => volume.GetInode(number).Mode != 0)))
        {
            count++;
            if (!volume.InodeUsed(number) || number > volume.LastInode)
            {
                problems.Add($"inode {number} is used but marked free");
            }
            string what = $"inode {number}";
            problems.Try(what, () => CheckContent(what, number, lists.DeferredOf(number)));
        }
        problems.Compare("free inodes", volume.Super.InodesFree, all - count);
    }

    private void CheckContent(string what, uint number, uint deferred)
    {
        ref readonly Inode inode = ref volume.GetInode(number);
        if (inode.HasXattrs)
        {
            _ = blocks.Reference(what, inode.XattrBlock);
        }
        (long before, long found) = (blocks.Count, problems.Count);
        if (inode.IsDirectory)
        {
            _directories.VisitBlocks(inode,
                (block, _, level) => blocks.Reference(what, block, level > 0 ? Reach.Near : Reach.Narrow));
            // Listing an index that is no tree might not end.
            if (problems.Count == found)
            {
                CheckNames(number, inode);
            }
        }
        else if (!inode.IsInline)
        {
            blocks.Reference(what, inode.Map, volume.MapOf(inode.Flags));
            CheckTail(number, inode);
        }
        problems.Compare($"blocks of {what}", inode.Blocks,
            (uint)(blocks.Count - before) + deferred + (inode.IsRegular ? inode.Freed : 0));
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
        problems.Compare($"entries of directory {number}", inode.Entries, state.Count);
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
        _names[target] = _names.GetValueOrDefault(target) + 1;
        _namesIn[(target, directory)] = _namesIn.GetValueOrDefault((target, directory)) + 1;
        CheckTree(directory, target);
        if (volume.GetInode(target).IsDirectory)
        {
            _subdirectories[directory] = _subdirectories.GetValueOrDefault(directory) + 1;
            problems.Compare($"parent of directory {target}", volume.GetInode(target).Parent, directory);
        }
    }

    private void CheckLinks()
    {
        foreach (uint number in problems.About(_inodes))
        {
            ref readonly Inode inode = ref volume.GetInode(number);
            uint names = _names.GetValueOrDefault(number);
            if (inode.Mode == 0 || (inode.OrphanOwner != 0 && names == 0 && inode.Nlink == 0))
            {
                continue;
            }
            uint expected = !inode.IsDirectory ? names : 2 + _subdirectories.GetValueOrDefault(number);
            problems.Compare($"links of inode {number}", inode.Nlink, expected);
            if (inode.IsDirectory && number != 1)
            {
                problems.Compare($"names of directory {number}", names, 1);
            }
        }
    }

    /// <summary>A file's parents hold names of it, and it has one unless a scan is due.</summary>
    private void CheckParents()
    {
        bool isComplete = volume.Super.Parents is { WasScanned: true, IsIncomplete: false, NextInode: 0 };
        foreach (uint number in problems.About(_inodes))
        {
            ref readonly Inode file = ref volume.GetInode(number);
            if (file.Nlink == 0 || file.IsDirectory)
            {
                continue;
            }
            (uint first, uint second) = (file.FirstParent, file.SecondParent);
            long neededNames = first == second ? Math.Max(2, file.Nlink) : 1;
            bool isFirstWrong = first == 0
                ? second != 0 || (isComplete && volume.Has(Feature.ConfinedClients))
                : _namesIn.GetValueOrDefault((number, first)) < neededNames;
            if (isFirstWrong || (second != 0 && !_namesIn.ContainsKey((number, second))))
            {
                problems.Add($"inode {number} has the wrong parents {first} and {second}");
            }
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

    /// <summary>Recomputes the usage of every quota.</summary>
    private void CheckQuotas()
    {
        ref readonly Superblock super = ref volume.Super;
        (long before, long found) = (blocks.Count, problems.Count);
        blocks.Reference("the quota table", super.QuotaFile.Map, volume.SystemMap(Reach.Narrow));
        if (problems.Count > found)
        {
            return;
        }
        problems.Compare("blocks of the quota table", super.QuotaFile.Blocks, blocks.Count - before);
        uint[] charged = [.. _inodes.Where(number => volume.GetInode(number) is { Mode: not 0, IsRetained: false })];
        ILookup<ulong, uint> byUser = charged.ToLookup(number => (ulong)volume.GetInode(number).Uid);
        ILookup<ulong, uint> byTree = charged.ToLookup(number => FileLimits.FirstTree + volume.GetInode(number).Tree);
        uint quotas = 0;
        for (ulong at = _quotas.Next(0); at != ulong.MaxValue; at = _quotas.Next(at + 1))
        {
            Quota quota = _quotas.Get(at);
            if (quota.IsLimited)
            {
                quotas++;
            }
            uint[] files = [.. at < FileLimits.FirstTree
                ? byUser[at].Where(number => _quotas.HasCounted(quota, number)) : byTree[at]];
            problems.Compare($"files of quota {at}", quota.Inodes, files.Length);
            problems.Compare($"blocks of quota {at}", quota.Blocks,
                files.Sum(number => (long)volume.GetInode(number).QuotaBlocks));
        }
        problems.Compare("quotas", super.QuotaCount, quotas);
    }
}
