using System.CommandLine;
using System.Text.Json;
using BfsClient.Commands.Options;
using BfsClient.Commands.Status;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsDrive.Sessions;

namespace BfsClient.Commands.Activity;

internal static class SessionsCommand
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(1.5);

    public static Command Create()
    {
        Option<bool> json = new("--json") { Description = "One JSON object, for programs" };
        var command = new Command("sessions", "Show which clients have the drive mounted, and who holds locks or a "
            + "delegation. Works on any machine with the key of a client or a replica, and disturbs no mount.")
        {
            Cli.ClusterOption(), json,
        }.WithExamples("""
            bfs sessions
            bfs sessions --json | jq '.locks[] | select(.path == "/db/main.sqlite")'
            """);
        command.SetAction(parsed =>
        {
            ClusterDirectory directory = Cli.Directory(parsed);
            List<string> warnings = [];
            SessionList list = parsed.GetValue(json) ? Ask(directory, warnings)
                : Busy.While("asking the replicas", () => Ask(directory, warnings));
            if (parsed.GetValue(json))
            {
                Console.Out.WriteLine(JsonSerializer.Serialize(list, ActivityJson.Default.SessionList));
            }
            else
            {
                SessionText.Write(Output.Rich, list);
            }
            warnings.ForEach(Output.Warn);
        });
        return command;
    }

    private static SessionList Ask(ClusterDirectory directory, List<string> warnings)
    {
        ClusterConfig config = CurrentMembers.Read(directory);
        if (config.Mode == ClusterMode.NoRep)
        {
            throw new CommandException("an unreplicated server does not report sessions");
        }
        SessionTicket? ticket = MemberTickets.Create(directory, config, out string problem);
        DriveSessions? detailed =
            ticket is null ? null : SessionQuery.AskAsync(config, Timeout, ticket).GetAwaiter().GetResult();
        DriveSessions sessions = detailed ?? SessionQuery.AskAsync(config, Timeout).GetAwaiter().GetResult()
            ?? throw new CommandException($"fewer than {config.WeakQuorum} replicas report sessions: they are down "
                + "or fetching state (see bfs status)");
        if (detailed is null)
        {
            warnings.Add("hosts and locked files are not shown: "
                + (ticket is null ? problem : "the replicas did not accept this machine's key, or are busy"));
        }
        if (sessions.Answers < config.Quorum)
        {
            warnings.Add($"only {sessions.Answers} of {config.N} replicas answered, so the list may be incomplete");
        }
        return SessionList.Of(sessions, config, isAuthenticated: detailed is not null);
    }
}
