using BfsClient.Mount.Async;
using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>The inodes that are open, pinned, locked or dirty here. It releases an orphan with its last use.</summary>
/// <param name="self">The credentials of operations without a caller.</param>
internal sealed class OpenInodeTable(InodeTable cached, Mutator mutator, FrontEndEvents frontEnd, Credentials self,
    BackgroundWork work)
{
    private readonly Dictionary<ulong, OpenInode> _inodes = new(HandleComparer.Instance);

    public int Count => _inodes.Count;

    /// <summary>A live view of the packed handles.</summary>
    public ICollection<ulong> Handles => _inodes.Keys;

    public Dictionary<ulong, OpenInode>.ValueCollection All => _inodes.Values;

    public bool Contains(FileHandle file) => _inodes.ContainsKey(file.Packed);

    public OpenInode? Find(FileHandle file) => _inodes.TryGetValue(file.Packed, out OpenInode? inode) ? inode : null;

    /// <summary>The inode, if it has writes without a result.</summary>
    public OpenInode? FindDirty(FileHandle file) => Find(file) is { Writes.IsEmpty: false } inode ? inode : null;

    public OpenInode GetOrAdd(FileHandle file)
    {
        if (!_inodes.TryGetValue(file.Packed, out OpenInode? inode))
        {
            inode = new OpenInode(cached.GetOrAdd(file));
            inode.Cached.Pin();
            _inodes.Add(file.Packed, inode);
        }
        return inode;
    }

    public void RemoveIfUnused(OpenInode inode) => RemoveIfUnused(inode, self);

    /// <param name="cred">For the release of an orphan.</param>
    public void RemoveIfUnused(OpenInode inode, in Credentials cred)
    {
        if (!inode.InUse && _inodes.Remove(inode.Handle.Packed))
        {
            inode.Cached.Unpin();
            inode.Encrypted?.Dispose();
            if (inode.Orphaned)
            {
                ReleaseOrphan(inode.Handle, cred);
            }
        }
    }

    /// <summary>A removal has made the file an orphan. It is released at once unless it is in use.</summary>
    public void NoteOrphan(FileHandle file, in Credentials cred)
    {
        if (Find(file) is { } inode)
        {
            inode.NoteOrphaned();
        }
        else
        {
            ReleaseOrphan(file, cred);
        }
    }

    /// <summary>Tells the kernel if a mutation has cleared the file's setuid or setgid bit.</summary>
    public void ReportSetIdChange(OpenInode inode, uint before)
    {
        if (inode.SetId != before && inode.OpenCount > 0)
        {
            frontEnd.StaleAttributes.Post(inode.Handle);
        }
    }

    private void ReleaseOrphan(FileHandle file, in Credentials cred) => work.Start(
        IgnoreStatusAsync(mutator.MutateAsync(new OpaqueMutation(FileOp.ReleaseOrphan, cred, file, []), call: null)));

    private static async ValueTask IgnoreStatusAsync(ValueTask<Errno> pending) => await pending;

    public void OnWriteCompleted(WriteCompletion write)
    {
        ReportSetIdChange(write.Inode, write.SetIdBefore);
        RemoveIfUnused(write.Inode);
    }
}
