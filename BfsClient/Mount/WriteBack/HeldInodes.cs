using BfsClient.Mount.Cache;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>
/// The inodes of this mount's partial delegation. Invariant: it is a subset of what the replicas have granted. An
/// eviction from the cache may drop some.
/// </summary>
internal sealed class HeldInodes(InodeTable inodes)
{
    private long _number = 1;

    public bool Contains(FileHandle file) => inodes.Find(file) is { } inode && Contains(inode);

    public bool Contains(CachedInode inode) => inode.IsHeldUnder(_number);

    public void Add(FileHandle file) => inodes.GetOrAdd(file).Hold(_number);

    /// <summary>Whether it was recalled from the present delegation.</summary>
    public bool WasRecalled(FileHandle file) => inodes.Find(file)?.WasRecalledFrom(_number) == true;

    public void NoteRecalled(FileHandle file) => inodes.Find(file)?.Recall(_number);

    public void Clear() => _number++;
}
