using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Quotas;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Operations;

/// <summary>Fsync, SetAttr and Protect.</summary>
internal sealed class AttributeOperations(Volume volume, HandleResolver handles, SpaceCheck space, QuotaCheck quota,
    FileContent content, Timestamps times, XattrStore xattrs, AclStore acls, OrphanLists orphans)
{
    /// <summary>Only validates the handle: the replicas reply once all executed requests are durable.</summary>
    public Errno Fsync(ref WireReader reader) => handles.ResolveArgument(ref reader, out _);

    /// <summary>chattr(1): makes a file immutable or append-only, which binds root too.</summary>
    public Errno Protect(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        var protection = (AttributeFlags)reader.U32();
        if (!reader.Ok || (protection & ~AttributeFlags.Protection) != 0)
        {
            return Errno.EINVAL;
        }
        Errno status = handles.ResolveToChange(handle, caller, out uint number);
        if (status != Errno.Ok)
        {
            return status;
        }
        if (!caller.IsRoot)
        {
            return Errno.EPERM;
        }
        ref Inode inode = ref volume.ChangeInode(number);
        if (!inode.IsRegular && !inode.IsDirectory)
        {
            return Errno.EOPNOTSUPP;
        }
        inode.Flags &= ~(InodeFlags.Immutable | InodeFlags.AppendOnly);
        if ((protection & AttributeFlags.IsImmutable) != 0)
        {
            inode.Flags |= InodeFlags.Immutable;
        }
        if ((protection & AttributeFlags.IsAppendOnly) != 0)
        {
            inode.Flags |= InodeFlags.AppendOnly;
        }
        caller.MarkChanged(ref inode, times.Next(caller));
        return volume.WithAttributes(number, ref body);
    }

    public Errno SetAttr(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        var wanted = NewAttributes.Read(ref reader);
        if (!reader.Ok)
        {
            return Errno.EINVAL;
        }
        Errno status = handles.ResolveToChange(handle, caller, out uint number);
        if (status == Errno.Ok)
        {
            status = Check(volume.GetInode(number), wanted, caller);
        }
        if (status != Errno.Ok)
        {
            return status;
        }
        if (wanted.Sets(SetAttrMask.Size)
            && !EncryptionRules.MayResize(volume.GetInode(number), wanted.Size, wanted.Mask, caller))
        {
            return Errno.ENOKEY;
        }
        if (wanted.Sets(SetAttrMask.Uid) && wanted.Uid != volume.GetInode(number).Uid && !caller.IsAboveLimits
            && !volume.Shares.AreNone(wanted.Uid))
        {
            // The new owner's shares are recalled, and the request comes again.
            return Errno.EDQUOT;
        }
        if (wanted.Mask != SetAttrMask.None)
        {
            Apply(number, wanted, caller);
        }
        return volume.WithAttributes(number, ref body);
    }

    public Errno Check(in Inode inode, in NewAttributes wanted, scoped in Caller caller)
    {
        const SetAttrMask touch = SetAttrMask.AtimeNow | SetAttrMask.MtimeNow;
        SetAttrMask ofAppend = touch | (volume.Has(Feature.PrivilegeMasks) ? SetAttrMask.LosePrivileges : 0);
        if (inode.IsImmutable || (inode.IsProtected && wanted.Sets(~ofAppend)))
        {
            return Errno.EPERM;
        }
        uint effectiveUid = caller.UidFor(inode.Uid, wanted.Sets(SetAttrMask.Uid) ? wanted.Uid : inode.Uid);
        Errno status = FileRules.MaySet(effectiveUid, (wanted.Mask, wanted.Uid, wanted.Gid), inode.Uid, inode.Gid,
            caller.InGroup(wanted.Gid), mayWrite: wanted.Sets(touch) && caller.May(inode, Permission.Write));
        if (status != Errno.Ok)
        {
            return status;
        }
        // Capabilities allow any group of the client, but no other.
        if (wanted.Sets(SetAttrMask.Gid) && wanted.Gid != inode.Gid && !caller.MayUseGroup(wanted.Gid))
        {
            return Errno.EPERM;
        }
        return wanted.Sets(SetAttrMask.Size) ? CheckResize(inode, wanted.Size, caller) : Errno.Ok;
    }

    private Errno CheckResize(in Inode inode, ulong size, scoped in Caller caller)
    {
        // Inline content that outgrows the inode moves to a block.
        bool takesBlock = inode.IsInline && size > (ulong)inode.InlineLimit && inode.Size > 0;
        if (inode.IsDirectory)
        {
            return Errno.EISDIR;
        }
        if (!inode.IsRegular)
        {
            return Errno.EINVAL;
        }
        if (!caller.MayUseOpen(inode, Permission.Write))
        {
            return Errno.EACCES;
        }
        if (size > FileContent.MaxFileBytes)
        {
            return Errno.EFBIG;
        }
        if (takesBlock && !space.HasBlocksFor(inode, 1 + BlockMap.MaxIndirect, caller))
        {
            return Errno.ENOSPC;
        }
        return takesBlock && !quota.Allows(inode.Uid, inode.Tree, 0, 1, caller) ? Errno.EDQUOT : Errno.Ok;
    }

    public void Apply(uint number, in NewAttributes wanted, scoped in Caller caller)
    {
        const SetAttrMask owners = SetAttrMask.Uid | SetAttrMask.Gid;
        ref Inode inode = ref volume.ChangeInode(number);
        long now = times.Next(caller);
        bool hasMasks = volume.Has(Feature.PrivilegeMasks);
        bool keepsPrivileges = wanted.Sets(SetAttrMask.KeepPrivileges) && hasMasks && inode.IsUnnamed
            && caller.Owns(inode) && caller.MayKeepSetIds(inode);
        if (wanted.Sets(SetAttrMask.Size))
        {
            uint blocksBefore = inode.RetainedBlocks;
            content.Resize(number, ref inode, wanted.Size);
            orphans.OnBlocksChanged(inode, blocksBefore);
            inode.MtimeNanos = times.DateOf(now);
            if (!keepsPrivileges)
            {
                inode.Mode = caller.ModeAfterWrite(inode);
            }
        }
        if (wanted.Sets(SetAttrMask.Size | owners) && !(keepsPrivileges && caller.IsPrivileged))
        {
            xattrs.DropPrivileges(number, inode, caller);
        }
        if ((wanted.Sets(owners) && !keepsPrivileges)
            || (wanted.Sets(SetAttrMask.LosePrivileges) && hasMasks && caller.Owns(inode)))
        {
            inode.Mode = caller.ModeAfterChown(inode);
        }
        SetOwnerAndMode(ref inode, wanted, caller);
        SetTimes(ref inode, wanted, times.DateOf(now));
        caller.MarkChanged(ref inode, now);
    }

    private void SetOwnerAndMode(ref Inode inode, in NewAttributes wanted, scoped in Caller caller)
    {
        if (wanted.Sets(SetAttrMask.Uid))
        {
            inode.Uid = wanted.Uid;
        }
        if (wanted.Sets(SetAttrMask.Gid))
        {
            inode.Gid = wanted.Gid;
        }
        if (wanted.Sets(SetAttrMask.Mode))
        {
            inode.Mode = FileRules.ModeOnceSet(inode.Mode, wanted.Mode, caller.Uid,
                caller.InGroup(inode.Gid) || caller.Overrides(inode.Uid));
            inode.Mode = caller.ModeWithinRights(inode);
            acls.ApplyMode(inode);
        }
    }

    private static void SetTimes(ref Inode inode, in NewAttributes wanted, long now)
    {
        if (wanted.Sets(SetAttrMask.AtimeNow) || wanted.Sets(SetAttrMask.Atime))
        {
            inode.AtimeNanos = wanted.Sets(SetAttrMask.AtimeNow) ? now : wanted.AtimeNanos;
        }
        if (wanted.Sets(SetAttrMask.MtimeNow) || wanted.Sets(SetAttrMask.Mtime))
        {
            inode.MtimeNanos = wanted.Sets(SetAttrMask.MtimeNow) ? now : wanted.MtimeNanos;
        }
    }
}
