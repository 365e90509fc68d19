using BfsClient.Commands.Terminal;
using BfsClient.Mount.Fuse;
using BfsCore.Hosting;

namespace BfsClient.Commands.Relays;

/// <summary>Finds the relay that serves a path. It makes no call on a drive, which may hang.</summary>
internal static class MountFinder
{
    /// <summary>As the kernel allows.</summary>
    private const int MaxLinks = 40;

    /// <param name="path">On a drive; null for the only mounted drive, or the one with the working directory.</param>
    /// <param name="cluster">For mounts whose source does not name their cluster's directory.</param>
    /// <exception cref="CommandException">There is no such relay.</exception>
    public static RunningRelay Find(string? path, ClusterDirectory cluster)
    {
        if (OperatingSystem.IsLinux())
        {
            return FindOnLinux(path, cluster);
        }
        IReadOnlyList<RunningRelay> relays = RunningRelay.All(cluster);
        string mountPoint = Choose(path, [.. relays.Select(relay => relay.MountPoint)],
            given => Path.GetFullPath(given is [var letter] && char.IsAsciiLetter(letter) ? given + ":" : given));
        return relays.First(relay => relay.MountPoint == mountPoint);
    }

    /// <summary>The innermost mount point that contains an absolute path; null if there is none.</summary>
    internal static string? Containing(string path, IEnumerable<string> mountPoints)
    {
        char separator = Path.DirectorySeparatorChar;
        StringComparison comparison =
            OperatingSystem.IsWindows() ? StringComparison.OrdinalIgnoreCase : StringComparison.Ordinal;
        return mountPoints
            .Where(point => (path + separator).StartsWith(point.TrimEnd(separator) + separator, comparison))
            .MaxBy(point => point.Length);
    }

    /// <summary>The absolute path, with the symbolic links resolved that are not on a drive.</summary>
    internal static string Resolve(string path, IReadOnlyList<string> mountPoints)
    {
        var rest = new Stack<string>(Path.Combine(path.StartsWith('/') ? "" : WorkingDirectory(), path)
            .Split('/').Reverse());
        string resolved = "/";
        for (int links = 0; rest.TryPop(out string? name);)
        {
            string next = Path.GetFullPath(Path.Combine(resolved, name));
            if (links < MaxLinks && Containing(next, mountPoints) is null && TargetOf(next) is { } target)
            {
                links++;
                Array.ForEach([.. target.Split('/').Reverse()], rest.Push);
                next = target.StartsWith('/') ? "/" : resolved;
            }
            resolved = next;
        }
        return resolved;
    }

    [SupportedOSPlatform("linux")]
    private static RunningRelay FindOnLinux(string? path, ClusterDirectory cluster)
    {
        List<MountEntry> drives = [.. MountTable.All().Where(entry => entry.FileSystemType == FuseMount.TypeName)];
        string[] mountPoints = [.. drives.Select(drive => drive.MountPoint).Distinct()];
        string mountPoint = Choose(path, mountPoints, given => Resolve(given, mountPoints));
        MountEntry entry = drives.Last(drive => drive.MountPoint == mountPoint);
        string? named = RelayProcess.ClusterPathOf(entry.Source);
        ClusterDirectory directory = named is null ? cluster : new(named);
        IReadOnlyList<RunningRelay> relays = RunningRelay.All(directory);
        string advice = named is not null
            ? "if it has died, mount again; if another user mounted the drive, run this as that user or as root"
            : "name the drive's cluster with --cluster";
        // By device, a bind mount is found too. A relay records it only just after mounting.
        return relays.FirstOrDefault(relay => relay.Device == entry.Device)
            ?? relays.FirstOrDefault(relay => relay.MountPoint == mountPoint)
            ?? throw new CommandException($"no relay of the cluster in {directory.Path} serves {mountPoint}: {advice}");
    }

    private static string Choose(string? path, IReadOnlyList<string> mountPoints, Func<string, string> resolve)
    {
        if (path is null && mountPoints is [string only])
        {
            return only;
        }
        string mounted = string.Join(", ", mountPoints);
        return Containing(resolve(path ?? "."), mountPoints) ?? throw new CommandException((mountPoints, path) switch
        {
            ([], _) => "no drive is mounted on this machine"
                + (OperatingSystem.IsWindows() ? " from this cluster; name another with --cluster" : ""),
            (_, null) => $"several drives are mounted; name one: {mounted}",
            _ => $"{path} is not on a BFS drive; these are mounted: {mounted}",
        });
    }

    private static string WorkingDirectory()
    {
        try
        {
            return Environment.CurrentDirectory;
        }
        catch (FileNotFoundException e)
        {
            throw new CommandException("the working directory was removed; change to another, and try again", e);
        }
    }

    private static string? TargetOf(string path)
    {
        try
        {
            return new FileInfo(path).LinkTarget;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }
}
