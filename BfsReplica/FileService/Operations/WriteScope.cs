using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Quotas;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Operations;

/// <summary>What precedes and follows every change of a file's content: its checks, and its metadata.</summary>
internal sealed class WriteScope(Volume volume, SpaceCheck space, QuotaCheck quota, FileContent content,
    Timestamps times, XattrStore xattrs, OrphanLists orphans)
{
    /// <summary>For a write into pages.</summary>
    /// <param name="appends">It begins with the present last block of an encrypted file, and extends that.</param>
    public Errno Check(in Inode inode, ulong offset, int length, scoped in Caller caller, bool appends = false)
    {
        if (CheckRights(inode, appends ? inode.Size : offset, length, caller) is not Errno.Ok and var refusal)
        {
            return refusal;
        }
        if (volume.Has(Feature.ClaimedZeros) && volume.Space.IsOvercommitted
            && content.HasZeroBlock(inode, offset, length))
        {
            return Errno.ENOSPC;
        }
        if (!space.HasBlocksFor(inode, content.MaxNewBlocksFor(inode, offset, length), caller))
        {
            return Errno.ENOSPC;
        }
        return quota.IsNeeded
            && !quota.Allows(inode.Uid, inode.Tree, 0, content.NewBlocksFor(inode, offset, length), caller)
            ? Errno.EDQUOT : Errno.Ok;
    }

    /// <summary>A hole in a chunk needs masks. They may use the reserve for names, because holes free space.</summary>
    public Errno CheckHole(in Inode inode, ulong offset, uint length, scoped in Caller caller)
    {
        Errno status = Check(inode, offset, length: 0, caller);
        long masks = status == Errno.Ok ? content.Chunks.NewBlocksFor(inode, offset, offset + length) : 0;
        if (masks == 0)
        {
            return status;
        }
        if (!space.HasBlocks(masks, caller, forName: true, Reach.Wide))
        {
            return Errno.ENOSPC;
        }
        return quota.Allows(inode.Uid, inode.Tree, 0, masks, caller) ? Errno.Ok : Errno.EDQUOT;
    }

    /// <summary>
    /// A truncation replaces an encrypted file's new last block, which needs a page if it was in a chunk. That may use
    /// the reserve for names and exceed a quota, because truncations free space.
    /// </summary>
    public Errno CheckCut(in Inode inode, ulong offset, int length, scoped in Caller caller)
    {
        if (CheckRights(inode, offset, length, caller) is not Errno.Ok and var refusal)
        {
            return refusal;
        }
        return space.HasBlocks(content.MaxNewBlocksFor(inode, offset, length), caller, forName: true,
            volume.MapOf(inode.Flags).Reach) ? Errno.Ok : Errno.ENOSPC;
    }

    public static Errno CheckRights(in Inode inode, ulong offset, int length, scoped in Caller caller)
    {
        if (!inode.IsRegular)
        {
            return inode.IsDirectory ? Errno.EISDIR : Errno.EINVAL;
        }
        if (!caller.MayUseOpen(inode, Permission.Write))
        {
            return Errno.EACCES;
        }
        if (inode.IsImmutable || (inode.IsProtected && offset < inode.Size))
        {
            return Errno.EPERM;
        }
        return offset > FileContent.MaxFileBytes || (ulong)length > FileContent.MaxFileBytes - offset
            ? Errno.EFBIG : Errno.Ok;
    }

    /// <param name="needed">An upper bound of what the drive gives.</param>
    /// <param name="charged">The same for what the file gains.</param>
    public Errno CheckSpace(in Inode inode, long needed, long charged, scoped in Caller caller)
    {
        if (!space.HasBlocksFor(inode, needed, caller) || inode.AllBlocks + (ulong)charged > int.MaxValue)
        {
            return Errno.ENOSPC;
        }
        return quota.Allows(inode.Uid, inode.Tree, 0, charged, caller) ? Errno.Ok : Errno.EDQUOT;
    }

    public ref Inode Begin(uint number, out uint blocksBefore)
    {
        ref Inode inode = ref volume.ChangeInode(number);
        blocksBefore = inode.RetainedBlocks;
        inode.DropFreed();
        return ref inode;
    }

    /// <summary>Updates the metadata of a file whose content has changed.</summary>
    public void End(uint number, ref Inode inode, uint blocksBefore, bool keepsSetIds, scoped in Caller caller)
    {
        EndUnchanged(ref inode, blocksBefore, caller);
        inode.MtimeNanos = times.DateOf(inode.CtimeNanos);
        xattrs.DropPrivileges(number, inode, caller);
        if (!keepsSetIds)
        {
            inode.Mode = caller.ModeAfterWrite(inode);
        }
    }

    /// <summary>The same for a file whose content is only stored differently.</summary>
    public void EndUnchanged(ref Inode inode, uint blocksBefore, scoped in Caller caller)
    {
        orphans.OnBlocksChanged(inode, blocksBefore);
        caller.MarkChanged(ref inode, times.Next(caller));
    }
}
