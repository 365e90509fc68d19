using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Operations;

/// <summary>SetExtended, with the permissions of each namespace (xattr(7)).</summary>
internal sealed class XattrOperations(Volume volume, HandleResolver handles, XattrStore xattrs, AclStore acls,
    Timestamps times)
{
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
        if (status != Errno.Ok)
        {
            return status;
        }
        status = CheckPermission(volume.GetInode(number), name, change, caller);
        if (status != Errno.Ok)
        {
            return status;
        }
        if (volume.GetInode(number).IsProtected)
        {
            return Errno.EPERM;
        }
        status = volume.NamespaceOf(name) == XattrNamespace.Acl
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
        if (!exists && change is ExtendedChange.Replace or ExtendedChange.Remove)
        {
            return Errno.ENODATA;
        }
        Errno status = exists && change == ExtendedChange.Create
            ? Errno.EEXIST : xattrs.CheckRoom(number, name, value, isPresent, caller);
        if (status == Errno.Ok)
        {
            xattrs.Store(number, name, value, isPresent);
        }
        return status;
    }

    private Errno CheckPermission(in Inode inode, scoped ReadOnlySpan<byte> name, ExtendedChange change,
        scoped in Caller caller) => volume.NamespaceOf(name) switch
        {
            XattrNamespace.Unknown => Errno.EOPNOTSUPP,
            XattrNamespace.Keyring => Errno.EPERM,
            XattrNamespace.User when !inode.IsRegular && !inode.IsDirectory => Errno.EPERM,
            XattrNamespace.User when (inode.Mode & ModeBits.Sticky) != 0 && inode.IsDirectory && !caller.Owns(inode) =>
                Errno.EPERM,
            XattrNamespace.User when inode.IsEncrypted && StoredName.KeyOfAttribute(name) == 0 => Errno.ENOKEY,
            XattrNamespace.User => caller.May(inode, Permission.Write) ? Errno.Ok : Errno.EACCES,
            XattrNamespace.Acl when !xattrs.IsSupportedBy(inode) || inode.IsSymlink => Errno.EOPNOTSUPP,
            XattrNamespace.Acl => caller.Owns(inode) ? Errno.Ok : Errno.EPERM,
            XattrNamespace.Capabilities when change == ExtendedChange.Remove =>
                caller.MayUseOpen(inode, Permission.Write) ? Errno.Ok : Errno.EPERM,
            _ when !xattrs.IsSupportedBy(inode) => Errno.EOPNOTSUPP,
            _ => caller.IsPrivileged ? Errno.Ok : Errno.EPERM,
        };
}
