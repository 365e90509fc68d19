using BfsClient.Mount.Rpc;
using BfsCore.FileProtocol;

namespace BfsClient.Mount.Cache;

/// <summary>The cached inodes, their eviction, and the counter that orders this mount's mutations.</summary>
/// <param name="maxInodes">Eviction starts at this many inodes, of some 400 bytes each with a dentry.</param>
internal sealed class InodeTable(Validity validity, DataCache data, int maxInodes)
{
    private readonly Dictionary<ulong, CachedInode> _inodes = new(HandleComparer.Instance);
    private int _maxInodes = maxInodes;

    // An inode that is not in the table may have been mutated up to this point.
    private long _evictedAt;

    /// <summary>Grows whenever a mutation of this mount begins or ends.</summary>
    public long LastMutation { get; private set; }

    /// <summary>How many dentries have been stored from listings.</summary>
    public long Listed { get; private set; }

    /// <summary>A dentry takes less memory than an inode.</summary>
    public int MaxDentries => 4 * _maxInodes;

    private bool IsNearlyFull => _inodes.Count >= _maxInodes - (_maxInodes / 8);

    public long NextMutation() => ++LastMutation;

    public void NoteListed() => Listed++;

    public CachedInode? Find(FileHandle handle) => _inodes.TryGetValue(handle.Packed, out CachedInode? inode)
        ? inode : null;

    public CachedInode GetOrAdd(FileHandle handle)
    {
        if (!_inodes.TryGetValue(handle.Packed, out CachedInode? inode))
        {
            if (_inodes.Count >= _maxInodes)
            {
                Evict();
            }
            inode = new CachedInode(handle, _evictedAt, validity);
            _inodes.Add(handle.Packed, inode);
        }
        return inode;
    }

    /// <summary>Replies to requests from before this mutation may be stale for the file.</summary>
    public long LastMutationOf(FileHandle handle) =>
        Math.Max(validity.InvalidatedAt, Find(handle)?.LastMutation ?? _evictedAt);

    /// <summary>What a name leads to by a directory's leased dentries; zero if it is known to be missing.</summary>
    public bool TryFindName(FileHandle directory, ReadOnlySpan<byte> name, out FileHandle file)
    {
        file = default;
        return Find(directory)?.Dentries is { } dentries && dentries.TryFind(name, out file);
    }

    /// <inheritdoc cref="CachedInode.TryGetLeased"/>
    public bool TryGetLeased(FileHandle handle, out FileAttributes attributes)
    {
        attributes = default;
        return Find(handle) is { } inode && inode.TryGetLeased(out attributes);
    }

    /// <summary>
    /// Invalidates all attributes and dentries. Data stays, and is valid again once the replicas confirm its change
    /// time.
    /// </summary>
    public void InvalidateAll() => validity.InvalidatedAt = NextMutation();

    public PathSnapshot SnapshotPaths() => new(_inodes.Values);

    /// <summary>
    /// Empty inodes go first; they are the majority where many files are created and removed. Large directories go
    /// last, as refilling them takes many requests.
    /// </summary>
    private void Evict()
    {
        _evictedAt = NextMutation();
        Evict(inode => inode.IsEmpty);
        if (IsNearlyFull)
        {
            int small = Math.Max(DentryCache.SmallDirectory, _maxInodes / 32);
            long retained = 0;
            Evict(inode => inode.LastDentries is not { } dentries || dentries.Count <= small
                || (retained += dentries.Count) > MaxDentries);
        }
        if (IsNearlyFull)
        {
            InvalidateAll();
            Evict(_ => true);
            // With this many inodes in use, a scan for each new one would find nothing to evict.
            _maxInodes = Math.Max(_maxInodes, 2 * _inodes.Count);
        }
    }

    private void Evict(Predicate<CachedInode> which)
    {
        foreach ((ulong key, CachedInode inode) in _inodes)
        {
            if (inode.IsEvictable && which(inode))
            {
                data.Invalidate(inode);
                _inodes.Remove(key);
            }
        }
    }
}
