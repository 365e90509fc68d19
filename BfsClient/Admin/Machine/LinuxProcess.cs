using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using BfsClient.Fuse;

namespace BfsClient.Commands;

/// <summary>What .NET does not offer for processes on Linux.</summary>
[SupportedOSPlatform("linux")]
internal static unsafe class Signals
{
    private const int SigTerm = 15;
    private const int OpenWriteOnly = 1;

    /// <summary>Asks a process to end in order.</summary>
    public static void Terminate(int pid) => _ = Native.Signal(pid, SigTerm);

    /// <summary>
    /// Whether a process that need not be a child has ended: that shows in /proc, if need be between opening and
    /// reading. Its first thread may have ended while others still wait for a disk, with the process's files open.
    /// </summary>
    public static bool HasEnded(int pid)
    {
        try
        {
            return File.ReadAllText($"/proc/{pid}/stat").Contains(") Z", StringComparison.Ordinal)
                && Directory.GetDirectories($"/proc/{pid}/task").Length <= 1;
        }
        catch (IOException)
        {
            return true;
        }
    }

    /// <summary>Whether a process's first thread has ended and the process is still there.</summary>
    public static bool IsZombie(int pid)
    {
        try
        {
            return File.ReadAllText($"/proc/{pid}/stat").Contains(") Z", StringComparison.Ordinal);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return false;
        }
    }

    /// <summary>Lets go of the standard output, so that whoever reads it sees its end.</summary>
    public static void DetachOutput()
    {
        Console.Out.Flush();
        int nothing = Native.Open("/dev/null", OpenWriteOnly);
        _ = Native.Duplicate(nothing, 1);
        _ = Native.Close(nothing);
    }

    /// <summary>The absolute path without symbolic links; null when there is none.</summary>
    public static string? RealPath(string path)
    {
        byte* resolved = Native.RealPath(path, null);
        if (resolved == null)
        {
            return null;
        }
        string text = Marshal.PtrToStringUTF8((nint)resolved)!;
        NativeMemory.Free(resolved);
        return text;
    }
}
