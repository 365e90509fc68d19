using System.Runtime.InteropServices;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Fuse;

/// <summary>
/// The owner, mode and ACL by which the kernel checks calls on each inode. The kernel discards attribute replies that
/// race with a write or a lock, so it may hold any values that it was ever sent. Only a SETATTR reply is always
/// applied. Entries last until the kernel forgets the inode, so their memory is a small, fixed fraction of its inode
/// cache.
/// </summary>
internal sealed class KernelRights
{
    /// <summary>A smaller table is never shrunk.</summary>
    private const int MinTrimmed = 1 << 16;

    private readonly Dictionary<ulong, Entry> _entries = new(HandleComparer.Instance);

    // Only for nodes whose ACL the kernel has. A separate table, so that the garbage collector need not scan all
    // entries.
    private readonly Dictionary<ulong, Acl> _acls = new(HandleComparer.Instance);

    /// <summary>Whether the kernel was sent attributes of the node, and has not evicted it since.</summary>
    public bool Contains(ulong node) => _entries.ContainsKey(node);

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

    /// <summary>
    /// Follows <see cref="NoteSent"/> for the reply to a SETATTR: the kernel certainly has these fields now.
    /// </summary>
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
        if (_acls.TryGetValue(node, out Acl first))
        {
            _acls[node] = first with { IsAmbiguous = first.IsAmbiguous || !list.SequenceEqual(first.List) };
        }
        else if (Contains(node))
        {
            _acls.Add(node, new Acl(list.ToArray(), IsAmbiguous: false));
        }
    }

    /// <summary>The kernel drops its cached ACL, as it does when it sets the mode or the ACL.</summary>
    public void InvalidateAcl(ulong node) => _acls.Remove(node);

    /// <param name="lookups">The decrease of the lookup count; at zero the kernel has evicted the node.</param>
    public void Forget(ulong node, ulong lookups)
    {
        if (_entries.Remove(node, out Entry entry) && entry.Lookups > lookups)
        {
            _entries[node] = entry with { Lookups = entry.Lookups - lookups };
            return;
        }
        _acls.Remove(node);
        if (_entries.Capacity > MinTrimmed && _entries.Count < _entries.Capacity / 8)
        {
            _entries.TrimExcess();
            _acls.TrimExcess();
        }
    }

    /// <summary>Those that the kernel was sent last; null if none.</summary>
    public FileRights? LastOf(ulong node) => _entries.TryGetValue(node, out Entry entry) ? entry.Last : null;

    /// <summary>Whether the kernel certainly has this owner and group.</summary>
    public bool HasOwner(in FileAttributes file) => Has(file, SetAttrMask.Uid | SetAttrMask.Gid);

    /// <summary>Whether it certainly has this owner, group and mode.</summary>
    public bool HasMode(in FileAttributes file) => Has(file, SetAttrMask.Uid | SetAttrMask.Gid | SetAttrMask.Mode);

    /// <summary>
    /// Whether the kernel has this ACL, or has none cached, in which case none of its checks has needed one.
    /// </summary>
    public bool HasAcl(ulong node, ReadOnlySpan<byte> list) =>
        _acls.TryGetValue(node, out Acl first) ? !first.IsAmbiguous && list.SequenceEqual(first.List) : Contains(node);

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

    /// <param name="Ambiguous">The fields for which the kernel was sent different values.</param>
    private record struct Entry(FileRights Last, ulong Lookups, SetAttrMask Ambiguous);

    /// <param name="List">The first ACL that the kernel was sent since it last dropped the node's ACL.</param>
    /// <param name="IsAmbiguous">The kernel was also sent a different one.</param>
    private readonly record struct Acl(byte[] List, bool IsAmbiguous);
}
