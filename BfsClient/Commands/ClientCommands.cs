using System.CommandLine;
using System.Globalization;
using BfsClient.Admin.Replicas;
using BfsClient.Admin.Terminal;
using BfsCore;
using BfsCore.Hosting;
using Spectre.Console;

namespace BfsClient.Commands;

/// <summary>bfs client add, list and revoke: who may mount the drive.</summary>
[System.Runtime.Versioning.SupportedOSPlatform("linux")]
internal static class ClientCommands
{
    public static Command Create() => new("client", "Say who may mount the drive")
    {
        Add(), List(), Revoke(),
    };

    private static Command Add()
    {
        Option<string> cluster = Cli.ClusterOption();
        Option<string?> name = new("--name") { Description = "For people (default: client-ID)" };
        Option<uint[]> users = new("--uid")
        {
            Description = "A user that it may act as; may be given several times (default: any)",
            HelpName = "UID",
            AllowMultipleArgumentsPerToken = true
        };
        Option<uint[]> groups = new("--gid")
        {
            Description = "With --uid, a group that its users may be in; may be given several times (default: the "
                + "groups with their numbers)",
            HelpName = "GID",
            AllowMultipleArgumentsPerToken = true
        };
        Option<bool> rootSquash = new("--root-squash") { Description = "Its root acts as nobody" };
        Command command = new Command("add", "Make a key for another machine that mounts the drive. The drive stays in "
            + "use.") { name, users, groups, rootSquash, cluster }.WithExamples("""
            bfs client add
            bfs client add --name laptop --uid 1000
            bfs client add --name laptop --uid 1000 --gid 1000 --gid 100
            """);
        command.SetAction(parsed =>
        {
            ClusterDirectory directory = Cli.Directory(parsed, cluster);
            MemberChange change = new MemberChanges(directory, ClusterFile.Read(directory.ClusterFile)).AddClient(
                parsed.GetValue(name), parsed.GetValue(rootSquash), parsed.GetValue(users) ?? [],
                parsed.GetValue(groups) ?? []);
            var id = new ClientId(change.Principal);
            Output.Say($"added client {id.Value}. To mount the drive on another machine copy cluster.json and members/ "
                + $"there, and move {directory.ClientKey(id)} there");
            return 0;
        });
        return command;
    }

    private static Command List()
    {
        Option<string> cluster = Cli.ClusterOption();
        Command command = new Command("list", "Show all clients, and whose keys are on this machine.") { cluster };
        command.SetAction(parsed =>
        {
            ClusterDirectory directory = Cli.Directory(parsed, cluster);
            ClusterConfig config = ClusterFile.Read(directory.ClusterFile);
            config = config.Administrator.IsEmpty ? config : new MemberChanges(directory, config).Refresh();
            Table table = new Table().Border(TableBorder.Rounded).AddColumns("client", "name", "may act as", "key");
            foreach (ClientInfo client in config.Clients.Where(c => c.Exists || c.IsRevoked))
            {
                string users = client.AllowedUids.Count == 0 ? "anybody"
                    : "users " + string.Join(", ", client.AllowedUids)
                        + (client.AllowedGids.Count == 0 ? "" : " in groups " + string.Join(", ", client.AllowedGids));
                table.AddRow(client.Id.Value.ToString(CultureInfo.InvariantCulture), UserText.Markup(client.Name),
                    client.IsRevoked ? "nobody: it was revoked" : users + (client.RootSquash ? ", but not root" : ""),
                    File.Exists(directory.ClientKey(client.Id)) ? "here" : "");
            }
            Output.Rich.Write(table);
            return 0;
        });
        return command;
    }

    private static Command Revoke()
    {
        Option<string> cluster = Cli.ClusterOption();
        Argument<int> id = new("ID") { Description = "The client's number, as in bfs client list" };
        Command command = new Command("revoke", "Take the drive away from a client: its programs get \"Permission "
            + "denied\" at once. That cannot be undone; add another client instead.") { id, cluster }.WithExamples("""
            bfs client revoke 1027
            """);
        command.SetAction(parsed =>
        {
            ClusterDirectory directory = Cli.Directory(parsed, cluster);
            var client = new ClientId(parsed.GetValue(id));
            if (client.Value < Limits.FirstClientId)
            {
                throw new CommandException($"there is no client {client.Value}: see bfs client list") { ExitCode = 2 };
            }
            new MemberChanges(directory, ClusterFile.Read(directory.ClusterFile)).Revoke(client);
            Output.Say($"client {client.Value} may do nothing any more");
            return 0;
        });
        return command;
    }
}
