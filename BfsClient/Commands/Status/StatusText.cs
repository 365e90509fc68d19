using System.Globalization;
using BfsClient.Commands.Relays;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Model.Configuration;
using BfsCore.Net.Calls;
using BfsCore.Net.Channels;
using Spectre.Console;

namespace BfsClient.Commands.Status;

/// <summary>A cluster's status for the user: tables of replicas and checks, a summary and notes.</summary>
internal static class StatusText
{
    /// <summary>Border and padding of a column.</summary>
    private const int BorderWidth = 3;

    /// <summary>Columns to drop in a narrow terminal, in this order.</summary>
    private static readonly string[] s_lessImportant = ["pid", "build", "address", "req/s", "stable"];

    /// <param name="width">Of the terminal.</param>
    public static Table Table(ClusterStatus status, int width)
    {
        List<string[]> columns =
        [
            ["replica", .. Cells(status, (replica, _) => Text(replica.Id.Value))],
            ["address", .. Cells(status, (replica, _) => $"{UserText.Of(replica.Host)}:{replica.Port}")],
            ["pid", .. Cells(status, (_, answer) => Text(answer?.Pid))],
            ["is", .. Cells(status, (replica, answer) =>
                answer is { } known ? status.Activity(known) : status.Unreachable(replica.Id))],
            ["view", .. Cells(status, (_, answer) => Text(answer?.View))],
            ["executed", .. Cells(status, (_, answer) => Text(answer?.LastExecuted))],
            ["stable", .. Cells(status, (_, answer) =>
                answer is { } known ? $"{known.StableCheckpoint} {known.StableDigest.ToString()[..8]}" : "")],
            ["req/s", .. Cells(status, (replica, answer) => answer is null ? ""
                : status.RequestsPerSecond(replica.Id).ToString("F0", CultureInfo.InvariantCulture))],
            ["build", .. Cells(status, (replica, answer) => answer is null ? ""
                : status.Builds[replica.Id.Value]?.ShortBuild ?? "")],
        ];
        foreach (string name in s_lessImportant)
        {
            if (columns.Sum(c => c.Max(text => text.Length) + BorderWidth) < width)
            {
                break;
            }
            columns.RemoveAll(c => c[0] == name);
        }
        Table table = new Table().Border(TableBorder.Rounded).AddColumns([.. columns.Select(c => c[0])]);
        for (int i = 0; i < status.Config.N; i++)
        {
            table.AddRow([.. columns.Select(c => c[0] == "is" && status.Answers[i] is null
                ? $"[red]{UserText.Markup(c[i + 1])}[/]" : UserText.Markup(c[i + 1]))]);
        }
        return table;
    }

    private static IEnumerable<string> Cells(ClusterStatus status, Func<ReplicaInfo, MonitorAnswer?, string> text) =>
        status.Config.Replicas.Select(replica => text(replica, status.Answers[replica.Id.Value]));

    /// <summary>One line: whether the drive works, and each failing check with its cause and remedy.</summary>
    public static string Summary(ClusterStatus status)
    {
        IReadOnlyList<HealthCheck> failing = Failing(status);
        string checks = string.Join("; ", failing.Select(c => $"{c.Cause}: {c.Remedy} [{c.Name}]"));
        return Colored(failing, failing switch
        {
            [] => Availability(status, failing),
            [{ Name: CheckNames.Quorum, Level: HealthLevel.Critical }, ..] => checks,
            _ => $"{Availability(status, failing)}; {checks}",
        });
    }

    /// <summary>Whether the drive works, to go above <see cref="Checks"/>.</summary>
    public static string Headline(ClusterStatus status)
    {
        IReadOnlyList<HealthCheck> failing = Failing(status);
        return Colored(failing, Availability(status, failing));
    }

    public static Table Checks(ClusterStatus status)
    {
        IReadOnlyList<HealthCheck> checks = status.Checks;
        Table table = new Table().Border(TableBorder.Rounded).AddColumn(new TableColumn("check").NoWrap())
            .AddColumn(new TableColumn("level").NoWrap()).AddColumn("found");
        foreach (HealthCheck check in checks)
        {
            table.AddRow(check.Name, Colored([check], check.LevelName), UserText.Markup(check.Cause)
                + (check.Remedy is { } remedy ? $"\n[bold]what to do:[/] {UserText.Markup(remedy)}" : ""));
        }
        return table;
    }

    /// <summary>The worst first. Without a quorum, two others say nothing new.</summary>
    public static IReadOnlyList<HealthCheck> Failing(ClusterStatus status)
    {
        IReadOnlyList<HealthCheck> checks = status.Checks;
        bool lacksQuorum = checks.Any(c => c is { Name: CheckNames.Quorum, Level: HealthLevel.Critical });
        return [.. checks.Where(c => c.Level != HealthLevel.Ok
            && !(lacksQuorum && c.Name is CheckNames.Execution or CheckNames.Tolerance))
            .OrderByDescending(c => c.Level)];
    }

    private static string Colored(IReadOnlyList<HealthCheck> worstFirst, string text) => worstFirst switch
    {
        [{ Level: HealthLevel.Critical }, ..] => $"[red]{UserText.Markup(text)}[/]",
        [{ Level: HealthLevel.Warning }, ..] => $"[yellow]{UserText.Markup(text)}[/]",
        _ => UserText.Markup(text),
    };

    private static string Availability(ClusterStatus status, IReadOnlyList<HealthCheck> failing)
    {
        string counts = AvailabilityChecks.Counts(status);
        if (failing is [{ Level: HealthLevel.Critical } worst, ..])
        {
            // No later check can be critical, so no other is.
            if (worst.Name == CheckNames.Redundancy)
            {
                return $"{counts}: the drive works, but data is lost or in danger";
            }
            return worst.Name == CheckNames.Quorum ? worst.Cause : $"{counts}, but the drive does not work";
        }
        if (status.ViewChanging)
        {
            return $"{counts}: they are changing to view {status.View}, and the drive waits for that";
        }
        if (failing.Any(check => check.Name == CheckNames.Seal))
        {
            return $"{counts}: the drive is read-only";
        }
        int[] absent = [.. Enumerable.Range(0, status.Config.N).Where(i => !status.IsInService(i))];
        if (absent is [var only] && status.IsRecovering(only))
        {
            return $"{counts}: the drive works; replica {only} is recovering";
        }
        if (!status.PrimaryAnswers)
        {
            return $"{counts}, but not the primary, replica {status.Primary.Value}: the others replace it by "
                + "themselves";
        }
        if (status.Reachable == status.Config.N)
        {
            return $"{counts}: {(failing.Count > 0 ? "the drive works" : WithoutProblems(status))}";
        }
        int spare = status.FaultsTolerated;
        return $"{counts}: the drive works and tolerates {(spare == 0 ? "no" : Text(spare))} further "
            + $"failure{(spare > 1 ? "s" : "")}";
    }

    private static string WithoutProblems(ClusterStatus status) =>
        status.Checks.Where(check => check.IsUnknown).Select(check => check.Name).ToArray() is [_, ..] unknown
            ? $"no problem was found; unknown: {string.Join(", ", unknown)}" : "all is well";

    /// <summary>What is worth knowing besides the checks.</summary>
    public static IEnumerable<string> Notes(ClusterStatus status) =>
    [
        .. FaultModelText.Caveat(status.Config) is { } caveat ? [caveat] : Array.Empty<string>(),
        .. Layout(status), .. status.Misbehavior.Notes.Select(UserText.Markup), .. ViewChanges(status),
        .. Scrubbing(status), .. Network(status),
    ];

    /// <summary>The newest conflicts of this machine's mounts.</summary>
    public static IEnumerable<string> Conflicts(ClusterStatus status)
    {
        const int maxShown = 10;
        foreach (ListedConflict conflict in status.Conflicts.Take(maxShown))
        {
            yield return string.Create(CultureInfo.InvariantCulture,
                $"[yellow]conflict[/] on {conflict.Time.ToLocalTime():MMM d, HH:mm}: {UserText.Markup(conflict.Text)}");
        }
        if (status.Conflicts.Count > maxShown)
        {
            yield return $"{status.Conflicts.Count - maxShown} earlier conflicts of this week are in bfs status --json";
        }
    }

    public static string Durability(ClusterConfig config) => config.Durability == BfsCore.Durability.Disk
        ? "fsync returns when the data is on disks"
        : "fsync returns when the data is in memory: a power failure of all replicas may take what was written last";

    private static IEnumerable<string> Layout(ClusterStatus status) => status.Redundancy.Census.Layout switch
    {
        DataLayout.Pages => ["large files are written to the replicated pages"],
        DataLayout.Copies => ["large files are written as copies: each replica has all their data"],
        DataLayout.Coded =>
        [
            $"large files are written coded: any {(status.Config with { Data = DataLayout.Coded }).DataFragments} of "
                + $"the {status.Config.N} replicas yield their data",
        ],
        _ => [],
    };

    /// <summary>One line for each replica that has seen a view change.</summary>
    private static IEnumerable<string> ViewChanges(ClusterStatus status)
    {
        foreach (MonitorAnswer? answer in status.Answers)
        {
            if (answer is { } known && ClusterStatus.LastViewChange(known) is { } sentence)
            {
                yield return UserText.Markup($"replica {known.Id} {sentence}");
            }
        }
    }

    private static IEnumerable<string> Scrubbing(ClusterStatus status)
    {
        foreach (int id in status.Answering)
        {
            if (status.ScrubOf(id) is { } scrub)
            {
                yield return $"replica {id} {scrub.Text}";
            }
        }
    }

    /// <summary>
    /// Round trips and retransmissions between replicas. The sums are doubles, since a faulty replica could make
    /// integers overflow.
    /// </summary>
    private static IEnumerable<string> Network(ClusterStatus status)
    {
        (int From, int To, LinkReport Link)[] links = [.. status.Links.SelectMany((sent, from) =>
            (sent ?? []).Select((link, to) => (from, to, link))).Where(l => l.link.Sent > 0)];
        if (links.Length > 0)
        {
            double sent = links.Sum(l => (double)l.Link.Sent), again = links.Sum(l => (double)l.Link.SentAgain);
            (int from, int to, LinkReport worst) = links.MaxBy(l => (double)l.Link.SentAgain / l.Link.Sent);
            yield return string.Create(CultureInfo.InvariantCulture,
                $"network: round trips of {links.Min(l => l.Link.RoundTripMicros) / 1e3:0.0} to "
                    + $"{links.Max(l => l.Link.RoundTripMicros) / 1e3:0.0} ms; "
                    + $"{100 * again / sent:0.0} % of the packets were sent again, most from replica {from} to {to}: "
                    + $"{100.0 * worst.SentAgain / worst.Sent:0.0} %");
        }
    }

    private static string Text(long? value) => value?.ToString(CultureInfo.InvariantCulture) ?? "";
}
