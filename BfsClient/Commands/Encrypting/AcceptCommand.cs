using System.CommandLine;
using BfsClient.Commands.Machine;
using BfsClient.Commands.Options;
using BfsClient.Commands.Relays;
using BfsClient.Commands.Snapshots;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Vfs;
using BfsCore.Hosting;
using BfsCore.Model.Configuration;
using BfsDrive.Protocol;

namespace BfsClient.Commands.Encrypting;

/// <summary>bfs encryption accept. It needs no mount, because an impostor may be what prevents one.</summary>
internal static class AcceptCommand
{
    public static Command Create()
    {
        Argument<string> path = new("PATH") { Description = "On a mounted drive, or from the drive's root" };
        Command command = new Command("accept", "Let this machine use a path at which an encrypted directory was "
            + "removed, moved or replaced. Programs may then write plaintext there.") { path, Cli.ClusterOption() }
            .WithExamples("""
            bfs encryption accept ~/bfs/private
            """);
        command.SetAction(parsed =>
        {
            (ClusterDirectory cluster, string onDrive) = Locate(parsed.GetValue(path)!, Cli.Directory(parsed));
            PinFiles store = new(cluster);
            byte[] wanted = RawPath.Encode(Subdirectories.Normalize(onDrive));
            Pin pin = store.Find(Pin.PathOf(wanted)) ?? throw NotPinned(wanted, store.Read());
            // A running mount would go on using the directory, and not pin it again.
            if (new DriveEncryption(cluster, ClusterFile.Read(cluster.ClusterFile)).IsInPlace(pin))
            {
                throw new CommandException($"the encrypted directory {pin.PathText} is in its place, so there is "
                    + "nothing to accept");
            }
            store.Remove(pin.Path);
            Output.Say($"this machine has forgotten the encrypted directory {pin.PathText} with the identity "
                + $"{pin.Identity}, and accepts whatever is at that path");
        });
        return command;
    }

    /// <returns>The cluster's directory, and the path from the drive's root.</returns>
    private static (ClusterDirectory, string) Locate(string typed, ClusterDirectory usual)
    {
        string local = DriveOptions.Resolve(RawPath.InWorkingDirectory(HomePath.Expand(typed)));
        if (MountFinder.Containing(local, DriveOptions.MountPoints) is not { } mountPoint)
        {
            return (usual, typed);
        }
        RunningRelay relay = MountFinder.Find(mountPoint, usual);
        string? confinement = ClusterFile.Read(relay.Directory.ClusterFile).FindClient(relay.Client)?.Subdirectory;
        return (relay.Directory, $"{confinement}/{relay.Subdirectory}/{local[mountPoint.Length..]}");
    }

    private static CommandException NotPinned(byte[] path, List<Pin> known) => UsageError.Of(
        $"this machine knows no encrypted directory {PrintableName.OfPath(path)}"
        + (known.Count == 0 ? "" : $"; it knows {string.Join(", ", known.Select(pin => pin.PathText).Order())}"));
}
