using BfsCore.Hosting;

namespace BfsClient.Admin.Replicas;

/// <summary>
/// A note in the cluster directory that its replicas were started to mount a drive, and so are to be stopped with the
/// last one; replicas that an operator started are left alone.
/// </summary>
internal static class StartedForMount
{
    /// <summary>
    /// All replicas of this machine have been started: to mount a drive, or by an operator, whatever the note says of
    /// an earlier time.
    /// </summary>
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
