using System.Globalization;
using System.Text.RegularExpressions;
using BfsClient.Commands.Status;
using BfsCore;
using BfsCore.Model;
using BfsCore.Net.Calls;

namespace BfsClient.Commands.Events;

/// <summary>A view that a replica has entered.</summary>
/// <param name="Reason">Why it left the one before; null if it only followed the others, or did not say.</param>
/// <param name="IsFault">It suspected the primary.</param>
internal sealed record EnteredView(DateTimeOffset Time, long View, string? Reason, bool IsFault);

/// <summary>View changes: all that this machine's replicas have logged, and the last one that others report.</summary>
internal static partial class ViewEvents
{
    private const string Followed = "other replicas have left it";

    public static IReadOnlyList<EnteredView> ReadLog(string path)
    {
        using var reader = new StreamReader(
            new FileStream(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete));
        return Parse(reader);
    }

    public static List<EnteredView> Parse(TextReader log)
    {
        var views = new List<EnteredView>();
        Match? left = null;
        while (log.ReadLine() is { } line)
        {
            if (Line().Match(line) is not { Success: true } match)
            {
                continue;
            }
            if (match.Groups["reason"].Success)
            {
                // Of several attempts, the first has the cause.
                left ??= match;
            }
            else if (DateTimeOffset.TryParse(match.Groups["time"].Value, CultureInfo.InvariantCulture, out var time))
            {
                string? reason = left?.Groups["reason"].Value;
                views.Add(new EnteredView(time, long.Parse(match.Groups["view"].Value, CultureInfo.InvariantCulture),
                    reason == Followed ? null : reason, left?.Groups["level"].Value == "warning"));
                left = null;
            }
        }
        return views;
    }

    /// <summary>One event for each view, with the first reason that a replica gives.</summary>
    public static IEnumerable<ClusterEvent> Of(IEnumerable<EnteredView> logged, ClusterStatus status,
        DateTimeOffset now) => logged.Concat(Reported(status, now)).GroupBy(entry => entry.View).Select(view =>
        {
            EnteredView? explained = view.FirstOrDefault(entry => entry.Reason is not null);
            int primary = new View(view.Key).Primary(status.Config.N).Value;
            return new ClusterEvent(view.First().Time, EventKind.View,
                explained is { IsFault: true } ? HealthLevel.Warning : HealthLevel.Ok, primary,
                $"replica {primary} became the primary of view {view.Key}"
                    + (explained is null ? "" : $": {explained.Reason}"));
        });

    /// <summary>The change to the present view, if a correct replica remembers it.</summary>
    private static IEnumerable<EnteredView> Reported(ClusterStatus status, DateTimeOffset now)
    {
        MonitorAnswer[] claims = [.. status.Answers.OfType<MonitorAnswer>()
            .Where(answer => answer is { ViewChanges: > 0, ViewChanging: false } && answer.ViewChangeTo == status.View)
            .OrderBy(answer => answer.ViewChangeAgoMicros)];
        if (claims.Length <= status.Liars)
        {
            yield break;
        }
        ViewChangeReason? reason = claims.CountBy(answer => answer.ViewChangeReason)
            .Where(claim => claim.Value > status.Liars && claim.Key != ViewChangeReason.OthersLeft)
            .Select(claim => (ViewChangeReason?)claim.Key).FirstOrDefault();
        yield return new EnteredView(now.AddMicroseconds(-Claimed.Count(claims[status.Liars].ViewChangeAgoMicros)),
            status.View, reason is { } known ? ClusterStatus.Reason(known) : null,
            reason is not (null or ViewChangeReason.Regular or ViewChangeReason.PrimaryLeft));
    }

    [GeneratedRegex(@"^(?<time>[0-9-]+ [0-9:.]+Z) (?<level>\w+): view change: "
        + "(entered view (?<view>[0-9]{1,18}) |leaving view [0-9]+ for view [0-9]+: (?<reason>.*))")]
    private static partial Regex Line();
}
