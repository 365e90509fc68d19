using System.Globalization;
using BfsClient.Admin.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Hosting.Net;
using BfsCore.Hosting.Recovery;
using Spectre.Console;

namespace BfsClient.Admin.Status;

/// <summary>A cluster's status for the user: a table, a summary and notes.</summary>
internal static class StatusText
{
    /// <summary>A replica's disk gets a warning below this much free space.</summary>
    private const long LowSpaceBytes = 1 << 30;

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
                : status.Builds[replica.Id.Value]?.ShortBuild ?? "earlier")],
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

    /// <summary>One line: whether the drive works, and the first warning.</summary>
    public static string Summary(ClusterStatus status) => Availability(status)
        + (status.Warnings.FirstOrDefault() is { } warning ? $"[yellow]; {UserText.Markup(warning)}[/]" : "");

    /// <summary>What to do when too many replicas are blank for a quorum; null if that is not so.</summary>
    public static string? BlankAdvice(ClusterStatus status) =>
        status.Blank.Count <= status.Config.F || status.IsFirstStart ? null
        : $"replicas {string.Join(", ", status.Blank)} are blank (new, or their state was lost or restored) and do not "
            + "vote, so that they cannot outvote a replica that has the data; the drive waits. Start all other "
            + "replicas. If it still waits, continue from the most advanced state: on each machine, those with blank "
            + "replicas last, run bfs cluster stop, then bfs cluster start --vote (docs/operating.md)";

    private static string Availability(ClusterStatus status)
    {
        ClusterConfig config = status.Config;
        string counts = $"{status.Reachable} of {config.N} replicas can be reached";
        if (BlankAdvice(status) is { } advice)
        {
            return $"[red]{counts}, but {advice}[/]";
        }
        if (status is { IsFirstStart: true, HasQuorum: false })
        {
            return $"[yellow]{counts}: they are starting a new drive[/]";
        }
        if (status.Reachable < config.Quorum)
        {
            return $"[red]{counts}, but {config.Quorum} are needed: the drive waits for them. "
                + "Start them, each on its machine: bfs cluster start[/]";
        }
        if (!status.HasQuorum)
        {
            return $"[red]{counts}, but {status.NonVoting} of them may have forgotten votes and do not vote yet; "
                + $"{config.Quorum} votes are needed, and the drive waits. If this lasts longer than a minute after a "
                + "power failure: bfs replica stop N, bfs replica start N --vote (docs/operating.md)[/]";
        }
        if (status.ViewChanging)
        {
            return $"[yellow]{counts}: they are changing to view {status.View}, and the drive waits for that[/]";
        }
        if (!status.PrimaryAnswers)
        {
            return $"[yellow]{counts}, but not the primary, replica {status.Primary.Value}: the others replace it by "
                + "themselves as soon as the drive is used. To start it again, on its machine: bfs replica start "
                + $"{status.Primary.Value}[/]";
        }
        if (status.Reachable == config.N)
        {
            if (status.Answers.FirstOrDefault(a => a is { } known && OtherReplicas.IsRecovering(known))
                is { } recovering)
            {
                return $"[yellow]{counts}: the drive works; replica {recovering.Id} is recovering[/]";
            }
            int busy = status.Answers.Count(a => a is { } known && !ClusterStatus.TakesPart(known));
            return busy == 0 ? $"{counts}: {(status.Warnings.Any() ? "the drive works" : "all is well")}"
                : $"[yellow]{counts}: the drive works; {busy} of them {(busy == 1 ? "is" : "are")} still "
                    + "catching up[/]";
        }
        int spare = status.Reachable - status.NonVoting - config.Quorum;
        return $"[yellow]{counts}: the drive works and tolerates {(spare == 0 ? "no" : Text(spare))} further "
            + $"failure{(spare == 1 ? "" : "s")}[/]";
    }

    public static IEnumerable<string> Notes(ClusterStatus status) =>
        [.. Alarms(status), .. Problems(status), .. Versions(status), .. ViewChanges(status), .. Network(status)];

    /// <summary>What is wrong with replicas and their disks, and what to do.</summary>
    private static IEnumerable<string> Problems(ClusterStatus status)
    {
        foreach (string warning in status.Warnings.Skip(1))
        {
            yield return $"[yellow]{UserText.Markup(warning)}[/]";
        }
        foreach ((int id, MonitorLine monitor) in status.Monitors)
        {
            if (status.Answers[id] is null && monitor.Problem is { } problem)
            {
                yield return $"[red]replica {id} has ended: {UserText.Markup(problem)}[/]";
            }
        }
        foreach (MonitorAnswer? answer in status.Answers)
        {
            if (answer is { Id: var id, SpaceLeftBytes: < LowSpaceBytes and var left })
            {
                yield return $"[yellow]the disk of replica {id} has room for {Text(left >> 20)} MB more of the "
                    + "drive: make room there[/]";
            }
        }
    }

    /// <summary>Names the replicas that hold back an upgrade of the protocol version.</summary>
    private static IEnumerable<string> Versions(ClusterStatus status)
    {
        int latest = status.Builds.Max(b => b?.Speaks) ?? 0;
        int[] behind = [.. Enumerable.Range(0, status.Config.N).Where(i =>
            status.Answers[i] is not null && (status.Builds[i]?.Speaks ?? 0) < latest)];
        if (behind.Length > 0)
        {
            yield return $"[yellow]the replicas use version {status.Version ?? 0} of the protocol, and go over to "
                + $"{latest} when all speak it: install a later build for {string.Join(", ", behind)}[/]";
        }
    }

    public static string Durability(ClusterConfig config) => config.Durability == BfsCore.Durability.Disk
        ? "fsync returns when the data is on disks"
        : "fsync returns when the data is in memory: a power failure of all replicas may take what was written last";

    private static IEnumerable<string> Alarms(ClusterStatus status) => status.Alarms.Select(id =>
        $"[red]ALARM: the recovery of replica {id} takes longer than {status.Config.RecoveryAlarmSeconds} s; somebody "
            + "may be obstructing it[/]");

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
