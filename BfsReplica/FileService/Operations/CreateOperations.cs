using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Quotas;
using BfsReplica.FileService.Storage;
using Directory = BfsReplica.FileService.Storage.Directory;

namespace BfsReplica.FileService.Operations;

/// <summary>
/// Create, Mknod, Mkdir, Symlink, CreateUnnamed and Link. Results include the directory's attributes, which the kernel
/// would request next.
/// </summary>
internal sealed class CreateOperations(Volume volume, Directory directories, HandleResolver handles, SpaceCheck space,
    QuotaCheck quota, QuotaTrees trees, InodeFactory inodes, FileContent content, Timestamps times, AclStore acls,
    FileParents parents, OrphanLists orphans)
{
    /// <summary>The bits of a requested mode other than the type.</summary>
    private const uint NewMode = ModeBits.Permissions | ModeBits.Withheld;

    public Errno Create(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        ReadOnlySpan<byte> name = reader.Name();
        uint mode = reader.U32();
        byte exclusive = reader.U8();
        if (!reader.Ok || exclusive > 1)
        {
            return Errno.EINVAL;
        }
        Errno status = handles.ResolveParent(handle, name, caller, out uint parent);
        if (status != Errno.Ok)
        {
            return status;
        }
        uint existing = directories.Find(volume.GetInode(parent), name);
        // A late Create must not open another client's file: the mount has told its program that the file is new.
        if (existing != 0 && exclusive == 0 && !caller.IsLate)
        {
            body.U8(1);
            volume.WriteAttributes(existing, ref body);
            return volume.WithAttributes(parent, ref body);
        }
        body.U8(0);
        return MakeNode(parent, name, ModeBits.Regular | (mode & NewMode), 0, reader, caller, ref body);
    }

    public Errno Mknod(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        ReadOnlySpan<byte> name = reader.Name();
        uint mode = reader.U32();
        uint rdev = reader.U32();
        if (!reader.Ok)
        {
            return Errno.EINVAL;
        }
        Errno status = handles.ResolveDirectory(handle, caller, Permission.Search, out uint parent);
        uint type = mode & ModeBits.TypeMask;
        if (type == 0)
        {
            type = ModeBits.Regular;
        }
        bool device = type is ModeBits.CharDevice or ModeBits.BlockDevice;
        if (status != Errno.Ok)
        {
            return status;
        }
        if (!device && type is not (ModeBits.Regular or ModeBits.Fifo or ModeBits.Socket))
        {
            return Errno.EINVAL;
        }
        if (device && !caller.MayMakeDevice(type, rdev))
        {
            return Errno.EPERM;
        }
        return MakeNode(parent, name, type | (mode & NewMode), device ? rdev : 0, reader, caller, ref body);
    }

    public Errno Mkdir(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        ReadOnlySpan<byte> name = reader.Name();
        uint mode = reader.U32();
        if (!reader.Ok)
        {
            return Errno.EINVAL;
        }
        Errno status = handles.ResolveDirectory(handle, caller, Permission.Search, out uint parent);
        return status != Errno.Ok ? status
            : MakeNode(parent, name, ModeBits.Directory | (mode & NewMode), 0, reader, caller, ref body);
    }

    public Errno Symlink(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        ReadOnlySpan<byte> name = reader.Name();
        ReadOnlySpan<byte> target = reader.Name();
        if (!reader.Ok || target.Length == 0)
        {
            return reader.Ok ? Errno.ENOENT : Errno.EINVAL;
        }
        if (target.Length > MaxTargetBytes(handle))
        {
            return Errno.ENAMETOOLONG;
        }
        Errno status = handles.ResolveDirectory(handle, caller, Permission.Search, out uint parent);
        return status != Errno.Ok ? status
            : MakeNode(parent, name, ModeBits.Symlink | 0x1ff, 0, reader, caller, ref body, target);
    }

    /// <summary>O_TMPFILE: the file is an orphan from the start, until Link gives it a name.</summary>
    public Errno CreateUnnamed(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        uint mode = reader.U32();
        if (!reader.Ok || caller.Reserved != default)
        {
            return Errno.EINVAL;
        }
        Errno status = handles.ResolveDirectory(handle, caller, Permission.WriteAndSearch, out uint parent);
        if (status != Errno.Ok)
        {
            return status;
        }
        ref readonly Inode directory = ref volume.GetInode(parent);
        if (directory.Nlink == 0 || directory.IsImmutable)
        {
            return directory.Nlink == 0 ? Errno.ENOENT : Errno.EPERM;
        }
        status = EncryptionRules.MarkNew(directory, ModeBits.Regular, reader, caller, out EncryptionMark mark);
        if (status != Errno.Ok)
        {
            return status;
        }
        int blocks = directory.HasDefaultAcl ? 1 : 0;
        if (blocks > 0 && !space.HasBlocks(blocks, caller, forName: true))
        {
            return Errno.ENOSPC;
        }
        ushort tree = trees.TreeOf(parent);
        int charged = volume.Has(Feature.XattrQuota) ? acls.InheritedBlocks(directory, ModeBits.Regular) : 0;
        if (!quota.Allows(caller.Uid, tree, 1, charged, caller))
        {
            return Errno.EDQUOT;
        }
        uint number = space.HasRoomForInode(blocks, caller) ? volume.AllocateInode() : 0;
        if (number == 0)
        {
            return Errno.ENOSPC;
        }
        ref Inode inode = ref volume.ChangeToName(number);
        inodes.Initialize(ref inode, directory, ModeBits.Regular | (mode & ModeBits.Permissions), caller);
        inode.SetEncryption(mark);
        acls.Inherit(number, directory, mode, caller);
        (inode.Nlink, inode.Tree) = (0, tree);
        inode.Flags |= InodeFlags.Unnamed;
        if (volume.Has(Feature.LimitedClients))
        {
            inode.Flags |= InodeFlags.Hidden;
        }
        caller.MarkChanged(ref inode, times.Next(caller));
        volume.Own.Inherit(ref inode, directory);
        inode.AtimeNanos = inode.MtimeNanos = inode.BtimeNanos = times.DateOf(inode.CtimeNanos);
        orphans.Add(number, ref inode, caller.Client);
        volume.WriteAttributes(number, ref body);
        return volume.WithAttributes(parent, ref body);
    }

    public Errno Link(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        FileHandle parentHandle = reader.Handle();
        ReadOnlySpan<byte> name = reader.Name();
        if (!reader.Ok)
        {
            return Errno.EINVAL;
        }
        uint parent = 0;
        Errno status = handles.ResolveSource(handle, out uint number);
        if (status == Errno.Ok)
        {
            status = handles.ResolveDirectory(parentHandle, caller, Permission.Search, out parent);
        }
        if (status == Errno.Ok)
        {
            status = CheckNewName(parent, name, caller, moreBlocks: 0, takesInode: false);
        }
        if (status == Errno.Ok)
        {
            status = CheckLink(number, parent, name, caller);
        }
        if (status != Errno.Ok)
        {
            return status;
        }
        ref Inode directory = ref volume.ChangeInode(parent);
        if (!directories.Add(ref directory, name, number))
        {
            return Errno.ENOSPC;
        }
        ref Inode inode = ref volume.ChangeToName(number);
        if (inode.IsUnnamed)
        {
            orphans.Remove(inode);
            (inode.OrphanOwner, inode.OrphanNext, inode.OrphanPrevious) = (0, 0, 0);
            inode.Flags &= ~(InodeFlags.Unnamed | InodeFlags.Hidden);
        }
        inode.Nlink++;
        parents.Add(ref inode, parent);
        trees.OnLinked(number, parent);
        long now = times.Next(caller);
        directory.MtimeNanos = times.DateOf(now);
        caller.MarkChanged(ref inode, now);
        caller.MarkChanged(ref directory, now);
        volume.WriteAttributes(number, ref body);
        return volume.WithAttributes(parent, ref body);
    }

    /// <summary>Puts a whiteout in the place of a name that a rename has just moved.</summary>
    public Errno AddWhiteout(uint parent, scoped ReadOnlySpan<byte> name, scoped in Caller caller)
    {
        var unused = new WireWriter(stackalloc byte[2 * FileAttributes.WireBytes]);
        // Without the feature the whiteout can be refused after the move.
        return volume.Has(Feature.SingleSpaceCheck)
            ? AddNode(parent, name, ModeBits.CharDevice, rdev: 0, mark: default, caller, ref unused)
            : MakeNode(parent, name, ModeBits.CharDevice, rdev: 0, rest: default, caller, ref unused);
    }

    private int MaxTargetBytes(FileHandle directory) =>
        volume.InodeExists(directory.Inode) && volume.PeekInode(directory.Inode).IsEncrypted
            ? EncryptedBlocks.MaxLinkBytes : FileLimits.MaxSymlinkBytes;

    private Errno CheckLink(uint number, uint parent, scoped ReadOnlySpan<byte> name, scoped in Caller caller)
    {
        ref readonly Inode inode = ref volume.GetInode(number);
        if (inode.IsDirectory || inode.IsProtected || !caller.MayLink(inode))
        {
            return Errno.EPERM;
        }
        if (inode.Nlink == 0 && !(inode.IsUnnamed && inode.OrphanOwner == caller.Client + 1))
        {
            return Errno.ENOENT;
        }
        if (inode.Nlink >= FileRules.MaxLinks && !caller.IsAboveLimits)
        {
            return Errno.EMLINK;
        }
        if (EncryptionMark.AppliesTo(inode.Mode)
            && !EncryptionRules.MayContain(volume.GetInode(parent), inode.Encryption))
        {
            return Errno.EXDEV;
        }
        if (trees.CheckLink(number, parent) is not Errno.Ok and var refusal)
        {
            return refusal;
        }
        return quota.AllowsName(parent, name, caller) ? Errno.Ok : Errno.EDQUOT;
    }

    /// <summary>Checks a new name: validity, permission, space, and the reserved inode if one is given.</summary>
    private Errno CheckNewName(uint parent, scoped ReadOnlySpan<byte> name, scoped in Caller caller, long moreBlocks,
        bool takesInode)
    {
        Errno status = Names.Check(volume.PeekInode(parent), name);
        if (status != Errno.Ok)
        {
            return status;
        }
        ref readonly Inode directory = ref volume.GetInode(parent);
        if (Names.IsDots(name) || directories.Find(directory, name) != 0
            || (volume.IsSnapshotsName(parent, name) && !caller.IsOfReplicas))
        {
            return Errno.EEXIST;
        }
        if (directory.Nlink == 0)
        {
            return Errno.ENOENT;
        }
        if (!caller.May(directory, Permission.WriteAndSearch))
        {
            return Errno.EACCES;
        }
        if (directory.IsImmutable)
        {
            return Errno.EPERM;
        }
        if (!EncryptionRules.Admits(directory, name, caller))
        {
            return Errno.ENOKEY;
        }
        if (directories.IsFull(directory) || !space.HasRoomForNames(moreBlocks + (directory.HasDefaultAcl ? 1 : 0)
            + (caller.Has(Rule.ExactSpaceCheck) && directories.HasRoom(directory, name) ? 0 : Directory.MaxNewBlocks),
            takesInode, caller))
        {
            return Errno.ENOSPC;
        }
        return caller.Reserved != default && !inodes.IsReserved(caller.Reserved, caller.Client)
            ? Errno.ESTALE : Errno.Ok;
    }

    /// <inheritdoc cref="EncryptionRules.MarkNew" path="/param"/>
    private Errno MakeNode(uint parent, scoped ReadOnlySpan<byte> name, uint mode, uint rdev, scoped WireReader rest,
        scoped in Caller caller, ref WireWriter body, scoped ReadOnlySpan<byte> target = default)
    {
        ref readonly Inode directory = ref volume.GetInode(parent);
        int blocks = target.Length > directory.InlineLimit
            ? (target.Length + Volume.BlockBytes - 1) / Volume.BlockBytes : 0;
        Errno status = CheckNewName(parent, name, caller, moreBlocks: caller.Has(Rule.ExactSpaceCheck) ? blocks
            : Math.Max(blocks, 1), takesInode: caller.Reserved == default);
        EncryptionMark mark = default;
        if (status == Errno.Ok)
        {
            status = EncryptionRules.MarkNew(directory, mode, rest, caller, out mark);
        }
        if (status != Errno.Ok)
        {
            return status;
        }
        if (blocks == 0 && volume.Has(Feature.XattrQuota))
        {
            blocks = acls.InheritedBlocks(directory, mode);
        }
        return quota.AllowsName(parent, name, caller)
            && quota.Allows(caller.Uid, trees.TreeOf(parent), 1, blocks, caller)
            ? AddNode(parent, name, mode, rdev, mark, caller, ref body, target) : Errno.EDQUOT;
    }

    /// <summary>Permissions, space and quotas have been checked.</summary>
    private Errno AddNode(uint parent, scoped ReadOnlySpan<byte> name, uint mode, uint rdev, EncryptionMark mark,
        scoped in Caller caller, ref WireWriter body, scoped ReadOnlySpan<byte> target = default)
    {
        ushort tree = trees.TreeOf(parent);
        uint number = caller.Reserved == default ? volume.AllocateInode() : caller.Reserved.Inode;
        if (number == 0)
        {
            return Errno.ENOSPC;
        }
        ref Inode directory = ref volume.ChangeInode(parent);
        if (!directories.Add(ref directory, name, number))
        {
            if (caller.Reserved == default)
            {
                volume.FreeInode(number);
            }
            return Errno.ENOSPC;
        }
        long now = times.Next(caller);
        ref Inode inode = ref volume.ChangeToName(number);
        inodes.Initialize(ref inode, directory, mode, caller);
        (inode.Rdev, inode.Tree) = (rdev, tree);
        inode.SetEncryption(mark);
        parents.Add(ref inode, parent);
        acls.Inherit(number, directory, mode, caller);
        inode.AtimeNanos = inode.MtimeNanos = inode.BtimeNanos = directory.MtimeNanos = times.DateOf(now);
        caller.MarkChanged(ref inode, now);
        caller.MarkChanged(ref directory, now);
        volume.Own.Inherit(ref inode, directory);
        if (inode.IsDirectory)
        {
            inode.Nlink = 2;
            inode.Parent = parent;
            directory.Nlink++;
        }
        if (target.Length > 0)
        {
            content.Write(ref inode, 0, target);
        }
        volume.WriteAttributes(number, ref body);
        return volume.WithAttributes(parent, ref body);
    }
}
