using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using BfsSoak.Machines;
using BfsSoak.Workload;

namespace BfsSoak.Faults;

/// <summary>Administrators' mistakes. Each must be refused with its reason, and must change nothing.</summary>
internal sealed class Mistakes(Run run, Cluster cluster, Clients clients)
{
    /// <summary>A founding client that works throughout: the checker would notice its revocation.</summary>
    private const int VictimId = 1024;

    private readonly Refusals _refusals = new(run, cluster);

    private static string Victim => $"{VictimId}";

    private Administration Administration => cluster.Administration;

    public ActiveFault MistypeHost(int variant)
    {
        int id = variant % cluster.N;
        (string Host, string Reason)[] hosts = cluster.Network is null
            ? [("m0,m1", "looks like a list"), (HostNames.Unknown, "loopback only")]
            :
            [
                ("m0,m1", "looks like a list"), (HostNames.Unknown, "does not resolve"),
                (Attachment.UnusedAddress, "no machine responds"),
                (cluster.HostOf(cluster.Replicas[(id + 1) % cluster.N]), "is the machine of|has port|does not resolve"),
            ];
        // Where two replicas may fail, they may share a machine.
        if (cluster.Network is not null && cluster.Shape.F > 1)
        {
            hosts = hosts[..^1];
        }
        (string host, string reason) = hosts[variant / cluster.N % hosts.Length];
        string command = Pick(variant / 16, "replica replace", "replica invite", "replica move");
        return _refusals.Refused(cluster.Admin, reason, command, $"{id}", "--host", host);
    }

    public ActiveFault SetInvalidValue(int variant)
    {
        (string line, string reason) = Pick(variant,
            ("cluster set viewChangeTimeoutMillis 1", "is no value"),
            ("cluster set windowSize 1000", "checkpointPeriod"),
            ("cluster set watchdog 60", "there is no setting"),
            ("cluster set serviceStateBytes 1", "is fixed"),
            ("client revoke nobody", "there is no client"),
            ($"client invite --name {Clients.NameOf(VictimId).ToUpperInvariant()}", "is named .* already|no place for"),
            ("replica move 1 --port 70000", "1 to 65535"),
            ("replica move 1 --host 0.0.0.0", "no address that others can reach"));
        string[] words = line.Split(' ');
        return _refusals.Refused(cluster.Admin, reason, string.Join(' ', words[..2]), words[2..]);
    }

    /// <summary>Stops f replicas, and tries to take another one out. The first stays down.</summary>
    public string TakeOutSecond(Replica first, int variant)
    {
        Replica second = cluster.Replicas[(first.Id + 1 + (variant % (cluster.N - 1))) % cluster.N];
        Replica[] others = [.. cluster.Replicas.Except([first, second]).Take(cluster.Shape.F - 1)];
        run.Await("all replicas", cluster.CaughtUp());
        Run.InParallel([first, .. others], r => r.Stop());
        string outcome = TakeOut(second, first, variant);
        Run.InParallel(others, r => r.Start());
        return outcome;
    }

    private string TakeOut(Replica second, Replica first, int variant)
    {
        string reason = $"(would stop without replica {second.Id}|has stopped).*replica {first.Id} does not answer";
        string command = Pick(variant / cluster.N, "replica stop", "replica replace", "replica move");
        if (command != "replica stop")
        {
            string[] place = command == "replica move" ? ["--port", cluster.NewPort()]
                : ["--host", cluster.HostOf(second)];
            return _refusals.Refused(cluster.Admin, reason, command, [$"{second.Id}", .. place]).Description;
        }
        Outcome outcome = second.Machine.Bfs(command, $"{second.Id}");
        if (outcome.Failed && Regex.IsMatch(outcome.Output, reason))
        {
            return $"bfs {command} {second.Id} was refused";
        }
        // A scheduled recovery may be restarting the second replica, or may have stopped the drive with a third.
        if (!cluster.Replicas.Any(r => r != first && r.UnfinishedRecoveryBegan is not null))
        {
            throw new SoakFailure($"bfs {command} {second.Id} was not refused with \"{reason}\": {outcome.Output}");
        }
        second.Start();
        return $"bfs {command} {second.Id} met a scheduled recovery";
    }

    /// <param name="operators">The replicas whose operators can sign.</param>
    public ActiveFault SignBadly(int variant, Replica[] operators)
    {
        switch (variant % 6)
        {
            case 0:
                Machine stranger = cluster.NewStranger(knowsCluster: true);
                stranger.Insist("administrator key");
                return _refusals.Refused(stranger, "not the key of an administrator", "client revoke", Victim);
            case 1:
                Machine thief = cluster.NewStranger(knowsCluster: true);
                Directory.CreateDirectory(thief.PathOf("keys"));
                File.Copy(Administration.RetiredKey, thief.PathOf(Administration.Key));
                return _refusals.Refused(thief, "is a retired key", "client revoke", Victim);
            case 2:
                return _refusals.Refused(cluster.Admin, "has signed already", "sign",
                    Propose(cluster.Admin, "client revoke", Victim));
            case 3:
                string outdated = Propose(cluster.Admin, "client revoke", Victim);
                Administration.Rotate(ofDeputy: true);
                return _refusals.Refused(Administration.Deputy, "is outdated", "sign", outdated);
            case 4:
                string byOne = Propose(operators[0].Machine, "administrator set", "deputy", "--signatures", "1",
                    "--operators");
                return _refusals.Refused(operators[0].Machine, "has signed already", "sign",
                    operators[1..(cluster.Shape.Quorum - 1)]
                        .Aggregate(byOne, (proposal, signer) => Propose(signer.Machine, "sign", proposal)));
            default:
                return _refusals.Refused(cluster.Admin, "retires your own key", "administrator set", "deputy",
                    "--signatures", "1");
        }
    }

    public ActiveFault DryRun(int variant)
    {
        Replica replica = cluster.Replicas[variant % cluster.N];
        string remainder = $"the drive goes on with {cluster.N - 1} replicas";
        string id = $"{replica.Id}";
        return (variant / cluster.N % 6) switch
        {
            0 => _refusals.DryRun(replica.Machine, remainder, "replica stop", id),
            1 => _refusals.DryRun(cluster.Admin, remainder, "replica replace", id, "--host", cluster.HostOf(replica)),
            2 => _refusals.DryRun(cluster.Admin, remainder, "replica move", id, "--port", cluster.NewPort()),
            3 => _refusals.DryRun(cluster.Admin, Victim, "client revoke", Clients.NameOf(VictimId)),
            4 => _refusals.DryRun(cluster.Admin, "windowSize", "cluster set", "windowSize", "3"),
            _ => _refusals.DryRun(cluster.Admin, "nothing was changed", "administrator rotate"),
        };
    }

    /// <summary>Overrules the guard, moves a replica to where it cannot run, and undoes that.</summary>
    public ActiveFault ForceMove(int variant)
    {
        Replica replica = cluster.Replicas[variant % cluster.N];
        string id = $"{replica.Id}", host = Pick(variant / cluster.N, HostNames.Unknown, Attachment.UnusedAddress);
        run.Await("all replicas", cluster.CaughtUp());
        cluster.Mistype("replica move", replica.Id, host);
        run.Await($"replica {id} to stop", () => replica.Pid is null ? null : $"{cluster.Status}");
        clients.AwaitProgress($"while replica {id} is at {host}");
        cluster.MoveBack(replica);
        return new ActiveFault($"moved replica {id} to {host} with --force, and back");
    }

    /// <summary>Stops a replica, and tries to start it with another fixed field. It stays down.</summary>
    public string ContradictState(Replica target, int variant)
    {
        string path = target.Machine.PathOf("cluster.json"), good = File.ReadAllText(path);
        string field = Pick(variant, "ownerUid", "serviceStateBytes", "checkpointPeriod");
        JsonNode config = JsonNode.Parse(good)!;
        config[field] = field == "ownerUid" ? config[field]!.GetValue<long>() + 1 : config[field]!.GetValue<long>() / 2;
        target.Stop();
        File.WriteAllText(path, config.ToJsonString());
        Outcome outcome = target.Machine.Bfs("replica start", $"{target.Id}");
        File.WriteAllText(path, good);
        target.Machine.Flush();
        return outcome.Failed && outcome.Output.Contains(field, StringComparison.Ordinal)
            ? $"replica {target.Id} refused to start with another {field}"
            : throw new SoakFailure($"the start with another {field} was not refused by that name: {outcome.Output}");
    }

    /// <summary>Adds a guest while f+1 replicas are paused. It must mount with the key that was left pending.</summary>
    public ActiveFault? TimeOut(int variant) => clients.AddGuest(terms =>
    {
        Machine[] paused =
            [.. Enumerable.Range(variant, cluster.Shape.F + 1).Select(i => cluster.Replicas[i % cluster.N].Machine)];
        Administration.CatchUpSigners();
        Array.ForEach(paused, machine => machine.Signal(Posix.Stop));
        string said = "";
        run.Retry("a timeout", () => Administration.Try("client add", terms) switch
        {
            { Failed: false } made => throw new SoakFailure($"a change was confirmed without a quorum: {made.Output}"),
            var failed => (said = failed.Output).Contains("may still happen", StringComparison.Ordinal) ? null : said,
        });
        Array.ForEach(paused, machine => machine.Signal(Posix.Continue));
        Administration.Resubmit(Administration.ProposalIn(said)!);
        return said;
    }) is { } added ? new ActiveFault($"after a timeout, {added}") : null;

    private static T Pick<T>(int variant, params T[] choices) => choices[variant % choices.Length];

    /// <summary>Runs a command that leaves signatures missing.</summary>
    private static string Propose(Machine machine, string command, params string[] arguments) =>
        machine.Insist(command, arguments) is var said && Administration.ProposalIn(said) is { } proposal ? proposal
            : throw new SoakFailure($"bfs {command} has changed the cluster with too few signatures: {said}");
}
