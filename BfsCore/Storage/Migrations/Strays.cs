using BfsCore.State;
using BfsCore.Storage.Image;

namespace BfsCore.Storage.Migrations;

/// <summary>
/// Removes <em>strays</em> from an image: pages that its checkpoint has as zeros, and in which release 1.1.0 put bulk
/// data of later batches. Every start removes those beyond the used range.
/// </summary>
internal sealed class Strays(IStateDisk disk, StateMeta meta)
{
    private const int PageBytes = PagedState.PageBytes;

    private readonly DigestFile _digests = new(disk, meta.Layout);

    /// <summary>Durable on return.</summary>
    /// <param name="regions">Where strays may be.</param>
    /// <param name="logged">The pages whose content the vote log has. After a power failure there are more.</param>
    public void Remove(PageRange[] regions, IReadOnlyList<long> logged)
    {
        IEnumerable<long> families = FamiliesWithData(regions)
            .Concat(logged.Where(page => page < meta.Used).Select(TreeLayout.ParentOf).Distinct());
        if (!_digests.Has(meta.Root) || !families.All(TryClearZeroPages))
        {
            // Without digests, only the log tells.
            foreach (long page in logged.Where(page => page < meta.Used))
            {
                disk.Punch(StatePart.Image, page * PageBytes, PageBytes);
            }
        }
        // Even if there were none: an earlier start may have been killed before it synced.
        disk.Sync(StatePart.Image);
    }

    /// <summary>It never asks where data ends: that may be at the end of the image.</summary>
    private IEnumerable<long> FamiliesWithData(PageRange[] regions)
    {
        long page = 0;
        foreach (PageRange region in regions.OrderBy(region => region.First))
        {
            long end = Math.Min(region.End, meta.Used);
            for (page = NextWithData(Math.Max(page, region.First)); page < end;
                page = NextWithData((TreeLayout.ParentOf(page) + 1) * TreeLayout.Fanout))
            {
                yield return TreeLayout.ParentOf(page);
            }
        }
    }

    private long NextWithData(long page)
    {
        long start = page < meta.Used ? disk.NextData(StatePart.Image, page * PageBytes) : -1;
        return start < 0 ? long.MaxValue : start / PageBytes;
    }

    /// <returns>False if the family's digests are damaged.</returns>
    private bool TryClearZeroPages(long family)
    {
        Span<Digest> digests = stackalloc Digest[TreeLayout.Fanout];
        try
        {
            if (!_digests.TryReadVerified(family, meta, digests))
            {
                return false;
            }
        }
        catch (IOException)
        {
            return false;
        }
        long first = family * TreeLayout.Fanout, used = Math.Min(TreeLayout.Fanout, meta.Used - first);
        for (int start = 0, end; start < used; start = end + 1)
        {
            end = start;
            while (end < used && digests[end].IsZero)
            {
                end++;
            }
            if (end > start)
            {
                disk.Punch(StatePart.Image, (first + start) * PageBytes, (end - start) * PageBytes);
            }
        }
        return true;
    }
}
