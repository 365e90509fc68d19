namespace BfsClient.Commands.Machine;

/// <summary>The helper scripts that mount(8) and umount(8) run for BFS; they call this program.</summary>
[SupportedOSPlatform("linux")]
internal static class MountHelpers
{
    /// <summary>The hidden commands that the helpers run.</summary>
    public const string MountCommand = "mount-helper", UnmountCommand = "umount-helper";

    private const string FileSystemTable = "/etc/fstab";
    private const UnixFileMode Executable = UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute
        | UnixFileMode.GroupRead | UnixFileMode.GroupExecute | UnixFileMode.OtherRead | UnixFileMode.OtherExecute;

    /// <summary>
    /// The helpers that are missing or whose program is gone, with their text. A package may have installed its own.
    /// </summary>
    public static IEnumerable<(string Path, string Text)> Wanted(IReadOnlyList<string> program) =>
        Files(program).Where(file => !File.Exists(file.Path) || !HasProgram(File.ReadAllText(file.Path)));

    /// <summary>Each file with its text. The type is bfs in fstab, and fuse.bfs for what is mounted.</summary>
    private static IReadOnlyList<(string Path, string Text)> Files(IReadOnlyList<string> program) =>
    [
        ("/sbin/mount.bfs", Script(program, MountCommand)),
        ("/sbin/mount.fuse.bfs", Script(program, MountCommand)),
        ("/sbin/umount.fuse.bfs", Script(program, UnmountCommand)),
    ];

    /// <summary>Whether all files exist that a <see cref="Script"/> runs.</summary>
    internal static bool HasProgram(string script) =>
        script.Split('\'').Where((_, i) => i % 2 == 1).All(word => !Path.IsPathRooted(word) || File.Exists(word));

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

    /// <summary>mount(8) gives ordinary users an empty environment, and they need fusermount3.</summary>
    internal static string Script(IReadOnlyList<string> program, string command)
    {
        IEnumerable<string> words = program.Select(word =>
            $"'{word.Replace("'", "'\\''", StringComparison.Ordinal)}'");
        return $"""
            #!/bin/sh
            export PATH=/usr/sbin:/usr/bin:/sbin:/bin
            exec {string.Join(' ', words)} {command} "$@"

            """;
    }
}
