using System.Runtime.InteropServices;
using BfsClient.Mount.Rpc;
using BfsCore.FileProtocol;

namespace BfsClient.Mount.Fuse;

/// <summary>
/// The owner, mode and ACL by which the kernel checks calls on each inode. It discards attribute replies that cross a
/// write or a lock, so it may have any that it was ever given. Only a SETATTR reply is always applied. Entries last
/// until the kernel forgets the inode, and so are bounded by its inode cache.
/// </summary>
internal sealed class KernelRights
{
    private readonly Dictionary<ulong, Entry> _entries = new(HandleComparer.Instance);

    /// <summary>The kernel is sent these attributes.</summary>
    /// <param name="lookups">The increase of its lookup count.</param>
    public void NoteSent(in FileAttributes attributes, ulong lookups = 0)
    {
        FileRights rights = FileRights.Of(attributes);
        ref Entry entry =
            ref CollectionsMarshal.GetValueRefOrAddDefault(_entries, attributes.Handle.Packed, out bool exists);
        if (exists)
        {
            entry.Ambiguous |= Differences(entry.Last, rights);
        }
        (entry.Last, entry.Lookups) = (rights, entry.Lookups + lookups);
    }

    /// <summary>After <see cref="NoteSent"/>: that was the reply to a SETATTR of these fields.</summary>
    public void Set(ulong node, SetAttrMask mask)
    {
        if (_entries.TryGetValue(node, out Entry entry))
        {
            _entries[node] = entry with { Ambiguous = entry.Ambiguous & ~mask };
        }
        if ((mask & SetAttrMask.Mode) != 0)
        {
            InvalidateAcl(node);
        }
    }

    /// <param name="list">A node's ACL; empty if it has none.</param>
    public void NoteAclSent(ulong node, ReadOnlySpan<byte> list)
    {
        if (_entries.TryGetValue(node, out Entry entry))
        {
            if (entry.List is not null && !list.SequenceEqual(entry.List))
            {
                entry.IsListAmbiguous = true;
            }
            entry.List ??= list.ToArray();
            _entries[node] = entry;
        }
    }

    /// <summary>The kernel drops its cached ACL, as it does when it sets the mode or the ACL.</summary>
    public void InvalidateAcl(ulong node)
    {
        if (_entries.TryGetValue(node, out Entry entry))
        {
            _entries[node] = entry with { List = null, IsListAmbiguous = false };
        }
    }

    /// <param name="lookups">The decrease of the lookup count; at zero the kernel has evicted the node.</param>
    public void Forget(ulong node, ulong lookups)
    {
        if (_entries.Remove(node, out Entry entry) && entry.Lookups > lookups)
        {
            _entries[node] = entry with { Lookups = entry.Lookups - lookups };
        }
    }

    /// <summary>Those that the kernel was sent last; null if none.</summary>
    public FileRights? LastOf(ulong node) => _entries.TryGetValue(node, out Entry entry) ? entry.Last : null;

    /// <summary>Whether the kernel certainly has this owner and group.</summary>
    public bool HasOwner(in FileAttributes file) => Has(file, SetAttrMask.Uid | SetAttrMask.Gid);

    /// <summary>Whether it certainly has this owner, group and mode.</summary>
    public bool HasMode(in FileAttributes file) => Has(file, SetAttrMask.Uid | SetAttrMask.Gid | SetAttrMask.Mode);

    /// <summary>Whether it has this ACL or none cached, in which case no check of its has needed one.</summary>
    public bool HasAcl(ulong node, ReadOnlySpan<byte> list) => _entries.TryGetValue(node, out Entry entry)
        && !entry.IsListAmbiguous && (entry.List is null || list.SequenceEqual(entry.List));

    private bool Has(in FileAttributes file, SetAttrMask fields) =>
        _entries.TryGetValue(file.Handle.Packed, out Entry entry)
        && ((entry.Ambiguous | Differences(entry.Last, FileRights.Of(file))) & fields) == 0;

    private static SetAttrMask Differences(FileRights a, FileRights b)
    {
        SetAttrMask fields = 0;
        if (a.Mode != b.Mode)
        {
            fields |= SetAttrMask.Mode;
        }
        if (a.Uid != b.Uid)
        {
            fields |= SetAttrMask.Uid;
        }
        if (a.Gid != b.Gid)
        {
            fields |= SetAttrMask.Gid;
        }
        return fields;
    }

    /// <param name="List">The first ACL that it was given since it dropped its last; null if none.</param>
    /// <param name="Ambiguous">The fields of which it was sent different values.</param>
    private record struct Entry(FileRights Last, ulong Lookups, byte[]? List, SetAttrMask Ambiguous,
        bool IsListAmbiguous);
}
