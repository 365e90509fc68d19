using BfsCore.State;

namespace BfsCore.Hosting.Storage;

/// <summary>
/// Finds the <em>strays</em> at a start: pages that the checkpoint has as zeros, and that may hold bulk data of later
/// batches (docs/internals/state.md, "Bulk data").
/// </summary>
/// <param name="logged">The pages that the vote log refers to. After a power failure there may be more.</param>
internal sealed class StraySearch(IStateDisk disk, StateMeta meta, IReadOnlySet<long> logged) : IDisposable
{
    private readonly DigestFile _digests = new(disk, meta.Layout);
    private readonly Digest[] _family = new Digest[TreeLayout.Fanout];
    private long _familyRead = -1;

    public PageSet Strays { get; } = new(meta.Pages);

    /// <summary>Goes by the stored digests.</summary>
    /// <returns>False if those are damaged.</returns>
    public bool TryFindAll(PageRange[] regions)
    {
        try
        {
            return regions.All(TrySearch) && logged.Where(page => page < meta.Pages).All(TryJudge);
        }
        catch (IOException)
        {
            return false;
        }
    }

    /// <summary>Without digests, only the log tells.</summary>
    public void FindLogged()
    {
        Strays.Clear();
        foreach (long page in logged.Where(page => page < meta.Pages))
        {
            Strays.Add(page);
        }
    }

    /// <summary>Durably removes those that could not be found again without digests.</summary>
    public void PunchUnlogged()
    {
        for (long first = Strays.Next(0), end; first >= 0; first = Strays.Next(end + 1))
        {
            for (end = first; end < meta.Pages && Strays.Contains(end) && !logged.Contains(end); end++)
            {
                Strays.Remove(end);
            }
            if (end > first)
            {
                disk.Punch(StatePart.Image, first * PagedState.PageBytes, (end - first) * PagedState.PageBytes);
            }
        }
        // Even if there were none: an earlier start may have been killed before it synced.
        disk.Sync(StatePart.Image);
    }

    public void Dispose() => Strays.Dispose();

    /// <summary>It never asks where data ends: that may be at the end of the image.</summary>
    private bool TrySearch(PageRange region)
    {
        long end = Math.Min(region.End, meta.Pages);
        for (long page = NextWithData(region.First); page < end; page = NextWithData(page + 1))
        {
            if (!TryJudge(page))
            {
                return false;
            }
            while (IsUsedSibling(page + 1))
            {
                page++;
            }
        }
        return true;
    }

    private long NextWithData(long page)
    {
        long start = page < meta.Pages ? disk.NextData(StatePart.Image, page * PagedState.PageBytes) : -1;
        return start < 0 ? long.MaxValue : start / PagedState.PageBytes;
    }

    /// <summary>Whether a page is in the family that was read last, and not zero.</summary>
    private bool IsUsedSibling(long page) =>
        TreeLayout.ParentOf(page) == _familyRead && !_family[page % TreeLayout.Fanout].IsZero;

    private bool TryJudge(long page)
    {
        long family = TreeLayout.ParentOf(page);
        if (page < meta.Used && family != _familyRead && !_digests.TryReadVerified(_familyRead = family, meta, _family))
        {
            return false;
        }
        if (page >= meta.Used || _family[page % TreeLayout.Fanout].IsZero)
        {
            Strays.Add(page);
        }
        return true;
    }
}
