using BfsCore.FileProtocol;

namespace BfsReplica.Snfsd;

/// <summary>
/// Access control lists of files, and default ones of directories, which are given to what is made there (acl(5)). They
/// are among the extended attributes. A list that says no more than the mode is not kept.
/// </summary>
public sealed partial class FileService
{
    /// <summary>A new directory has room for two.</summary>
    private const int MaxAccessListBytes = 2000;

    /// <summary>Of a mode, what it lets people do.</summary>
    private const uint Rights = 0x1ff;

    private static ReadOnlySpan<byte> AccessName => "system.posix_acl_access"u8;
    private static ReadOnlySpan<byte> DefaultName => "system.posix_acl_default"u8;

    private static bool IsAccessList(scoped ReadOnlySpan<byte> name) =>
        name.SequenceEqual(AccessName) || name.SequenceEqual(DefaultName);

    /// <param name="value">Nothing to remove it.</param>
    private Errno SetAccessList(uint number, scoped ReadOnlySpan<byte> name, scoped ReadOnlySpan<byte> value,
        scoped in Caller caller)
    {
        bool isDefault = name.SequenceEqual(DefaultName);
        if (value.Length > 0 && !AccessList.IsValid(value))
        {
            return Errno.EINVAL;
        }
        bool isKept = IsStored(value, isDefault);
        Errno status = isDefault && isKept && !_volume.GetInode(number).IsDirectory ? Errno.EACCES
            : value.Length > MaxAccessListBytes ? Errno.ENOSPC
            : SecureExtended(number, name, value, isKept, caller);
        if (status == Errno.Ok)
        {
            StoreAccessList(number, name, value, caller);
        }
        return status;
    }

    private static bool IsStored(scoped ReadOnlySpan<byte> list, bool isDefault) =>
        list.Length > 0 && !new AccessList(list).IsEmpty && (isDefault || !new AccessList(list).IsMinimal);

    /// <summary>Cannot fail: the list is valid, and the caller has made sure of a block.</summary>
    private void StoreAccessList(uint number, scoped ReadOnlySpan<byte> name, scoped ReadOnlySpan<byte> value,
        scoped in Caller caller)
    {
        var list = new AccessList(value);
        bool isDefault = name.SequenceEqual(DefaultName), isKept = IsStored(value, isDefault);
        StoreExtended(number, name, value, isKept);
        ref Inode inode = ref _volume.ChangeInode(number);
        InodeFlags flag = isDefault ? InodeFlags.DefaultList : InodeFlags.AccessList;
        inode.Flags = isKept ? inode.Flags | flag : inode.Flags & ~flag;
        if (!isDefault && value.Length > 0 && !list.IsEmpty)
        {
            uint others = caller.IsRoot || caller.InGroup(inode.Gid) ? Rights : Rights | ModeBits.SetGid;
            inode.Mode = (inode.Mode & ~others) | list.Mode;
        }
    }

    /// <summary>Blocks for the lists that a new file of a type inherits in a directory: 0 or 1.</summary>
    private int InheritedBlocks(in Inode directory, uint mode) => directory.HasDefaultList
        && (mode & ModeBits.TypeMask) is not ModeBits.Symlink and var type
        && IsStored(ValueOf(_volume, directory, DefaultName), isDefault: type == ModeBits.Directory) ? 1 : 0;

    /// <summary>
    /// A new file takes its directory's default list, of which its mode leaves what the umask would not have.
    /// </summary>
    /// <param name="mode">As it was asked for, with <see cref="ModeBits.Withheld"/>.</param>
    private void InheritAccessList(uint number, in Inode directory, uint mode, scoped in Caller caller)
    {
        ref Inode inode = ref _volume.ChangeInode(number);
        if (!directory.HasDefaultList || inode.IsSymlink || !MayHaveExtended(inode))
        {
            return;
        }
        ReadOnlySpan<byte> inherited = ValueOf(_volume, directory, DefaultName);
        Span<byte> value = stackalloc byte[MaxAccessListBytes];
        inherited.CopyTo(value);
        value = value[..inherited.Length];
        if (_volume.Version < 8 && InheritedBlocks(directory, inode.Mode) > 0)
        {
            // Earlier builds asked for the block again, which frees waiting ones, and stopped if they were refused.
            _ = HasBlocks(1, caller, forName: true);
        }
        if (inode.IsDirectory)
        {
            StoreAccessList(number, DefaultName, value, caller);
        }
        uint granted = new AccessList(value).Mode & (mode | (mode >> ModeBits.WithheldShift));
        AccessList.SetMode(value, granted);
        uint setIds = inode.Mode & ~Rights;
        StoreAccessList(number, AccessName, value, caller);
        inode.Mode = setIds | granted;
    }

    /// <summary>chmod changes the list too: what the mode says of the group is the most that it grants.</summary>
    private void FollowMode(in Inode inode)
    {
        ReadOnlySpan<byte> all = ExtendedEntries.Of(_volume, inode);
        if (inode.HasAccessList && ExtendedEntries.Find(all, AccessName) is >= 0 and var at)
        {
            AccessList.SetMode(_volume.ChangeBlock(inode.ExtendedBlock, ExtendedEntries.ValueStart(all, at),
                ExtendedEntries.ValueAt(all, at).Length), inode.Mode);
        }
    }

    /// <summary>The access control list of a file that has one.</summary>
    internal static AccessList AccessListOf(Volume volume, in Inode inode) => new(ValueOf(volume, inode, AccessName));

    private static ReadOnlySpan<byte> ValueOf(Volume volume, in Inode inode, scoped ReadOnlySpan<byte> name)
    {
        ReadOnlySpan<byte> all = ExtendedEntries.Of(volume, inode);
        // An attacker may have left a state in which the flag is wrong: then nothing is granted.
        return ExtendedEntries.Find(all, name) is >= 0 and var at ? ExtendedEntries.ValueAt(all, at) : default;
    }
}
