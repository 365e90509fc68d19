using System.CommandLine;
using BfsClient.Commands.Options;
using BfsClient.Commands.Processes;
using BfsClient.Commands.Status;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Supervisor;
using Spectre.Console;

namespace BfsClient.Commands.Replicas;

/// <summary>bfs recover and bfs recoveries.</summary>
[System.Runtime.Versioning.SupportedOSPlatform("linux")]
internal static class RecoveryCommands
{
    /// <summary>A running monitor answers a status query at once.</summary>
    private static readonly TimeSpan StatusTimeout = TimeSpan.FromSeconds(2);

    public static Command Recover()
    {
        Option<bool> force = new("--force")
        {
            Description = "Recover it even if another replica is recovering or missing, or the others have too few "
                + "fragments of large files; the drive may hang meanwhile"
        };
        var command = new Command("recover", "Recover one of this machine's replicas: restart it with verified program "
            + "files and new keys, then check and repair all of its state while it serves. The drive stays usable. "
            + "Ctrl-C stops watching, not the recovery.")
        {
            Cli.ReplicaArgument(), Cli.ClusterOption(), force,
        }.WithExamples("""
            bfs recover 2
            bfs recover 0 --force
            """);
        command.SetAction(parsed => Recover(parsed, parsed.GetValue(force)));
        return command;
    }

    public static Command List()
    {
        Argument<string?> id = new("ID") { Description = "Only this replica", Arity = ArgumentArity.ZeroOrOne };
        Option<bool> json = new("--json") { Description = "One JSON object per line, for programs" };
        var command = new Command("recoveries", "List the recoveries of this machine's replicas and any damage "
            + "repaired, oldest first.")
        {
            id, Cli.ClusterOption(), json,
        }.WithExamples("""
            bfs recoveries
            bfs recoveries 2
            bfs recoveries --json | jq 'select(.pagesCorrupt > 0)'
            """);
        command.SetAction(parsed =>
        {
            ClusterDirectory directory = Cli.Directory(parsed);
            ClusterConfig config = ClusterFile.Read(directory.ClusterFile);
            ReplicaId[] ids = parsed.GetValue(id) is { } text
                ? [Cli.Replica(config, text)] : [.. config.Replicas.Select(r => r.Id)];
            List(directory, ids, parsed.GetValue(json));
        });
        return command;
    }

    private static int Recover(ParseResult parsed, bool force)
    {
        (ClusterDirectory directory, ClusterConfig config, ReplicaId id) = Cli.Replica(parsed);
        RequireRunning(directory, config, id);
        var command = new MonitorCommand { Command = MonitorCommand.Recover, Force = force };
        MonitorLine? end = RecoveryProgress.Show(id, onLine =>
            MonitorConnection.SendAsync(directory.MonitorSocket(id), command, onLine).GetAwaiter().GetResult());
        if (end?.Record is { } record)
        {
            RecoveryReportText.Write(Output.Rich, record);
        }
        return end is { Done: true } ? 0 : throw new CommandException(end?.Error is { } error
            ? $"replica {id.Value} was not recovered: {error}"
            : $"the recovery monitor of replica {id.Value} has ended before the recovery did; see "
                + $"{directory.LogFile(id)}");
    }

    private static void RequireRunning(ClusterDirectory directory, ClusterConfig config, ReplicaId id)
    {
        var processes = new ReplicaProcesses(directory, config);
        processes.RequireLocal(id);
        int? pid = processes.PidOf(id);
        bool isMonitored = processes.MonitorOf(id) is not null;
        if (pid is not null && !isMonitored)
        {
            throw new CommandException($"replica {id.Value} (process {pid}) runs without its recovery monitor, which "
                + $"was killed; stop and start it: bfs replica stop {id.Value}; bfs replica start {id.Value}");
        }
        // During a recovery's restart the replica does not run, but its monitor reports the recovery.
        if (pid is null && (!isMonitored || LocalMonitors.Ask(directory, id, StatusTimeout)?.RecoveringSince is null))
        {
            throw new CommandException($"replica {id.Value} does not run; start it: bfs replica start {id.Value}");
        }
    }

    private static void List(ClusterDirectory directory, ReplicaId[] ids, bool json)
    {
        var records = new List<RecoveryRecord>();
        foreach (ReplicaId id in ids)
        {
            records.AddRange(RecoveryJournal.Read(directory.Recoveries(id), out int unreadable));
            if (unreadable > 0)
            {
                Output.Warn($"bfs: {directory.Recoveries(id)}: {unreadable} lines cannot be read and are left out");
            }
        }
        RecoveryRecord[] sorted = [.. records.OrderBy(r => r.Time)];
        if (json)
        {
            Array.ForEach(sorted, record => Console.Out.WriteLine(RecoveryJson.Write(record)));
        }
        else if (sorted.Length == 0)
        {
            Output.Say("no recoveries yet");
        }
        else
        {
            Output.Rich.Write(RecoveryReportText.Table(sorted));
        }
    }
}
