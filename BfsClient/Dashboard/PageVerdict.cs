using BfsClient.Commands.Status;
using BfsClient.Commands.Terminal;
using BfsCore;
using Spectre.Console;

namespace BfsClient.Dashboard;

/// <summary>The top of the status page: which cluster this is, how it is, and the checks that are not ok.</summary>
internal static class PageVerdict
{
    public static string LevelOf(IReadOnlyList<HealthCheck> checks) =>
        checks.Max(check => check.Level).ToString().ToLowerInvariant();

    public static Html Summary(MonitoringSample sample, IReadOnlyList<HealthCheck> checks)
    {
        ClusterConfig config = sample.Status.Config;
        string faults = config.Tolerates == FaultModel.Crashes ? "crash" : "fail or lie";
        return Html.Section("summary",
            Html.Element("header", Html.Join(Html.Element("h1", sample.Name),
                Html.Note(config.N == 1 ? "1 replica" : $"{config.N} replicas, of which {config.F} may {faults}"),
                Html.Element("p", sample.Fingerprint, "note fingerprint"))),
            Html.Element("div", Html.Join(Html.Element("strong", Verdict(checks)),
                Html.Element("p", StatusText.Headline(sample.Status).RemoveMarkup())), "verdict " + LevelOf(checks)),
            sample.Problem is { } problem ? Html.Element("p", problem, "problem") : "",
            FaultModelText.Caveat(config) is { } caveat ? Html.Note(caveat) : "");
    }

    /// <summary>The worst first. The unknown ones share a line for each reason.</summary>
    public static Html Attention(ClusterStatus status, IReadOnlyList<HealthCheck> checks)
    {
        Html[] items =
        [
            .. StatusText.Failing(status).Select(check => Item(check.LevelName, check.Name, check.Cause, check.Remedy)),
            .. checks.Where(check => check.IsUnknown).GroupBy(check => check.Cause, check => check.Name)
                .Select(names => Item("unknown", string.Join(", ", names), names.Key, remedy: null)),
        ];
        return items.Length == 0 ? Html.Section("attention")
            : Html.Section("attention", Html.Element("ul", Html.Join(items)));
    }

    private static string Verdict(IReadOnlyList<HealthCheck> checks) => checks.MaxBy(check => check.Level) switch
    {
        { Level: HealthLevel.Critical, Name: CheckNames.Redundancy } => "Data in danger",
        { Level: HealthLevel.Critical } => "Not working",
        { Level: HealthLevel.Warning } => "Needs attention",
        _ => checks.Any(check => check.IsUnknown) ? "No problem found" : "Healthy",
    };

    private static Html Item(string level, string name, string cause, string? remedy) => Html.Element("li", Html.Join(
        Html.Element("span", level, "badge"), Html.Element("b", name), Html.Element("span", cause),
        remedy is null ? "" : Html.Note("What to do: " + remedy)), level);
}
