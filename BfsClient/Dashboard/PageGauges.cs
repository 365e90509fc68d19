using BfsClient.Commands.Status;
using static System.FormattableString;

namespace BfsClient.Dashboard;

/// <summary>Capacity and throughput, on the status page's first screen.</summary>
internal static class PageGauges
{
    /// <summary>Five minutes.</summary>
    private const int TrendPoints = 60;

    private const int TrendHeight = 30;

    public static Html Capacity(ClusterStatus status)
    {
        if (status.Usage is not { } usage)
        {
            return Html.Titled("capacity", "Capacity", PageText.Unknown);
        }
        long? snapshots = status.Drive is { } drive ? Math.Min(drive.SnapshotBytes, usage.UsedBytes) : null;
        long? files = usage.UsedBytes - snapshots;
        return Html.Titled("capacity", "Capacity",
            PageText.Figure($"{PageText.Percent(usage.UsedBytes, usage.SizeBytes)} used",
                $"{Findings.Bytes(usage.UsedBytes)} of {Findings.Bytes(usage.SizeBytes)}"),
            Html.Tag("svg", Html.Join(Bar("snapshots", usage.UsedBytes), Bar("files", files ?? usage.UsedBytes)),
                ("class", "bar"), ("aria-hidden", "true")),
            Html.Element("div", Html.Join(Key("files", files), Key("snapshots", snapshots),
                Key("available", usage.AvailableBytes)), "legend"));

        Html Bar(string style, long bytes) => Html.Tag("rect", "", ("class", style), ("height", "100%"),
            ("width", Invariant($"{HistoryPoint.Percent(bytes, usage.SizeBytes) ?? 0:F1}%")));

        static Html Key(string name, long? bytes) =>
            Html.Element("span", $"{name}: {(bytes is { } known ? Findings.Bytes(known) : "unknown")}", "key " + name);
    }

    public static Html Throughput(IReadOnlyList<HistoryPoint> history)
    {
        HistoryPoint[] points = [.. history.TakeLast(TrendPoints)];
        return Html.Titled("throughput", "Throughput", Html.Element("div", Html.Join(
            Gauge("operations", point => point.OperationsPerSecond, rate => Invariant($"{rate:N0}/s"), floor: 10),
            Gauge("into a replica", point => point.ReceivedBytesPerSecond, PageText.Rate, floor: 1e5),
            Gauge("out to clients", point => point.SentBytesPerSecond, PageText.Rate, floor: 1e5)), "figures"));

        Html Gauge(string label, Func<HistoryPoint, double?> rate, Func<double, string> text, double floor)
        {
            double?[] rates = [.. points.Select(rate)];
            return PageText.Figure(label, rates is [.., { } last] ? text(last) : "unknown", Trend(rates, floor));
        }
    }

    /// <param name="floor">The least height of the scale, so that an idle drive looks idle.</param>
    private static Html Trend(double?[] rates, double floor)
    {
        double top = Math.Max(floor, rates.Max() ?? 0), step = TrendPoints / Math.Max(1.0, rates.Length - 1);
        IEnumerable<string> steps = rates.Select((rate, i) => rate is not { } known ? ""
            : (i > 0 && rates[i - 1] is not null ? "L" : "M")
                + Invariant($"{i * step:0.#},{TrendHeight * (1 - (known / top)):0.#}h0"));
        return Html.Tag("svg", Html.Tag("path", "", ("d", string.Concat(steps))), ("class", "trend"),
            ("viewBox", $"0 0 {TrendPoints} {TrendHeight}"), ("preserveAspectRatio", "none"), ("aria-hidden", "true"));
    }
}
