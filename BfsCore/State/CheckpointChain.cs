using BfsCore.Model;

namespace BfsCore.State;

/// <summary>
/// The checkpoints from the stable one on (§5.3.1), as a chain of undo records. A page is copied when it is first
/// modified after a checkpoint; the tree holds the digests of the newest checkpoint.
/// </summary>
internal sealed unsafe class CheckpointChain : IDisposable
{
    private const int PageBytes = PageMemory.PageBytes;

    private readonly PageMemory _memory;
    private readonly PartitionTree _tree;
    private readonly WriteEpoch _epoch;
    private readonly PageBuffers _buffers = new();

    // Ascending by number, and never empty.
    private readonly List<CheckpointCopies> _held = [];
    private readonly Stack<CheckpointCopies> _spare = new();

    // A checkpoint that is being read, the action that finishes the read, and a discard that waits for it.
    private (SeqNum Checkpoint, Action Finish)? _pinned;
    private SeqNum _deferredDiscard;

    public CheckpointChain(PageMemory memory, PartitionTree tree, WriteEpoch epoch, SeqNum first)
    {
        (_memory, _tree, _epoch) = (memory, tree, epoch);
        Newest = new CheckpointCopies(tree.Levels) { Number = first };
        _held.Add(Newest);
    }

    /// <summary>The checkpoint that receives the copies of the current epoch.</summary>
    public CheckpointCopies Newest { get; private set; }

    public int Count => _held.Count;

    public long PagesCopied { get; private set; }

    public long CopiesHeld => _buffers.InUse;

    public CheckpointCopies this[int position] => _held[position];

    /// <returns>-1 if the checkpoint is not held.</returns>
    public int PositionOf(SeqNum n)
    {
        for (int i = _held.Count - 1; i >= 0; i--)
        {
            if (_held[i].Number == n)
            {
                return i;
            }
        }
        return -1;
    }

    public int RequirePositionOf(SeqNum n)
    {
        int position = PositionOf(n);
        BfsAssert.That(position >= 0);
        return position;
    }

    /// <summary>Copy-on-write: saves a page that is about to be modified for the first time in this epoch.</summary>
    public void Record(long page)
    {
        byte* copy = null;
        // A zero digest means that the page is all zeros, which needs no copy.
        if (!_tree[_tree.PageLevel, page].IsZero)
        {
            copy = _buffers.Take();
            _memory.Page(page).CopyTo(new Span<byte>(copy, PageBytes));
            PagesCopied++;
        }
        _epoch.Record(page, Newest.Add(page, copy));
    }

    /// <summary>Records a page without a copy, because the image on disk has its content.</summary>
    public void RecordInImage(long page) => _epoch.Record(page, Newest.AddInImage(page));

    /// <summary>Adds a checkpoint of the current state; the tree must be up to date.</summary>
    public void Append(SeqNum n)
    {
        Newest = _spare.Count > 0 ? _spare.Pop() : new CheckpointCopies(_tree.Levels);
        Newest.Number = n;
        _held.Add(Newest);
        _epoch.Advance();
    }

    /// <summary>Redefines the newest checkpoint as the current state; the tree must be up to date.</summary>
    public void AmendNewest()
    {
        Newest.Release(_buffers);
        _epoch.Advance();
    }

    /// <summary>The tree has got a new root.</summary>
    public void AddLevel()
    {
        _held.ForEach(copies => copies.AddLevel());
        _spare.Clear();
    }

    /// <summary>Gives the only checkpoint the lowest number, because its content may be of any or none.</summary>
    public void ResetNumber() => Newest.Number = default;

    public Digest NodeDigestAt(SeqNum n, int level, long index)
    {
        BfsAssert.That(level >= 0 && level < _tree.Levels && index >= 0 && index < _tree.NodesAt(level));
        for (int i = RequirePositionOf(n); i < _held.Count - 1; i++)
        {
            if (_held[i].DigestsAt(level).TryFind(index, out Digest old))
            {
                return old;
            }
        }
        return _tree[level, index];
    }

    /// <summary>A page's content at a checkpoint; empty if it has not been modified since.</summary>
    public ReadOnlySpan<byte> FindCopy(SeqNum n, long page)
    {
        for (int i = RequirePositionOf(n); i < _held.Count - 1; i++)
        {
            int slot = _held[i].Find(page);
            if (slot >= 0)
            {
                return ContentOf(_held[i], slot);
            }
        }
        return _epoch.IsModified(page) ? ContentOf(Newest, _epoch.SlotOf(page)) : default;
    }

    /// <summary>The checkpoint that relies on the image for a page; there is at most one.</summary>
    public CheckpointCopies? FindInImage(long page, out int slot)
    {
        foreach (CheckpointCopies copies in _held)
        {
            if (copies == Newest && !_epoch.IsModified(page))
            {
                continue;
            }
            slot = copies == Newest ? _epoch.SlotOf(page) : copies.Find(page);
            if (slot >= 0 && copies.IsInImage(slot))
            {
                return copies;
            }
        }
        slot = -1;
        return null;
    }

    /// <summary>If a checkpoint relies on the image for the page in a slot, gives it a copy in memory.</summary>
    public void CopyFromImage(CheckpointCopies copies, int slot)
    {
        if (!copies.IsInImage(slot))
        {
            return;
        }
        long page = copies.PageIndex(slot);
        byte* copy = _buffers.Take();
        if (!_memory.ReadOrZero(page, new Span<byte>(copy, PageBytes)))
        {
            _memory.MarkDamaged(page);
        }
        copies.SetCopy(slot, copy);
        PagesCopied++;
    }

    /// <summary>Releases older checkpoints. For a pinned one this is deferred until it is unpinned.</summary>
    public void DiscardBefore(SeqNum n)
    {
        BfsAssert.That(n <= Newest.Number);
        if (_pinned is { Checkpoint: var pinned } && pinned < n)
        {
            (n, _deferredDiscard) = (pinned, n);
        }
        int count = 0;
        while (_held[count].Number < n)
        {
            Retire(_held[count++]);
        }
        _held.RemoveRange(0, count);
    }

    /// <summary>Restores the pages and digests of a checkpoint, which becomes the newest.</summary>
    public void RollbackTo(SeqNum n)
    {
        int target = RequirePositionOf(n);
        // Only stable checkpoints are saved, and those are never rolled back.
        BfsAssert.That(!(_pinned?.Checkpoint > n));
        // Newest first, so that the oldest copy of a page wins.
        for (int i = _held.Count - 1; i >= target; i--)
        {
            RestorePages(_held[i]);
            RestoreDigests(_held[i]);
            if (i > target)
            {
                Retire(_held[i]);
            }
        }
        _held.RemoveRange(target + 1, _held.Count - target - 1);
        Newest = _held[target];
        AmendNewest();
    }

    /// <param name="finish">Called if the checkpoint cannot be held any longer: must read the rest and unpin.</param>
    public void Pin(SeqNum n, Action finish)
    {
        BfsAssert.That(_pinned is null && PositionOf(n) >= 0);
        (_pinned, _deferredDiscard) = ((n, finish), default);
    }

    public void Unpin()
    {
        _pinned = null;
        DiscardBefore(_deferredDiscard);
    }

    /// <summary>Must precede any change that would invalidate a pinned checkpoint.</summary>
    public void FinishPinnedRead()
    {
        _pinned?.Finish();
        BfsAssert.That(_pinned is null);
    }

    public void Dispose()
    {
        foreach (CheckpointCopies copies in _held)
        {
            copies.Release(_buffers);
        }
        _buffers.Dispose();
    }

    private void RestorePages(CheckpointCopies copies)
    {
        for (int slot = 0; slot < copies.Count; slot++)
        {
            // The memory of a page that is still in the image was never overwritten.
            if (!copies.IsInImage(slot))
            {
                ContentOf(copies, slot).CopyTo(_memory.Page(copies.PageIndex(slot)));
            }
        }
    }

    private void RestoreDigests(CheckpointCopies copies)
    {
        for (int level = 0; level < _tree.Levels; level++)
        {
            DigestLog log = copies.DigestsAt(level);
            for (int slot = 0; slot < log.Count; slot++)
            {
                _tree[level, log.Index(slot)] = log.Value(slot);
            }
        }
    }

    private void Retire(CheckpointCopies copies)
    {
        copies.Release(_buffers);
        _spare.Push(copies);
    }

    private ReadOnlySpan<byte> ContentOf(CheckpointCopies copies, int slot)
    {
        CopyFromImage(copies, slot);
        return copies.Copy(slot) == null ? PageMemory.Zeros : new ReadOnlySpan<byte>(copies.Copy(slot), PageBytes);
    }
}
