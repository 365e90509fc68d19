using BfsCore.State;
using Microsoft.Extensions.Logging;

namespace BfsCore.Host;

/// <summary>Preserves the damaged pages that a replica finds, and groups them into incidents.</summary>
/// <param name="directory">For the evidence.</param>
[SupportedOSPlatform("linux")]
internal sealed class DamageWatch(PagedState pages, string directory, ILogger logger)
{
    /// <summary>The most that the check before a restart hashes: 64 MB.</summary>
    private const int MaxCheckedPages = 16_384;

    /// <summary>Scrubbing finds an attack's damaged pages one by one, and they should become one record.</summary>
    private const int QuietSeconds = 5;

    private PageEvidence? _damage;
    private bool _isRepaired;
    private long _count;
    private int _quietSeconds;

    /// <summary>The incident is repaired, and no more damage has been found for a while.</summary>
    public bool IsOver => _isRepaired && _quietSeconds >= QuietSeconds;

    /// <summary>Scrubbing or a first access has found a damaged page.</summary>
    public void OnDamagedPage(long page)
    {
        logger.LogError("page {Page} of the state is damaged, on disk or in memory; it is fetched from the others",
            page);
        _damage ??= new PageEvidence(directory, "scrubbing", logger);
        _damage.Add(page, pages.PageAt(pages.LastCheckpoint, page));
    }

    /// <summary>In an untrusted state, a page that differs from the other replicas' is damaged.</summary>
    public void OnPageReplaced(long page)
    {
        if (!pages.IsTrusted)
        {
            _damage ??= new PageEvidence(directory, "start", logger);
            _damage.Add(page, _damage.IsFull ? default : pages.ContentOf(page));
        }
    }

    public void OnTransferred() => _isRepaired = _damage is not null;

    public void OnSecond()
    {
        bool isQuiet = _damage?.Count == _count;
        (_quietSeconds, _count) = (isQuiet ? _quietSeconds + 1 : 0, _damage?.Count ?? 0);
    }

    /// <returns>Its evidence; null if there was none.</returns>
    public PageEvidence? End()
    {
        PageEvidence? damage = _damage;
        damage?.Close();
        (_damage, _isRepaired, _count, _quietSeconds) = (null, false, 0, 0);
        return damage;
    }

    /// <summary>
    /// Compares private memory with its digests, because a restart would erase damage there, and with it the evidence.
    /// The work is bounded: no damage that it misses is used after the restart.
    /// </summary>
    public (PageEvidence Evidence, int PagesChecked) CheckMemory()
    {
        var evidence = new PageEvidence(directory, "memory", logger);
        int count = 0;
        foreach (long family in pages.Audit.FamiliesInMemory().TakeWhile(_ => count < MaxCheckedPages))
        {
            count += pages.Audit.CheckMemory(family,
                page => evidence.Add(page, pages.PageAt(pages.LastCheckpoint, page)));
        }
        evidence.Close();
        if (evidence.Count > 0)
        {
            logger.LogError("{Count} pages of the state are damaged in memory; they are kept in {Path}",
                evidence.Count, evidence.Path);
        }
        return (evidence, count);
    }
}
