using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Net.Calls;

namespace BfsClient.Commands.Status;

/// <summary>Whether the drive executes requests, and how many more failures it survives.</summary>
internal static class AvailabilityChecks
{
    private const string Disasters = "see \"Disasters\" (docs/operate/disasters.md)";

    public static string Counts(ClusterStatus status) =>
        $"{status.Reachable} of {status.Config.N} replicas can be reached";

    public static HealthCheck Quorum(ClusterStatus status)
    {
        var found = new Findings(CheckNames.Quorum);
        int quorum = status.Config.Quorum;
        string counts = Counts(status);
        if (status.HasQuorum)
        {
            return found.Or($"{status.Reachable - status.NonVoting} replicas answer and vote; {quorum} are needed");
        }
        if (status.Progress is { HasJustExecuted: true })
        {
            // A replica works while it denies it, or does not answer this machine.
            found.Warn($"only {status.Reachable - status.NonVoting} replicas answer and say that they vote, but the "
                + "drive executes", "check the network from this machine: bfs doctor");
        }
        else if (Blank(status) is var (cause, remedy))
        {
            found.Fail($"{counts}, but {cause}", remedy);
        }
        else if (status.IsFirstStart)
        {
            found.Fail($"{counts}: they are starting a new drive", "wait a moment; if it lasts, run bfs doctor");
        }
        else if (status.Reachable < quorum)
        {
            found.Fail($"{counts}, but {quorum} are needed: the drive waits for them",
                $"start them, each on its machine: bfs cluster start. If they are lost for good, {Disasters}");
        }
        else
        {
            found.Fail($"{counts}, but {status.NonVoting} of them may have forgotten votes and do not vote yet; "
                + $"{quorum} votes are needed, and the drive waits",
                $"start all replicas: they continue once {quorum} of them run with their state. If the others are "
                + $"lost for good, {Disasters}");
        }
        return found.Or("");
    }

    /// <summary>Cause and remedy when too many replicas are blank for a quorum; null if that is not so.</summary>
    public static (string Cause, string Remedy)? Blank(ClusterStatus status) =>
        status.Blank.Count <= status.Config.F || status.IsFirstStart ? null
        : ($"replicas {string.Join(", ", status.Blank)} are blank (new, or their state was lost or restored) and do "
            + "not vote, so that they cannot outvote a replica that has the data; the drive waits",
            "start all other replicas. If it still waits, continue from the most advanced state: on each machine, "
            + "those with blank replicas last, run bfs cluster stop, then bfs cluster start --vote "
            + $"(docs/operate/operating.md). If the others are lost for good, {Disasters}");

    public static HealthCheck Execution(ClusterStatus status)
    {
        var found = new Findings(CheckNames.Execution);
        if (!status.HasQuorum && status.Progress is not { HasJustExecuted: true })
        {
            found.Fail("nothing executes without a quorum", "see the check \"quorum\"");
        }
        else if (status.Progress?.Waited is { } waited && waited >= ProgressWatch.StallLimit(status.Config))
        {
            (string why, string remedy) = Diagnose(status);
            found.Fail($"nothing has executed for {TimeText.Of((long)waited.TotalMicroseconds)}: {why}", remedy);
        }
        return found.Or(status.Progress switch
        {
            { WaitingSince: not null } => "a probe waits to be ordered",
            { ExecutedAt: not null } => $"requests are ordered; batch {status.Progress.Target} has committed",
            _ => "not probed; enough replicas vote and hear each other",
        });
    }

    public static HealthCheck Tolerance(ClusterStatus status)
    {
        var found = new Findings(CheckNames.Tolerance);
        ClusterConfig config = status.Config;
        int[] absent = [.. Enumerable.Range(0, config.N).Where(i => !status.IsDependable(i))];
        int[] recovering = [.. absent.Where(status.IsRecoveringOnTime).Except(status.Misbehavior.Faulty)];
        if (config.F == 0)
        {
            return found.Or("a cluster of this size tolerates no failure");
        }
        // Recoveries are part of normal operation.
        if (absent.Length - recovering.Length >= config.F || absent.Length > config.F)
        {
            found.Warn($"no fault is left to tolerate without {Findings.Replicas(absent)}",
                $"repair {Findings.Replicas(absent)}, and stop no other until then");
        }
        int spare = status.FaultsTolerated;
        return found.Or($"the drive tolerates {(spare == 0 ? "no" : $"{spare}")} failure{(spare > 1 ? "s" : "")}"
            + (recovering.Length > 0 ? $" during the recovery of {Findings.Replicas(recovering)}" : ""));
    }

    private static (string Cause, string Remedy) Diagnose(ClusterStatus status)
    {
        if (ReplicaChecks.BrokenLinks(status, status.Answering) is { } links)
        {
            return links;
        }
        if (status.Clocks.Warnings().FirstOrDefault() is { Cause: not null } clock)
        {
            return clock;
        }
        if (WithoutState(status) is var stateless && stateless.Length > status.Config.F)
        {
            return ($"the state of {Findings.Replicas(stateless)} is lost or damaged, and is not being fetched",
                "recover no replica, and back up those that have a state; then see \"Lost state\" "
                + "(docs/operate/operating.md)");
        }
        const string logs = "read why in replica-N/replica.log, and test the network between the replicas' machines";
        if (status.ViewChanging)
        {
            return ($"the replicas do not complete the change to view {status.View}", logs);
        }
        int[] fetching = [.. status.Answering.Where(i =>
            status.Answers[i]?.Activity is ReplicaActivity.Fetching or ReplicaActivity.Diverged)];
        return fetching.Length > 0
            ? ($"the state of {Findings.Replicas(fetching)} is still being fetched", "wait: bfs status --watch")
            : ($"requests wait in view {status.View}, whose primary is replica {status.Primary.Value}",
                logs + ", and their disks");
    }

    /// <summary>A replica that has lost its image, but not its log, is not blank, and may even vote.</summary>
    private static int[] WithoutState(ClusterStatus status)
    {
        bool hadState = status.Answers.Any(answer => answer is { StableCheckpoint: > 0 });
        return [.. status.Answering.Where(i => status.Answers[i] is { Activity: ReplicaActivity.Diverged }
            || (hadState && status.Answers[i] is { Activity: ReplicaActivity.Active, LastCommitted: 0 }))];
    }
}
