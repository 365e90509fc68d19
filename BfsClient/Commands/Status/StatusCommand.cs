using System.CommandLine;
using BfsClient.Commands.Options;
using BfsClient.Commands.Relays;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using Spectre.Console;

namespace BfsClient.Commands.Status;

/// <summary>bfs status: queries every replica.</summary>
internal static class StatusCommand
{
    private static readonly TimeSpan WatchInterval = TimeSpan.FromSeconds(1);

    public static Command Create()
    {
        Option<bool> json = new("--json") { Description = "One JSON object, for programs" };
        Option<bool> watch = new("--watch")
        {
            Description = "Repeat every second until Ctrl-C; where the output is no terminal, as --json, a line each"
        };
        WaitOption wait = new("First wait until all replicas answer, have caught up and have their fragments, "
            + "and show their progress; exit with 1 if that takes longer");
        Option<bool> check = new("--check")
        {
            Description = "For monitoring: one line, and the exit code 0 if all is well, 1 if the drive works but "
                + "needs attention, 2 if it does not work or data is in danger"
        };
        var command = new Command("status", "Show what each replica is doing, and the health checks. The exit code is "
            + "0 if enough replicas answer for the drive to work, otherwise 1.")
        {
            Cli.ClusterOption(), json, watch, wait, check,
        }.WithExamples("""
            bfs status
            bfs status --watch
            bfs status --wait 60
            bfs status --check || echo "look after the drive"
            bfs status --json | jq '.replicas[] | select(.reachable | not) | .id'
            bfs status --json | jq '.checks[] | select(.level != "ok" or .unknown)'
            """);
        command.SetAction(parsed =>
        {
            ClusterDirectory directory = Cli.Directory(parsed);
            ClusterConfig config;
            try
            {
                config = CurrentMembers.Read(directory);
            }
            catch (ClusterFileException e) when (parsed.GetValue(check))
            {
                Output.Say(UserText.Of(e.Message));
                return ClusterStatus.DoesNotWork;
            }
            if (parsed.GetValue(wait) is var limit && limit > TimeSpan.Zero
                && CatchUp.Await(config, [.. Enumerable.Range(0, config.N)], limit, countsProgress: false)
                    is { } problem)
            {
                Show(directory, config, parsed.GetValue(json));
                throw new CommandException(problem);
            }
            if (parsed.GetValue(check))
            {
                ClusterStatus status = Take(directory, config, TimeSpan.Zero);
                Output.Say(StatusText.Summary(status).RemoveMarkup());
                return status.Health;
            }
            return parsed.GetValue(watch) ? Watch(directory, config, parsed.GetValue(json))
                : Show(directory, config, parsed.GetValue(json));
        });
        return command;
    }

    private static ClusterStatus Take(ClusterDirectory directory, ClusterConfig config, TimeSpan interval) =>
        Busy.While("checking the drive", () => StatusSample.Take(directory, config, null, interval));

    private static int Show(ClusterDirectory directory, ClusterConfig config, bool json)
    {
        ClusterStatus status = Take(directory, config, StatusSample.Interval);
        if (json)
        {
            Console.Out.WriteLine(StatusJson.Write(status));
        }
        else
        {
            IAnsiConsole console = Output.Rich;
            console.Write(StatusText.Table(status, console.Profile.Width));
            console.Write(StatusText.Checks(status));
            console.MarkupLine(StatusText.Headline(status));
            console.MarkupLine(StatusText.Durability(status.Config));
            foreach (string line in StatusText.Notes(status).Concat(StatusText.Conflicts(status)))
            {
                console.MarkupLine(line);
            }
            foreach (RunningRelay relay in RunningRelay.All(directory, config))
            {
                Output.Say($"mounted here: {UserText.Of(relay.MountPoint)} (client {relay.Client.Value}, "
                    + $"process {relay.Pid})");
            }
        }
        return status.HasQuorum ? 0 : 1;
    }

    private static int Watch(ClusterDirectory directory, ClusterConfig config, bool json)
    {
        ClusterStatus status = Take(directory, config, StatusSample.Interval);
        if (json || Console.IsOutputRedirected)
        {
            for (; ; status = Next(status))
            {
                Console.Out.WriteLine(StatusJson.Write(status));
            }
        }
        AnsiConsole.Live(TableOf(status)).Start(context =>
        {
            for (; ; status = Next(status))
            {
                context.UpdateTarget(TableOf(status).Title(UserText.Markup(directory.Path))
                    .Caption(string.Join('\n', StatusText.Notes(status).Prepend(StatusText.Summary(status)))));
            }
        });
        return 0;

        ClusterStatus Next(ClusterStatus last) =>
            StatusSample.Take(directory, CurrentMembers.Fetch(directory, last.Config), last, WatchInterval);

        static Table TableOf(ClusterStatus status) => StatusText.Table(status, AnsiConsole.Profile.Width);
    }
}
