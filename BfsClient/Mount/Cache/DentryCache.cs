using BfsDrive.Protocol;

namespace BfsClient.Mount.Cache;

/// <summary>
/// One directory's dentries, in the order in which the replicas list them. They are stored in chunks, so that an
/// insertion costs as little in a large directory as in a small one.
/// </summary>
internal sealed class DentryCache(FileHandle directory)
{
    /// <summary>A lookup miss does not trigger the whole listing of a directory with more names than this.</summary>
    public const int MaxListedAtOnce = 4096;

    /// <summary>In a larger directory, one page of the listing is fetched for every this many misses.</summary>
    public const int MissesPerPage = 4;

    /// <summary>Once there are more misses than this, it pays to list the directory.</summary>
    public const int MissesBeforeListing = 1;

    /// <summary>A directory of this size is listed at its first miss, which takes no longer than a lookup.</summary>
    public const int SmallDirectory = 64;

    /// <summary>No chunk is empty.</summary>
    private readonly List<DentryChunk> _chunks = [];
    private ulong _lastOpened;
    private int _openedInOrder;

    /// <summary>The key is the name's cookie in a listing, minus one. A zero handle is a negative dentry.</summary>
    public readonly record struct Entry(ulong Key, ReadOnlyMemory<byte> Name, FileHandle Handle);

    public int Count { get; private set; }

    /// <summary>The memory that the dentries take.</summary>
    public long Bytes { get; private set; }

    /// <summary>All names with keys below this one are cached.</summary>
    public ulong CompleteBelow { get; set; }

    public bool IsComplete => CompleteBelow >= FileLimits.EndCookie;

    /// <summary>Lookup misses since the first dentry was cached.</summary>
    public int Misses { get; set; }

    /// <summary>False once the replicas have refused a listing.</summary>
    public bool MayBeListed { get; set; } = true;

    /// <summary>The handle of <c>..</c>; zero if unknown.</summary>
    public FileHandle Parent { get; set; }

    /// <summary>How many subdirectories programs have listed.</summary>
    public int Entered { get; set; }

    /// <summary>How many subdirectories were prefetched, and the key at which the search for more continues.</summary>
    public int Prefetched { get; set; }
    public ulong PrefetchCursor { get; set; }

    /// <summary>The key at which the search for inodes to request in a partial delegation continues.</summary>
    public ulong DelegationCursor { get; set; }

    /// <summary>Null unless names were removed under a partial delegation while the directory was large.</summary>
    public RemovalRun? Removals { get; set; }

    /// <summary>The dentries were prefetched, and no program has listed them since.</summary>
    public bool WasPrefetched { get; set; }

    /// <summary>
    /// Whether a name can appear without a break of the lease, so that its absence must not be cached. That is true of
    /// snapshots: the request that creates one bypasses the cache, and the replicas do not notify its sender.
    /// </summary>
    public static bool MayAppear(FileHandle directory, ReadOnlySpan<byte> name) => directory == SnapshotWire.Directory
        || (directory == FileHandle.Root && name.SequenceEqual(SnapshotWire.DirectoryName));

    /// <summary>The file with this key was opened.</summary>
    /// <returns>How many files in a row were opened in listing order, allowing for small gaps.</returns>
    public int NoteOpened(ulong key)
    {
        const int maxSkipped = 8;
        if (key != _lastOpened)
        {
            bool isNext = From(_lastOpened + 1).Take(maxSkipped + 1).Any(entry => entry.Key == key);
            (_openedInOrder, _lastOpened) = (isNext ? _openedInOrder + 1 : 0, key);
        }
        return _openedInOrder;
    }

    /// <param name="handle">Zero if the name does not exist.</param>
    /// <returns>Whether the cache knows.</returns>
    public bool TryFind(ReadOnlySpan<byte> name, out FileHandle handle)
    {
        ulong key = NameHash.KeyOf(name);
        bool found = Find(key, name, out int chunk, out int at);
        handle = found ? _chunks[chunk].HandleAt(at) : default;
        return found || (key < CompleteBelow && !MayAppear(directory, name));
    }

    /// <summary>Use <see cref="InodeTable.SetDentry"/> instead, which bounds the memory.</summary>
    /// <param name="handle">Zero if the name does not exist.</param>
    public void Set(ReadOnlySpan<byte> name, FileHandle handle)
    {
        ulong key = NameHash.KeyOf(name);
        bool found = Find(key, name, out int chunk, out int at);
        // The completely cached range needs no negative dentries, and no listing shows the snapshots' directory.
        if (handle == SnapshotWire.Directory
            || (handle == default && (key < CompleteBelow || MayAppear(directory, name))))
        {
            if (found)
            {
                Remove(chunk, at);
            }
        }
        else if (found)
        {
            _chunks[chunk].SetHandle(at, handle);
        }
        else
        {
            Insert(chunk, at, key, name, handle);
        }
    }

    /// <summary>The entries whose keys are at least this one.</summary>
    public IEnumerable<Entry> From(ulong key)
    {
        _ = Find(key, [], out int chunk, out int at);
        for (; chunk < _chunks.Count; chunk++, at = 0)
        {
            for (; at < _chunks[chunk].Count; at++)
            {
                yield return _chunks[chunk][at];
            }
        }
    }

    private void Insert(int chunk, int at, ulong key, ReadOnlySpan<byte> name, FileHandle handle)
    {
        if (chunk == _chunks.Count)
        {
            // After all others.
            if (chunk == 0 || _chunks[^1].Count == DentryChunk.MaxCount)
            {
                AddChunk(chunk, new DentryChunk());
            }
            (chunk, at) = (_chunks.Count - 1, _chunks[^1].Count);
        }
        else if (_chunks[chunk].Count == DentryChunk.MaxCount)
        {
            Split(chunk);
            _ = Find(key, name, out chunk, out at);
        }
        Count++;
        Bytes -= _chunks[chunk].Bytes;
        _chunks[chunk].Insert(at, key, name, handle);
        Bytes += _chunks[chunk].Bytes;
    }

    private void Split(int chunk)
    {
        Bytes -= _chunks[chunk].Bytes;
        AddChunk(chunk + 1, _chunks[chunk].Split());
        Bytes += _chunks[chunk].Bytes;
    }

    private void AddChunk(int index, DentryChunk chunk)
    {
        _chunks.Insert(index, chunk);
        Bytes += chunk.Bytes;
    }

    private void Remove(int chunk, int at)
    {
        Count--;
        _chunks[chunk].RemoveAt(at);
        if (_chunks[chunk].Count == 0)
        {
            Bytes -= _chunks[chunk].Bytes;
            _chunks.RemoveAt(chunk);
        }
    }

    /// <summary>Finds a name's position, or where it would be inserted.</summary>
    private bool Find(ulong key, ReadOnlySpan<byte> name, out int chunk, out int at)
    {
        (chunk, at) = (0, 0);
        for (int end = _chunks.Count; chunk < end;)
        {
            int middle = (chunk + end) / 2;
            bool isBefore = _chunks[middle].Compare(_chunks[middle].Count - 1, key, name) < 0;
            (chunk, end) = isBefore ? (middle + 1, end) : (chunk, middle);
        }
        if (chunk == _chunks.Count)
        {
            return false;
        }
        DentryChunk entries = _chunks[chunk];
        for (int end = entries.Count; at < end;)
        {
            int middle = (at + end) / 2;
            (at, end) = entries.Compare(middle, key, name) < 0 ? (middle + 1, end) : (at, middle);
        }
        return entries.Compare(at, key, name) == 0;
    }
}
