using BfsCore;
using BfsCore.Model.Configuration;
using BfsCore.Net.Calls;
using BfsCore.Net.Channels;

namespace BfsClient.Commands.Settings;

/// <summary>
/// Measures whether new settings would stop the drive or its mounts. Only another agreed change undoes one, and that
/// needs a drive that works.
/// </summary>
internal static class SettingRisks
{
    /// <summary>A view change takes about so many round trips.</summary>
    private const int TimeoutRoundTrips = 4;

    private static readonly TimeSpan AnswerTimeout = TimeSpan.FromSeconds(1);

    /// <returns>A sentence for each risk.</returns>
    public static IEnumerable<string> Of(ClusterConfig members, IReadOnlyList<Setting> settings)
    {
        ClusterConfig after = TunableSettings.Apply(members, settings);
        if (after.MaxClockSkewMillis < members.MaxClockSkewMillis
            && OfClocks(after, ClockReport.AskAllAsync(members, AnswerTimeout).GetAwaiter().GetResult()) is { } skew)
        {
            yield return skew;
        }
        if (after.ViewChangeTimeoutMillis < members.ViewChangeTimeoutMillis
            && OfLinks(after, Questions.Links.AskAllAsync(members, AnswerTimeout).GetAwaiter().GetResult()) is { } slow)
        {
            yield return slow;
        }
    }

    public static string? OfClocks(ClusterConfig after, IReadOnlyList<ClockReport?> clocks) =>
        (clocks.Max(clock => clock?.OffsetSeconds) - clocks.Min(clock => clock?.OffsetSeconds)) * 1e3 is { } spread
        && spread > after.MaxClockSkewMillis / 2.0
            ? $"the replicas' clocks are {spread:F0} ms apart; with a limit of {after.MaxClockSkewMillis} ms the drive "
                + "may stop. Synchronize the clocks (NTP) first"
            : null;

    public static string? OfLinks(ClusterConfig after, IReadOnlyList<LinkReport[]?> links) =>
        links.SelectMany(row => row ?? []).Select(link => link.RoundTripMicros / 1000).DefaultIfEmpty().Max()
            is var millis && millis > after.ViewChangeTimeoutMillis / TimeoutRoundTrips
            ? $"a round trip between replicas takes {millis} ms; with a timeout of {after.ViewChangeTimeoutMillis} ms "
                + $"they may replace their primary again and again. Choose at least {millis * TimeoutRoundTrips}"
            : null;
}
