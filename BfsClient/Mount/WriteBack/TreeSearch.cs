using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>
/// Finds the cached inodes of a tree that are not held, depth first, as programs walk it. Each search takes a bounded
/// number of steps, and continues at the last miss or where the last search stopped. So it also follows a program that
/// takes a large directory in another order.
/// </summary>
internal sealed class TreeSearch(InodeTable inodes, HeldInodes held)
{
    public const int MaxLevels = 32;

    // A search restores the inodes that it visits, which must not evict those that are held.
    private readonly int _maxVisits = Math.Clamp(inodes.MaxInodes / 8, 64, 8 * DelegationWire.MaxListed);

    // Of the current search.
    private readonly HashSet<FileHandle> _found = [];
    private int _visitsLeft;
    private bool _hasSkipped;

    /// <summary>
    /// Makes the next search begin at this name, or at the start of its directory if that fits one request.
    /// </summary>
    public void MoveTo(FileHandle directory, ulong key)
    {
        CachedInode? at = inodes.Find(directory);
        if (at?.LastDentries is { } dentries)
        {
            dentries.DelegationCursor = dentries.Count > DelegationWire.MaxListed ? key : 0;
        }
        for (int level = 0; level < MaxLevels && at is not null; level++)
        {
            CachedInode? parent = inodes.Find(at.FoundIn);
            parent?.LastDentries?.DelegationCursor = at.Key;
            at = parent;
        }
    }

    /// <summary>Adds inodes until a request is full.</summary>
    /// <param name="isDeep">Subdirectories are included.</param>
    /// <returns>Whether it has seen the whole tree.</returns>
    public bool AddTo(List<FileHandle> wanted, FileHandle tree, bool isDeep)
    {
        _found.Clear();
        (_visitsLeft, _hasSkipped) = (_maxVisits, false);
        int levels = isDeep ? MaxLevels : 0;
        // A pass that ends resets the cursors, so a second one finds what came before them.
        return Visit(inodes.Find(tree), levels, wanted) && (!_hasSkipped || Visit(inodes.Find(tree), levels, wanted));
    }

    /// <returns>False if it stopped before the directory's end.</returns>
    private bool Visit(CachedInode? directory, int levels, List<FileHandle> wanted)
    {
        if (directory?.LastDentries is not { } dentries)
        {
            return true;
        }
        _hasSkipped |= dentries.DelegationCursor != 0;
        foreach (DentryCache.Entry entry in dentries.From(dentries.DelegationCursor))
        {
            dentries.DelegationCursor = entry.Key;
            if (wanted.Count == DelegationWire.MaxListed || --_visitsLeft < 0)
            {
                return false;
            }
            if (inodes.FindOrRestore(entry.Handle) is not { } child || !child.TryGetLeased(out FileAttributes cached)
                || (FileTypes.IsDirectory(cached) && levels == 0))
            {
                continue;
            }
            if (!held.Contains(child) && _found.Add(entry.Handle))
            {
                wanted.Add(entry.Handle);
            }
            if (!Visit(child, levels - 1, wanted))
            {
                return false;
            }
        }
        dentries.DelegationCursor = 0;
        return true;
    }
}
