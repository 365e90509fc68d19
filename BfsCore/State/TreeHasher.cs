namespace BfsCore.State;

/// <summary>Brings the digests of the partition tree up to date with the pages (§5.3.1).</summary>
internal sealed unsafe class TreeHasher(PageMemory memory, PartitionTree tree, WriteEpoch epoch)
{
    public long PagesHashed { get; private set; }

    /// <summary>
    /// Hashes the pages that were modified in this epoch and then their ancestors, each once. The digests that are
    /// replaced are logged in <paramref name="newest"/>.
    /// </summary>
    public void HashModified(CheckpointCopies newest)
    {
        newest.Sort();
        HashModifiedPages(newest);
        for (int level = tree.PageLevel - 1; level >= 0; level--)
        {
            HashAncestors(newest, level);
        }
    }

    /// <summary>Hashes at most a batch of pages, and corrects the tree's leaves.</summary>
    /// <returns>How many were wrong; these are added to <paramref name="corrected"/>.</returns>
    public int RehashPages(ReadOnlySpan<long> pages, PageSet corrected)
    {
        Span<Digest> digests = stackalloc Digest[PageDigests.Batch];
        PageDigests.Of(in *memory.Start, pages, digests[..pages.Length]);
        PagesHashed += pages.Length;
        int wrong = 0;
        for (int i = 0; i < pages.Length; i++)
        {
            if (digests[i] != tree[tree.PageLevel, pages[i]])
            {
                wrong++;
                tree[tree.PageLevel, pages[i]] = digests[i];
                corrected.Add(pages[i]);
            }
        }
        return wrong;
    }

    /// <summary>Hashes one page and its ancestors.</summary>
    public void RehashPath(long page)
    {
        tree[tree.PageLevel, page] = PartitionTree.PageDigest(memory.Page(page));
        for (int level = tree.PageLevel - 1; level >= 0; level--)
        {
            page = TreeLayout.ParentOf(page);
            tree[level, page] = tree.Compute(level, page);
        }
    }

    /// <summary>Hashes these parents of pages and their ancestors. The pages' digests must be up to date.</summary>
    public void RehashFamilies(PageSet families) => RehashUpwards(families, tree.PageLevel - 1);

    private void RehashUpwards(PageSet nodes, int level)
    {
        using var parents = new PageSet(tree.NodesAt(Math.Max(level - 1, 0)));
        for (long index = nodes.Next(0); index >= 0; index = nodes.Next(index + 1))
        {
            tree[level, index] = tree.Compute(level, index);
            parents.Add(TreeLayout.ParentOf(index));
        }
        if (level > 0)
        {
            RehashUpwards(parents, level - 1);
        }
    }

    private void HashModifiedPages(CheckpointCopies newest)
    {
        Span<long> unknown = stackalloc long[PageDigests.Batch];
        int count = 0;
        for (int i = 0; i < newest.Count; i++)
        {
            if (!epoch.HasDigest(newest.PageIndex(i)))
            {
                unknown[count++] = newest.PageIndex(i);
            }
            if (count == unknown.Length || i == newest.Count - 1)
            {
                HashPages(unknown[..count]);
                count = 0;
            }
        }
        DigestLog log = newest.DigestsAt(tree.PageLevel);
        for (int i = 0; i < newest.Count; i++)
        {
            long page = newest.PageIndex(i);
            Replace(log, tree.PageLevel, page, epoch.DigestOf(page));
        }
    }

    private void HashPages(ReadOnlySpan<long> pages)
    {
        Span<Digest> digests = stackalloc Digest[PageDigests.Batch];
        PageDigests.Of(in *memory.Start, pages, digests[..pages.Length]);
        for (int i = 0; i < pages.Length; i++)
        {
            epoch.SetDigest(pages[i], digests[i]);
        }
        PagesHashed += pages.Length;
    }

    private void HashAncestors(CheckpointCopies newest, int level)
    {
        DigestLog children = newest.DigestsAt(level + 1);
        DigestLog log = newest.DigestsAt(level);
        long previous = -1;
        for (int slot = 0; slot < children.Count; slot++)
        {
            long index = TreeLayout.ParentOf(children.Index(slot));
            if (index != previous)
            {
                Replace(log, level, index, tree.Compute(level, index));
                previous = index;
            }
        }
    }

    private void Replace(DigestLog log, int level, long index, Digest digest)
    {
        Digest old = tree[level, index];
        if (old != digest)
        {
            log.Add(index, old);
            tree[level, index] = digest;
        }
    }
}
