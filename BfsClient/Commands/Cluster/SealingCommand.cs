using System.CommandLine;
using BfsClient.Commands.Members;
using BfsClient.Commands.Options;
using BfsClient.Commands.Terminal;
using BfsCore.Hosting;
using BfsCore.Model.Configuration;
using BfsDrive.Protocol;

namespace BfsClient.Commands.Cluster;

/// <summary>bfs cluster seal: ends all writing before a new cluster is founded on the drive.</summary>
internal static class SealingCommand
{
    public static Command Create()
    {
        Option<bool> undo = new("--undo") { Description = "Make the drive writable again; no new cluster may have it" };
        GuardOptions guard = new();
        Command command = new Command("seal", "Make the drive read-only, also after restarts. Then stop the replicas, "
            + "and found a cluster with other machines, replicas or faults on it: bfs cluster create --from.")
        {
            undo, guard, Cli.ClusterOption(),
        }.WithExamples("""
            bfs cluster seal
            bfs cluster seal --undo
            """);
        command.SetAction(parsed => Seal(Cli.Directory(parsed), !parsed.GetValue(undo), guard.In(parsed)));
        return command;
    }

    private static void Seal(ClusterDirectory directory, bool isSealed, Caution caution)
    {
        var changes = new MemberChanges(directory, caution);
        if (changes.Make(ChangeOf.Command(new SealCommand(isSealed).Encode())) is not null)
        {
            Output.Say(!isSealed ? "the drive is writable again"
                : "the drive is sealed. Wait until every replica has that (bfs status --wait 600), and run "
                    + "\"bfs cluster stop\" on each host. Then see --from in: bfs cluster create --help");
        }
    }
}
