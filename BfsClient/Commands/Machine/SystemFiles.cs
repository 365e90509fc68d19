using System.Globalization;
using System.Runtime.InteropServices;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Fuse;

namespace BfsClient.Commands.Machine;

/// <summary>What .NET does not tell about a file: its owner, and its path without symbolic links.</summary>
[SupportedOSPlatform("linux")]
internal static class SystemFiles
{
    /// <summary>STATX_MODE and STATX_UID.</summary>
    private const uint ModeAndOwner = 0xa;

    /// <returns>Null if there is no such file, or it cannot be reached.</returns>
    public static Native.FileStatus? StatusOf(string path, bool followsLink) =>
        Native.StatusAt(Native.WorkingDirectory, [.. RawPath.Encode(path), 0], followsLink ? 0 : Native.AtNoFollow,
            ModeAndOwner, out Native.FileStatus status) == 0 ? status : null;

    /// <summary>Follows a symbolic link.</summary>
    /// <exception cref="CommandException">The file cannot be reached.</exception>
    public static uint OwnerOf(string path) => StatusOf(path, followsLink: true)?.Owner
        ?? throw new CommandException($"{path}: {Marshal.GetLastPInvokeErrorMessage()}");

    /// <summary>The user's name, or the number if it has none.</summary>
    public static unsafe string UserName(uint uid)
    {
        Native.User* known = Native.UserOf(uid);
        return known is null ? uid.ToString(CultureInfo.InvariantCulture) : Marshal.PtrToStringUTF8((nint)known->Name)!;
    }

    /// <summary>The absolute path without symbolic links; null if there is none.</summary>
    public static unsafe string? RealPath(string path)
    {
        byte* resolved = Native.RealPath(path, null);
        string? text = Marshal.PtrToStringUTF8((nint)resolved);
        NativeMemory.Free(resolved);
        return text;
    }
}
