using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Net.Calls;
using BfsCore.Supervisor;

namespace BfsClient.Commands.Status;

/// <summary>What is wrong with single replicas. None of it is more than a warning.</summary>
internal static class ReplicaChecks
{
    /// <summary>A young replica skips one turn of its watchdog, and one more if another replica is down.</summary>
    private const int OverduePeriods = 3;

    public static HealthCheck Replicas(ClusterStatus status)
    {
        var found = new Findings(CheckNames.Replicas);
        int[] all = [.. Enumerable.Range(0, status.Config.N)];
        foreach (int id in all.Where(i => !status.IsInService(i) && !status.IsRecovering(i)))
        {
            (string cause, string remedy) = (status.Answers[id], status.Monitors.GetValueOrDefault(id)?.Problem) switch
            {
                ({ } answer, _) => Lagging(status, id, answer),
                (_, { } problem) => ($"replica {id} has ended: {problem}", $"fix that, then: bfs replica start {id}"),
                _ => ($"replica {id} does not answer",
                    $"on {status.Config.Replicas[id].Host}, run bfs replica start {id}, or bfs doctor if it runs"),
            };
            found.Warn(cause, remedy);
        }
        foreach (int id in all)
        {
            if (status.SaveOf(id) is { IsOverdue: true } save)
            {
                found.Warn($"replica {id} {save.Text}", $"on {status.Config.Replicas[id].Host}, read "
                    + $"replica-{id}/replica.log, and make room on the disk or repair it");
            }
        }
        if (BrokenLinks(status, [.. all.Where(status.IsInService)]) is var (links, repair))
        {
            found.Warn(links, repair);
        }
        int[] recovering = [.. all.Where(status.IsRecovering)];
        return found.Or(recovering.Length == 0 ? "all take part and are up to date"
            : $"{Findings.Replicas(recovering)} in recovery; the others take part and are up to date");
    }

    /// <summary>Which of these replicas say that they do not hear each other; null if none does.</summary>
    public static (string Cause, string Remedy)? BrokenLinks(ClusterStatus status, IReadOnlyList<int> replicas)
    {
        string[] links = [.. replicas
            .Select(i => (Id: i, Unheard: status.Unheard(i).Where(j => replicas.Contains(j) && status.HasRunAWhile(j))
                .ToArray()))
            .Where(r => r.Unheard.Length > 0)
            .Select(r => $"replica {r.Id} does not hear {Findings.Replicas(r.Unheard)}")];
        return links.Length == 0 ? null : (string.Join("; ", links), NetworkRemedy(status));
    }

    public static HealthCheck Misbehavior(ClusterStatus status) => new(CheckNames.Misbehavior,
        status.Misbehavior.Remedy is null ? HealthLevel.Ok : HealthLevel.Warning, status.Misbehavior.Cause,
        status.Misbehavior.Remedy)
    {
        // Those that answer may all be liars.
        IsUnknown = status.Misbehavior.Remedy is null && status.Reachable <= status.Liars,
    };

    public static HealthCheck Recovery(ClusterStatus status)
    {
        var found = new Findings(CheckNames.Recovery);
        ClusterConfig config = status.Config;
        foreach (int id in status.Alarms)
        {
            found.Warn($"ALARM: the recovery of replica {id} has not advanced for {config.RecoveryAlarmSeconds} s, "
                + "and somebody may be obstructing it", $"start the replicas that are down, and read replica-{id}/"
                + "replica.log on its machine (docs/operate/operating.md, Recovery)");
        }
        bool isScheduled = config.CanRecover && config.WatchdogSeconds > 0;
        long periodMicros = config.WatchdogSeconds * 1_000_000L;
        for (int id = 0; id < config.N; id++)
        {
            if (status.Monitors.GetValueOrDefault(id)?.Refusal is { } refusal)
            {
                found.Warn($"replica {id} is not being recovered: {refusal}", "recoveries resume once that is fixed");
            }
            else if (isScheduled && status.Answers[id] is { UptimeMicros: var uptime }
                && uptime > (OverduePeriods * periodMicros) + (config.RecoveryAlarmSeconds * 1_000_000L))
            {
                found.Warn($"replica {id} has run for {TimeText.Of(uptime)} without a recovery, which is due every "
                    + TimeText.Of(periodMicros), OverdueRemedy(status, id));
            }
        }
        if (isScheduled && status.Reachable <= status.Liars)
        {
            return found.OrUnknown(Findings.TooFewReport);
        }
        return found.Or(isScheduled ? $"each replica is recovered every {TimeText.Of(periodMicros)}"
            : "no recoveries are scheduled");
    }

    public static HealthCheck Clocks(ClusterStatus status)
    {
        var found = new Findings(CheckNames.Clocks);
        foreach ((string cause, string remedy) in status.Clocks.Warnings())
        {
            found.Warn(cause, remedy);
        }
        return status.Clocks.SpreadSeconds is { } spread
            ? found.Or($"the replicas' clocks are within {TimeText.Of((long)(spread * 1e6))} of each other")
            : found.OrUnknown("not reported");
    }

    /// <summary>Builds that speak one protocol version may differ for good, as each operator may compile one.</summary>
    public static HealthCheck Versions(ClusterStatus status)
    {
        var found = new Findings(CheckNames.Versions);
        int[] known = [.. status.Answering.Where(i => status.Builds[i] is not null)];
        IGrouping<int, int>[] groups =
            [.. known.GroupBy(i => status.Builds[i]!.Value.Speaks).OrderByDescending(group => group.Key)];
        if (groups is [var latest, _, ..])
        {
            string upgrade = $"install a later build for {Findings.Replicas([.. known.Except(latest)])}, one at a time";
            found.Warn("the versions are mixed: " + string.Join(", ", groups.Select(group =>
                    $"protocol version {group.Key} on {Findings.Replicas([.. group])}")),
                latest.Count() > status.Liars ? upgrade
                : $"if you have upgraded {Findings.Replicas([.. latest])}, {upgrade}");
        }
        return groups is [var only] && known.Length == status.Reachable
            ? found.Or($"all speak protocol version {only.Key}") : found.OrUnknown("not reported");
    }

    /// <summary>A recovery beside a missing replica, such as one that is being rebuilt, would stop the drive.</summary>
    private static string OverdueRemedy(ClusterStatus status, int id) =>
        OtherReplicas.FirstObstacle(status.Answers, new ReplicaId(id)) is { } obstacle
            ? $"{obstacle}; recoveries resume once it takes part"
            : $"on {status.Config.Replicas[id].Host}, see why with bfs recoveries, then: bfs recover {id}";

    private static (string Cause, string Remedy) Lagging(ClusterStatus status, int id, MonitorAnswer answer)
    {
        const string wait = "wait for it: bfs status --wait 600";
        string host = status.Config.Replicas[id].Host;
        string restart = $"if that lasts, on {host}, read replica-{id}/replica.log and run bfs recover {id}";
        long behind = Math.Max(status.Progress?.Target ?? 0, status.CommittedByCorrect)
            - Math.Max(0, answer.LastCommitted);
        string lag = behind > 0 ? $"is {behind} batch{(behind == 1 ? "" : "es")} behind" : "is behind";
        return answer switch
        {
            _ when status.IsRestored(id) => (
                $"replica {id} was restored from an old copy, and the others refuse its outdated keys",
                $"on {host}, check the clock, run bfs replica stop {id}, move replica-{id}/ out of the cluster "
                + $"directory, and run bfs replica start {id}"),
            { Activity: ReplicaActivity.Fetching } when status.TransferOf(id) is { IsStalled: true } => (
                $"replica {id} is {status.Activity(answer)}",
                $"on {host}, read replica-{id}/replica.log and run bfs doctor"),
            { Activity: ReplicaActivity.Fetching } => ($"replica {id} is {status.Activity(answer)}", wait),
            { Activity: ReplicaActivity.Diverged } => ($"the state of replica {id} differs, and is being repaired",
                $"test the memory and disk of {host}"),
            { IsBlank: true } => ($"replica {id} is blank (new, lost or restored) and does not vote yet", wait),
            { Activity: ReplicaActivity.Silent } => ($"replica {id} may have lost votes and does not vote yet", wait),
            _ when status.Unheard(id).Where(status.HasRunAWhile).ToArray() is { Length: > 0 } unheard =>
                ($"replica {id} {lag} and does not hear {Findings.Replicas(unheard)}", NetworkRemedy(status)),
            { ViewChanging: true } => ($"replica {id} has waited {TimeText.Of(answer.ViewChangeTookMicros)} for view "
                + $"{answer.View}", restart),
            _ => ($"replica {id} {lag}", restart),
        };
    }

    private static string NetworkRemedy(ClusterStatus status) =>
        "let UDP and TCP through between their machines; bfs doctor on each tests that"
        + (status.Answers.Any(a => a is { } known && (known.CutFrom | known.CutTo) != 0)
            ? ". A test has cut links: bfs fault heal" : "");
}
