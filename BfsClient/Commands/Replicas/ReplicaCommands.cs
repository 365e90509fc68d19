using System.CommandLine;
using BfsClient.Commands.Joining;
using BfsClient.Commands.Machine;
using BfsClient.Commands.Members;
using BfsClient.Commands.Options;
using BfsClient.Commands.Processes;
using BfsClient.Commands.Status;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;

namespace BfsClient.Commands.Replicas;

[System.Runtime.Versioning.SupportedOSPlatform("linux")]
internal static class ReplicaCommands
{
    public static Command Create() => new("replica", "Start, stop, replace, restore or set up one replica")
    {
        Start(),
        Stop(),
        Replace(),
        InvitationCommands.InviteReplica(),
        MoveCommand.Create(),
        RestoreCommand.Create(),
        ListenCommand.Create(),
    };

    private static Command Start()
    {
        Option<bool> vote = new("--vote")
        {
            Description = "Vote again at once, and trust any single replica that is ahead. Only if the drive still "
                + "waits after several machines lost their disks (docs/operate/operating.md)",
        };
        LogLevelOption logLevel = new();
        var wait = WaitOption.AfterStart();
        Command command = new Command("start", "Start one of this machine's replicas in the background, and wait until "
            + "it answers. It continues from its saved state and fetches what it missed. After a lost disk it starts "
            + "blank and fetches everything. Ctrl-C leaves that transfer running.")
        {
            Cli.ReplicaArgument(), Cli.ClusterOption(), vote, wait, logLevel,
        }.WithExamples("""
            bfs replica start 2
            bfs replica start 2 --wait 10m
            """);
        command.SetAction(parsed =>
        {
            (ClusterDirectory directory, ClusterConfig config, ReplicaId id) = Cli.Replica(parsed);
            logLevel.Export(parsed);
            Start(directory, config, id, parsed.GetValue(vote), wait.In(parsed));
        });
        return command;
    }

    private static Command Stop()
    {
        GuardOptions guard = new();
        Command command = new Command("stop", "Stop one of this machine's replicas, which saves its state. Needs "
            + "--force if the drive would stop without it.")
        {
            Cli.ReplicaArgument(), Cli.ClusterOption(), guard,
        }.WithExamples("bfs replica stop 2");
        command.SetAction(parsed => Stop(parsed, guard.In(parsed)));
        return command;
    }

    private static Command Replace()
    {
        Argument<string> id = Cli.ReplicaArgument();
        Option<string> host = new("--host")
        {
            Description = "The machine that takes its place",
            HelpName = "NAME",
            Required = true
        };
        Option<int?> port = new("--port") { Description = "Its port there (default: as before)", HelpName = "N" };
        Option<bool> keep = Cli.KeepAdministratorOption();
        PublicKeyOption publicKey = new();
        GuardOptions guard = new();
        Command command = new Command("replace", "Put another machine in a replica's place, with a new key, while the "
            + "drive is in use. The previous machine is no longer a member. Needs --force if the host looks wrong, or "
            + "if the drive would stop.") { id, host, port, keep, publicKey, guard, Cli.ClusterOption() }
            .WithExamples("""
            bfs replica replace 3 --host e.example --dry-run
            bfs replica replace 3 --host e.example --public-key bfs-key-...
            """);
        command.SetAction(parsed =>
        {
            (ClusterDirectory directory, ClusterConfig known, ReplicaId replica) = Cli.Replica(parsed);
            string successor = parsed.GetValue(host)!.Trim();
            HostCheck.RequireWellFormed(known, successor, parsed.GetValue(port));
            byte[]? given = publicKey.In(parsed);
            var changes = new MemberChanges(directory, guard.In(parsed)) { KeepsAdministrator = parsed.GetValue(keep) };
            var draft = new MemberChange
            {
                Number = 0,
                Principal = replica.Value,
                Host = successor,
                Port = parsed.GetValue(port) ?? changes.Members.Replicas[replica.Value].Port,
            };
            changes.Report(PublicKeyOption.Admit(changes, draft, given, directory.ReplicaKey(replica)));
        });
        return command;
    }

    private static void Start(ClusterDirectory directory, ClusterConfig known, ReplicaId id, bool vote, TimeSpan? wait)
    {
        // After a lost disk members/ may be missing, and the replica's key may be a later one.
        ClusterConfig members = CurrentMembers.Fetch(directory, known);
        var processes = new ReplicaProcesses(directory, members);
        processes.RequireLocal(id);
        if (PendingKeys.Settle(directory, members).Contains(directory.ReplicaKey(id)))
        {
            // What runs here is its predecessor.
            processes.Remove(id);
        }
        if (processes.PidOf(id) is { } pid)
        {
            throw new CommandException($"replica {id.Value} runs already ({LinuxProcess.Describe(pid)})");
        }
        processes.AcceptLostState(id, Output.Say);
        if (processes.Start([id], keepGoing: false, Output.Say, vote).Count > 0)
        {
            Output.Say($"started replica {id.Value} ({LinuxProcess.Describe(processes.PidOf(id))})");
            if (!vote)
            {
                processes.ReportBlank(Output.Say);
            }
        }
        CatchUp.AfterStart(members, [id], wait);
    }

    private static void Stop(ParseResult parsed, Caution caution)
    {
        (ClusterDirectory directory, ClusterConfig members, ReplicaId id) = Cli.Replica(parsed);
        var processes = new ReplicaProcesses(directory, members);
        processes.RequireLocal(id);
        if (processes.PidOf(id) is null)
        {
            bool monitored = !caution.DryRun && processes.MonitorOf(id) is not null;
            processes.Stop(caution.DryRun ? [] : [id], _ => { });
            throw new CommandException($"replica {id.Value} does not run" + (monitored
                ? "; its recovery monitor is stopped" : ""));
        }
        // With --force the stop does not wait for the others' answers. A single server is the whole drive anyway.
        if (caution.DryRun || (!caution.Force && members.F > 0))
        {
            var check = QuorumCheck.Ask(members, id);
            if (caution.DryRun)
            {
                Output.Say($"dry run: replica {id.Value} would save its state and stop; {check.Remainder(id)}");
            }
            caution.Accept(!check.HasStopped && members.F > 0 && check.Without(id) is { } risk ? [risk] : []);
        }
        if (!caution.DryRun && processes.Stop([id], Output.Say).Count > 0)
        {
            Output.Say($"stopped replica {id.Value}; its state is saved");
        }
    }
}
