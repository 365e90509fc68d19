using BfsDrive.Protocol;

namespace BfsClient.Mount.Cache;

/// <summary>The result of a MapChunks.</summary>
/// <param name="CtimeNanos">The file's cached change time at the request.</param>
/// <param name="Windows">From <paramref name="First"/> on; fewer than requested where the file ends.</param>
internal sealed record ChunkMap(CacheStamp Stamp, long CtimeNanos, ulong SizeBytes, long First, ChunkWindow[] Windows)
{
    public long End => First + Windows.Length;

    /// <summary>Whether it describes these windows, as far as the file has them.</summary>
    public bool Covers(long first, long end) =>
        first >= First && (end <= End || (ulong)End * ChunkWire.WindowBytes >= SizeBytes);

    public ChunkWindow this[long window] => window >= First && window < End ? Windows[window - First] : default;
}

/// <summary>An open file's last map of chunks, and how far it has been read in order.</summary>
internal sealed class ChunkCursor
{
    /// <summary>Enough to keep all replicas' disks and links busy.</summary>
    public const int MaxAheadWindows = 16;

    /// <summary>A program that reads less in order may want only the start of the file.</summary>
    private const long MinSequentialBytes = 192 << 10;

    private ulong _end;
    private long _sequentialBytes;

    /// <summary>The windows below this one were prefetched. Some may have been read and dropped since.</summary>
    private long _prefetchedEnd;

    public ChunkMap? Map { get; set; }

    /// <summary>The readahead: twice what was read in order before the last read.</summary>
    public int AheadWindows { get; private set; }

    /// <summary>
    /// Tracks sequential reading, with some slack: the kernel's readahead sends several reads, which may arrive in any
    /// order.
    /// </summary>
    public void NoteRead(ulong offset, int count)
    {
        ulong slack = (ulong)Math.Min(4L * count, _sequentialBytes);
        bool follows = offset + slack >= _end && offset <= _end + slack;
        if (!follows)
        {
            (_end, _sequentialBytes, _prefetchedEnd) = (0, 0, 0);
        }
        AheadWindows = (int)Math.Min(2 * _sequentialBytes / ChunkWire.WindowBytes, MaxAheadWindows);
        (_end, _sequentialBytes) = (Math.Max(_end, offset + (ulong)count), _sequentialBytes + count);
    }

    /// <summary>Prefetches whole chunks if the file is read in order.</summary>
    public void Prefetch(ChunkMap map, long first, long end, ChunkCache chunks)
    {
        if (_sequentialBytes < MinSequentialBytes)
        {
            return;
        }
        for (long window = Math.Max(first, _prefetchedEnd); window < end; window++)
        {
            if (map[window].Chunk is { Exists: true } chunk && !chunks.TryPrefetch(chunk))
            {
                return;
            }
            _prefetchedEnd = window + 1;
        }
    }
}
