namespace BfsCore.State;

/// <summary>What keeps a family's pages from being used at once.</summary>
/// <param name="Unverified">Not compared with their digests since they last came from the disk.</param>
/// <param name="Cold">Those of them that only the disk has.</param>
internal readonly record struct FamilyStatus(ulong Unverified, ulong Cold);

/// <summary>
/// Verifies an image lazily, so that a start need not read it all: a page is compared with its digest before its first
/// use, and again if the kernel has evicted it. The kernel is asked about a family once in a period; in between, an
/// access costs one look into <see cref="VerifiedPages"/>.
/// </summary>
internal sealed class ImageVerifier(PageMemory memory, PartitionTree tree, CheckpointChain checkpoints,
    UnsavedPages unsaved) : IDisposable
{
    private const int PageBits = PageMemory.PageBits;
    private const int Fanout = TreeLayout.Fanout;

    private readonly VerifiedPages _verified = new();

    /// <summary>Dirty pages whose content is still the image's, because their lazy clearing was rolled back.</summary>
    private readonly PageSet _restored = new(memory.PageCount);
    private long _zerosFrom = long.MaxValue;
    private long _saves;
    private byte[] _buffer = [];

    /// <summary>Called with the pages of a family that the replica's thread has just waited for.</summary>
    public Action<long, ulong>? Waited { get; set; }

    /// <summary>Pages from this one on are known to be zeros, so they hold only what this process writes.</summary>
    public void ExpectZerosFrom(long page) => _zerosFrom = page;

    /// <summary>Changes nothing, so several threads may call it.</summary>
    public bool IsVerified(long page) =>
        (VerifiedIn(TreeLayout.ParentOf(page)) & FamilyMask.Of(page)) != 0 || IsPrivate(page);

    /// <inheritdoc cref="VerifiedPages.AreReady"/>
    public bool AreReady(long family, ulong pages) => _verified.AreReady(family, pages);

    /// <summary>Whether a range of bytes can be accessed without <see cref="Prepare"/>.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public bool IsPrepared(long offset, int length)
    {
        long first = offset >> PageBits;
        long last = (offset + length - 1) >> PageBits;
        ulong pages = (2UL << (int)last) - (1UL << (int)first);
        return (first ^ last) >> TreeLayout.FanoutBits == 0 && _verified.AreReady(TreeLayout.ParentOf(first), pages)
            && !memory.IsDamaged && unsaved.ClearedCount == 0;
    }

    /// <summary>Makes pages safe to access: verified, and zeroed where they were cleared lazily.</summary>
    /// <exception cref="DamagedStateException">One of them is damaged.</exception>
    public void Prepare(long page, long count)
    {
        long end = page + count;
        Verify(page, count);
        if (memory.HasDamageIn(page, count))
        {
            throw new DamagedStateException($"a page of the state from {page} to {end - 1} is damaged on disk");
        }
        for (; unsaved.ClearedCount > 0 && page < end; page++)
        {
            unsaved.Materialize(page);
        }
    }

    /// <summary>Verifies the pages of a range that need it, and marks the damaged ones. Waits for the disk.</summary>
    public void Verify(long firstPage, long count = 1)
    {
        for (long page = firstPage, end = firstPage + count; page < end; page = FamilyMask.EndOfFamily(page))
        {
            (long family, ulong needed) = (TreeLayout.ParentOf(page), FamilyMask.Of(page, end - page));
            if (!_verified.AreReady(family, needed))
            {
                VerifyInFamily(family, needed);
            }
        }
    }

    /// <summary>Finds a family's status without waiting for the disk.</summary>
    /// <returns>False if not even its digests are in memory; all its pages then count as cold.</returns>
    public bool TryInspect(long family, out FamilyStatus status)
    {
        if (HasDigests(family))
        {
            status = Survey(family);
            return true;
        }
        // Once a load has brought them back, nothing would show that they were evicted.
        _verified.Remove(family, AbsentIn(family));
        status = new FamilyStatus(PagesOf(family), PagesOf(family));
        return false;
    }

    public PageLoad NewLoad(long family, ulong pages, bool withDigests) =>
        new(memory.Image!, family, pages, _saves, withDigests ? tree.PrefetcherOf(family) : null);

    /// <summary>
    /// Takes the result of a load that ran in the background. A page that matches its present digest is right whenever
    /// it was read. Any other may have been read during a save, so it is read again, now from the page cache.
    /// </summary>
    public void Accept(PageLoad load)
    {
        ulong pages = load.Pages & Inspect(load.Family).Unverified;
        ulong doubtful = 0;
        for (ulong rest = pages; rest != 0; rest &= rest - 1)
        {
            long page = FamilyMask.FirstPage(load.Family, rest);
            bool isUnreadable = (load.Unreadable & FamilyMask.Of(page)) != 0;
            // A bad sector may take seconds to fail, so it is read again only if a save may have replaced it.
            if (isUnreadable ? load.Saves != _saves : !IsExpected(page, load.DigestOf(page)))
            {
                doubtful |= FamilyMask.Of(page);
            }
        }
        Judge(load, pages & ~doubtful);
        Read(load.Family, doubtful);
    }

    /// <summary>The kernel may have evicted what was in memory so far.</summary>
    public void BeginPeriod() => _verified.BeginPeriod();

    /// <summary>The file may have changed in the page cache, so each page is verified before its next use.</summary>
    public void ForgetAll()
    {
        _verified.Clear();
        _zerosFrom = long.MaxValue;
    }

    public void OnSaveEnded() => _saves++;

    /// <summary>Pages that were cleared lazily since this checkpoint are about to show the image again.</summary>
    public void BeforeRollbackTo(SeqNum n)
    {
        for (int i = checkpoints.RequirePositionOf(n); i < checkpoints.Count && unsaved.ClearedCount > 0; i++)
        {
            for (int slot = 0; slot < checkpoints[i].Count; slot++)
            {
                long page = checkpoints[i].PageIndex(slot);
                if (unsaved.IsCleared(page))
                {
                    _restored.Add(page);
                    _verified.Remove(TreeLayout.ParentOf(page), FamilyMask.Of(page));
                }
            }
        }
    }

    /// <summary>The memory has more pages now, in new mappings.</summary>
    public void Grow()
    {
        _restored.Grow(memory.PageCount);
        BeginPeriod();
    }

    public void Dispose()
    {
        _verified.Dispose();
        _restored.Dispose();
    }

    /// <summary>Reads the needed groups, and with them the siblings that cost no wait.</summary>
    private void VerifyInFamily(long family, ulong needed)
    {
        (ulong unverified, ulong cold) = Inspect(family);
        if ((unverified & needed) == 0)
        {
            return;
        }
        ulong awaited = FamilyMask.WholeGroups(needed & cold) & cold;
        Read(family, (unverified & ~cold) | awaited);
        if (awaited != 0)
        {
            Waited?.Invoke(family, awaited);
        }
    }

    private bool HasDigests(long family) => _verified.AreReady(family, 0) || tree.HasInMemory(family);

    private FamilyStatus Inspect(long family)
    {
        if (!HasDigests(family))
        {
            tree.ReadIntoMemory(family);
        }
        return Survey(family);
    }

    /// <summary>Asks the kernel which pages are in memory. The family's digests must be.</summary>
    private FamilyStatus Survey(long family)
    {
        IPageMemory image = memory.Image!;
        long first = family * Fanout;
        ulong all = PagesOf(family);
        ulong verified = VerifiedIn(family) & all;
        ulong absent = AbsentIn(family);
        if (_verified.AreReady(family, 0))
        {
            // A load counts for its whole period, so it ends a wait even where reading bypasses the page cache (ZFS).
            absent &= ~verified;
        }
        image.BeforeUsing(first, unsaved.Dirty, unsaved.Saving);
        ulong cold = 0;
        for (ulong rest = absent | (all & ~verified); rest != 0; rest &= rest - 1)
        {
            long page = FamilyMask.FirstPage(family, rest);
            ulong bit = FamilyMask.Of(page);
            if (IsPrivate(page))
            {
                verified |= bit;
            }
            else if (!image.ShowsFile(page))
            {
                if ((verified & bit) == 0)
                {
                    Judge(page, PartitionTree.PageDigest(memory.Page(page)));
                }
                verified |= bit;
            }
            else if ((absent & bit) != 0 && !IsHole(page))
            {
                cold |= bit;
            }
        }
        verified &= ~cold;
        _verified.Set(family, verified);
        return new FamilyStatus(all & ~verified, cold);
    }

    private void Read(long family, ulong pages)
    {
        if (pages == 0)
        {
            return;
        }
        if (_buffer.Length == 0)
        {
            _buffer = new byte[PageLoad.BufferBytes];
        }
        PageLoad load = NewLoad(family, pages, withDigests: false);
        load.Run(_buffer);
        Judge(load, pages);
    }

    private void Judge(PageLoad load, ulong pages)
    {
        for (ulong rest = pages; rest != 0; rest &= rest - 1)
        {
            long page = FamilyMask.FirstPage(load.Family, rest);
            if ((load.Unreadable & FamilyMask.Of(page)) != 0)
            {
                memory.Image!.ReplaceUnreadable(page);
                unsaved.Dirty.Add(page);
            }
            Judge(page, load.DigestOf(page));
        }
        _verified.Set(load.Family, VerifiedIn(load.Family) | pages);
    }

    private void Judge(long page, in Digest content)
    {
        _restored.Remove(page);
        if (!IsExpected(page, content))
        {
            memory.MarkDamaged(page);
        }
    }

    private bool IsExpected(long page, in Digest content)
    {
        if (!unsaved.IsCleared(page))
        {
            return tree[tree.PageLevel, page] == content;
        }
        // The old content of a lazily cleared page matters only if a checkpoint relies on it.
        return checkpoints.FindInImage(page, out _) is not { } copies
            || checkpoints.NodeDigestAt(copies.Number, tree.PageLevel, page) == content;
    }

    /// <summary>Whether the page's memory holds what this process has put there, and not the image's content.</summary>
    private bool IsPrivate(long page) => (unsaved.Dirty.Contains(page) || unsaved.Saving.Contains(page))
        && !unsaved.IsCleared(page) && !_restored.Contains(page);

    private bool IsHole(long page) => !unsaved.IsCleared(page) && tree[tree.PageLevel, page].IsZero;

    private ulong VerifiedIn(long family)
    {
        if (_verified.TryGet(family, out ulong pages))
        {
            return pages;
        }
        bool isUntouchedHole = family * Fanout >= _zerosFrom && family > _verified.HighestDisplaced;
        return isUntouchedHole ? ulong.MaxValue : 0;
    }

    private ulong AbsentIn(long family)
    {
        long first = family * Fanout;
        return PagesOf(family) & ~memory.Image!.FindResident(first, (int)Math.Min(Fanout, memory.PageCount - first));
    }

    private ulong PagesOf(long family) => FamilyMask.Of(0, memory.PageCount - (family * Fanout));
}
