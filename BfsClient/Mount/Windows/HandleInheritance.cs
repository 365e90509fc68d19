using System.Runtime.InteropServices;

namespace BfsClient.Mount.Windows;

/// <summary>
/// .NET lets a child process inherit every inheritable handle, which includes all that this process has inherited. A
/// child that lives on would keep its caller's pipes open, and whoever reads them would wait until it ends.
/// </summary>
[SupportedOSPlatform("windows")]
internal static partial class HandleInheritance
{
    private const uint Inherit = 1;
    private const int StandardInput = -10;
    private const int StandardError = -12;

    /// <summary>Handles are multiples of four, allocated from the bottom; inherited ones keep their values.</summary>
    private const int HandleStep = 4;
    private const int LastHandle = 1 << 16;

    /// <summary>No child inherits a handle that is open now.</summary>
    public static void Disable()
    {
        for (int which = StandardError; which <= StandardInput; which++)
        {
            Disable(GetStdHandle(which));
        }
        // Shells pass on more than those three, and Windows has no documented list of a process's handles.
        for (nint handle = HandleStep; handle <= LastHandle; handle += HandleStep)
        {
            Disable(handle);
        }
    }

    private static void Disable(nint handle)
    {
        if (GetHandleInformation(handle, out uint flags) != 0 && (flags & Inherit) != 0)
        {
            _ = SetHandleInformation(handle, Inherit, 0);
        }
    }

    [LibraryImport("kernel32")]
    private static partial nint GetStdHandle(int which);

    [LibraryImport("kernel32")]
    private static partial int GetHandleInformation(nint handle, out uint flags);

    [LibraryImport("kernel32")]
    private static partial int SetHandleInformation(nint handle, uint mask, uint flags);
}
