using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Operations;

/// <summary>GetExtended and ListExtended, with the permissions of each namespace (xattr(7)).</summary>
internal sealed class XattrReads(Volume volume, HandleResolver handles)
{
    public Errno Get(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        ReadOnlySpan<byte> name = reader.Name();
        Errno status = reader.Ok ? handles.Resolve(handle, out _) : Errno.EINVAL;
        if (status != Errno.Ok)
        {
            return status;
        }
        ref readonly Inode inode = ref volume.GetInode(handle.LiveInode());
        XattrNamespace space = volume.NamespaceOf(name);
        if (space == XattrNamespace.Unknown)
        {
            return Errno.EOPNOTSUPP;
        }
        if (space == XattrNamespace.User && !caller.May(inode, Permission.Read))
        {
            return Errno.EACCES;
        }
        ReadOnlySpan<byte> all = XattrEntries.Of(volume, inode);
        int at = space == XattrNamespace.Trusted && !caller.IsRoot ? -1 : XattrEntries.Find(all, name);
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
        Errno status = handles.ResolveArgument(ref reader, out uint number);
        if (status != Errno.Ok)
        {
            return status;
        }
        ReadOnlySpan<byte> all = XattrEntries.Of(volume, volume.GetInode(number));
        for (int at = 0; at < all.Length; at += XattrEntries.BytesAt(all, at))
        {
            ReadOnlySpan<byte> name = XattrEntries.NameAt(all, at);
            XattrNamespace space = volume.NamespaceOf(name);
            if (space != XattrNamespace.Keyring && (caller.IsRoot || space != XattrNamespace.Trusted))
            {
                body.Bytes(name);
                body.U8(0);
            }
        }
        return Errno.Ok;
    }
}
