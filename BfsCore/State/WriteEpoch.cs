using BfsCore.Platform;

namespace BfsCore.State;

/// <summary>
/// Tracks the pages that were modified in the current <em>epoch</em>, the time since the newest checkpoint, and caches
/// the digests that are known of them. Starting an epoch takes constant time.
/// </summary>
internal sealed unsafe class WriteEpoch : IDisposable
{
    /// <summary>After this many pages, the per-page memory is released; it has no meaning across epochs.</summary>
    private const int MaxRecorded = 16_384;

    private SparseMemory _memory;

    /// <summary>
    /// The epoch in which each page was last recorded. Negated while the page's digest is cached, so that the next
    /// modification takes the slow path and invalidates it.
    /// </summary>
    private long* _stamps;

    /// <summary>Each page's slot in the newest checkpoint's copies; valid only if it was modified.</summary>
    private int* _slots;

    /// <summary>The cached digests, by slot.</summary>
    private Digest[] _digests = new Digest[64];
    private int _recorded;
    private long _epoch = 1;

    /// <summary>The epoch or, while read-only, a value that no stamp has: one comparison checks both.</summary>
    private long _writableEpoch = 1;

    public WriteEpoch(long pages)
    {
        _memory = new SparseMemory(pages * (sizeof(long) + sizeof(int)));
        _stamps = (long*)_memory.Start;
        _slots = (int*)(_stamps + pages);
    }

    public bool IsReadOnly
    {
        get => _writableEpoch != _epoch;
        set => _writableEpoch = value ? long.MinValue : _epoch;
    }

    /// <summary>Whether a page can be modified without any bookkeeping.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public bool IsWritable(long page) => _stamps[page] == _writableEpoch;

    public bool IsModified(long page) => _stamps[page] == _epoch || HasDigest(page);

    /// <summary>Whether a page was modified, and the digest of its new content is cached.</summary>
    public bool HasDigest(long page) => _stamps[page] == -_epoch;

    /// <summary>Whether a page was modified, and has not been hashed since.</summary>
    public bool NeedsHashing(long page) => _stamps[page] == _epoch;

    public int SlotOf(long page) => _slots[page];

    public Digest DigestOf(long page) => _digests[_slots[page]];

    /// <summary>A page's old content was saved in a slot. The caller then marks it writable or sets a digest.</summary>
    public void Record(long page, int slot)
    {
        _slots[page] = slot;
        _recorded++;
    }

    /// <summary>A recorded page is about to change: invalidates its cached digest.</summary>
    public void MarkWritable(long page) => _stamps[page] = _epoch;

    /// <summary>Caches the digest of a recorded page's current content.</summary>
    public void SetDigest(long page, in Digest digest)
    {
        int slot = _slots[page];
        if (slot >= _digests.Length)
        {
            Array.Resize(ref _digests, Math.Max(slot + 1, 2 * _digests.Length));
        }
        _digests[slot] = digest;
        _stamps[page] = -_epoch;
    }

    /// <summary>Starts an epoch, in which no page is modified yet.</summary>
    public void Advance()
    {
        bool wasReadOnly = IsReadOnly;
        if (_recorded > MaxRecorded)
        {
            _memory.Clear();
            _recorded = 0;
        }
        _epoch++;
        IsReadOnly = wasReadOnly;
    }

    /// <param name="newest">Lists the pages that were modified in this epoch.</param>
    public void Grow(long pages, CheckpointCopies newest)
    {
        using var other = new WriteEpoch(pages);
        for (int slot = 0; slot < newest.Count; slot++)
        {
            long page = newest.PageIndex(slot);
            (other._stamps[page], other._slots[page]) = (_stamps[page], _slots[page]);
        }
        _stamps = other._stamps;
        _slots = other._slots;
        (_memory, other._memory) = (other._memory, _memory);
    }

    public void Dispose() => _memory.Dispose();
}
