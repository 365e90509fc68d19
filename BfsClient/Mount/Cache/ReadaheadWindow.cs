using BfsClient.Mount.Async;
using BfsClient.Mount.Rpc;

namespace BfsClient.Mount.Cache;

/// <summary>
/// Readahead for an open file that is read sequentially, so that the reader waits for the network once and not for
/// every part. The kernel reads ahead too, but no more than 128 KiB unless root mounts.
/// </summary>
/// <param name="ttlMicros">How long a part is valid after its request.</param>
/// <param name="overlapBytes">How far before the last read's end a sequential read may begin. Consecutive reads of an
/// encrypted file can share a block.</param>
internal sealed class ReadaheadWindow(long ttlMicros, int overlapBytes = 0)
{
    /// <summary>The maximum window: the bandwidth-delay product of the longest path.</summary>
    private const int MaxBytes = 4 << 20;

    private const long MaxHorizonMicros = 2_000_000;

    private readonly Queue<Part> _parts = new();

    /// <summary>A timer will call <see cref="DropExpired"/>.</summary>
    public bool HasExpiryTimer { get; set; }

    // The offset of the next sequential read, the window's size beyond it, and the end of what was requested.
    private ulong _next;
    private int _wantedBytes;
    private ulong _end;

    // Reads in flight; when the last one ended, and how long it took.
    private int _reading;
    private long _endedMicros;
    private long _tookMicros;

    /// <summary>
    /// How much the reader has recently consumed in half a TTL. Parts further ahead would expire unread.
    /// </summary>
    private long _timelyBytes;

    /// <summary>One readahead request.</summary>
    /// <param name="ctimeNanos">The file's cached change time at the request.</param>
    public sealed class Part(ulong offset, int bytes, CacheStamp stamp, long ctimeNanos)
    {
        public ulong Offset => offset;

        public ulong End => offset + (ulong)Data.Length;

        public byte[] Data { get; } = GC.AllocateUninitializedArray<byte>(bytes);

        public Latch Arrived { get; } = new();

        /// <summary>The result, once it has arrived.</summary>
        public Outcome<int> Bytes { get; set; }

        /// <summary>Whether the part may still be served.</summary>
        public bool IsValid(CachedInode file) => file.IsUnchangedSince(stamp, ctimeNanos);
    }

    /// <summary>
    /// A read begins. The window grows as long as the reader asks for the next bytes sooner than the last ones took to
    /// arrive.
    /// </summary>
    /// <returns>The consecutive parts that cover the read, or a prefix of it.</returns>
    public List<Part> Begin(CachedInode file, ulong offset, int count, long nowMicros)
    {
        bool keepsUp = _reading++ > 0 || nowMicros - _endedMicros < _tookMicros;
        if ((offset != _next && offset != NextStart) || (_parts.TryPeek(out Part? oldest) && !oldest.IsValid(file)))
        {
            Drop();
        }
        else if (keepsUp)
        {
            _wantedBytes = Math.Min(MaxBytes, Math.Max(count, 2 * _wantedBytes));
        }
        _wantedBytes = 3 * _timelyBytes < 2L * count ? 0 : (int)Math.Min(_wantedBytes, _timelyBytes);
        _next = offset + (ulong)count;
        List<Part> parts = [.. _parts.TakeWhile(p => p.Offset < _next)];
        while (_parts.TryPeek(out Part? first) && first.End <= NextStart)
        {
            _parts.Dequeue();
        }
        return parts;
    }

    /// <summary>The offset of the next part to request; null if the window is full.</summary>
    public ulong? NextWanted => Math.Max(_end, NextStart) is var next && _wantedBytes > 0
        && next < _next + (ulong)_wantedBytes ? next : null;

    private ulong NextStart => _next - Math.Min(_next, (ulong)overlapBytes);

    public void Add(Part part)
    {
        _parts.Enqueue(part);
        _end = part.End;
    }

    /// <summary>Frees expired parts: programs may have many files open and read none of them further.</summary>
    /// <returns>Whether any are left.</returns>
    public bool DropExpired(CachedInode file)
    {
        if (_parts.TryPeek(out Part? oldest) && !oldest.IsValid(file))
        {
            Drop();
        }
        return _parts.Count > 0;
    }

    private void Drop()
    {
        _parts.Clear();
        (_wantedBytes, _end) = (0, 0);
    }

    /// <summary>A read has its result.</summary>
    public void End(int count, long begunMicros, long nowMicros)
    {
        long half = Math.Min(ttlMicros / 2, MaxHorizonMicros);
        _timelyBytes = (_timelyBytes + count) * half / (half + nowMicros - Math.Max(_endedMicros, begunMicros) + 1);
        _reading--;
        (_endedMicros, _tookMicros) = (nowMicros, nowMicros - begunMicros);
    }
}
