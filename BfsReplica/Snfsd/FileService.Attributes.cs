using BfsCore.FileProtocol;

namespace BfsReplica.Snfsd;

/// <summary>GetAttr, SetAttr, Access.</summary>
public sealed partial class FileService
{
    private Errno GetAttr(ref WireReader reader, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        if (!reader.Ok)
        {
            return Errno.EINVAL;
        }
        Errno status = Resolve(handle, out uint number);
        if (status == Errno.Ok)
        {
            WriteAttributes(number, ref body);
        }
        return status;
    }

    private Errno Access(ref WireReader reader, scoped in Caller caller)
    {
        FileHandle handle = reader.Handle();
        uint mask = reader.U32();
        if (!reader.Ok || mask > 7)
        {
            return Errno.EINVAL;
        }
        Errno status = Resolve(handle, out uint number);
        return status != Errno.Ok ? status : caller.May(_volume.GetInode(number), mask) ? Errno.Ok : Errno.EACCES;
    }

    private Errno SetAttr(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        var mask = (SetAttrMask)reader.U32();
        uint mode = reader.U32();
        uint uid = reader.U32();
        uint gid = reader.U32();
        ulong size = reader.U64();
        long atime = reader.I64();
        long mtime = reader.I64();
        if (!reader.Ok)
        {
            return Errno.EINVAL;
        }
        Errno status = ResolveToChange(handle, caller, out uint number);
        if (status != Errno.Ok)
        {
            return status;
        }
        ref readonly Inode old = ref _volume.GetInode(number);
        status = CheckSetAttr(old, mask, uid, gid, size, caller);
        if (status != Errno.Ok)
        {
            return status;
        }
        if (mask != SetAttrMask.None)
        {
            ref Inode inode = ref _volume.ChangeInode(number);
            long now = ChangeTime(caller);
            bool keeps = (mask & SetAttrMask.KeepPrivileges) != 0 && _volume.Version >= 7 && inode.IsUnnamed
                && caller.Owns(inode) && caller.MayKeepSetIds(inode);
            if ((mask & SetAttrMask.Size) != 0)
            {
                uint before = inode.Blocks;
                Resize(number, ref inode, size);
                CountKept(inode, before);
                inode.MtimeNanos = DateOf(now);
                inode.Mode = keeps ? inode.Mode : caller.ModeOnceWritten(inode);
            }
            if ((mask & (SetAttrMask.Size | SetAttrMask.Uid | SetAttrMask.Gid)) != 0 && !(keeps && caller.IsPrivileged))
            {
                LoseCapabilities(number, inode, caller);
            }
            if (((mask & (SetAttrMask.Uid | SetAttrMask.Gid)) != 0 && !keeps)
                || ((mask & SetAttrMask.LosePrivileges) != 0 && _volume.Version >= 7 && caller.Owns(inode)))
            {
                inode.Mode = caller.ModeOnceGiven(inode);
            }
            SetModeAndOwner(ref inode, mask, mode, uid, gid, caller);
            if ((mask & SetAttrMask.Mode) != 0)
            {
                FollowMode(inode);
            }
            SetTimes(ref inode, mask, atime, mtime, DateOf(now));
            inode.Change(now, caller);
        }
        WriteAttributes(number, ref body);
        return Errno.Ok;
    }

    private Errno CheckSetAttr(in Inode inode, SetAttrMask mask, uint uid, uint gid, ulong size,
        scoped in Caller caller)
    {
        SetAttrMask ofAppending = SetAttrMask.AtimeNow | SetAttrMask.MtimeNow
            | (_volume.Version >= 7 ? SetAttrMask.LosePrivileges : SetAttrMask.None);
        if (inode.IsImmutable || (inode.IsProtected && (mask & ~ofAppending) != 0))
        {
            return Errno.EPERM;
        }
        uint asker = caller.UidFor(inode.Uid, (mask & SetAttrMask.Uid) != 0 ? uid : inode.Uid);
        Errno status = FileRules.MaySet(asker, (mask, uid, gid), inode.Uid, inode.Gid, caller.InGroup(gid),
            mayWrite: (mask & (SetAttrMask.AtimeNow | SetAttrMask.MtimeNow)) != 0 && caller.May(inode, 2));
        if (status != Errno.Ok)
        {
            return status;
        }
        // Capabilities give a file to any group of the client, but to no other.
        if ((mask & SetAttrMask.Gid) != 0 && gid != inode.Gid && !caller.MayUseGroup(gid))
        {
            return Errno.EPERM;
        }
        return (mask & SetAttrMask.Size) != 0 ? CheckResize(inode, size, caller) : Errno.Ok;
    }

    private Errno CheckResize(in Inode inode, ulong size, scoped in Caller caller) =>
        inode.IsDirectory ? Errno.EISDIR
        : !inode.IsRegular ? Errno.EINVAL
        : !caller.MayUseOpen(inode, 2) ? Errno.EACCES
        : size > MaxFileBytes ? Errno.EFBIG
        // A short file that grows leaves its inode: that takes a block.
        : inode.IsInline && size > Inode.InlineBytes && inode.Size > 0
            && !HasBlocksFor(inode, 1 + BlockMap.MaxIndirect, caller) ? Errno.ENOSPC
        : inode.IsInline && size > Inode.InlineBytes && inode.Size > 0
            && !IsWithinQuotas(inode.Uid, inode.Tree, 0, 1, caller) ? Errno.EDQUOT
        : Errno.Ok;

    private static void SetModeAndOwner(ref Inode inode, SetAttrMask mask, uint mode, uint uid, uint gid,
        scoped in Caller caller)
    {
        if ((mask & SetAttrMask.Uid) != 0)
        {
            inode.Uid = uid;
        }
        if ((mask & SetAttrMask.Gid) != 0)
        {
            inode.Gid = gid;
        }
        if ((mask & SetAttrMask.Mode) != 0)
        {
            inode.Mode = FileRules.ModeOnceSet(inode.Mode, mode, caller.Uid,
                caller.InGroup(inode.Gid) || caller.Overrides(inode.Uid));
            inode.Mode = caller.ModeWithinRights(inode);
        }
    }

    private static void SetTimes(ref Inode inode, SetAttrMask mask, long atime, long mtime, long now)
    {
        inode.AtimeNanos = (mask & SetAttrMask.AtimeNow) != 0 ? now : (mask & SetAttrMask.Atime) != 0
            ? atime : inode.AtimeNanos;
        inode.MtimeNanos = (mask & SetAttrMask.MtimeNow) != 0 ? now : (mask & SetAttrMask.Mtime) != 0
            ? mtime : inode.MtimeNanos;
    }
}
