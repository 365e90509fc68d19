using BfsClient.Commands.Machine;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Fuse;

namespace BfsClient.Commands.Relays;

/// <summary>Resolves mount points, and finds the processes that use them.</summary>
internal static class MountPoints
{
    /// <summary>
    /// The absolute path without symbolic links. A stale mount fails stat, so for a mounted path only the parent is
    /// resolved.
    /// </summary>
    public static string Resolve(string path)
    {
        if (path.Length == 0)
        {
            throw UsageError.Of("the mount point is an empty name");
        }
        if (!OperatingSystem.IsLinux())
        {
            return ResolveOnWindows(path);
        }
        string full = Path.GetFullPath(path).TrimEnd('/');
        string parent = Path.GetDirectoryName(full) ?? "/";
        string above = SystemFiles.RealPath(parent) ?? parent;
        string here = Path.Combine(above, Path.GetFileName(full));
        return MountTable.Find(here) is null ? SystemFiles.RealPath(full) ?? here : here;
    }

    /// <summary>"B:\" for a drive letter, however it is written; else the absolute path of a directory.</summary>
    private static string ResolveOnWindows(string path)
    {
        if (path.TrimEnd('\\', '/') is [var letter, ':'] && char.IsAsciiLetter(letter))
        {
            return char.ToUpperInvariant(letter) + ":\\";
        }
        string full = Path.TrimEndingDirectorySeparator(Path.GetFullPath(path));
        return Directory.Exists(full) ? full
            : throw new CommandException(
                $"there is no directory {full}; give a free drive letter, as B:, or an empty directory");
    }

    /// <summary>Whether the drive is mounted and answers; this process is not its relay.</summary>
    [SupportedOSPlatform("linux")]
    public static bool WaitUntilUsable(string mountPoint, TimeSpan timeout)
    {
        bool usable = false;
        var probe = new Thread(() => usable = FuseMount.IsMounted(mountPoint) && Answers(mountPoint))
        {
            IsBackground = true,
        };
        probe.Start();
        probe.Join(timeout);
        return usable;
    }

    private static bool Answers(string mountPoint)
    {
        try
        {
            _ = File.GetAttributes(mountPoint);
            return true;
        }
        catch (UnauthorizedAccessException)
        {
            // The drive answers, but denies this user access.
            return true;
        }
        catch (IOException)
        {
            return false;
        }
    }

    /// <summary>
    /// Processes with a working directory, executable, mapping or open file on the mount. Only links in /proc are read,
    /// so a hung drive does not block this. Other users' processes are not visible.
    /// </summary>
    public static IReadOnlyList<string> UsersOf(string mountPoint)
    {
        var users = new List<string>();
        foreach (string process in Directory.EnumerateDirectories("/proc"))
        {
            if (int.TryParse(Path.GetFileName(process), out int pid) && Uses(process, mountPoint))
            {
                users.Add($"process {pid} ({NameOf(process)})");
            }
        }
        return users;
    }

    private static bool Uses(string process, string mountPoint)
    {
        try
        {
            // Listing fd itself would stat the target of each link, on whatever drive it is.
            IEnumerable<string> descriptors = Directory.EnumerateFiles(Path.Combine(process, "fdinfo"))
                .Select(info => "fd/" + Path.GetFileName(info));
            IEnumerable<string> links = ((string[])["cwd", "root", "exe"]).Concat(descriptors)
                .Select(name => Path.Combine(process, name));
            return links.Any(link => IsIn(new FileInfo(link).LinkTarget, mountPoint)) || MapsUse(process, mountPoint);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // The process has exited, or belongs to another user.
            return false;
        }
    }

    private static bool MapsUse(string process, string mountPoint) =>
        File.ReadLines(Path.Combine(process, "maps")).Any(line =>
            line.IndexOf('/', StringComparison.Ordinal) is > 0 and var at && IsIn(line[at..], mountPoint));

    private static bool IsIn(string? path, string mountPoint) => path is not null
        && (path == mountPoint || path.StartsWith(mountPoint + "/", StringComparison.Ordinal));

    private static string NameOf(string process)
    {
        try
        {
            return File.ReadAllText(Path.Combine(process, "comm")).Trim();
        }
        catch (IOException)
        {
            return "ended";
        }
    }
}
