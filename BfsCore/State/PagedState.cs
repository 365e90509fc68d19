using BfsCore.Model;

namespace BfsCore.State;

/// <summary>
/// All replicated memory of a replica as 4 KB pages, the library's first and then the service's, with its checkpoints
/// (§5.3). Checkpoint 0 is the initial state. A checkpoint is a logical copy: a page is copied when it is first
/// modified afterwards, and digests are updated incrementally. A checkpoint that is passed by number must be held.
/// </summary>
public sealed unsafe class PagedState : IDisposable
{
    public const int PageBytes = PageMemory.PageBytes;

    /// <summary>s of §5.3.1: how many subpartitions a partition has.</summary>
    public const int Fanout = TreeLayout.Fanout;

    private const int PageBits = PageMemory.PageBits;

    private readonly PageMemory _memory;
    private readonly PartitionTree _tree;
    private readonly WriteEpoch _epoch;
    private readonly TreeHasher _hasher;
    private readonly CheckpointChain _checkpoints;
    private readonly UnsavedPages _unsaved;
    private readonly ImageVerifier? _verifier;
    private readonly CheckpointReader _reader;
    private readonly StateRepair _repair;
    private byte* _start;
    private bool _disposed;
    private volatile bool _isInterrupted;

    /// <summary>A state in anonymous memory, for tests and simulation. The size is rounded up to whole pages.</summary>
    public PagedState(long sizeBytes)
        : this(new TreeLayout(PagesFor(sizeBytes)), default, image: null, digests: null)
    {
    }

    /// <summary>
    /// A state in mapped files that hold checkpoint <paramref name="n"/>. Their content is verified before its first
    /// use, see <see cref="IsDamaged"/>.
    /// </summary>
    internal PagedState(TreeLayout layout, SeqNum n, IPageMemory? image, IDigestMemory? digests)
    {
        PageMemory memory = _memory = new PageMemory(layout.Pages, image);
        _start = memory.Start;
        _tree = new PartitionTree(layout, digests);
        _epoch = new WriteEpoch(memory.PageCount);
        _hasher = new TreeHasher(memory, _tree, _epoch);
        _checkpoints = new CheckpointChain(memory, _tree, _epoch, n);
        _unsaved = new UnsavedPages(memory, _checkpoints);
        _verifier = memory.Image is null ? null : new ImageVerifier(memory, _tree, _checkpoints, _unsaved);
        _reader = new CheckpointReader(memory, _tree, _epoch, _checkpoints, _unsaved, _verifier);
        _repair = new StateRepair(memory, _tree, _hasher, _checkpoints, _unsaved, _verifier);
        Audit = new PageAudit(memory, _tree, _checkpoints, _unsaved, _verifier);
    }

    /// <summary>The capacity. It is local to a replica: no digest depends on it.</summary>
    public long PageCount => _memory.PageCount;

    public long SizeBytes => PageCount * PageBytes;

    /// <summary>Pages modified since the newest checkpoint.</summary>
    public long ModifiedPagesInEpoch => _checkpoints.Newest.Count;

    /// <summary>The total of pages copied before a modification; a page of zeros needs no copy.</summary>
    public long PagesCopied => _checkpoints.PagesCopied;

    public long CopiesHeld => _checkpoints.CopiesHeld;

    /// <summary>The total of page digests computed.</summary>
    public long PagesHashed => _hasher.PagesHashed;

    /// <summary>The sum of <see cref="ModifiedPagesInEpoch"/> over all checkpoints taken.</summary>
    public long PagesModified { get; private set; }

    // Access by executions.

    /// <summary>While true, a modification asserts: a read-only execution (§5.1.3) must not change the state.</summary>
    public bool ReadOnlyGuard
    {
        get => _epoch.IsReadOnly;
        set => _epoch.IsReadOnly = value;
    }

    /// <summary>The blocks of the current operation, whose digests <see cref="SetPage"/> reuses.</summary>
    internal OperationBlocks Operation { get; } = new();

    /// <summary>The part of the state that a service, or the library itself, sees.</summary>
    public StateRegion Window(long startBytes, long sizeBytes)
    {
        BfsAssert.That(startBytes >= 0 && sizeBytes >= 0 && startBytes <= SizeBytes - sizeBytes);
        return new StateRegion(this, startBytes, sizeBytes);
    }

    /// <summary>A window for a service that may have been enlarged; see <see cref="Reserve"/>.</summary>
    internal StateRegion ServiceWindow(long startBytes, long sizeBytes, long foundingBytes)
    {
        Reserve(PagesFor(startBytes + sizeBytes));
        return new StateRegion(this, startBytes, sizeBytes) { FoundingBytes = foundingBytes };
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    internal ReadOnlySpan<byte> Read(long offset, int length)
    {
        if (_isInterrupted || _verifier?.IsPrepared(offset, length) == false)
        {
            Prepare(offset, length);
        }
        return new ReadOnlySpan<byte>(_start + offset, length);
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    internal Span<byte> Modify(long offset, int length)
    {
        // Fast path: the range lies within one page that is recorded already.
        if (((offset ^ (offset + length - 1)) >> PageBits) != 0 || !_epoch.IsWritable(offset >> PageBits))
        {
            RecordPages(offset, length);
        }
        return new Span<byte>(_start + offset, length);
    }

    /// <summary>Overwrites the page at a page-aligned offset.</summary>
    internal void SetPage(long offset, ReadOnlySpan<byte> content)
    {
        BfsAssert.That(offset % PageBytes == 0 && content.Length == PageBytes);
        long page = offset >> PageBits;
        content.CopyTo(Modify(offset, PageBytes));
        if (Operation.TryFind(content, out Digest digest))
        {
            _epoch.SetDigest(page, digest);
        }
    }

    /// <summary>Zeroes a page. One that is known to be zero is not touched: it may be a hole in the image.</summary>
    internal void ClearPage(long offset)
    {
        BfsAssert.That(offset % PageBytes == 0 && !ReadOnlyGuard && !_disposed);
        long page = offset >> PageBits;
        if (TryGetDigest(page, out Digest digest) && digest.IsZero)
        {
            return;
        }
        if (!IsTrusted || !_unsaved.TryClearLazily(page))
        {
            Modify(offset, PageBytes).Clear();
        }
        _epoch.SetDigest(page, default);
    }

    /// <summary>
    /// The digest of a page's current content, if it is known without hashing. It is the digest of what the page should
    /// hold, even if its memory has been damaged.
    /// </summary>
    internal bool TryGetDigest(long page, out Digest digest)
    {
        digest = _epoch.HasDigest(page) ? _epoch.DigestOf(page) : _tree[_tree.PageLevel, page];
        return !_epoch.NeedsHashing(page);
    }

    [MethodImpl(MethodImplOptions.NoInlining)]
    private void Prepare(long offset, int length)
    {
        if (_isInterrupted)
        {
            throw new OperationCanceledException();
        }
        long first = offset >> PageBits;
        long count = ((offset + length - 1) >> PageBits) + 1 - first;
        Loader?.BeforeAccess(first, count);
        _verifier!.Prepare(first, count);
    }

    [MethodImpl(MethodImplOptions.NoInlining)]
    private void RecordPages(long offset, int length)
    {
        BfsAssert.That(!_disposed && !ReadOnlyGuard);
        if (length == 0)
        {
            return;
        }
        if (_verifier?.IsPrepared(offset, length) == false)
        {
            Prepare(offset, length);
        }
        long last = (offset + length - 1) >> PageBits;
        for (long page = offset >> PageBits; page <= last; page++)
        {
            if (!_epoch.IsModified(page))
            {
                _unsaved.BeforeModifying(page);
                // A write that changes nothing. Reading a privately mapped page before writing to it, as the copy
                // would, costs a second page fault.
                Interlocked.Or(ref *(long*)(_start + (page << PageBits)), 0);
                _checkpoints.Record(page);
                _unsaved.Dirty.Add(page);
            }
            _epoch.MarkWritable(page);
        }
    }

    // Reading the image in the background.

    /// <summary>Null without an image or readers: a page is then read when it is used.</summary>
    internal PageLoader? Loader { get; private set; }

    internal void UseReaders(IPageReaders readers) => Loader = new PageLoader(_memory, _verifier!, readers);

    /// <summary>
    /// Whether these pages of one family can be read now without waiting for the disk; they are then verified, or
    /// marked damaged. Otherwise starts loading them, and the host ticks the engine when they have arrived.
    /// </summary>
    /// <param name="wanted">Leaves out the pages of the range whose bits in the family are not set.</param>
    internal bool TryLoad(long firstPage, int count, ulong wanted = ulong.MaxValue)
    {
        BfsAssert.That(count > 0 && firstPage + count <= Math.Min(PageCount, FamilyMask.EndOfFamily(firstPage)));
        if (Loader is null)
        {
            _verifier?.Verify(firstPage, count);
            return true;
        }
        return Loader.TryLoad(TreeLayout.ParentOf(firstPage), FamilyMask.Of(firstPage, count) & wanted);
    }

    /// <inheritdoc cref="PageLoader.BeforeReading"/>
    internal void BeforeReading(long page) => Loader?.BeforeReading(page);

    /// <summary>From now on every read throws <see cref="OperationCanceledException"/>. Thread-safe.</summary>
    internal void Interrupt() => _isInterrupted = true;

    // Growing.

    /// <summary>Enlarges what a state with an image is mapped from, and then calls <see cref="MoveTo"/>.</summary>
    internal Action<TreeLayout>? Grower { get; set; }

    /// <inheritdoc cref="TreeLayout.AddedLevels"/>
    internal int AddedLevels => _tree.Layout.AddedLevels;

    /// <summary>Raises the capacity to at least so many pages. That invalidates all spans, but no window.</summary>
    /// <exception cref="StateGrowthException">Nothing has changed.</exception>
    /// <exception cref="IOException">Any other: this state must not be used any more.</exception>
    internal void Reserve(long pages)
    {
        if (pages <= PageCount)
        {
            return;
        }
        TreeLayout layout = _tree.Layout.GrownTo(pages);
        if (layout.Pages > TreeLayout.MaxPages)
        {
            throw new StateGrowthException($"no state has {pages} pages");
        }
        if (Grower is { } grow)
        {
            grow(layout);
            return;
        }
        BfsAssert.That(_memory.Image is null);
        MoveTo(layout, image: null, mapDigests: null);
    }

    /// <summary>Continues in new, larger mappings of the same saved state, and copies into them what differs.</summary>
    /// <param name="mapDigests">Called when the old mapping of the digests is no longer needed.</param>
    internal void MoveTo(TreeLayout layout, IPageMemory? image, Func<IDigestMemory>? mapDigests)
    {
        using var unsaved = new PageSet(PageCount);
        unsaved.AddAll(Dirty);
        unsaved.AddAll(Saving);
        for (long page = image is null ? NextUsedPage(0) : -1; page >= 0; page = NextUsedPage(page + 1))
        {
            // Anonymous memory holds the only copy.
            unsaved.Add(page);
        }
        for (int level = Levels; level < layout.Levels; level++)
        {
            _checkpoints.AddLevel();
        }
        _memory.MoveTo(layout.Pages, image, unsaved, IsCleared);
        _start = _memory.Start;
        _tree.MoveTo(layout, unsaved, mapDigests);
        _epoch.Grow(layout.Pages, _checkpoints.Newest);
        _unsaved.Grow();
        _verifier?.Grow();
    }

    /// <summary>The level of the first node, from this level down, that is not transparent at a checkpoint.</summary>
    internal int SkipTransparent(SeqNum n, int level)
    {
        while (level < AddedLevels && NodeDigestAt(n, level, 0) == NodeDigestAt(n, level + 1, 0))
        {
            level++;
        }
        return level;
    }

    // Checkpoints (§5.3.1).

    /// <summary>The number of the newest checkpoint; initially 0.</summary>
    public SeqNum LastCheckpoint => _checkpoints.Newest.Number;

    /// <summary>How many checkpoints are held.</summary>
    public int CheckpointCount => _checkpoints.Count;

    /// <summary>Levels of the partition tree: level 0 is the root, the last one the pages.</summary>
    public int Levels => _tree.Levels;

    /// <summary>How many partitions a level has.</summary>
    public long NodesAt(int level) => _tree.NodesAt(level);

    /// <summary>The number of a held checkpoint; ascending.</summary>
    public SeqNum CheckpointAt(int index) => _checkpoints[index].Number;

    public bool HasCheckpoint(SeqNum n) => _checkpoints.PositionOf(n) >= 0;

    /// <summary>Makes the current state checkpoint <paramref name="n"/>, which must exceed the last one.</summary>
    public void TakeCheckpoint(SeqNum n)
    {
        BfsAssert.That(!_disposed && n > LastCheckpoint);
        _hasher.HashModified(_checkpoints.Newest);
        PagesModified += ModifiedPagesInEpoch;
        _checkpoints.Append(n);
    }

    /// <summary>Includes in checkpoint 0 what the service wrote at its start, so that a rollback keeps it.</summary>
    public void AmendFirstCheckpoint()
    {
        BfsAssert.That(CheckpointCount == 1 && LastCheckpoint.Value == 0);
        _hasher.HashModified(_checkpoints.Newest);
        _checkpoints.AmendNewest();
    }

    public Digest CheckpointDigest(SeqNum n) => NodeDigestAt(n, 0, 0);

    public Digest NodeDigestAt(SeqNum n, int level, long index) => _checkpoints.NodeDigestAt(n, level, index);

    /// <summary>A page's content at a checkpoint; valid until the state next changes.</summary>
    public ReadOnlySpan<byte> PageAt(SeqNum n, long page) => _reader.PageAt(n, page);

    /// <summary>The next page from this one on that is not zero at the newest checkpoint, or -1.</summary>
    public long NextUsedPage(long page) => _tree.NextNonZeroPage(page);

    /// <summary>Checkpoint <paramref name="n"/> became stable (§2.3.4): releases older ones.</summary>
    public void DiscardBefore(SeqNum n) => _checkpoints.DiscardBefore(n);

    /// <summary>Restores the state of a checkpoint, and discards later checkpoints (§5.1.2).</summary>
    public void RollbackTo(SeqNum n)
    {
        BfsAssert.That(!_disposed && !ReadOnlyGuard);
        _verifier?.BeforeRollbackTo(n);
        _unsaved.CancelClearingSince(n);
        _checkpoints.RollbackTo(n);
    }

    // Saving to the image.

    /// <inheritdoc cref="UnsavedPages.Dirty"/>
    internal PageSet Dirty => _unsaved.Dirty;

    /// <inheritdoc cref="UnsavedPages.Saving"/>
    internal PageSet Saving => _unsaved.Saving;

    /// <summary>How many pages are cleared lazily, which takes no memory.</summary>
    internal long ClearedPages => _unsaved.ClearedCount;

    /// <summary>Whether a page is cleared lazily; a save writes it as zeros.</summary>
    internal bool IsCleared(long page) => _unsaved.IsCleared(page);

    /// <inheritdoc cref="UnsavedPages.BeginSave"/>
    internal void BeginSave(SeqNum n) => _unsaved.BeginSave(n);

    /// <inheritdoc cref="UnsavedPages.MarkCleared"/>
    internal void MarkCleared(long page) => _unsaved.MarkCleared(page);

    /// <inheritdoc cref="UnsavedPages.EndSave"/>
    internal void EndSave(bool saved)
    {
        _unsaved.EndSave(saved);
        _verifier?.OnSaveEnded();
    }

    /// <summary>Pins a checkpoint until <see cref="EndReading"/>, even if it is discarded.</summary>
    /// <param name="end">Called if it cannot be held any longer: must read the rest and end the reading.</param>
    internal void BeginReading(SeqNum n, Action end) => _checkpoints.Pin(n, end);

    internal void EndReading() => _checkpoints.Unpin();

    /// <inheritdoc cref="CheckpointReader.EndOfUse"/>
    internal long EndOfUse(SeqNum n) => _reader.EndOfUse(n);

    /// <inheritdoc cref="CheckpointReader.PagesAt"/>
    internal ReadOnlySpan<byte> PagesAt(SeqNum n, long first, long max) => _reader.PagesAt(n, first, max);

    // State transfer (§5.3.2).

    /// <summary>Called with a page that a transfer is about to replace, while its old content can be read.</summary>
    public Action<long>? BeforeInstall { get; set; }

    /// <summary>A page's current content, even if it is damaged.</summary>
    public ReadOnlySpan<byte> ContentOf(long page) => _reader.CurrentPage(page);

    /// <summary>Replaces a page by verified content. Only a transfer may modify the state in this epoch.</summary>
    public void InstallPage(long page, ReadOnlySpan<byte> content, in Digest digest)
    {
        BfsAssert.That(page >= 0 && page < PageCount && content.Length == PageBytes);
        if (!IsPartial)
        {
            BeforeInstall?.Invoke(page);
        }
        _verifier?.Verify(page);
        _memory.MarkRepaired(page);
        content.CopyTo(Modify(page << PageBits, PageBytes));
        _epoch.SetDigest(page, digest);
    }

    /// <summary>Like <see cref="InstallPage"/> for zeros, without touching the page's memory.</summary>
    /// <returns>False if the page is not in the image, or may be evidence of damage.</returns>
    internal bool TryInstallZerosLazily(long page)
    {
        if (!(IsTrusted || IsPartial) || !_unsaved.TryClearLazily(page))
        {
            return false;
        }
        _epoch.SetDigest(page, default);
        return true;
    }

    /// <inheritdoc cref="StateRepair.IsPartial"/>
    internal bool IsPartial => _repair.IsPartial;

    /// <inheritdoc cref="StateRepair.KeepPartial"/>
    internal void KeepPartial() => _repair.KeepPartial();

    /// <summary>The digest of a page's current content, which must be known.</summary>
    internal Digest CurrentPageDigest(long page)
    {
        bool isKnown = TryGetDigest(page, out Digest digest);
        BfsAssert.That(isKnown);
        return digest;
    }

    /// <summary>
    /// A transfer has installed the state of checkpoint <paramref name="n"/>. If that is the newest checkpoint's
    /// number, the transfer was a repair and replaces it.
    /// </summary>
    /// <returns>
    /// False if the root is not <paramref name="root"/>, or damaged pages were found. The digests have then been
    /// recomputed, and the pages that differ must be fetched.
    /// </returns>
    public bool TryCompleteTransfer(SeqNum n, in Digest root) => _repair.TryCompleteTransfer(n, root);

    // Damage and state checking (§5.3.3).

    /// <summary>
    /// False if the content may not be any checkpoint's, as after damage to the image. The tree still describes the
    /// content. Only a transfer or <see cref="Blank"/> restores the trust.
    /// </summary>
    public bool IsTrusted => _repair.IsTrusted;

    /// <summary>
    /// Some pages do not match their digests, and <see cref="GiveUpDamaged"/> has not been called since. Executions
    /// after the newest checkpoint may have depended on them.
    /// </summary>
    public bool IsDamaged => _memory.IsDamaged;

    /// <inheritdoc cref="PageMemory.Damaged"/>
    internal IReadOnlyCollection<long> Damaged => _memory.Damaged;

    /// <inheritdoc cref="ImageVerifier.ExpectZerosFrom"/>
    internal void ExpectZerosFrom(long page) => _verifier?.ExpectZerosFrom(page);

    /// <summary>Verifies those of these pages that were not verified since the start.</summary>
    /// <returns>Whether none of them is damaged.</returns>
    internal bool Compare(long firstPage, long count)
    {
        _verifier?.Verify(firstPage, count);
        return !_memory.HasDamageIn(firstPage, count);
    }

    /// <summary>Whether a page, or its copy if it was modified, matches the newest checkpoint (pitfall 31).</summary>
    public bool PageIsRight(long page) => _reader.IsIntact(page);

    /// <inheritdoc cref="CheckpointReader.FirstDamaged"/>
    internal int FirstDamaged(ReadOnlySpan<long> pages) => _reader.FirstDamaged(pages);

    /// <summary>Only for a state with an image.</summary>
    internal PageAudit Audit { get; }

    /// <summary>Marks a page that scrubbing has found damaged.</summary>
    internal void NoteDamaged(long page) => _memory.MarkDamaged(page);

    /// <summary>
    /// Rehashes a page, so that a transfer finds it if it differs. Discards older checkpoints; nothing may have been
    /// modified since the newest.
    /// </summary>
    public void RecomputeDigest(long page) => _repair.Rehash(page);

    /// <summary><see cref="RecomputeDigest"/> for every page that is known to be damaged.</summary>
    internal void GiveUpDamaged() => _repair.RehashDamaged();

    /// <summary><see cref="RecomputeDigest"/> for every page in use.</summary>
    /// <returns>How many pages did not match their digests.</returns>
    public long RecomputeDigests() => _repair.RehashAll();

    /// <inheritdoc cref="StateRepair.RehashMemory"/>
    internal long RecomputeDigestsOfMemory() => _repair.RehashMemory(Audit);

    /// <summary>Distrusts a state whose tree describes it, and gives it the lowest checkpoint number.</summary>
    internal void Distrust() => _repair.Distrust();

    /// <summary>Recomputes all digests, and gives the state the lowest checkpoint number.</summary>
    public void DistrustAll()
    {
        _repair.RehashAll();
        _repair.Distrust();
    }

    /// <inheritdoc cref="StateRepair.Blank"/>
    public void Blank() => _repair.Blank();

    public void Dispose()
    {
        if (_disposed)
        {
            return;
        }
        _disposed = true;
        _checkpoints.Dispose();
        _tree.Dispose();
        _epoch.Dispose();
        _unsaved.Dispose();
        _verifier?.Dispose();
        _memory.Dispose();
    }

    private static long PagesFor(long sizeBytes)
    {
        BfsAssert.That(sizeBytes > 0);
        return (sizeBytes + PageBytes - 1) / PageBytes;
    }
}
