using System.Runtime.InteropServices;

namespace BfsReplica.FileService.Storage;

/// <summary>
/// Directories that joined a quota tree after the scan had passed them, and whose entries must still be marked. So a
/// tree is marked from the top down, in linear time at any depth. Linked through the inodes.
/// </summary>
internal sealed class DirectoryQueue(Volume volume)
{
    public void Add(uint number)
    {
        ref Inode inode = ref volume.ChangeBookkeeping(number);
        if ((inode.Flags & InodeFlags.Queued) != 0)
        {
            // It has changed trees: the entries that were marked already must be marked again.
            Remove(number);
        }
        ref QueuedDirectories queue = ref volume.ChangeSuper().Uncounted;
        inode.Flags |= InodeFlags.Queued;
        (inode.QueuePrevious, inode.QueueNext) = (queue.Last, 0);
        (queue.Last == 0 ? ref queue.First : ref volume.ChangeBookkeeping(queue.Last).QueueNext) = number;
        queue.Last = number;
    }

    /// <summary>Does nothing if the directory is not queued.</summary>
    public void Remove(uint number)
    {
        if ((volume.PeekInode(number).Flags & InodeFlags.Queued) == 0)
        {
            return;
        }
        ref Inode inode = ref volume.ChangeBookkeeping(number);
        ref QueuedDirectories queue = ref volume.ChangeSuper().Uncounted;
        (uint previous, uint next) = (inode.QueuePrevious, inode.QueueNext);
        (previous == 0 ? ref queue.First : ref volume.ChangeBookkeeping(previous).QueueNext) = next;
        (next == 0 ? ref queue.Last : ref volume.ChangeBookkeeping(next).QueuePrevious) = previous;
        if (previous == 0)
        {
            queue.NextKey = 0;
        }
        inode.Flags &= ~InodeFlags.Queued;
        (inode.QueuePrevious, inode.QueueNext) = (0, 0);
    }
}

/// <summary>The ends of the <see cref="DirectoryQueue"/>; part of the superblock.</summary>
[StructLayout(LayoutKind.Sequential)]
internal struct QueuedDirectories
{
    public uint First;
    public uint Last;

    /// <summary>Where marking continues among the entries of the first.</summary>
    public ulong NextKey;
}
