using BfsCore.Model;

namespace BfsCore.State;

/// <summary>
/// Knows whether the state is a checkpoint's (§5.3.3). If it may not be, the tree is made to describe what the pages
/// hold, so that a state transfer finds and replaces those that differ.
/// </summary>
/// <param name="verifier">Null for a state without an image.</param>
internal sealed class StateRepair(PageMemory memory, PartitionTree tree, TreeHasher hasher,
    CheckpointChain checkpoints, UnsavedPages unsaved, ImageVerifier? verifier)
{
    public bool IsTrusted { get; private set; } = true;

    /// <summary>
    /// A transfer has replaced part of the newest checkpoint for good. The state is not trusted, but has its number.
    /// </summary>
    public bool IsPartial { get; private set; }

    private SeqNum LastCheckpoint => checkpoints.Newest.Number;

    public bool TryCompleteTransfer(SeqNum n, in Digest root)
    {
        BfsAssert.That(n >= LastCheckpoint);
        // A save reads the digests of the newest checkpoint from the tree.
        checkpoints.FinishPinnedRead();
        hasher.HashModified(checkpoints.Newest);
        bool wasTrusted = IsTrusted;
        IsTrusted = tree[0, 0] == root && !memory.IsDamaged;
        IsPartial &= !IsTrusted;
        if (IsTrusted && n > LastCheckpoint)
        {
            checkpoints.Append(n);
            if (!wasTrusted)
            {
                checkpoints.DiscardBefore(n);
            }
            return true;
        }
        checkpoints.AmendNewest();
        if (memory.IsDamaged)
        {
            RehashDamaged();
        }
        else if (!IsTrusted)
        {
            RehashAll();
        }
        return IsTrusted;
    }

    /// <summary>
    /// Gives up the held checkpoints: what a transfer has installed so far becomes part of the newest, and can be
    /// saved.
    /// </summary>
    public void KeepPartial()
    {
        checkpoints.FinishPinnedRead();
        hasher.HashModified(checkpoints.Newest);
        checkpoints.AmendNewest();
        DiscardOlderCheckpoints();
        RehashDamaged();
        (IsTrusted, IsPartial) = (false, true);
    }

    /// <returns>How many pages did not match their digests.</returns>
    public long RehashAll()
    {
        DiscardOlderCheckpoints();
        unsaved.MaterializeAll();
        IsTrusted = false;
        long damaged = 0;
        Span<long> pages = stackalloc long[PageDigests.Batch];
        using var families = new PageSet(tree.NodesAt(tree.PageLevel - 1));
        for (long page = NextPossiblyUsed(0); page >= 0;)
        {
            int count = 0;
            for (; count < pages.Length && page >= 0; page = NextPossiblyUsed(page + 1))
            {
                verifier?.Verify(page);
                families.Add(TreeLayout.ParentOf(page));
                pages[count++] = page;
            }
            damaged += hasher.RehashPages(pages[..count], unsaved.Dirty);
        }
        memory.ClearDamage();
        hasher.RehashFamilies(families);
        return damaged;
    }

    /// <summary>
    /// Like <see cref="RehashAll"/>, but reads no page of an image: those are verified again at their next use.
    /// </summary>
    public long RehashMemory(PageAudit audit)
    {
        if (verifier is null)
        {
            return RehashAll();
        }
        DiscardOlderCheckpoints();
        IsTrusted = false;
        foreach (long family in audit.FamiliesInMemory())
        {
            audit.CheckMemory(family, memory.MarkDamaged);
        }
        long damaged = memory.Damaged.Count;
        RehashDamaged();
        verifier.ForgetAll();
        return damaged;
    }

    public void Rehash(long page)
    {
        DiscardOlderCheckpoints();
        unsaved.Materialize(page);
        IsTrusted = false;
        hasher.RehashPath(page);
        // The saved digests must describe it too.
        unsaved.Dirty.Add(page);
    }

    public void RehashDamaged()
    {
        foreach (long page in memory.Damaged)
        {
            Rehash(page);
        }
        memory.ClearDamage();
    }

    /// <summary>The only checkpoint may have any content, so it gets the lowest number.</summary>
    public void Distrust()
    {
        BfsAssert.That(checkpoints.Count == 1 && checkpoints.Newest.Count == 0);
        checkpoints.ResetNumber();
        IsTrusted = false;
    }

    /// <summary>Makes a distrusted state all zeros, which is checkpoint 0.</summary>
    public void Blank()
    {
        BfsAssert.That(!IsTrusted && LastCheckpoint.Value == 0 && checkpoints.Count == 1
            && checkpoints.Newest.Count == 0);
        using var families = new PageSet(tree.NodesAt(tree.PageLevel - 1));
        for (long page = tree.NextNonZeroPage(0); page >= 0; page = tree.NextNonZeroPage(page + 1))
        {
            verifier?.Verify(page);
            memory.Page(page).Clear();
            tree[tree.PageLevel, page] = default;
            unsaved.Dirty.Add(page);
            families.Add(TreeLayout.ParentOf(page));
        }
        memory.ClearDamage();
        hasher.RehashFamilies(families);
        (IsTrusted, IsPartial) = (true, false);
    }

    /// <summary>Rehashing logs no old digests, so it would invalidate older checkpoints.</summary>
    private void DiscardOlderCheckpoints()
    {
        BfsAssert.That(checkpoints.Newest.Count == 0);
        checkpoints.FinishPinnedRead();
        checkpoints.DiscardBefore(LastCheckpoint);
    }

    /// <summary>The next page that is not zero according to the tree, or is unsaved; -1 if there is none.</summary>
    private long NextPossiblyUsed(long from)
    {
        long next = tree.NextNonZeroPage(from);
        foreach (PageSet changed in (ReadOnlySpan<PageSet>)[unsaved.Dirty, unsaved.Saving])
        {
            long other = changed.Next(from);
            if (other >= 0 && (next < 0 || other < next))
            {
                next = other;
            }
        }
        return next;
    }
}
