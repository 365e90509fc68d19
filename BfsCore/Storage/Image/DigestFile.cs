using System.Runtime.InteropServices;
using BfsCore.State;

namespace BfsCore.Storage.Image;

/// <summary>
/// state.digests: the partition tree of state.image (<see cref="TreeLayout"/>), stored so that startup need not compute
/// it. Its root identifies its checkpoint. Earlier builds do not update the file, so it is rebuilt after one of them
/// has saved.
/// </summary>
internal sealed class DigestFile(IStateDisk disk, TreeLayout layout)
{
    private const int PageBytes = PagedState.PageBytes;

    /// <summary>The pages read at a time to compute digests: 16 MB.</summary>
    private const int PiecePages = 4096;

    public bool Exists => disk.Length(StatePart.Digests) == layout.SizeBytes;

    public Digest Root => Read(0, 0);

    /// <summary>Whether these are the digests of a checkpoint with that root; false if they cannot be read.</summary>
    public bool Has(in Digest root)
    {
        try
        {
            return Exists && Root == root && Compute(0, 0) == root;
        }
        catch (IOException)
        {
            return false;
        }
    }

    /// <returns>Whether they lead to the checkpoint's root.</returns>
    public bool TryReadVerified(long family, StateMeta meta, Span<Digest> digests)
    {
        long first = family * TreeLayout.Fanout;
        disk.Read(StatePart.Digests, layout.OffsetOf(layout.PageLevel, first), MemoryMarshal.AsBytes(digests));
        // An interrupted save may have left others there.
        digests[(int)Math.Clamp(meta.Used - first, 0, TreeLayout.Fanout)..].Clear();
        Digest digest = layout.NodeDigest(layout.PageLevel - 1, family, MemoryMarshal.AsBytes(digests));
        for (int level = layout.PageLevel - 1; level > 0; level--)
        {
            if (Read(level, family) != digest)
            {
                return false;
            }
            family = TreeLayout.ParentOf(family);
            digest = Compute(level - 1, family);
        }
        return digest == meta.Root;
    }

    /// <summary>Durably removes the root, so that the digests belong to no checkpoint.</summary>
    public void Invalidate()
    {
        try
        {
            disk.Punch(StatePart.Digests, layout.OffsetOf(0, 0), Digest.SizeBytes);
        }
        catch (IOException)
        {
            // Changing part of a bad sector would have to read it.
            disk.Resize(StatePart.Digests, 0);
        }
        disk.Sync(StatePart.Digests);
    }

    /// <summary>Replaces the digests of consecutive pages.</summary>
    public void Write(long firstPage, ReadOnlySpan<Digest> digests) => disk.Write(StatePart.Digests,
        layout.OffsetOf(layout.PageLevel, firstPage), MemoryMarshal.AsBytes(digests));

    /// <summary>Zeroes the digests of a run of zero pages.</summary>
    public void Clear(long firstPage, long count) => disk.Punch(StatePart.Digests,
        layout.OffsetOf(layout.PageLevel, firstPage), count * Digest.SizeBytes);

    /// <summary>The families of sibling pages in a range that have any digest written.</summary>
    public PageSet FamiliesIn(long firstPage, long endPage)
    {
        var families = new PageSet(layout.NodesAt(layout.PageLevel - 1));
        long from = layout.OffsetOf(layout.PageLevel, firstPage);
        long to = layout.OffsetOf(layout.PageLevel, endPage);
        while (from < to && disk.TryNextData(StatePart.Digests, from, out long start, out from) && start < to)
        {
            for (start -= start % TreeLayout.FamilyBytes; start < Math.Min(from, to); start += TreeLayout.FamilyBytes)
            {
                families.Add(start / TreeLayout.FamilyBytes);
            }
        }
        return families;
    }

    /// <summary>Recomputes the interior nodes above changed pages.</summary>
    /// <param name="families">Families of pages that have changed.</param>
    /// <param name="isRootLast">Syncs everything else before the root is written.</param>
    public void Update(PageSet families, bool isRootLast = false)
    {
        PageSet changed = families;
        var children = new byte[Math.Min(families.Count, TreeLayout.Fanout) * TreeLayout.FamilyBytes];
        for (int level = layout.PageLevel - 1; level >= 0; level--)
        {
            if (level == 0 && isRootLast)
            {
                disk.Sync(StatePart.Digests);
            }
            var above = new PageSet(layout.NodesAt(Math.Max(level - 1, 0)));
            for (long first = changed.Next(0), end; first >= 0; first = changed.Next(end))
            {
                end = first + 1;
                while (end % TreeLayout.Fanout != 0 && changed.Contains(end))
                {
                    end++;
                }
                UpdateSiblings(level, first, children.AsSpan(0, (int)(end - first) * TreeLayout.FamilyBytes));
                above.Add(TreeLayout.ParentOf(first));
            }
            if (changed != families)
            {
                changed.Dispose();
            }
            changed = above;
        }
        changed.Dispose();
    }

    /// <summary>
    /// Rebuilds the file from the image; unreadable pages count as zeros. A crash or power failure leaves a file
    /// without a root.
    /// </summary>
    /// <param name="endPage">Pages from this one on count as zeros too.</param>
    /// <param name="onProgress">Called periodically with the number of pages read.</param>
    /// <returns>How many pages were in use.</returns>
    public long Build(long endPage, Action<long>? onProgress)
    {
        if (Exists)
        {
            Invalidate();
        }
        disk.Resize(StatePart.Digests, 0);
        disk.Resize(StatePart.Digests, layout.SizeBytes);
        long read = 0;
        long position = 0;
        byte[] content = [];
        while (disk.TryNextData(StatePart.Image, position, out long start, out position))
        {
            long end = Math.Min(endPage, (position + PageBytes - 1) / PageBytes);
            for (long first = start / PageBytes; first < end; first += PiecePages)
            {
                int count = (int)Math.Min(PiecePages, end - first);
                if (content.Length < count * PageBytes)
                {
                    content = new byte[count * PageBytes];
                }
                ReadImage(first, content.AsSpan(0, count * PageBytes));
                Write(first, Hash(content, count));
                read += count;
                onProgress?.Invoke(read);
            }
        }
        using PageSet families = FamiliesIn(0, layout.Pages);
        Update(families, isRootLast: true);
        disk.Sync(StatePart.Digests);
        return read;
    }

    /// <summary>
    /// Extends the file durably by the interior nodes of a larger layout. It then holds the tree in both layouts, since
    /// the pages' digests are in the same place.
    /// </summary>
    /// <param name="stored">Reads this file.</param>
    public void Extend(TreeLayout grown, IDigestMemory stored)
    {
        int added = grown.Levels - layout.Levels;
        disk.Resize(StatePart.Digests, grown.SizeBytes);
        // The new levels are transparent.
        Span<byte> root = stackalloc byte[Digest.SizeBytes];
        stored.Read(layout.OffsetOf(0, 0), root);
        for (int level = 0; level <= added; level++)
        {
            disk.Write(StatePart.Digests, grown.OffsetOf(level, 0), root);
        }
        // The tree itself says where its holes are: asking the file system may block. An invalidated root is zero too.
        List<long> families = [0];
        for (int level = 1; level < layout.PageLevel; level++)
        {
            families = CopyFamilies(level, families, stored, grown.OffsetOf(level + added, 0));
        }
        disk.Sync(StatePart.Digests);
    }

    /// <summary>Durably removes the interior nodes, where a larger layout has the digests of its new pages.</summary>
    public void RemoveInterior()
    {
        long start = layout.OffsetOf(layout.PageLevel - 1, 0);
        disk.Punch(StatePart.Digests, start, layout.SizeBytes - start);
        disk.Sync(StatePart.Digests);
    }

    /// <param name="families">Of this level, ascending.</param>
    /// <param name="target">The new offset of the level.</param>
    /// <returns>The families of the next interior level that lie below a node that is not zero.</returns>
    private List<long> CopyFamilies(int level, List<long> families, IDigestMemory stored, long target)
    {
        const int MaxRun = 512;
        var piece = new Digest[MaxRun * TreeLayout.Fanout];
        List<long> below = [];
        for (int at = 0, run; at < families.Count; at += run)
        {
            run = 1;
            while (run < MaxRun && at + run < families.Count && families[at + run] == families[at] + run)
            {
                run++;
            }
            long first = families[at] * TreeLayout.Fanout;
            Span<Digest> digests = piece.AsSpan(0, run * TreeLayout.Fanout);
            stored.Read(layout.OffsetOf(level, first), MemoryMarshal.AsBytes(digests));
            disk.Write(StatePart.Digests, target + (first * Digest.SizeBytes), MemoryMarshal.AsBytes(digests));
            for (int i = 0; i < digests.Length && level + 1 < layout.PageLevel; i++)
            {
                // Damage may have left a digest in the padding.
                if (!digests[i].IsZero && first + i < layout.NodesAt(level))
                {
                    below.Add(first + i);
                }
            }
        }
        return below;
    }

    private static Digest[] Hash(byte[] content, int count)
    {
        const int Share = 256;
        var digests = new Digest[count];
        if (count <= Share)
        {
            PageDigests.Of(content.AsSpan(0, count * PageBytes), digests);
            return digests;
        }
        Parallel.For(0, (count + Share - 1) / Share, share =>
        {
            int first = share * Share;
            int pages = Math.Min(Share, count - first);
            PageDigests.Of(content.AsSpan(first * PageBytes, pages * PageBytes), digests.AsSpan(first, pages));
        });
        return digests;
    }

    private void ReadImage(long page, Span<byte> content)
    {
        try
        {
            disk.Read(StatePart.Image, page * PageBytes, content);
        }
        catch (IOException) when (content.Length > PageBytes)
        {
            for (; !content.IsEmpty; page++, content = content[PageBytes..])
            {
                ReadImage(page, content[..PageBytes]);
            }
        }
        catch (IOException)
        {
            content.Clear();
        }
    }

    /// <summary>Recomputes adjacent nodes with one read and one write.</summary>
    /// <param name="children">A buffer for the children of all of them.</param>
    private void UpdateSiblings(int level, long first, Span<byte> children)
    {
        disk.Read(StatePart.Digests, layout.OffsetOf(level + 1, first << TreeLayout.FanoutBits), children);
        Span<Digest> digests = stackalloc Digest[children.Length / TreeLayout.FamilyBytes];
        for (int i = 0; i < digests.Length; i++)
        {
            digests[i] = layout.NodeDigest(level, first + i,
                children.Slice(i * TreeLayout.FamilyBytes, TreeLayout.FamilyBytes));
        }
        disk.Write(StatePart.Digests, layout.OffsetOf(level, first), MemoryMarshal.AsBytes(digests));
    }

    private Digest Compute(int level, long index)
    {
        Span<byte> family = stackalloc byte[TreeLayout.FamilyBytes];
        disk.Read(StatePart.Digests, layout.OffsetOf(level + 1, index << TreeLayout.FanoutBits), family);
        return layout.NodeDigest(level, index, family);
    }

    private Digest Read(int level, long index)
    {
        Span<byte> digest = stackalloc byte[Digest.SizeBytes];
        disk.Read(StatePart.Digests, layout.OffsetOf(level, index), digest);
        return Digest.Read(digest);
    }
}
