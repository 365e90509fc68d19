using System.CommandLine;
using System.Net;
using BfsClient.Commands.Joining;
using BfsClient.Commands.Options;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Platform;

namespace BfsClient.Commands.Replicas;

/// <summary>bfs replica listen: where a replica listens whose public address is not on this machine.</summary>
[System.Runtime.Versioning.SupportedOSPlatform("linux")]
internal static class ListenCommand
{
    private const string Default = "default";

    public static Command Create()
    {
        Argument<string?> address = new("ADDRESS")
        {
            Description = "An IP address of this machine, with a port if that differs; 0.0.0.0 or :: for all; "
                + $"\"{Default}\" for the replica's host. Without it, the present setting is shown",
            Arity = ArgumentArity.ZeroOrOne,
        };
        Command command = new Command("listen", "Have a replica of this machine listen on another address than its "
            + "public one, as behind NAT or in a cloud. Holds from its next start on.")
        {
            Cli.ReplicaArgument(), address, Cli.ClusterOption(),
        }.WithExamples("""
                bfs replica listen 2 0.0.0.0
                bfs replica listen 2 192.168.1.20:7100
                """);
        command.SetAction(parsed =>
        {
            (ClusterDirectory directory, ClusterConfig config, ReplicaId id) = Cli.Replica(parsed);
            ReplicaInfo replica = config.Replicas[id.Value];
            if (parsed.GetValue(address) is not { } text)
            {
                Output.Say(Describe(replica));
                return;
            }
            replica = replica with { Listen = text == Default ? null : Check(directory, config, replica, text) };
            ListenFile.Set(directory, replica, replica.Listen);
            Output.Say(Describe(replica) + (ProcessLock.HolderOf(directory.PidFile(id)) is null ? ""
                : $", after: bfs replica stop {id.Value}; bfs replica start {id.Value}"));
        });
        return command;
    }

    private static string Describe(ReplicaInfo replica) => $"replica {replica.Id.Value} is reached at {replica.Host}, "
        + $"UDP and TCP port {replica.Port}, and listens {(replica.Listen is { } listen ? $"on {listen}" : "there")}";

    private static IPEndPoint Check(ClusterDirectory directory, ClusterConfig config, ReplicaInfo replica, string text)
    {
        IPEndPoint listen = ListenFile.ParseAddress(text, replica.Port) ?? throw UsageError.Of(
            $"\"{text}\" is no address to listen on; use for example 0.0.0.0, 192.168.1.20 or 192.168.1.20:7100");
        Placement.RequireUsable(replica, listen);
        if (config.Replicas.FirstOrDefault(r => r.Id != replica.Id && listen.Equals(r.Listen)) is { } other)
        {
            throw new CommandException($"replica {other.Id.Value} listens on {listen}; choose another port");
        }
        return File.Exists(directory.ReplicaKey(replica.Id)) ? listen : throw new CommandException(
            $"{directory.ReplicaKey(replica.Id)} is not here: run this command on the machine of replica "
            + $"{replica.Id.Value}, once its key is there");
    }
}
