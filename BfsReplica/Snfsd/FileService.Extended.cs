using BfsCore.FileProtocol;

namespace BfsReplica.Snfsd;

/// <summary>Extended attributes: names with values that programs attach to files.</summary>
public sealed partial class FileService
{
    private enum Namespace
    {
        /// <summary>For everybody who may read or write the file.</summary>
        User,

        /// <summary>For root alone.</summary>
        Trusted,

        /// <summary>To be read by everybody and written by root.</summary>
        Security,

        /// <summary>The same, and removed by whoever may change the file: kernels do so for them.</summary>
        Capabilities,

        /// <summary>Access control lists, to be read by everybody and written by the file's owner.</summary>
        AccessList,
        Unknown,
    }

    private static ReadOnlySpan<byte> CapabilitiesName => "security.capability"u8;

    private Namespace NamespaceOf(scoped ReadOnlySpan<byte> name) =>
        name.StartsWith("user."u8) ? Namespace.User
        : name.StartsWith("trusted."u8) ? Namespace.Trusted
        : name.SequenceEqual(CapabilitiesName) ? (_volume.Version < 5 ? Namespace.Unknown : Namespace.Capabilities)
        : name.StartsWith("security."u8) ? Namespace.Security
        : IsAccessList(name) && _volume.Version > 0 ? Namespace.AccessList
        : Namespace.Unknown;

    private Errno GetExtended(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        ReadOnlySpan<byte> name = reader.Name();
        Errno status = reader.Ok ? Resolve(handle, out uint number) : Errno.EINVAL;
        if (status != Errno.Ok)
        {
            return status;
        }
        ref readonly Inode inode = ref _volume.GetInode(handle.Inode);
        Namespace space = NamespaceOf(name);
        if (space == Namespace.Unknown)
        {
            return Errno.EOPNOTSUPP;
        }
        if (space == Namespace.User && !caller.May(inode, 4))
        {
            return Errno.EACCES;
        }
        ReadOnlySpan<byte> all = ExtendedEntries.Of(_volume, inode);
        int at = space == Namespace.Trusted && !caller.IsRoot ? -1 : ExtendedEntries.Find(all, name);
        if (at < 0)
        {
            return Errno.ENODATA;
        }
        body.Bytes(ExtendedEntries.ValueAt(all, at));
        return Errno.Ok;
    }

    /// <summary>The names, each with a zero behind it.</summary>
    private Errno ListExtended(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        Errno status = reader.Ok ? Resolve(handle, out _) : Errno.EINVAL;
        if (status != Errno.Ok)
        {
            return status;
        }
        ReadOnlySpan<byte> all = ExtendedEntries.Of(_volume, _volume.GetInode(handle.Inode));
        for (int at = 0; at < all.Length; at += ExtendedEntries.BytesAt(all, at))
        {
            ReadOnlySpan<byte> name = ExtendedEntries.NameAt(all, at);
            if (caller.IsRoot || NamespaceOf(name) != Namespace.Trusted)
            {
                body.Bytes(name);
                body.U8(0);
            }
        }
        return Errno.Ok;
    }

    private Errno SetExtended(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        ReadOnlySpan<byte> name = reader.Name();
        var change = (ExtendedChange)reader.U8();
        ReadOnlySpan<byte> value = reader.ToEnd();
        if (!reader.Ok || change > ExtendedChange.Remove || name.Length > FileLimits.MaxNameBytes)
        {
            return Errno.EINVAL;
        }
        Errno status = ResolveToChange(handle, caller, out uint number);
        status = status == Errno.Ok ? CheckExtended(_volume.GetInode(number), name, change, caller) : status;
        if (status != Errno.Ok)
        {
            return status;
        }
        if (_volume.GetInode(number).IsProtected)
        {
            return Errno.EPERM;
        }
        if (NamespaceOf(name) == Namespace.AccessList)
        {
            status = SetAccessList(number, name, change == ExtendedChange.Remove ? default : value, caller);
        }
        else
        {
            bool exists = ExtendedEntries.Find(ExtendedEntries.Of(_volume, _volume.GetInode(number)), name) >= 0;
            bool isKept = change != ExtendedChange.Remove;
            status = !exists && change is ExtendedChange.Replace or ExtendedChange.Remove ? Errno.ENODATA
                : exists && change == ExtendedChange.Create ? Errno.EEXIST
                : SecureExtended(number, name, value, isKept, caller);
            if (status == Errno.Ok)
            {
                StoreExtended(number, name, value, isKept);
            }
        }
        if (status != Errno.Ok)
        {
            return status;
        }
        _volume.ChangeInode(number).Change(ChangeTime(caller), caller);
        WriteAttributes(number, ref body);
        return Errno.Ok;
    }

    /// <summary>Makes sure that there is room for <see cref="StoreExtended"/>.</summary>
    private Errno SecureExtended(uint number, scoped ReadOnlySpan<byte> name, scoped ReadOnlySpan<byte> value,
        bool isKept, scoped in Caller caller)
    {
        ref readonly Inode inode = ref _volume.GetInode(number);
        ReadOnlySpan<byte> all = ExtendedEntries.Of(_volume, inode);
        int replaced = ExtendedEntries.Find(all, name) is >= 0 and var at ? ExtendedEntries.BytesAt(all, at) : 0;
        return !isKept ? Errno.Ok
            : all.Length - replaced + ExtendedEntries.BytesOf(name, value) > FileLimits.MaxExtendedBytes ? Errno.ENOSPC
            : inode.HasExtended ? Errno.Ok
            : !HasBlocks(1, caller) ? Errno.ENOSPC
            : _volume.Version >= 8 && !IsWithinQuotas(inode.Uid, inode.Tree, 0, 1, caller) ? Errno.EDQUOT
            : Errno.Ok;
    }

    /// <summary>Sets one of a file's attributes, or removes it if it is not to be kept.</summary>
    private void StoreExtended(uint number, scoped ReadOnlySpan<byte> name, scoped ReadOnlySpan<byte> value,
        bool isKept)
    {
        ReadOnlySpan<byte> all = ExtendedEntries.Of(_volume, _volume.GetInode(number));
        int at = ExtendedEntries.Find(all, name);
        int replaced = at < 0 ? 0 : ExtendedEntries.BytesAt(all, at);
        int added = isKept ? ExtendedEntries.BytesOf(name, value) : 0;
        int length = all.Length - replaced + added;
        Span<byte> entries = stackalloc byte[Volume.BlockBytes];
        int kept = at < 0 ? all.Length : at;
        all[..kept].CopyTo(entries);
        all[(kept + replaced)..].CopyTo(entries[kept..]);
        if (isKept)
        {
            ExtendedEntries.Write(entries[(all.Length - replaced)..], name, value);
        }
        KeepExtended(number, entries, length);
        if (name.SequenceEqual(CapabilitiesName))
        {
            ref InodeFlags flags = ref _volume.ChangeInode(number).Flags;
            flags = isKept ? flags | InodeFlags.Capabilities : flags & ~InodeFlags.Capabilities;
        }
    }

    /// <summary>
    /// A file's content or owner changes, whoever does that. The kernel that sent this may not know that it has any.
    /// Setuid and setgid go too if the client could not set them, whatever it asks to keep.
    /// </summary>
    private void LoseCapabilities(uint number, in Inode inode, scoped in Caller caller)
    {
        if (!caller.MayKeepSetIds(inode))
        {
            _volume.ChangeInode(number).Mode = caller.ModeOnceWritten(inode);
        }
        if (inode is { HasCapabilities: true, IsDirectory: false })
        {
            StoreExtended(number, CapabilitiesName, default, isKept: false);
        }
    }

    private Errno CheckExtended(in Inode inode, scoped ReadOnlySpan<byte> name, ExtendedChange change,
        scoped in Caller caller) => NamespaceOf(name) switch
        {
            Namespace.Unknown => Errno.EOPNOTSUPP,
            Namespace.User => !inode.IsRegular && !inode.IsDirectory ? Errno.EPERM
                : (inode.Mode & ModeBits.Sticky) != 0 && inode.IsDirectory && !caller.Owns(inode) ? Errno.EPERM
                : caller.May(inode, 2) ? Errno.Ok : Errno.EACCES,
            Namespace.AccessList => !MayHaveExtended(inode) || inode.IsSymlink ? Errno.EOPNOTSUPP
                : caller.Owns(inode) ? Errno.Ok : Errno.EPERM,
            Namespace.Capabilities when change == ExtendedChange.Remove =>
                caller.MayUseOpen(inode, 2) ? Errno.Ok : Errno.EPERM,
            _ => !MayHaveExtended(inode) ? Errno.EOPNOTSUPP : caller.IsPrivileged ? Errno.Ok : Errno.EPERM,
        };

    /// <summary>Devices may since version 4.</summary>
    private bool MayHaveExtended(in Inode inode) => !inode.IsDevice || _volume.Version > 3;

    /// <summary>Makes these all that a file has.</summary>
    private void KeepExtended(uint number, scoped ReadOnlySpan<byte> entries, int length)
    {
        ref Inode inode = ref _volume.ChangeInode(number);
        if (length == 0)
        {
            FreeExtended(ref inode);
            return;
        }
        if (!inode.HasExtended)
        {
            uint block = _volume.AllocateBlock();
            // What the inode says is only changed here.
            inode = ref _volume.ChangeInode(number);
            inode.Flags |= InodeFlags.Extended | (_volume.Version >= 8 ? InodeFlags.ExtendedCounts : 0);
            inode.ExtendedBlock = block;
        }
        Span<byte> content = _volume.ChangeBlock(inode.ExtendedBlock);
        content.Clear();
        entries[..length].CopyTo(content);
    }

    private void FreeExtended(ref Inode inode)
    {
        if (inode.HasExtended)
        {
            _volume.FreeBlock(inode.ExtendedBlock);
            inode.Flags &= ~(InodeFlags.Extended | InodeFlags.ExtendedCounts);
            inode.ExtendedBlock = 0;
        }
    }
}
