using System.Numerics;
using System.Runtime.InteropServices;

namespace BfsCore.State;

/// <summary>
/// Judges a state that has an image for scrubbing, a family of 64 pages at a time. The caller reads and hashes the
/// file, on any thread; this reads only private memory, and the file again for a page that seems damaged.
/// </summary>
internal sealed class PageAudit(PageMemory memory, PartitionTree tree, CheckpointChain checkpoints,
    UnsavedPages unsaved, ImageVerifier? verifier)
{
    private const int Fanout = TreeLayout.Fanout;

    /// <summary>The most families that are searched at once, whatever the state's size: 1 GB.</summary>
    private const int MaxFamilies = 4096;

    /// <summary>Whether so much is in use that no step may visit all of it.</summary>
    public bool IsLarge => Walk(NextUsedFamily).Count() == MaxFamilies;

    public TreeLayout Layout => tree.Layout;

    private int FamilyLevel => tree.PageLevel - 1;

    /// <summary>Whether a family has a page that is not zero at the newest checkpoint.</summary>
    public bool IsUsed(long family) => family < tree.NodesAt(FamilyLevel) && !tree[FamilyLevel, family].IsZero;

    /// <summary>The next used family from this one on, or -1. It reads no digest of a page.</summary>
    public long NextUsedFamily(long family)
    {
        while (family < tree.NodesAt(FamilyLevel))
        {
            int level = 0;
            while (level <= FamilyLevel && !tree[level, family >> BitsBelow(level)].IsZero)
            {
                level++;
            }
            if (level > FamilyLevel)
            {
                return family;
            }
            family = ((family >> BitsBelow(level)) + 1) << BitsBelow(level);
        }
        return -1;
    }

    /// <summary>Marks the pages of a family that are damaged in the file, and has the next save rewrite them.</summary>
    /// <param name="found">The digests of what the file held a moment ago. A save may have changed it since.</param>
    /// <param name="areStored">The file of the digests held the same.</param>
    public void JudgeFile(long family, ReadOnlySpan<Digest> found, bool areStored)
    {
        Digest digest = Layout.NodeDigest(FamilyLevel, family, MemoryMarshal.AsBytes(found));
        if (areStored && digest == tree[FamilyLevel, family])
        {
            return;
        }
        long first = family * Fanout;
        for (long page = first; page < Math.Min(first + Fanout, memory.PageCount); page++)
        {
            if (!IsUnsaved(page) && found[(int)(page - first)] != tree[tree.PageLevel, page])
            {
                Confirm(page);
            }
        }
    }

    /// <summary>
    /// A bounded number of families for <see cref="CheckMemory"/>: those that were written, then the first in use.
    /// Scrubbing reaches the others.
    /// </summary>
    public IEnumerable<long> FamiliesInMemory() => Walk(family => NextFamilyOf(unsaved.Dirty, family))
        .Concat(Walk(family => NextFamilyOf(unsaved.Saving, family))).Concat(Walk(NextUsedFamily)).Distinct();

    /// <summary>Compares the used pages of a family that a restart would erase with their digests.</summary>
    /// <param name="onDamaged">Called with each page that differs.</param>
    /// <returns>How many were compared.</returns>
    public int CheckMemory(long family, Action<long> onDamaged)
    {
        int count = 0;
        for (ulong pages = PrivatePagesOf(family); pages != 0; pages &= pages - 1)
        {
            long page = (family * Fanout) + BitOperations.TrailingZeroCount(pages);
            if (page >= memory.PageCount || unsaved.IsCleared(page) || tree[tree.PageLevel, page].IsZero)
            {
                continue;
            }
            count++;
            ReadOnlySpan<byte> copy = checkpoints.FindCopy(checkpoints.Newest.Number, page);
            if (PartitionTree.PageDigest(copy.IsEmpty ? memory.Page(page) : copy) != tree[tree.PageLevel, page])
            {
                onDamaged(page);
            }
        }
        return count;
    }

    private static long NextFamilyOf(PageSet pages, long family) => TreeLayout.ParentOf(pages.Next(family * Fanout));

    /// <param name="next">The next family from one on, or -1.</param>
    private static IEnumerable<long> Walk(Func<long, long> next)
    {
        for (long family = next(0), n = 0; family >= 0 && n < MaxFamilies; family = next(family + 1), n++)
        {
            yield return family;
        }
    }

    private int BitsBelow(int level) => (FamilyLevel - level) * TreeLayout.FanoutBits;

    private bool IsUnsaved(long page) => unsaved.Dirty.Contains(page) || unsaved.Saving.Contains(page);

    private ulong PrivatePagesOf(long family)
    {
        long first = family * Fanout;
        int count = (int)Math.Min(Fanout, memory.PageCount - first);
        ulong pages = memory.Image!.FindPrivate(first, count);
        for (int i = 0; i < count; i++)
        {
            if (IsUnsaved(first + i))
            {
                pages |= 1UL << i;
            }
        }
        return pages;
    }

    private void Confirm(long page)
    {
        Span<byte> content = stackalloc byte[PageMemory.PageBytes];
        bool isReadable = memory.ReadOrZero(page, content);
        bool isRight = PartitionTree.PageDigest(content) == tree[tree.PageLevel, page];
        if (isReadable && isRight)
        {
            return;
        }
        // First, because it would take the digest of a page that is being repaired for the file's.
        verifier!.Verify(page);
        unsaved.Dirty.Add(page);
        if (!isRight)
        {
            memory.MarkDamaged(page);
        }
    }
}
