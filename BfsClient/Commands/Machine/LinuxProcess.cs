using BfsClient.Mount.Fuse;
using BfsCore.Platform;

namespace BfsClient.Commands.Machine;

/// <summary>Operations on Linux processes that .NET lacks.</summary>
[SupportedOSPlatform("linux")]
internal static class LinuxProcess
{
    private const int SigTerm = 15;
    private const int OpenWriteOnly = 1;

    /// <summary>Sends SIGTERM.</summary>
    /// <returns>False for a process outside this PID namespace: kill(2) would take its pid 0 for our group.</returns>
    public static bool TryTerminate(int pid)
    {
        if (pid > 0)
        {
            _ = Native.Signal(pid, SigTerm);
        }
        return pid > 0;
    }

    /// <summary>Names the holder of a <see cref="ProcessLock"/> in a message.</summary>
    public static string Describe(int? pid) =>
        pid == ProcessLock.UnknownHolder ? "a process of another PID namespace" : $"process {pid}";

    /// <summary>An environment variable that a process was started with; null if it is unset or unreadable.</summary>
    public static string? VariableOf(int pid, string name)
    {
        try
        {
            return File.ReadAllText($"/proc/{pid}/environ").Split('\0')
                .FirstOrDefault(entry => entry.StartsWith(name + "=", StringComparison.Ordinal))?[(name.Length + 1)..];
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    /// <summary>
    /// Whether any process, not only a child, has exited. A zombie's other threads may still wait for a disk and hold
    /// its files open, so they must have exited too.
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

    /// <summary>Whether a process's main thread has exited while the process still exists.</summary>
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

    /// <summary>Redirects standard output to /dev/null, so that its reader sees end of file.</summary>
    public static void DetachOutput()
    {
        Console.Out.Flush();
        int nothing = Native.Open("/dev/null", OpenWriteOnly);
        _ = Native.Duplicate(nothing, 1);
        _ = Native.Close(nothing);
    }
}
