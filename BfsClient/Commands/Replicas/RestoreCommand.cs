using System.CommandLine;
using System.Diagnostics;
using BfsClient.Commands.Members;
using BfsClient.Commands.Options;
using BfsClient.Commands.Status;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Platform;
using BfsCore.Supervisor;
using static System.FormattableString;

namespace BfsClient.Commands.Replicas;

/// <summary>bfs replica restore: lists the states in a replica's evidence/, or puts one of them back.</summary>
[System.Runtime.Versioning.SupportedOSPlatform("linux")]
internal static class RestoreCommand
{
    private static readonly TimeSpan ProgressInterval = TimeSpan.FromSeconds(2);

    public static Command Create()
    {
        Argument<string?> name = new("STATE")
        {
            Description = "The state to put back; without it, the states are listed",
            Arity = ArgumentArity.ZeroOrOne,
        };
        Option<bool> force = new("--force")
        {
            Description = "Go ahead although the running replicas may need this one's fragments",
        };
        Command command = new Command("restore", "Put back a state that was set aside in a stopped replica's "
            + "evidence/, with its chunks. Its present state is set aside in turn; nothing is deleted.")
        {
            Cli.ReplicaArgument(), name, force, Cli.ClusterOption(),
        }.WithExamples("""
                bfs replica restore 2
                bfs replica restore 2 state-20260517-112233
                """);
        command.SetAction(parsed =>
        {
            (ClusterDirectory directory, ClusterConfig config, ReplicaId replica) = Cli.Replica(parsed);
            IReadOnlyList<ArchivedState> states = new StateArchive(directory, replica).List(config);
            if (states.Count == 0)
            {
                throw new CommandException($"no state was set aside in {directory.Evidence(replica)}");
            }
            if (parsed.GetValue(name) is { } chosen)
            {
                ArchivedState state = Choose(states, Path.GetFileName(chosen.TrimEnd('/')));
                new Caution(DryRun: false, parsed.GetValue(force)).Accept(Risks(config, replica));
                Restore(directory, replica, state);
            }
            else
            {
                List(replica, states);
            }
        });
        return command;
    }

    private static void List(ReplicaId id, IReadOnlyList<ArchivedState> states)
    {
        foreach (ArchivedState state in states)
        {
            Output.Say(Invariant($"{state.Name}  last written {state.Written:yyyy-MM-dd HH:mm:ss} UTC, ")
                + (state.Checkpoint is { } checkpoint ? $"checkpoint {checkpoint.Value}" : "checkpoint unknown")
                + (state.Problem is { } problem ? $"; cannot be restored: {problem}" : ""));
        }
        Output.Say($"to put one back: bfs replica restore {id.Value} STATE");
    }

    private static ArchivedState Choose(IReadOnlyList<ArchivedState> states, string name) =>
        states.FirstOrDefault(state => state.Name == name) switch
        {
            null => throw UsageError.Of(
                $"there is no state {name}; there are: {string.Join(", ", states.Select(state => state.Name))}"),
            { Problem: { } problem } => throw new CommandException($"{name} cannot be restored: {problem}"),
            var state => state,
        };

    /// <summary>Its present fragments are set aside too. A drive that has stopped is what a restore is for.</summary>
    private static string[] Risks(ClusterConfig config, ReplicaId id)
    {
        ClusterStatus status = StatusSample.AskWithFiguresAsync(config, StatusSample.Timeout).GetAwaiter().GetResult();
        return status.HasQuorum && status.Redundancy.Census.Without(id) is { } risk ? [risk] : [];
    }

    private static void Restore(ClusterDirectory directory, ReplicaId id, ArchivedState state)
    {
        // Both locks keep the replica from starting meanwhile.
        using ProcessLock monitor = ProcessLock.TryTake(directory.MonitorLock(id)) ?? throw Runs();
        using ProcessLock replica = ProcessLock.TryTake(directory.PidFile(id)) ?? throw Runs();
        var told = Stopwatch.StartNew();
        string? aside = new StateArchive(directory, id).Restore(state, bytes =>
        {
            if (told.Elapsed >= ProgressInterval)
            {
                Output.Say($"copied {bytes >> 20} MB so far");
                told.Restart();
            }
        });
        Output.Say($"restored {state.Name} for replica {id.Value}"
            + (aside is null ? "" : $"; the state that it had is now {aside}"));
        Output.Say($"start it with: bfs replica start {id.Value}. It does not vote at first, and follows the others "
            + "if a quorum of them votes. To make the restored state the drive's, see \"Restoring a state\" in "
            + "docs/operate/operating.md");

        CommandException Runs() =>
            new($"replica {id.Value} or its recovery monitor runs; first: bfs replica stop {id.Value}");
    }
}
