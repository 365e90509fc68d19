using System.CommandLine;
using System.Globalization;
using BfsClient.Commands.Machine;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;

namespace BfsClient.Commands.Options;

/// <summary>The options and arguments that many commands share.</summary>
internal static class Cli
{
    /// <summary>A new instance for each command.</summary>
    public static Option<string> ClusterOption() => new("--cluster")
    {
        Description = "The cluster's directory (default: $BFS_HOME, or ~/.bfs)",
        HelpName = "DIR",
        DefaultValueFactory = _ => HomePath.Expand(ClusterDirectory.DefaultPath),
    };

    public static Option<bool> KeepAdministratorOption() => new("--keep-administrator")
    {
        Description = "Do not retire the administrator's key of this replica's machine, operator-ID",
    };

    /// <summary>For a command that has <see cref="ClusterOption"/>.</summary>
    public static ClusterDirectory Directory(ParseResult parsed) => new(parsed.GetValue<string>("--cluster")!);

    public static Argument<string> ReplicaArgument() => new("ID") { Description = "The replica's number: 0 to n-1" };

    public static Argument<string> DriveArgument() => new("DIR")
    {
        Description = "The mount point, or any path on the drive (default: the only mounted drive)",
        Arity = ArgumentArity.ZeroOrOne,
    };

    /// <summary>For a command that has <see cref="ClusterOption"/> and a replica's number as its argument ID.</summary>
    public static (ClusterDirectory Directory, ClusterConfig Config, ReplicaId Id) Replica(ParseResult parsed)
    {
        ClusterDirectory directory = Directory(parsed);
        ClusterConfig config = ClusterFile.Read(directory.ClusterFile);
        return (directory, config, Replica(config, parsed.GetValue<string>("ID")!));
    }

    /// <summary>A replica's number as an argument, checked against the cluster.</summary>
    public static ReplicaId Replica(ClusterConfig config, string text) =>
        int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out int id) && id < config.N
            ? new ReplicaId(id)
            : throw UsageError.Of($"there is no replica {text}; they are 0 to {config.N - 1}");
}
