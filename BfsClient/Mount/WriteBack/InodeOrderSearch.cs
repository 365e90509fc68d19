using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsCore.FileProtocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>
/// Finds the files that a program will remove next from a large directory, if it goes by inode number: rm and find sort
/// each batch of listed names so. A request in listing order would serve few of the next removals, and would change a
/// page of the replicas' inode table for each file.
/// </summary>
internal sealed class InodeOrderSearch(InodeTable inodes, HeldInodes held)
{
    /// <summary>Fewer removals may ascend by chance.</summary>
    private const int MinAscending = 6;

    /// <summary>
    /// With fewer files left in the range of the removed names, those ascend too, as in a copy from a drive.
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

    /// <summary>Of the next files that one request can list, adds those that are not held.</summary>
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

    /// <summary>A batch is a range of the listing, which the keys of its first removals soon span.</summary>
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
