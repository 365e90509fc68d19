using System.CommandLine;
using BfsClient.Commands.Members;
using BfsClient.Commands.Options;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Model.Configuration;

namespace BfsClient.Commands.Replicas;

/// <summary>bfs replica move: another address for a replica, which keeps its key and state.</summary>
internal static class MoveCommand
{
    public static Command Create()
    {
        Option<string?> host = new("--host")
        {
            Description = "Its new name or address (default: as before)",
            HelpName = "NAME",
        };
        Option<int?> port = new("--port") { Description = "Its new port (default: as before)", HelpName = "N" };
        GuardOptions guard = new();
        Command command = new Command("move", "Give a replica another address while the drive is in use. It keeps its "
            + "key and state, and restarts by itself if the address is on its machine.")
        {
            Cli.ReplicaArgument(), host, port, Cli.ClusterOption(), guard,
        }.WithExamples("""
                bfs replica move 2 --host c.new.example
                bfs replica move 2 --port 7102 --dry-run
                """);
        command.SetAction(parsed =>
        {
            (ClusterDirectory directory, _, ReplicaId replica) = Cli.Replica(parsed);
            if (parsed.GetValue(host) is null && parsed.GetValue(port) is null)
            {
                throw UsageError.Of("say where to: --host NAME, --port N, or both");
            }
            Move(directory, replica, parsed.GetValue(host)?.Trim(), parsed.GetValue(port), guard.In(parsed));
        });
        return command;
    }

    private static void Move(ClusterDirectory directory, ReplicaId id, string? host, int? port, Caution caution)
    {
        var changes = new MemberChanges(directory, caution);
        ReplicaInfo before = changes.Members.Replicas[id.Value];
        (host, port) = (host ?? before.Host, port ?? before.Port);
        if (host.Equals(before.Host, StringComparison.OrdinalIgnoreCase) && port == before.Port)
        {
            Output.Say($"replica {id.Value} is at {before.Host}, UDP and TCP port {port} already");
            return;
        }
        changes.Report(changes.Make(ChangeOf.Address(id, host, port.Value)));
    }
}
