using System.CommandLine;
using BfsClient.Commands.Options;
using BfsClient.Commands.Relays;
using BfsClient.Commands.Terminal;

namespace BfsClient.Commands.Mounts;

internal static class ResumeCommand
{
    public static Command Create()
    {
        Argument<string> path = Cli.DriveArgument();
        var command = new Command("resume", "Make a mount writable again. A mount becomes read-only when it loses a "
            + "change, so that no program removes the original of a lost copy. First check the files that "
            + "client/relay.log names, and end the programs that wrote them.")
        {
            path, Cli.ClusterOption(),
        }.WithExamples($"""
            bfs resume
            bfs resume {(OperatingSystem.IsWindows() ? "B:" : "~/bfs")}
            """);
        command.SetAction(parsed =>
        {
            RunningRelay relay = MountFinder.Find(parsed.GetValue(path), Cli.Directory(parsed));
            string error = RelayControl.AskToResume(relay.Endpoint);
            if (error.Length > 0)
            {
                throw new CommandException($"cannot resume {relay.MountPoint}: {error}");
            }
            Output.Say($"no lost change keeps {relay.MountPoint} read-only");
        });
        return command;
    }
}
