using BfsClient.Commands.Machine;
using BfsClient.Commands.Relays;
using BfsClient.Mount.Fuse;
using BfsCore;
using BfsCore.Hosting;

namespace BfsClient.Commands.Status;

/// <summary>A mount of the cluster's drive on this machine.</summary>
/// <param name="IsAlive">Its relay runs. Otherwise every call gives ENOTCONN.</param>
internal sealed record LocalMount(string MountPoint, bool IsAlive)
{
    /// <summary>Compares the mount table with the relays. It makes no call on a drive, which may hang.</summary>
    /// <returns>Null if the relays are another user's.</returns>
    public static IReadOnlyList<LocalMount>? All(ClusterDirectory directory, ClusterConfig config)
    {
        try
        {
            // On Windows a drive disappears with its relay.
            return OperatingSystem.IsLinux() ? OnLinux(directory, config)
                : [.. RunningRelay.All(directory, config).Select(relay => new LocalMount(relay.MountPoint, true))];
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    /// <param name="table">In the order of mounting; only the last mount on a path is visible.</param>
    /// <param name="source">Of the mounts that name this cluster. Others are known only while their relays run.</param>
    internal static LocalMount[] Match(IEnumerable<MountEntry> table, string source, IReadOnlyList<RunningRelay> relays)
    {
        return [.. table.Reverse().DistinctBy(entry => entry.MountPoint).Reverse()
            .Where(entry => entry.Source == source || IsServed(entry))
            .Select(entry => new LocalMount(entry.MountPoint, IsServed(entry)))];

        // A relay records its device only just after mounting.
        bool IsServed(MountEntry entry) => relays.Any(relay =>
            relay.Device.Length > 0 ? relay.Device == entry.Device : relay.MountPoint == entry.MountPoint);
    }

    [SupportedOSPlatform("linux")]
    private static LocalMount[] OnLinux(ClusterDirectory directory, ClusterConfig config)
    {
        MountEntry[] before = [.. MountTable.All().Where(entry => entry.FileSystemType == FuseMount.TypeName)];
        if (before.Length == 0)
        {
            return [];
        }
        RunningRelay[] relays =
            [.. RunningRelay.All(directory, config).Where(relay => !LinuxProcess.IsZombie(relay.Pid))];
        // A relay that has unmounted and ended meanwhile has not died.
        LocalMount[] mounts = Match(
            before.Intersect(MountTable.All()).Select(entry => entry with { Source = WithoutLinks(entry.Source) }),
            WithoutLinks(RelayProcess.SourcePrefix + directory.Path), relays);
        if (mounts.Any(mount => !mount.IsAlive))
        {
            // Throws if the relays' locks only seem to be absent, because their directory is closed to this user.
            _ = Directory.EnumerateFiles(directory.Clients).Any();
        }
        return mounts;
    }

    /// <summary>A mount and a command may name one cluster directory through different symbolic links.</summary>
    private static string WithoutLinks(string source) => RelayProcess.ClusterPathOf(source) is { } path and not "/"
        ? RelayProcess.SourcePrefix + MountPoints.Resolve(path) : source;
}
