using BfsClient.Mount.Async;
using BfsDrive.Chunks;
using BfsDrive.Chunks.Client;
using BfsDrive.Chunks.Reading;

namespace BfsClient.Mount.Cache;

/// <summary>
/// Reads chunks, and keeps those that sequential readers are about to read. Chunks are immutable, so no entry is ever
/// outdated.
/// </summary>
/// <param name="softTimeoutMicros">After this a fetch counts as unreachable; 0: no timeout.</param>
internal sealed class ChunkCache(ChunkClient client, long softTimeoutMicros, Action<TimeSpan, Action> after)
{
    private const int MaxChunks = 64;

    /// <summary>A chunk that no reader has used for so long, or up to twice as long, is dropped.</summary>
    private static readonly TimeSpan s_idleTime = TimeSpan.FromSeconds(5);

    private readonly Dictionary<ChunkId, Entry> _entries = [];
    private bool _hasTimer;

    private sealed class Entry
    {
        public Latch Arrived { get; } = new();

        public FetchStatus Status { get; set; }

        public ChunkData? Data { get; set; }

        /// <summary>The reference count: one for the cache, and one for each reader that waits.</summary>
        public int Holders { get; set; } = 1;

        public long BytesRead { get; set; }

        /// <summary>Its last byte was read, so its reader has probably skipped whatever is unread.</summary>
        public bool WasReadToEnd { get; set; }

        public bool IsIdle { get; set; }
    }

    /// <summary>Starts fetching a whole chunk.</summary>
    /// <returns>False if the cache or the link has no room.</returns>
    public bool TryPrefetch(in ChunkId chunk)
    {
        if (_entries.Count == MaxChunks
            && _entries.FirstOrDefault(one => one.Value.WasReadToEnd) is { Value: { } read } oldest)
        {
            Remove(oldest.Key, read);
        }
        if (_entries.Count < MaxChunks && !_entries.ContainsKey(chunk) && client.HasRoomFor(chunk.Bytes))
        {
            _entries[chunk] = Fetch(chunk, 0, chunk.Bytes);
            ArmTimer();
        }
        return _entries.ContainsKey(chunk);
    }

    /// <summary>Fetches only this range, unless the chunk was prefetched.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<FetchStatus> ReadAsync(ChunkId chunk, int offset, Memory<byte> destination)
    {
        if (_entries.TryGetValue(chunk, out Entry? entry))
        {
            entry.Holders++;
        }
        else
        {
            entry = Fetch(chunk, offset, destination.Length);
        }
        await entry.Arrived.WaitAsync();
        entry.Data?.CopyTo(offset, destination.Span);
        (entry.BytesRead, entry.IsIdle) = (entry.BytesRead + destination.Length, false);
        entry.WasReadToEnd |= offset + destination.Length == chunk.Bytes;
        // The kernel caches what has been read.
        if (entry.Status != FetchStatus.Ok || entry.BytesRead >= chunk.Bytes)
        {
            Remove(chunk, entry);
        }
        Release(entry);
        return entry.Status;
    }

    private Entry Fetch(in ChunkId chunk, int offset, int count)
    {
        var entry = new Entry();
        client.Fetch(chunk, offset, count, End);
        if (softTimeoutMicros > 0)
        {
            after(TimeSpan.FromMicroseconds(softTimeoutMicros), () => End(FetchStatus.Unreachable, null));
        }
        return entry;

        void End(FetchStatus status, ChunkData? data)
        {
            if (entry.Arrived.IsSet)
            {
                data?.Release();
                return;
            }
            (entry.Status, entry.Data) = (status, data);
            entry.Arrived.Set();
        }
    }

    private void Remove(ChunkId chunk, Entry entry)
    {
        if (_entries.GetValueOrDefault(chunk) == entry)
        {
            _entries.Remove(chunk);
            Release(entry);
        }
    }

    private static void Release(Entry entry)
    {
        if (--entry.Holders == 0)
        {
            entry.Data?.Release();
        }
    }

    private void ArmTimer()
    {
        if (!_hasTimer && _entries.Count > 0)
        {
            _hasTimer = true;
            after(s_idleTime, DropIdle);
        }
    }

    private void DropIdle()
    {
        _hasTimer = false;
        foreach ((ChunkId chunk, Entry entry) in _entries.Where(one => one.Value.Arrived.IsSet).ToArray())
        {
            if (entry.IsIdle)
            {
                Remove(chunk, entry);
            }
            entry.IsIdle = true;
        }
        ArmTimer();
    }
}
