using BfsClient.Async;
using BfsClient.Rpc;
using BfsCore.FileProtocol;

namespace BfsClient.Cache;

/// <summary>
/// Parts of an open file that were asked for before its reader wants them, as it reads in order and hardly does
/// anything else: so it waits for the network once, and not for every part. The kernel reads ahead too, but no more
/// than 128 KiB unless root mounts.
/// </summary>
/// <param name="ttlMicros">How long a part is valid after it was asked for.</param>
internal sealed class ReadaheadWindow(long ttlMicros)
{
    /// <summary>What is read on the longest way, in the time that a part takes.</summary>
    private const int MaxBytes = 4 << 20;

    private const long MaxHorizonMicros = 2_000_000;

    private readonly Queue<Part> _parts = new();

    /// <summary>Somebody will call <see cref="DropExpired"/>.</summary>
    public bool HasExpiryTimer { get; set; }

    // Where the next read begins if it goes on with the last one, how much is wanted beyond, and until where it was
    // asked for.
    private ulong _next;
    private int _wantedBytes;
    private ulong _end;

    // Reads under way; when the last one ended, and what it took.
    private int _reading;
    private long _endedMicros;
    private long _tookMicros;

    /// <summary>What the reader gets in half a part's lifetime, lately. Parts further ahead would expire.</summary>
    private long _timelyBytes;

    /// <summary>What was asked for, from some offset on.</summary>
    /// <param name="ctimeNanos">The file's change time, as known when it was asked for.</param>
    public sealed class Part(ulong offset, int bytes, CacheStamp stamp, long ctimeNanos)
    {
        public ulong Offset => offset;

        public ulong End => offset + (ulong)Data.Length;

        public byte[] Data { get; } = GC.AllocateUninitializedArray<byte>(bytes);

        public Latch Arrived { get; } = new();

        /// <summary>How much there is, once it has arrived.</summary>
        public Outcome<int> Bytes { get; set; }

        /// <summary>Whether it is still what the file may be said to hold.</summary>
        public bool IsValid(CachedInode file) => file.IsUnchangedSince(stamp, ctimeNanos);
    }

    /// <summary>
    /// A read begins. How far ahead parts are wanted grows as long as the reader asks for the next bytes sooner than
    /// the last ones took to come.
    /// </summary>
    /// <returns>The parts from its beginning on, one after the other, with all that it wants or less.</returns>
    public List<Part> Begin(CachedInode file, ulong offset, int count, long nowMicros)
    {
        bool keepsUp = _reading++ > 0 || nowMicros - _endedMicros < _tookMicros;
        if (offset != _next || (_parts.TryPeek(out Part? oldest) && !oldest.IsValid(file)))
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
        while (_parts.TryPeek(out Part? first) && first.End <= _next)
        {
            _parts.Dequeue();
        }
        return parts;
    }

    /// <summary>Where the next part begins that is worth asking for now; null if none is.</summary>
    public ulong? NextWanted => Math.Max(_end, _next) is var next && next < _next + (ulong)_wantedBytes ? next : null;

    public void Add(Part part)
    {
        _parts.Enqueue(part);
        _end = part.End;
    }

    /// <summary>
    /// Parts are kept no longer than they count: programs may have many files open and read none of them on.
    /// </summary>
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
