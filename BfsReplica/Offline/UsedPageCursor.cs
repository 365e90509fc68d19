using BfsCore;
using BfsCore.State;
using static BfsReplica.Offline.SavedImage;

namespace BfsReplica.Offline;

/// <summary>Finds the pages that may not be blank. The state's own tree would keep each digest it reads.</summary>
/// <param name="changed">The pages that the log has changed.</param>
internal sealed class UsedPageCursor(VerifiedImage image, PageSet changed)
{
    private readonly Digest[] _digests = new Digest[Fanout];
    private long _family = -1;

    /// <summary>The first one from a page on, or -1.</summary>
    public long Next(long page)
    {
        (long saved, long later) = (NextSaved(page), changed.Next(page));
        return saved < 0 || later < 0 ? Math.Max(saved, later) : Math.Min(saved, later);
    }

    private long NextSaved(long from)
    {
        for (long family = image.NextUsedFamily(TreeLayout.ParentOf(from)); family >= 0;
            family = image.NextUsedFamily(family + 1))
        {
            if (family != _family)
            {
                image.ReadDigests(family, _digests);
                _family = family;
            }
            for (long page = Math.Max(from, family * Fanout); page < (family + 1) * Fanout; page++)
            {
                if (!_digests[page % Fanout].IsZero)
                {
                    return page;
                }
            }
        }
        return -1;
    }
}
