namespace BfsClient.Commands.Machine;

/// <summary>The helper scripts that mount(8) and umount(8) run for BFS; they call this program.</summary>
[SupportedOSPlatform("linux")]
internal static class MountHelpers
{
    /// <summary>The hidden commands that the helpers run.</summary>
    public const string MountCommand = "mount-helper", UnmountCommand = "umount-helper";

    private const string FileSystemTable = "/etc/fstab";

    /// <summary>mount(8) gives ordinary users an empty environment, and they need fusermount3.</summary>
    private const string ScriptStart = "#!/bin/sh\nexport PATH=/usr/sbin:/usr/bin:/sbin:/bin\nexec ";

    private const UnixFileMode Executable = UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute
        | UnixFileMode.GroupRead | UnixFileMode.GroupExecute | UnixFileMode.OtherRead | UnixFileMode.OtherExecute;

    /// <summary>The helpers that are missing or run another program, with their text.</summary>
    public static IEnumerable<(string Path, string Text)> Wanted(IReadOnlyList<string> program) =>
        Files(program).Where(file => !File.Exists(file.Path) || IsOutdated(File.ReadAllText(file.Path), file.Text));

    /// <summary>Each file with its text. The type is bfs in fstab, and fuse.bfs for what is mounted.</summary>
    private static IReadOnlyList<(string Path, string Text)> Files(IReadOnlyList<string> program) =>
    [
        ("/sbin/mount.bfs", Script(program, MountCommand)),
        ("/sbin/mount.fuse.bfs", Script(program, MountCommand)),
        ("/sbin/umount.fuse.bfs", Script(program, UnmountCommand)),
    ];

    /// <summary>An upgrade may leave the earlier program in place. A package's own helper is never outdated.</summary>
    internal static bool IsOutdated(string present, string wanted) =>
        present != wanted && present.StartsWith(ScriptStart, StringComparison.Ordinal);

    public static void Install(IReadOnlyList<string> program)
    {
        foreach ((string path, string text) in Wanted(program))
        {
            File.WriteAllText(path, text);
            File.SetUnixFileMode(path, Executable);
        }
    }

    /// <summary>Removes what <see cref="Install"/> wrote, unless fstab needs it.</summary>
    public static void Remove(IReadOnlyList<string> program)
    {
        if (File.Exists(FileSystemTable) && File.ReadLines(FileSystemTable).Any(IsOurs))
        {
            return;
        }
        foreach ((string path, string text) in Files(program))
        {
            if (File.Exists(path) && File.ReadAllText(path) == text)
            {
                File.Delete(path);
            }
        }
    }

    private static bool IsOurs(string line) =>
        line.Split([' ', '\t'], StringSplitOptions.RemoveEmptyEntries) is [not ['#', ..], _, "bfs", ..];

    internal static string Script(IReadOnlyList<string> program, string command)
    {
        IEnumerable<string> words = program.Select(word =>
            $"'{word.Replace("'", "'\\''", StringComparison.Ordinal)}'");
        return $"{ScriptStart}{string.Join(' ', words)} {command} \"$@\"\n";
    }
}
