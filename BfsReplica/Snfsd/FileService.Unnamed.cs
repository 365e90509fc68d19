using BfsCore.FileProtocol;

namespace BfsReplica.Snfsd;

/// <summary>
/// Files that are made without a name (O_TMPFILE): orphans from the start, freed when the client closes them or mounts
/// again. Link gives one a name.
/// </summary>
public sealed partial class FileService
{
    private Errno CreateUnnamed(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        uint mode = reader.U32();
        if (!reader.Ok || caller.Made != default)
        {
            return Errno.EINVAL;
        }
        Errno status = ResolveDirectory(handle, caller, 3, out uint parent);
        if (status != Errno.Ok)
        {
            return status;
        }
        if (_volume.GetInode(parent).Nlink == 0)
        {
            return Errno.ENOENT;
        }
        ref readonly Inode directory = ref _volume.GetInode(parent);
        if (directory.IsImmutable)
        {
            return Errno.EPERM;
        }
        int blocks = directory.HasDefaultList ? 1 : 0;
        if (blocks > 0 && !HasBlocks(blocks, caller, forName: true))
        {
            return Errno.ENOSPC;
        }
        ushort tree = TreeOf(parent);
        int counted = _volume.Version >= 8 ? InheritedBlocks(directory, ModeBits.Regular) : 0;
        if (!IsWithinQuotas(caller.Uid, tree, 1, counted, caller))
        {
            return Errno.EDQUOT;
        }
        uint number = HostsTakeInode(blocks, caller) ? _volume.AllocateInode() : 0;
        if (number == 0)
        {
            return Errno.ENOSPC;
        }
        ref Inode inode = ref _volume.ChangeInode(number);
        Initialize(ref inode, directory, ModeBits.Regular | (mode & ModeBits.Permissions), caller);
        InheritAccessList(number, directory, mode, caller);
        (inode.Nlink, inode.Tree) = (0, tree);
        inode.Flags |= InodeFlags.Unnamed | (_volume.Version >= 8 ? InodeFlags.Hidden : 0);
        inode.Change(ChangeTime(caller), caller);
        inode.AtimeNanos = inode.MtimeNanos = inode.BtimeNanos = DateOf(inode.CtimeNanos);
        AddOrphan(number, ref inode, caller.Client);
        WriteAttributes(number, ref body);
        WriteAttributes(parent, ref body);
        return Errno.Ok;
    }

    /// <summary>It is in a directory now, and stays when it is closed.</summary>
    private void BeNamed(ref Inode inode)
    {
        RemoveOrphan(inode);
        (inode.OrphanOwner, inode.OrphanNext, inode.OrphanPrevious) = (0, 0, 0);
        inode.Flags &= ~(InodeFlags.Unnamed | InodeFlags.Hidden);
    }
}
