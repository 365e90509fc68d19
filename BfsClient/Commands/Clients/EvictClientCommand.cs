using System.CommandLine;
using BfsClient.Commands.Members;
using BfsClient.Commands.Options;
using BfsClient.Commands.Status;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.FileProtocol;
using BfsCore.Hosting;

namespace BfsClient.Commands.Clients;

/// <summary>bfs client evict: a signed change.</summary>
[System.Runtime.Versioning.SupportedOSPlatform("linux")]
internal static class EvictClientCommand
{
    public static Command Create()
    {
        Argument<string> client = new("CLIENT") { Description = "The client's name or number, as in bfs sessions" };
        GuardOptions guard = new();
        Command command = new Command("evict", "End a client's session at once: free its locks, its delegation and its "
            + "removed files. If its mount still runs, that gives I/O errors from now on. The client may mount again.")
        {
            client, guard, Cli.ClusterOption(),
        }.WithExamples("""
            bfs client evict laptop --dry-run
            bfs client evict 1027
            """);
        command.SetAction(parsed =>
        {
            Evict(Cli.Directory(parsed), parsed.GetValue(client)!, guard.In(parsed));
        });
        return command;
    }

    private static void Evict(ClusterDirectory directory, string name, Caution caution)
    {
        var changes = new MemberChanges(directory, caution);
        ClusterConfig members = changes.Members;
        ClientId id = ClientNames.Find(members, name);
        if (!members.Clients.Any(client => client.Id == id && client.Exists && !client.IsRevoked))
        {
            throw UsageError.Of($"there is no client {id.Value}, or it has been revoked: see bfs client list");
        }
        // A command has no result, and replicas of earlier versions accept it without any effect.
        if (StatusSample.TakeWithoutProbe(directory, members, null, TimeSpan.Zero).Version
            is not >= EvictCommand.FirstVersion)
        {
            throw new CommandException($"evicting needs protocol version {EvictCommand.FirstVersion}, and too few "
                + "replicas report that: see bfs status, and upgrade all of them");
        }
        changes.Report(changes.Make(ChangeOf.Command(new EvictCommand(id).Encode())));
    }
}
