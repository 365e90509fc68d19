using BfsDrive.Protocol;

namespace BfsClient.Mount.Cache;

/// <summary>The mount's cached file data: whole files, bounded in total size, with LRU eviction.</summary>
internal sealed class DataCache(long maxBytes)
{
    /// <summary>Larger files are not cached: an Open returns no more.</summary>
    public const int MaxFileBytes = FileLimits.MaxTransferBytes;

    /// <summary>The limit for files that one program writes and reads back, as assemblers and linkers do.</summary>
    public const int MaxReadWriteFileBytes = 16 << 20;

    private const long MinCapacityBytes = 32 << 20;
    private const long MaxCapacityBytes = 64 << 20;
    private const int MemoryDivisor = 64;

    /// <summary>Least recently used first.</summary>
    private readonly LinkedList<CachedData> _lru = new();

    private long _bytes;

    /// <summary>The capacity for this machine's memory.</summary>
    public static long DefaultCapacityBytes { get; } =
        Math.Clamp(GC.GetGCMemoryInfo().TotalAvailableMemoryBytes / MemoryDivisor, MinCapacityBytes, MaxCapacityBytes);

    /// <summary>Replaces the file's cached data.</summary>
    /// <param name="stamp">Of the request that brought it.</param>
    public CachedData Store(CachedInode inode, long ctimeNanos, in CacheStamp stamp, ReadOnlySpan<byte> data)
    {
        Invalidate(inode);
        var cached = new CachedData(inode, ctimeNanos, stamp, isNew: data.Length == 0);
        cached.LruNode = _lru.AddLast(cached);
        inode.Attach(cached);
        if (Reserve(cached, data.Length))
        {
            cached.Write(0, data);
        }
        return cached;
    }

    /// <summary>Applies a write, or evicts the file if it no longer fits.</summary>
    /// <param name="maxFileBytes">A file that grows beyond this is evicted.</param>
    public void Write(CachedData cached, ulong offset, ReadOnlySpan<byte> data, int maxFileBytes)
    {
        if (offset + (ulong)data.Length > (ulong)maxFileBytes)
        {
            Invalidate(cached.Inode);
        }
        else if (data.Length > 0 && Reserve(cached, (int)offset + data.Length))
        {
            cached.Write((int)offset, data);
        }
    }

    /// <summary>Applies a truncation or an extension.</summary>
    public void Resize(CachedData cached, ulong bytes)
    {
        if (bytes > (ulong)Math.Max(cached.Length, MaxFileBytes))
        {
            Invalidate(cached.Inode);
        }
        else if (Reserve(cached, (int)bytes))
        {
            cached.Resize((int)bytes);
        }
    }

    /// <summary>Marks the data as most recently used.</summary>
    public void Touch(CachedData cached)
    {
        _lru.Remove(cached.LruNode!);
        _lru.AddLast(cached.LruNode!);
    }

    public void Invalidate(CachedInode inode)
    {
        if (inode.Data is { } cached)
        {
            _lru.Remove(cached.LruNode!);
            _bytes -= cached.CapacityBytes;
            cached.Release();
            inode.DetachData();
        }
    }

    public void InvalidateAll()
    {
        while (_lru.First is { } first)
        {
            Invalidate(first.Value.Inode);
        }
    }

    /// <returns>False if it does not fit, and was evicted.</returns>
    private bool Reserve(CachedData cached, int bytes)
    {
        int before = cached.CapacityBytes;
        if (bytes > before)
        {
            cached.Reserve(bytes);
            _bytes += cached.CapacityBytes - before;
        }
        while (_bytes > maxBytes && _lru.First is { } first && first.Value != cached)
        {
            Invalidate(first.Value.Inode);
        }
        if (_bytes > maxBytes)
        {
            Invalidate(cached.Inode);
        }
        return cached.Inode.Data == cached;
    }
}
