using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Files;

/// <summary>
/// Stores access and default ACLs (acl(5)) as extended attributes, and keeps them consistent with the mode. An access
/// ACL that is equivalent to the mode is not stored.
/// </summary>
internal sealed class AclStore(Volume volume, XattrStore xattrs, SpaceCheck space)
{
    /// <summary>A new directory must have room for two.</summary>
    private const int MaxAclBytes = 2000;

    /// <summary>The rwx bits of a mode.</summary>
    private const uint PermissionBits = 0x1ff;

    /// <param name="value">Empty removes the ACL.</param>
    public Errno Set(uint number, scoped ReadOnlySpan<byte> name, scoped ReadOnlySpan<byte> value,
        scoped in Caller caller)
    {
        bool isDefault = name.SequenceEqual(Acl.DefaultName);
        if (value.Length > 0 && !Acl.IsValid(value))
        {
            return Errno.EINVAL;
        }
        bool isStored = IsStored(value, isDefault);
        if (isDefault && isStored && !volume.GetInode(number).IsDirectory)
        {
            return Errno.EACCES;
        }
        Errno status =
            value.Length > MaxAclBytes ? Errno.ENOSPC : xattrs.CheckRoom(number, name, value, isStored, caller);
        if (status == Errno.Ok)
        {
            Store(number, name, value, caller);
        }
        return status;
    }

    private static bool IsStored(scoped ReadOnlySpan<byte> acl, bool isDefault) =>
        acl.Length > 0 && !new Acl(acl).IsEmpty && (isDefault || !new Acl(acl).IsMinimal);

    /// <summary>Cannot fail: the ACL is valid, and space has been checked.</summary>
    private void Store(uint number, scoped ReadOnlySpan<byte> name, scoped ReadOnlySpan<byte> value,
        scoped in Caller caller)
    {
        var acl = new Acl(value);
        bool isDefault = name.SequenceEqual(Acl.DefaultName), isStored = IsStored(value, isDefault);
        xattrs.Store(number, name, value, isStored);
        ref Inode inode = ref volume.ChangeInode(number);
        InodeFlags flag = isDefault ? InodeFlags.DefaultAcl : InodeFlags.Acl;
        inode.Flags = isStored ? inode.Flags | flag : inode.Flags & ~flag;
        if (!isDefault && value.Length > 0 && !acl.IsEmpty)
        {
            uint cleared = PermissionBits | (caller.IsRoot || caller.InGroup(inode.Gid) ? 0 : ModeBits.SetGid);
            inode.Mode = (inode.Mode & ~cleared) | acl.Mode;
        }
    }

    /// <summary>Blocks for the ACLs that a new file of this mode inherits from a directory: 0 or 1.</summary>
    public int InheritedBlocks(in Inode directory, uint mode) => directory.HasDefaultAcl
        && (mode & ModeBits.TypeMask) is not ModeBits.Symlink and var type
        && IsStored(XattrEntries.ValueOf(volume, directory, Acl.DefaultName), isDefault: type == ModeBits.Directory)
            ? 1 : 0;

    /// <summary>Gives a new file its directory's default ACL, masked by the mode. The umask does not apply.</summary>
    /// <param name="mode">As requested, including <see cref="ModeBits.Withheld"/>.</param>
    public void Inherit(uint number, in Inode directory, uint mode, scoped in Caller caller)
    {
        ref Inode inode = ref volume.ChangeInode(number);
        if (!directory.HasDefaultAcl || inode.IsSymlink || !xattrs.IsSupportedBy(inode))
        {
            return;
        }
        ReadOnlySpan<byte> inherited = XattrEntries.ValueOf(volume, directory, Acl.DefaultName);
        Span<byte> value = stackalloc byte[MaxAclBytes];
        inherited.CopyTo(value);
        value = value[..inherited.Length];
        if (!volume.Has(Feature.SingleSpaceCheck) && InheritedBlocks(directory, inode.Mode) > 0)
        {
            // Earlier builds checked again here, which frees deferred blocks, and stopped if the check failed.
            _ = space.HasBlocks(1, caller, forName: true);
        }
        if (inode.IsDirectory)
        {
            Store(number, Acl.DefaultName, value, caller);
        }
        uint requested = mode | (mode >> ModeBits.WithheldShift);
        if (caller.RestrictsGroupOfNew(directory))
        {
            Acl.RestrictOwningGroup(value, new Acl(value).Mode & requested & 7);
        }
        uint granted = new Acl(value).Mode & requested;
        Acl.SetMode(value, granted);
        uint setIds = inode.Mode & ~PermissionBits;
        Store(number, Acl.AccessName, value, caller);
        inode.Mode = setIds | granted;
    }

    /// <summary>Applies a chmod to the ACL: the group bits become its mask.</summary>
    public void ApplyMode(in Inode inode)
    {
        ReadOnlySpan<byte> all = XattrEntries.Of(volume, inode);
        if (inode.HasAcl && XattrEntries.Find(all, Acl.AccessName) is >= 0 and var at)
        {
            Acl.SetMode(volume.ChangeBlock(inode.XattrBlock, XattrEntries.ValueStart(all, at),
                XattrEntries.ValueAt(all, at).Length), inode.Mode);
        }
    }
}
