using BfsCore.FileProtocol;

namespace BfsReplica.Snfsd;

/// <summary>GetExtended, ListExtended and SetExtended, with the permissions of each namespace (xattr(7)).</summary>
internal sealed class XattrOperations(Volume volume, HandleResolver handles, XattrStore xattrs, AclStore acls,
    Timestamps times)
{
    private enum Namespace
    {
        /// <summary>Follows the file's read and write permissions.</summary>
        User,

        /// <summary>Root only.</summary>
        Trusted,

        /// <summary>Everybody reads, root writes.</summary>
        Security,

        /// <summary>As <see cref="Security"/>, but any writer may remove it, which kernels do on a write.</summary>
        Capabilities,

        /// <summary>Everybody reads, the owner writes.</summary>
        Acl,
        Unknown,
    }

    private Namespace NamespaceOf(scoped ReadOnlySpan<byte> name) =>
        name.StartsWith("user."u8) ? Namespace.User
        : name.StartsWith("trusted."u8) ? Namespace.Trusted
        : name.SequenceEqual(XattrStore.CapabilitiesName)
            ? (volume.Has(Feature.FileCapabilities) ? Namespace.Capabilities : Namespace.Unknown)
        : name.StartsWith("security."u8) ? Namespace.Security
        : Acl.IsName(name) && volume.Has(Feature.Acls) ? Namespace.Acl
        : Namespace.Unknown;

    public Errno Get(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        ReadOnlySpan<byte> name = reader.Name();
        Errno status = reader.Ok ? handles.Resolve(handle, out _) : Errno.EINVAL;
        if (status != Errno.Ok)
        {
            return status;
        }
        ref readonly Inode inode = ref volume.GetInode(handle.Inode);
        Namespace space = NamespaceOf(name);
        if (space == Namespace.Unknown)
        {
            return Errno.EOPNOTSUPP;
        }
        if (space == Namespace.User && !caller.May(inode, Permission.Read))
        {
            return Errno.EACCES;
        }
        ReadOnlySpan<byte> all = XattrEntries.Of(volume, inode);
        int at = space == Namespace.Trusted && !caller.IsRoot ? -1 : XattrEntries.Find(all, name);
        if (at < 0)
        {
            return Errno.ENODATA;
        }
        body.Bytes(XattrEntries.ValueAt(all, at));
        return Errno.Ok;
    }

    /// <summary>The names, each null-terminated.</summary>
    public Errno List(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        Errno status = reader.Ok ? handles.Resolve(handle, out _) : Errno.EINVAL;
        if (status != Errno.Ok)
        {
            return status;
        }
        ReadOnlySpan<byte> all = XattrEntries.Of(volume, volume.GetInode(handle.Inode));
        for (int at = 0; at < all.Length; at += XattrEntries.BytesAt(all, at))
        {
            ReadOnlySpan<byte> name = XattrEntries.NameAt(all, at);
            if (caller.IsRoot || NamespaceOf(name) != Namespace.Trusted)
            {
                body.Bytes(name);
                body.U8(0);
            }
        }
        return Errno.Ok;
    }

    public Errno Set(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        ReadOnlySpan<byte> name = reader.Name();
        var change = (ExtendedChange)reader.U8();
        ReadOnlySpan<byte> value = reader.ToEnd();
        if (!reader.Ok || change > ExtendedChange.Remove || name.Length > FileLimits.MaxNameBytes)
        {
            return Errno.EINVAL;
        }
        Errno status = handles.ResolveToChange(handle, caller, out uint number);
        status = status == Errno.Ok ? CheckPermission(volume.GetInode(number), name, change, caller) : status;
        status = status != Errno.Ok ? status
            : volume.GetInode(number).IsProtected ? Errno.EPERM
            : NamespaceOf(name) == Namespace.Acl
                ? acls.Set(number, name, change == ExtendedChange.Remove ? default : value, caller)
            : Apply(number, name, value, change, caller);
        if (status != Errno.Ok)
        {
            return status;
        }
        caller.MarkChanged(ref volume.ChangeInode(number), times.Next(caller));
        return volume.WithAttributes(number, ref body);
    }

    private Errno Apply(uint number, scoped ReadOnlySpan<byte> name, scoped ReadOnlySpan<byte> value,
        ExtendedChange change, scoped in Caller caller)
    {
        bool exists = XattrEntries.Find(XattrEntries.Of(volume, volume.GetInode(number)), name) >= 0;
        bool isPresent = change != ExtendedChange.Remove;
        Errno status = !exists && change is ExtendedChange.Replace or ExtendedChange.Remove ? Errno.ENODATA
            : exists && change == ExtendedChange.Create ? Errno.EEXIST
            : xattrs.CheckRoom(number, name, value, isPresent, caller);
        if (status == Errno.Ok)
        {
            xattrs.Store(number, name, value, isPresent);
        }
        return status;
    }

    private Errno CheckPermission(in Inode inode, scoped ReadOnlySpan<byte> name, ExtendedChange change,
        scoped in Caller caller) => NamespaceOf(name) switch
        {
            Namespace.Unknown => Errno.EOPNOTSUPP,
            Namespace.User => !inode.IsRegular && !inode.IsDirectory ? Errno.EPERM
                : (inode.Mode & ModeBits.Sticky) != 0 && inode.IsDirectory && !caller.Owns(inode) ? Errno.EPERM
                : caller.May(inode, Permission.Write) ? Errno.Ok : Errno.EACCES,
            Namespace.Acl => !xattrs.IsSupportedBy(inode) || inode.IsSymlink ? Errno.EOPNOTSUPP
                : caller.Owns(inode) ? Errno.Ok : Errno.EPERM,
            Namespace.Capabilities when change == ExtendedChange.Remove =>
                caller.MayUseOpen(inode, Permission.Write) ? Errno.Ok : Errno.EPERM,
            _ => !xattrs.IsSupportedBy(inode) ? Errno.EOPNOTSUPP : caller.IsPrivileged ? Errno.Ok : Errno.EPERM,
        };
}
