using System.CommandLine;
using BfsClient.Admin.Machine;
using BfsClient.Admin.Replicas;
using BfsClient.Admin.Status;
using BfsClient.Admin.Terminal;
using BfsCore;
using BfsCore.Hosting;

namespace BfsClient.Commands;

/// <summary>bfs replica start and stop.</summary>
[System.Runtime.Versioning.SupportedOSPlatform("linux")]
internal static class ReplicaCommands
{
    public static Command Create()
    {
        Option<bool> vote = new("--vote")
        {
            Description = "Vote again at once, and trust any single replica that is ahead. Only if the drive still "
                + "waits after several machines lost their power or their disks (docs/operating.md)",
        };
        LogLevelOption logLevel = new();
        return new Command("replica", "Start, stop, replace, restore or set up one replica")
        {
            Verb("start", "Start one of this machine's replicas in the background, and wait until it answers. It "
                + "continues from its saved state and fetches what it missed.",
                (processes, id, parsed) =>
                {
                    logLevel.Export(parsed);
                    return Start(processes, id, parsed.GetValue(vote));
                }, vote, logLevel),
            Verb("stop", "Stop one of this machine's replicas. It saves its state, and the drive stays usable as "
                + "long as enough others run.", (processes, id, _) => Stop(processes, id)),
            Replace(),
            RestoreCommand.Create(),
            ListenCommand.Create(),
        };
    }

    private static Command Verb(string name, string description,
        Func<ReplicaProcesses, ReplicaId, ParseResult, int> action, params Option[] options)
    {
        Option<string> cluster = Cli.ClusterOption();
        Argument<string> id = new("ID") { Description = "The replica's number: 0 to n-1" };
        var command = new Command(name, description)
        {
            id, cluster,
        }.WithExamples($"""
            bfs replica {name} 2
            """);
        Array.ForEach(options, command.Add);
        command.SetAction(parsed =>
        {
            ClusterDirectory directory = Cli.Directory(parsed, cluster);
            ClusterConfig config = ClusterFile.Read(directory.ClusterFile);
            ReplicaId replica = Cli.Replica(config, parsed.GetValue(id)!);
            // After a lost disk members/ may be missing, and the replica's key may be a later one.
            var processes =
                new ReplicaProcesses(directory, name == "start" ? CurrentMembers.Fetch(directory, config) : config);
            processes.RequireLocal(replica);
            return action(processes, replica, parsed);
        });
        return command;
    }

    private static Command Replace()
    {
        Option<string> cluster = Cli.ClusterOption();
        Argument<string> id = new("ID") { Description = "The replica's number: 0 to n-1" };
        Option<string> host = new("--host")
        {
            Description = "The machine that takes its place",
            HelpName = "NAME",
            Required = true
        };
        Option<int?> port = new("--port") { Description = "Its UDP port there (default: as before)", HelpName = "N" };
        Command command = new Command("replace", "Put another machine in a replica's place, with a new key, while the "
            + "drive is in use. The machine before counts no more.") { id, host, port, cluster }.WithExamples("""
            bfs replica replace 3 --host e.example
            """);
        command.SetAction(parsed =>
        {
            ClusterDirectory directory = Cli.Directory(parsed, cluster);
            ClusterConfig config = ClusterFile.Read(directory.ClusterFile);
            ReplicaId replica = Cli.Replica(config, parsed.GetValue(id)!);
            MemberChange change = new MemberChanges(directory, config).Replace(replica, parsed.GetValue(host)!,
                parsed.GetValue(port));
            bool staysHere = LocalHosts.IsLocal(change.Host);
            Output.Say($"replica {replica.Value} is {change.Host}:{change.Port} from now on. " + (staysHere ? "Run: "
                : $"Copy cluster.json and members/ there, move {directory.ReplicaKey(replica)} there, and run: ")
                + $"bfs replica start {replica.Value}");
            if (LocalHosts.Unresolved([change.Host]) is [_])
            {
                Output.Warn($"the name {change.Host} does not resolve here. Add it to DNS or /etc/hosts, or replace "
                    + $"replica {replica.Value} again with the correct name");
            }
            // The old replica is no member any more, and would block a successor on this machine.
            new ReplicaProcesses(directory, config).Remove(replica);
            return 0;
        });
        return command;
    }

    private static int Start(ReplicaProcesses processes, ReplicaId id, bool vote)
    {
        if (processes.PidOf(id) is { } pid)
        {
            throw new CommandException($"replica {id.Value} runs already ({LinuxProcess.Describe(pid)})");
        }
        if (processes.Start([id], keepGoing: false, Output.Say, vote).Count > 0)
        {
            Output.Say($"started replica {id.Value} ({LinuxProcess.Describe(processes.PidOf(id))})");
            if (!vote)
            {
                processes.ReportBlank(Output.Say);
            }
        }
        return 0;
    }

    private static int Stop(ReplicaProcesses processes, ReplicaId id)
    {
        if (processes.PidOf(id) is null)
        {
            bool monitored = processes.MonitorOf(id) is not null;
            processes.Stop([id], _ => { });
            throw new CommandException($"replica {id.Value} does not run" + (monitored
                ? "; its recovery monitor is stopped" : ""));
        }
        if (processes.Stop([id], Output.Say).Count > 0)
        {
            Output.Say($"stopped replica {id.Value}; its state is saved");
        }
        return 0;
    }
}
