using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Files;

/// <summary>
/// The lists of inodes without a name, linked through the inodes. Each client has one for the <em>orphans</em> that it
/// holds open and for its reserved inodes. Two more, ordered by expiry, hold the <em>retained</em> files that other
/// clients may have open: those that a KeepOpen has claimed, and the rest.
/// </summary>
internal sealed class OrphanLists(Volume volume)
{
    public void Add(uint number, ref Inode inode, int client)
    {
        uint head = volume.OrphanHead(client);
        inode.OrphanOwner = (uint)client + 1;
        inode.OrphanNext = head;
        inode.OrphanPrevious = 0;
        if (head != 0)
        {
            volume.ChangeBookkeeping(head).OrphanPrevious = number;
        }
        volume.SetOrphanHead(client, number);
    }

    public void Retain(uint number, ref Inode inode, long untilNanos)
    {
        inode.RetainUntil(untilNanos);
        // It leaves its quota tree, whose number may soon be reused.
        inode.Tree = 0;
        ref RetainedFiles list = ref ListOf(inode);
        (inode.OrphanPrevious, inode.OrphanNext) = (list.Last, 0);
        if (list.Last == 0)
        {
            list.First = number;
        }
        else
        {
            volume.ChangeBookkeeping(list.Last).OrphanNext = number;
        }
        list.Last = number;
        list.Inodes++;
        AddRetainedBlocks(inode, inode.RetainedBlocks);
    }

    /// <summary>Unlinks an inode from its list. The caller clears the inode's own fields.</summary>
    public void Remove(in Inode inode)
    {
        if (inode.IsRetained)
        {
            ListOf(inode).Inodes--;
            AddRetainedBlocks(inode, -inode.RetainedBlocks);
        }
        if (inode.OrphanPrevious != 0)
        {
            volume.ChangeBookkeeping(inode.OrphanPrevious).OrphanNext = inode.OrphanNext;
        }
        else if (inode.IsRetained)
        {
            ListOf(inode).First = inode.OrphanNext;
        }
        else
        {
            volume.SetOrphanHead((int)inode.OrphanOwner - 1, inode.OrphanNext);
        }
        if (inode.OrphanNext != 0)
        {
            volume.ChangeBookkeeping(inode.OrphanNext).OrphanPrevious = inode.OrphanPrevious;
        }
        else if (inode.IsRetained)
        {
            ListOf(inode).Last = inode.OrphanPrevious;
        }
    }

    /// <summary>A file's block count may have changed: updates the totals if the file is retained.</summary>
    /// <param name="blocksBefore">Its former <see cref="Inode.RetainedBlocks"/>.</param>
    public void OnBlocksChanged(in Inode inode, uint blocksBefore)
    {
        if (inode.IsRetained)
        {
            AddRetainedBlocks(inode, (long)inode.RetainedBlocks - blocksBefore);
        }
    }

    private ref RetainedFiles ListOf(in Inode inode)
    {
        ref Superblock super = ref volume.ChangeSuper();
        return ref (inode.Flags & InodeFlags.Claimed) != 0 ? ref super.Claimed : ref super.Unclaimed;
    }

    private void AddRetainedBlocks(in Inode inode, long blocks)
    {
        if ((inode.Flags & InodeFlags.Claimed) != 0)
        {
            volume.ChangeSuper().ClaimedBlocks += blocks;
        }
        else
        {
            volume.ChangeSuper().UnclaimedBlocks += blocks;
        }
    }
}
