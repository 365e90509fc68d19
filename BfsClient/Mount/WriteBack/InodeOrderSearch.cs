using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>
/// Finds the files that a program will remove next from a large directory, if it removes them in inode order, as rm and
/// find do within each batch of listed names. Requesting them in listing order would cover few of the next removals,
/// and would change a page of the replicas' inode table for each file.
/// </summary>
internal sealed class InodeOrderSearch(InodeTable inodes, HeldInodes held)
{
    /// <summary>A shorter run of removals may be in inode order by chance.</summary>
    private const int MinAscending = 6;

    /// <summary>
    /// If fewer files are left in the range of the removed names, the program also follows the listing order, as in a
    /// tree that was copied from a drive.
    /// </summary>
    private const int MinLeft = 64;

    // The lowest inodes found so far; the highest of them is at the head.
    private readonly PriorityQueue<FileHandle, long> _lowest = new();

    // The name that was missed last.
    private FileHandle _directory;
    private ulong _key;

    /// <param name="key">Of the name that leads to the file.</param>
    public void NoteRemoval(FileHandle directory, ulong key, FileHandle file)
    {
        if (inodes.Find(directory)?.LastDentries is { Count: > DelegationWire.MaxListed } dentries)
        {
            dentries.Removals ??= new RemovalRun();
            dentries.Removals.Add(key, file.Inode);
        }
    }

    /// <summary>The next search begins at this name.</summary>
    public void MoveTo(FileHandle directory, ulong key) => (_directory, _key) = (directory, key);

    /// <summary>Takes as many of the next files as one request can list, and adds those that are not held.</summary>
    /// <returns>False if there are none, or if the program follows another order.</returns>
    public bool TryAddTo(List<FileHandle> wanted)
    {
        if (inodes.Find(_directory)?.LastDentries is not { Removals: { Length: >= MinAscending } run } dentries
            || run.LastKey != _key)
        {
            return false;
        }
        int before = wanted.Count;
        FindLowest(dentries, run, DelegationWire.MaxListed - before);
        if (_lowest.Count < MinLeft)
        {
            _lowest.Clear();
        }
        while (_lowest.TryDequeue(out FileHandle file, out _))
        {
            if (inodes.FindOrRestore(file) is { } inode && !held.Contains(inode)
                && inode.TryGetLeased(out FileAttributes cached) && !FileTypes.IsDirectory(cached))
            {
                wanted.Add(file);
            }
        }
        return wanted.Count > before;
    }

    /// <summary>
    /// Finds the next inodes in the program's current batch. A batch is a range of the listing, and the keys of the
    /// removals so far approximate that range.
    /// </summary>
    private void FindLowest(DentryCache dentries, RemovalRun run, int count)
    {
        foreach (DentryCache.Entry entry in dentries.From(run.LowestKey))
        {
            if (entry.Key > run.HighestKey)
            {
                return;
            }
            uint inode = entry.Handle.Inode;
            bool isFull = _lowest.Count == count;
            if (inode < run.LastInode || (isFull && inode >= _lowest.Peek().Inode))
            {
                continue;
            }
            if (isFull)
            {
                _lowest.Dequeue();
            }
            _lowest.Enqueue(entry.Handle, -(long)inode);
        }
    }
}
