using System.CommandLine;
using System.Globalization;
using BfsCore;
using BfsCore.Hosting;

namespace BfsClient.Commands;

/// <summary>What the commands share: the option that names the cluster, and messages.</summary>
internal static class Cli
{
    /// <summary>A new one for each command.</summary>
    public static Option<string> ClusterOption() => new("--cluster")
    {
        Description = "The cluster's directory (default: $BFS_HOME, or ~/.bfs)",
        HelpName = "DIR",
        DefaultValueFactory = _ => HomePath.Expand(ClusterDirectory.DefaultPath),
    };

    public static ClusterDirectory Directory(ParseResult parsed, Option<string> option) =>
        new(parsed.GetValue(option)!);

    /// <summary>Fetches the changes of members that this machine has missed, from the replicas that answer.</summary>
    public static ClusterConfig PresentMembers(ClusterDirectory directory, ClusterConfig known) =>
        MembershipClient.FollowAsync(directory, known).GetAwaiter().GetResult();

    /// <summary>One line for people who watch.</summary>
    public static void Say(string line) => Console.Out.WriteLine(UserText.Message(line));

    /// <summary>The same on the error stream.</summary>
    public static void Warn(string line) => Console.Error.WriteLine(UserText.Message(line));

    /// <summary>A replica's number as an argument, checked against the cluster.</summary>
    public static ReplicaId Replica(ClusterConfig config, string text) =>
        int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out int id) && id < config.N
            ? new ReplicaId(id)
            : throw new CommandException($"there is no replica {text}; they are 0 to {config.N - 1}") { ExitCode = 2 };
}
