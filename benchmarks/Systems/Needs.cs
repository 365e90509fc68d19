namespace BfsBench;

/// <summary>Checks what a system needs of this machine. Each returns why it cannot run, or null if it can.</summary>
internal static class Needs
{
    public static string? That(bool holds, string otherwise) => holds ? null : otherwise;

    public static string? Programs(string packages, params string[] programs) =>
        programs.FirstOrDefault(program => ChildProgram.Find(program) is null) is { } missing
            ? $"{missing} is missing (install {packages})" : null;

    public static string? Fuse() => That(File.Exists("/dev/fuse"), "there is no /dev/fuse")
        ?? (Posix.IsRoot ? null : Programs("fuse3", "fusermount3"));
}
