using BfsCore.State;
using BfsCore.Storage.Image;

namespace BfsCore.Host;

/// <summary>How fast scrubbing reads.</summary>
/// <param name="PagesPerSecond">Zero if it is turned off.</param>
/// <param name="IsUrgent">It takes up to half of a busy replica's disk time, and otherwise up to a quarter.</param>
internal readonly record struct ScrubPace(long PagesPerSecond, bool IsUrgent)
{
    /// <summary>A pass is planned for this share of the period. The rest is for downtime and busy hours.</summary>
    private const double PlannedShare = 0.75;

    private const int LateFactor = 4;

    /// <summary>Few steps let an idle replica sleep.</summary>
    private const int StepsPerSecond = 4;

    public static ScrubPace FullSpeed => new(long.MaxValue, IsUrgent: true);

    public int FamiliesPerStep =>
        (int)Math.Clamp(PagesPerSecond / StepsPerSecond / TreeLayout.Fanout, 1, ImageScan.MaxFamilies);

    /// <param name="pages">The most that a pass reads.</param>
    /// <param name="age">Of this pass; null if that is unknown.</param>
    public static ScrubPace Of(ClusterConfig settings, long pages, TimeSpan? age)
    {
        if (settings.ScrubPagesPerSecond == 0)
        {
            return default;
        }
        TimeSpan planned = TimeSpan.FromHours(settings.ScrubHours * PlannedShare);
        bool isLate = age is null || age > planned;
        long needed = (long)Math.Ceiling(pages / planned.TotalSeconds) * (isLate ? LateFactor : 1);
        return new ScrubPace(Math.Max(settings.ScrubPagesPerSecond, needed), isLate);
    }

    /// <summary>The pause after a step.</summary>
    /// <param name="isBusy">Clients were served meanwhile.</param>
    public long PauseMillis(int families, long tookMillis, bool isBusy)
    {
        long paced = (families * TreeLayout.Fanout * 1000L / PagesPerSecond) - tookMillis;
        long yielded = IsUrgent ? tookMillis : 3 * tookMillis;
        return Math.Max(paced, isBusy ? yielded : 0);
    }
}
