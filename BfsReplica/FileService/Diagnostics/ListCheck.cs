using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics.Tables;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Diagnostics;

/// <summary>The part of <see cref="ConsistencyCheck"/> for the lists that begin in the superblock.</summary>
internal sealed class ListCheck(Volume volume, BlockCheck blocks, ChunkMapCheck maps, Workspace workspace,
    Inconsistencies problems)
{
    private readonly LargeArray<uint> _deferred = new(workspace);
    private readonly LargeArray<uint> _deferredInChunks = new(workspace);

    /// <summary>Null unless their lists could be read.</summary>
    private LargeSet? _queued, _orphans;

    /// <summary>The deferred blocks that a file still counts; known after <see cref="CheckDeferred"/>.</summary>
    public uint DeferredOf(uint inode) => _deferred[inode];

    /// <summary>The same for the blocks of its chunks.</summary>
    public uint DeferredInChunksOf(uint inode) => _deferredInChunks[inode];

    public void CheckDeferred()
    {
        const string what = "the list of deferred frees";
        long uncounted = 0;
        for (long at = volume.Super.FirstDeferred; at != 0 && blocks.Reference(what, at, Reach.Wide);)
        {
            long before = blocks.Count - 1;
            DeferredFree entry = volume.GetDeferred(at);
            uint inChunks = maps.CheckDeferred(what, entry);
            uint count = (uint)(blocks.Count - before);
            if (volume.IsCountedByOwner(entry))
            {
                _deferred[entry.Owner] += count;
                _deferredInChunks[entry.Owner] += inChunks;
            }
            else
            {
                uncounted += count;
            }
            at = entry.Next;
        }
        problems.Compare("deferred blocks", volume.Super.DeferredBlocks, uncounted);
    }

    public void CheckLocks()
    {
        uint count = 0;
        for (uint at = volume.Super.FirstLocks; at != 0 && blocks.Reference("the list of locks", at);)
        {
            count++;
            at = LockTable.NextOf(volume, at);
        }
        problems.Compare("blocks with locks", count,
            (volume.Super.Locks + (uint)LockTable.PerBlock - 1) / (uint)LockTable.PerBlock);
    }

    public void CheckQueue()
    {
        var listed = new LargeSet(workspace);
        uint previous = 0;
        for (uint at = volume.Super.Uncounted.First; at != 0 && listed.Add(at);
            at = volume.GetInode(at).QueueNext)
        {
            problems.Compare($"the queued directory before {at}", volume.GetInode(at).QueuePrevious, previous);
            previous = at;
        }
        problems.Compare("the last queued directory", volume.Super.Uncounted.Last, previous);
        _queued = listed;
    }

    public void CheckOrphans()
    {
        var listed = new LargeSet(workspace);
        for (int client = 0; client < Volume.MaxClients; client++)
        {
            uint previous = 0;
            for (uint at = volume.OrphanHead(client); at != 0
                && listed.Add(at); at = volume.GetInode(at).OrphanNext)
            {
                problems.Compare($"owner of orphan {at}", volume.GetInode(at).OrphanOwner, (uint)client + 1);
                problems.Compare($"the orphan before {at}", volume.GetInode(at).OrphanPrevious, previous);
                previous = at;
            }
        }
        CheckRetained("unclaimed", volume.Super.Unclaimed, volume.Super.UnclaimedBlocks, listed);
        CheckRetained("claimed", volume.Super.Claimed, volume.Super.ClaimedBlocks, listed);
        _orphans = listed;
    }

    /// <summary>Call after <see cref="CheckQueue"/> and <see cref="CheckOrphans"/>.</summary>
    public void CheckMembership(uint number, in Inode inode)
    {
        bool isOrphan = inode.OrphanOwner != 0, isQueued = (inode.Flags & InodeFlags.Queued) != 0;
        if (_orphans is not null && inode.Mode != 0 && isOrphan != _orphans.Contains(number))
        {
            problems.Add($"inode {number} and the orphan lists disagree");
        }
        if (_queued is not null && isQueued != _queued.Contains(number))
        {
            problems.Add($"inode {number} and the queue of directories disagree");
        }
    }

    private void CheckRetained(string which, in RetainedFiles list, long listBlocks, LargeSet listed)
    {
        uint previous = 0, count = 0;
        long held = 0;
        for (uint at = list.First; at != 0 && listed.Add(at); at = volume.GetInode(at).OrphanNext)
        {
            ref readonly Inode inode = ref volume.GetInode(at);
            if (!inode.IsRetained || inode.Nlink != 0
                || (inode.Flags & InodeFlags.Claimed) != 0 != (which == "claimed"))
            {
                problems.Add($"inode {at} is among the {which} retained files, but is not one");
            }
            problems.Compare($"the {which} file before {at}", inode.OrphanPrevious, previous);
            (previous, count, held) = (at, count + 1, held + inode.RetainedBlocks);
        }
        problems.Compare($"the last {which} file", list.Last, previous);
        problems.Compare($"{which} files", list.Inodes, count);
        problems.Compare($"blocks of {which} files", listBlocks, held);
    }

    public void CheckDelegation()
    {
        ref readonly Superblock super = ref volume.Super;
        if (super.DelegatedTo > Volume.MaxClients || (super.DelegatedTo == 0 && super.RecalledNanos != 0))
        {
            problems.Add("the delegation has no valid holder");
        }
        uint active = 0;
        for (int i = 0; i < DelegationMark.Slots; i++)
        {
            if (super.Delegations.Slots[i] is { IsActive: true } slot
                && blocks.Reference("a partial delegation", slot.Block))
            {
                active++;
                CheckPartialDelegation(i, slot.Client - 1);
            }
        }
        problems.Compare("partial delegations", active, super.Delegations.Count);
        if (active > 0 && super.DelegatedTo != 0)
        {
            problems.Add("the whole drive is delegated beside partial delegations");
        }
    }

    private void CheckPartialDelegation(int slot, int client)
    {
        if (client is < 0 or >= Volume.MaxClients || volume.Super.Delegations.SlotOf(client) != slot)
        {
            problems.Add($"partial delegation {slot} has no valid holder");
        }
        ref readonly PartialDelegation held = ref volume.GetDelegation(slot);
        if (held.RecalledCount > DelegationWire.MaxRecalled
            || held.Recalled[..held.RecalledCount].ContainsAnyExceptInRange(1u, volume.Super.InodeCount))
        {
            problems.Add($"partial delegation {slot} has a malformed list of recalled inodes");
        }
    }
}
