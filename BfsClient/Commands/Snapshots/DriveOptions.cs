using System.CommandLine;
using BfsClient.Commands.Options;
using BfsClient.Commands.Relays;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Fuse;
using BfsCore.Hosting;

namespace BfsClient.Commands.Snapshots;

/// <summary>--cluster and --mount, for one command that works on a drive, mounted or not.</summary>
internal sealed class DriveOptions : IOptionGroup
{
    private readonly Option<string> _cluster = Cli.ClusterOption();

    private readonly Option<string> _mount = new("--mount")
    {
        Description = "The drive, by any directory on it",
        HelpName = "DIR",
    };

    public DriveOptions() => _cluster.Description = "The cluster's directory (default: $BFS_HOME, that of the drive "
        + "with the working directory, ~/.bfs, or that of the only mounted drive)";

    /// <summary>Those of all drives; on Windows they are known only by cluster.</summary>
    public static string[] MountPoints => [.. Mounts.Select(mount => mount.MountPoint).Distinct()];

    private static IEnumerable<MountEntry> Mounts => !OperatingSystem.IsLinux() ? []
        : MountTable.All().Where(entry => entry.FileSystemType == FuseMount.TypeName);

    /// <summary>The absolute path. It makes no call on a drive.</summary>
    public static string Resolve(string path) =>
        OperatingSystem.IsLinux() ? MountFinder.Resolve(path, MountPoints) : Path.GetFullPath(path);

    /// <summary>Whether an absolute path leads onto a drive. Always false on Windows.</summary>
    public static bool IsOnMount(string path) =>
        MountPoints is [_, ..] mounted && MountFinder.Containing(Resolve(path), mounted) is not null;

    public Option[] Options => [_cluster, _mount];

    /// <param name="path">The command's argument; if it is on a drive, that is meant.</param>
    public DriveConnection Connect(ParseResult parsed, string? path = null)
    {
        ClusterDirectory cluster = Cli.Directory(parsed);
        bool isNamed = parsed.GetResult(_cluster) is { Implicit: false };
        if ((parsed.GetValue(_mount) ?? (isNamed ? null : ImpliedMount(cluster, path))) is not { } mount)
        {
            return new DriveConnection(cluster);
        }
        RunningRelay relay = MountFinder.Find(mount, cluster);
        return !isNamed || relay.Directory.Path == cluster.Path ? new DriveConnection(relay.Directory, relay.Client)
            : throw UsageError.Of($"{mount} is of the cluster in {relay.Directory.Path}; leave out --cluster");
    }

    private static string? ImpliedMount(ClusterDirectory usual, string? path)
    {
        if (Environment.GetEnvironmentVariable("BFS_HOME") is { Length: > 0 } || MountPoints is not [_, ..] mounted)
        {
            return null;
        }
        string? found = path is null ? null : MountFinder.Containing(Resolve(path), mounted);
        found ??= MountFinder.Containing(Resolve("."), mounted);
        if (found is not null || File.Exists(usual.ClusterFile))
        {
            return found;
        }
        return Mounts.DistinctBy(mount => mount.Source).Count() == 1 ? mounted[0] : throw new CommandException(
            $"several drives are mounted; name one with --mount: {string.Join(", ", mounted)}");
    }
}
