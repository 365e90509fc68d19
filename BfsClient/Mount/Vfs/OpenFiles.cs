using BfsClient.Mount.Async;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// Makes <see cref="OpenFile"/> objects, counts them on their inodes, and ends their locks with them.
/// </summary>
internal sealed class OpenFiles(WriteBuffer writes, OpenInodeTable inodes, UnreportedLosses losses, LockManager locks,
    LockRenewer renewer, BackgroundWork work)
{
    public OpenFile Add(in Credentials cred, FileHandle file, OpenMode mode)
    {
        OpenInode inode = inodes.GetOrAdd(file);
        OpenFile open = new(inode, cred, mode);
        inode.AddOpen(open);
        if (open.IsWritable && losses.TakeForClose(file))
        {
            inode.Writes.Fail(Errno.EIO);
        }
        return open;
    }

    /// <inheritdoc cref="FileOperations.Release"/>
    public void Release(OpenFile file)
    {
        file.DropBuffers();
        writes.StartFlush(file.Inode);
        file.Inode.ClearJustOpened(file);
        if (file.HasLocks)
        {
            work.Start(UnlockThenRemoveAsync(file));
        }
        else
        {
            Remove(file);
        }
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask UnlockThenRemoveAsync(OpenFile file)
    {
        await locks.ReleaseAllAsync(file);
        Remove(file);
    }

    private void Remove(OpenFile file)
    {
        file.Inode.RemoveOpen(file);
        if (file.Inode is { OpenCount: 0, Locked.IsUnsent: true })
        {
            // Otherwise the mount would retain the inode, and the replicas its locks, until the delegation ends.
            work.Start(renewer.SendAsync(file.Inode));
        }
        inodes.RemoveIfUnused(file.Inode, file.Opener);
    }
}
