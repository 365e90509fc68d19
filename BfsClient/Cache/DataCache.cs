using BfsCore.FileProtocol;

namespace BfsClient.Cache;

/// <summary>
/// What files hold, as far as it is known: a bounded number of bytes for the whole mount, those that were used last.
/// </summary>
/// <param name="maxBytes">Of all contents.</param>
internal sealed class DataCache(long maxBytes)
{
    /// <summary>Longer files are read from the replicas, bytes: an opening does not bring more.</summary>
    public const int MaxFileBytes = FileLimits.MaxTransferBytes;

    /// <summary>
    /// The same of files that are written and read by the same program, as assemblers and linkers do.
    /// </summary>
    public const int MaxReadWriteFileBytes = 16 << 20;

    private const long MinCapacityBytes = 32 << 20;
    private const long MaxCapacityBytes = 64 << 20;
    private const int MemoryDivisor = 64;

    /// <summary>Whose use is the longest ago comes first.</summary>
    private readonly LinkedList<CachedData> _lru = new();

    private long _bytes;

    /// <summary>What this machine has room for, bytes.</summary>
    public static long DefaultCapacityBytes { get; } =
        Math.Clamp(GC.GetGCMemoryInfo().TotalAvailableMemoryBytes / MemoryDivisor, MinCapacityBytes, MaxCapacityBytes);

    /// <summary>This is what the file holds.</summary>
    /// <param name="stamp">When that was asked for.</param>
    public CachedData Store(CachedInode file, long ctimeNanos, in CacheStamp stamp, ReadOnlySpan<byte> data)
    {
        Invalidate(file);
        var content = new CachedData(file) { CtimeNanos = ctimeNanos, Stamp = stamp };
        content.LruNode = _lru.AddLast(content);
        file.Data = content;
        if (Reserve(content, data.Length))
        {
            content.Write(0, data);
        }
        return content;
    }

    /// <summary>Puts data where it belongs, if there is room for it; else the content is not known any more.</summary>
    /// <param name="maxFileBytes">A file that grows longer is not kept.</param>
    public void Write(CachedData content, ulong offset, ReadOnlySpan<byte> data, int maxFileBytes)
    {
        if (offset + (ulong)data.Length > (ulong)maxFileBytes)
        {
            Invalidate(content.Inode);
        }
        else if (data.Length > 0 && Reserve(content, (int)offset + data.Length))
        {
            content.Write((int)offset, data);
        }
    }

    /// <summary>The file was made shorter or longer.</summary>
    public void Resize(CachedData content, ulong bytes)
    {
        if (bytes > (ulong)Math.Max(content.Length, MaxFileBytes))
        {
            Invalidate(content.Inode);
        }
        else if (Reserve(content, (int)bytes))
        {
            content.Resize((int)bytes);
        }
    }

    /// <summary>The file's content was read.</summary>
    public void Touch(CachedData content)
    {
        _lru.Remove(content.LruNode!);
        _lru.AddLast(content.LruNode!);
    }

    public void Invalidate(CachedInode file)
    {
        if (file.Data is { } content)
        {
            _lru.Remove(content.LruNode!);
            _bytes -= content.CapacityBytes;
            content.Release();
            file.Data = null;
        }
    }

    public void InvalidateAll()
    {
        while (_lru.First is { } first)
        {
            Invalidate(first.Value.Inode);
        }
    }

    /// <returns>Whether there is room; if not, the content is not known any more.</returns>
    private bool Reserve(CachedData content, int bytes)
    {
        int before = content.CapacityBytes;
        if (bytes > before)
        {
            content.Reserve(bytes);
            _bytes += content.CapacityBytes - before;
        }
        while (_bytes > maxBytes && _lru.First is { } first && first.Value != content)
        {
            Invalidate(first.Value.Inode);
        }
        if (_bytes > maxBytes)
        {
            Invalidate(content.Inode);
        }
        return content.Inode.Data == content;
    }
}
