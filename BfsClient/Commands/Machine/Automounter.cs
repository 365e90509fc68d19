using BfsClient.Mount.Fuse;

namespace BfsClient.Commands.Machine;

/// <summary>
/// systemd or automount(8), which mount a drive over an autofs placeholder at its first use. Until they have, the
/// kernel blocks every process at the placeholder except those of their process group.
/// </summary>
[SupportedOSPlatform("linux")]
internal static class Automounter
{
    /// <summary>Whether this process is in that group, which a relay that it starts must then not leave.</summary>
    public static bool StartedThisProcess()
    {
        // After the name in brackets: state, parent, process group.
        string status = File.ReadAllText("/proc/self/stat");
        return HasGroup(File.ReadLines(MountTable.Path), status[(status.LastIndexOf(')') + 2)..].Split(' ')[2]);
    }

    /// <param name="group">0 stands for any group of another PID namespace.</param>
    internal static bool HasGroup(IEnumerable<string> mountTable, string group) => group != "0" && mountTable.Any(
        line => line.Split(' ') is [.., "autofs", _, var options] && options.Split(',').Contains("pgrp=" + group));
}
