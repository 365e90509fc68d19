using System.Runtime.Versioning;
using BfsClient.Fuse;
using BfsCore.Hosting;

namespace BfsClient.Admin.Machine;

/// <summary>What .NET does not offer for processes on Linux.</summary>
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
}
