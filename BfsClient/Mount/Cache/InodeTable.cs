using System.Buffers;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Cache;

/// <summary>
/// The cached inodes, the bounds on them and their dentries, and the counter that orders this mount's mutations. An
/// evicted inode leaves its leased attributes in <see cref="ColdAttributes"/>. Invariant: no inode is in both. Every
/// change first moves the inode back into this table, so cold attributes never miss a local change.
/// </summary>
/// <param name="maxInodes">Eviction starts at this many inodes, of some 550 bytes each.</param>
internal sealed class InodeTable(Validity validity, DataCache data, int maxInodes)
{
    private const int ColdPerInode = 8;

    /// <summary>The memory for dentries, per file whose attributes fit: enough for names of about 50 bytes.</summary>
    private const int DentryBytesPerFile = 128;

    /// <summary>What the attributes and the dentry of a cold file may take.</summary>
    private const int BytesPerFile = 144 + DentryBytesPerFile;

    private const int MemoryDivisor = 12;

    private static readonly long s_filesForMemory =
        GC.GetGCMemoryInfo().TotalAvailableMemoryBytes / MemoryDivisor / BytesPerFile;

    private readonly Dictionary<ulong, CachedInode> _inodes = new(HandleComparer.Instance);
    private readonly ColdAttributes _cold = new(MaxFilesFor(maxInodes));

    // A temporary, higher limit on the inodes while most are in use and cannot be evicted; else 0.
    private int _raisedLimit;

    // A logical clock for eviction.
    private long _uses;

    // An upper bound: dentries are dropped in many places, and counted again only when this exceeds the limit.
    private long _dentryBytes;

    // An inode that is not in the table may have been mutated up to this point.
    private long _evictedAt;

    /// <summary>Grows whenever a mutation of this mount begins or ends.</summary>
    public long LastMutation { get; private set; }

    /// <summary>How many dentries have been stored from listings.</summary>
    public long Listed { get; private set; }

    public int MaxInodes => maxInodes;

    /// <summary>How many files' leased attributes fit in the cache.</summary>
    public int MaxFiles { get; } = MaxFilesFor(maxInodes);

    public long MaxDentryBytes => (long)MaxFiles * DentryBytesPerFile;

    /// <summary>The inodes in the table, and those with cold attributes.</summary>
    public int FileCount => _inodes.Count + _cold.Count;

    private long KeptDentryBytes => MaxDentryBytes - (MaxDentryBytes / 8);

    public long NextMutation() => ++LastMutation;

    public void NoteListed() => Listed++;

    public CachedInode? Find(FileHandle handle)
    {
        if (_inodes.TryGetValue(handle.Packed, out CachedInode? inode))
        {
            inode.NoteUsed(++_uses);
        }
        return inode;
    }

    /// <summary>Also finds an inode by its cold attributes, for which it may evict others.</summary>
    public CachedInode? FindOrRestore(FileHandle handle) =>
        Find(handle) ?? (_cold.Contains(handle) ? Add(handle) : null);

    public CachedInode GetOrAdd(FileHandle handle) => Find(handle) ?? Add(handle);

    /// <summary>Sets a dentry. That may evict the dentries of any directory, including this one.</summary>
    /// <param name="dentries">Null if the directory has none cached.</param>
    /// <param name="handle">Zero if the name does not exist.</param>
    public void SetDentry(DentryCache? dentries, ReadOnlySpan<byte> name, FileHandle handle)
    {
        if (dentries is null)
        {
            return;
        }
        long before = dentries.Bytes;
        dentries.Set(name, handle);
        _dentryBytes += Math.Max(0, dentries.Bytes - before);
        if (_dentryBytes > MaxDentryBytes)
        {
            EvictDentries();
        }
    }

    /// <summary>Whether a directory's dentries would stay cached if all its names had this length.</summary>
    public bool HasRoomForDentries(long names, int nameBytes) =>
        names * (DentryChunk.SlotBytes + nameBytes) * 3 / 2 <= KeptDentryBytes;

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
    public void InvalidateAll()
    {
        validity.InvalidatedAt = NextMutation();
        _cold.Clear();
    }

    /// <inheritdoc cref="PathSnapshot(IEnumerable{CachedInode}, FileHandle)" path="/param"/>
    public PathSnapshot SnapshotPaths(FileHandle top) => new(_inodes.Values, top);

    private static int MaxFilesFor(int maxInodes) =>
        (int)Math.Clamp(s_filesForMemory, maxInodes, (long)ColdPerInode * maxInodes);

    /// <summary>Large directories go last, as refilling them takes many requests.</summary>
    private static long EvictionRankOf(CachedInode inode) =>
        inode.LastDentries?.Count > DentryCache.SmallDirectory ? inode.LastUse + (long.MaxValue / 2) : inode.LastUse;

    private CachedInode Add(FileHandle handle)
    {
        // Take the cold attributes first, as the eviction below might overwrite them.
        bool wasCold = _cold.TryRemove(handle, out ColdAttributes.Entry cold);
        if (_inodes.Count >= Math.Max(maxInodes, _raisedLimit))
        {
            EvictInodes();
        }
        CachedInode inode = new(handle, _evictedAt, validity);
        if (wasCold)
        {
            inode.Store(cold.Attributes, CacheStamp.OnlyLeased(cold.Lease, validity.InvalidatedAt));
        }
        inode.NoteUsed(++_uses);
        _inodes.Add(handle.Packed, inode);
        return inode;
    }

    /// <summary>
    /// Empty inodes go first; they are the majority where many files are created and removed. If that frees little, the
    /// least recently used quarter follows.
    /// </summary>
    private void EvictInodes()
    {
        // Pooled: garbage of this size would cause full collections.
        long[] ranks = ArrayPool<long>.Shared.Rent(_inodes.Count);
        int candidates = 0;
        foreach (CachedInode inode in _inodes.Values)
        {
            if (inode is { IsEvictable: true, IsEmpty: true })
            {
                Evict(inode);
            }
            else if (inode.IsEvictable)
            {
                ranks[candidates++] = EvictionRankOf(inode);
            }
        }
        int nearlyFull = maxInodes - (maxInodes / 8);
        if (_inodes.Count >= nearlyFull && candidates > 0)
        {
            ranks.AsSpan(0, candidates).Sort();
            EvictUpTo(ranks[Math.Min(candidates, _inodes.Count - (maxInodes * 3 / 4)) - 1]);
        }
        ArrayPool<long>.Shared.Return(ranks);
        // With this many inodes in use, a scan for each new one would find nothing to evict.
        _raisedLimit = _inodes.Count >= nearlyFull ? 2 * _inodes.Count : 0;
    }

    private void EvictUpTo(long rank)
    {
        foreach (CachedInode inode in _inodes.Values)
        {
            if (inode.IsEvictable && EvictionRankOf(inode) <= rank)
            {
                Evict(inode);
            }
        }
    }

    private void Evict(CachedInode inode)
    {
        if (inode.TryGetLeased(out FileAttributes attributes))
        {
            _cold.Add(new ColdAttributes.Entry(attributes, inode.Stamp.Lease));
        }
        _evictedAt = Math.Max(_evictedAt, inode.LastMutation);
        data.Invalidate(inode);
        inode.NoteEvicted();
        _inodes.Remove(inode.Handle.Packed);
    }

    /// <summary>Drops the dentries of the least recently used directories, until an eighth is free.</summary>
    private void EvictDentries()
    {
        CachedInode[] directories = [.. _inodes.Values.Where(inode => inode.LastDentries is not null)];
        _dentryBytes = directories.Sum(directory => directory.LastDentries!.Bytes);
        foreach (CachedInode directory in directories.OrderBy(directory => directory.LastUse))
        {
            if (_dentryBytes <= KeptDentryBytes)
            {
                return;
            }
            _dentryBytes -= directory.LastDentries!.Bytes;
            directory.DropDentries();
        }
    }
}
