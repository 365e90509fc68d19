using BfsCore.Hosting;

namespace BfsClient.Commands.Processes;

/// <summary>
/// A marker file: the replicas were started for a mount, and stop with the last unmount. Replicas that an operator has
/// started keep running.
/// </summary>
internal static class StartedForMount
{
    /// <summary>Records why all replicas of this machine were started, replacing any earlier marker.</summary>
    public static void Note(ClusterDirectory directory, bool forMount)
    {
        if (!forMount)
        {
            Clear(directory);
            return;
        }
        Directory.CreateDirectory(directory.Run);
        File.WriteAllText(PathIn(directory), "");
    }

    public static bool IsSet(ClusterDirectory directory) => File.Exists(PathIn(directory));

    public static void Clear(ClusterDirectory directory)
    {
        if (IsSet(directory))
        {
            File.Delete(PathIn(directory));
        }
    }

    private static string PathIn(ClusterDirectory directory) => Path.Combine(directory.Run, "started-for-mount");
}
