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
            return regions.SelectMany(PagesWithData).Concat(logged).Where(page => page < meta.Pages).All(TryJudge);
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

    private IEnumerable<long> PagesWithData(PageRange region)
    {
        const int PageBytes = PagedState.PageBytes;
        long from = region.First * PageBytes, to = Math.Min(region.End, meta.Pages) * PageBytes;
        while (from < to && disk.TryNextData(StatePart.Image, from, out long start, out from))
        {
            for (long page = start / PageBytes; page * PageBytes < Math.Min(from, to); page++)
            {
                yield return page;
            }
        }
    }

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
