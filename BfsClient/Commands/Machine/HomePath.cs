using System.Runtime.InteropServices;
using BfsClient.Mount.Fuse;

namespace BfsClient.Commands.Machine;

/// <summary>Expands a "~" that the shell has not expanded: after "=", in quotes, and on Windows.</summary>
internal static class HomePath
{
    /// <summary>
    /// Replaces a leading "~" or "~USER" with the home directory. A path that exists only as it is written stays:
    /// earlier versions made clusters in a directory named "~".
    /// </summary>
    public static string Expand(string path)
    {
        if (!path.StartsWith('~'))
        {
            return path;
        }
        string user = path[1..].Split('/', Path.DirectorySeparatorChar)[0];
        string? home = user.Length > 0 ? HomeOf(user) : OwnHome(path);
        string expanded = string.IsNullOrEmpty(home) ? path : home + path[(1 + user.Length)..];
        return Path.Exists(path) && !Path.Exists(expanded) ? path : expanded;
    }

    /// <summary>In sudo's own command line "~" is the caller's home, as it is where the shell expands it.</summary>
    private static string? OwnHome(string path) =>
        Environment.GetEnvironmentVariable("SUDO_USER") is { } caller
        && Environment.GetEnvironmentVariable("SUDO_COMMAND")?.Contains(path, StringComparison.Ordinal) == true
            ? HomeOf(caller)
            : Environment.GetFolderPath(Environment.SpecialFolder.UserProfile,
                Environment.SpecialFolderOption.DoNotVerify);

    private static unsafe string? HomeOf(string user)
    {
        if (!OperatingSystem.IsLinux())
        {
            return null;
        }
        Native.User* known = Native.UserNamed(user);
        return known is null ? null : Marshal.PtrToStringUTF8((nint)known->Home);
    }
}
