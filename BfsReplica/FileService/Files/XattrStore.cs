using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Quotas;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Files;

/// <summary>Stores a file's extended attributes, all in one block (<see cref="XattrEntries"/>).</summary>
internal sealed class XattrStore(Volume volume, SpaceCheck space, QuotaCheck quota)
{
    public static ReadOnlySpan<byte> CapabilitiesName => "security.capability"u8;

    public bool IsSupportedBy(in Inode inode) => !inode.IsDevice || volume.Has(Feature.DeviceXattrs);

    /// <summary>Checks space and quota for <see cref="Store"/>.</summary>
    public Errno CheckRoom(uint number, scoped ReadOnlySpan<byte> name, scoped ReadOnlySpan<byte> value,
        bool isPresent, scoped in Caller caller)
    {
        ref readonly Inode inode = ref volume.GetInode(number);
        ReadOnlySpan<byte> all = XattrEntries.Of(volume, inode);
        int replaced = XattrEntries.Find(all, name) is >= 0 and var at ? XattrEntries.BytesAt(all, at) : 0;
        if (!isPresent)
        {
            return Errno.Ok;
        }
        if (all.Length - replaced + XattrEntries.BytesOf(name, value) > FileLimits.MaxExtendedBytes)
        {
            return Errno.ENOSPC;
        }
        if (inode.HasXattrs)
        {
            return Errno.Ok;
        }
        if (!space.HasBlocks(1, caller))
        {
            return Errno.ENOSPC;
        }
        return volume.Has(Feature.XattrQuota) && !quota.Allows(inode.Uid, inode.Tree, 0, 1, caller)
            ? Errno.EDQUOT : Errno.Ok;
    }

    /// <param name="isPresent">False removes the attribute.</param>
    public void Store(uint number, scoped ReadOnlySpan<byte> name, scoped ReadOnlySpan<byte> value, bool isPresent)
    {
        ReadOnlySpan<byte> all = XattrEntries.Of(volume, volume.GetInode(number));
        int at = XattrEntries.Find(all, name);
        int replaced = at < 0 ? 0 : XattrEntries.BytesAt(all, at);
        int added = isPresent ? XattrEntries.BytesOf(name, value) : 0;
        int length = all.Length - replaced + added;
        Span<byte> entries = stackalloc byte[Volume.BlockBytes];
        int before = at < 0 ? all.Length : at;
        all[..before].CopyTo(entries);
        all[(before + replaced)..].CopyTo(entries[before..]);
        if (isPresent)
        {
            XattrEntries.Write(entries[(all.Length - replaced)..], name, value);
        }
        ReplaceAll(number, entries[..length]);
        if (name.SequenceEqual(CapabilitiesName))
        {
            ref InodeFlags flags = ref volume.ChangeInode(number).Flags;
            flags = isPresent ? flags | InodeFlags.Capabilities : flags & ~InodeFlags.Capabilities;
        }
    }

    /// <summary>
    /// Removes the capabilities of a file whose content or owner changes: the sending kernel may not know of them. Also
    /// clears setuid and setgid if the client could not set them, even if it asks to preserve them.
    /// </summary>
    public void DropPrivileges(uint number, in Inode inode, scoped in Caller caller)
    {
        if (!caller.MayKeepSetIds(inode))
        {
            volume.ChangeInode(number).Mode = caller.ModeAfterWrite(inode);
        }
        if (inode is { HasCapabilities: true, IsDirectory: false })
        {
            Store(number, CapabilitiesName, default, isPresent: false);
        }
    }

    private void ReplaceAll(uint number, scoped ReadOnlySpan<byte> entries)
    {
        ref Inode inode = ref volume.ChangeInode(number);
        if (entries.IsEmpty)
        {
            RemoveAll(ref inode);
            return;
        }
        if (!inode.HasXattrs)
        {
            inode.XattrBlock = volume.AllocateBlock();
            inode.Flags |= InodeFlags.Xattrs;
            if (volume.Has(Feature.XattrQuota))
            {
                inode.Flags |= InodeFlags.XattrsCharged;
            }
        }
        Span<byte> content = volume.ChangeBlock(inode.XattrBlock);
        content.Clear();
        entries.CopyTo(content);
    }

    public void RemoveAll(ref Inode inode)
    {
        if (inode.HasXattrs)
        {
            volume.FreeBlock(inode.XattrBlock);
            inode.Flags &= ~(InodeFlags.Xattrs | InodeFlags.XattrsCharged);
            inode.XattrBlock = 0;
        }
    }
}
