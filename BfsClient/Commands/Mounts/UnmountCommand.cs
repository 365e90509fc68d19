using System.CommandLine;
using System.Diagnostics;
using BfsClient.Commands.Cluster;
using BfsClient.Commands.Machine;
using BfsClient.Commands.Relays;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Fuse;
using BfsCore;
using BfsCore.Hosting;

namespace BfsClient.Commands.Mounts;

internal static class UnmountCommand
{
    private const int PollMillis = 20;
    private const int MaxUsersShown = 10;

    /// <summary>Longer than a relay waits for its last operations.</summary>
    private static readonly TimeSpan RelayTimeout = TimeSpan.FromSeconds(60);

    public static Command Create()
    {
        Argument<string> mountPoint = new("MOUNTPOINT") { Description = "Where the drive is mounted" };
        Option<string?> cluster = new("--cluster")
        {
            Description = "The cluster's directory (default: "
                + (OperatingSystem.IsLinux() ? "what the mount table says, or else " : "") + "$BFS_HOME, or ~/.bfs)",
            HelpName = "DIR"
        };
        Option<bool> lazy =
            new("--lazy") { Description = "Even if it is in use: open files stay usable until they are closed" };
        Option<bool> stop = new("--stop-started") { Hidden = true };
        var command = new Command("unmount", "Unmount a drive, and return when everything that was written to it is "
            + "at the replicas. If they do not answer, it is saved for the next mount. If the drive is in use, says "
            + "by which processes. A stale mount whose relay died is cleared.")
        {
            mountPoint, cluster, lazy, stop,
        }.WithExamples(OperatingSystem.IsWindows() ? """
            bfs unmount B:
            bfs unmount B: --lazy
            """ : """
            bfs unmount ~/bfs
            bfs unmount /mnt/bfs --lazy
            """);
        command.SetAction(parsed =>
        {
            string where = MountPoints.Resolve(parsed.GetValue(mountPoint)!);
            return OperatingSystem.IsLinux()
                ? Unmount(where, parsed.GetValue(cluster), parsed.GetValue(lazy), parsed.GetValue(stop))
                : UnmountOnWindows(where, parsed.GetValue(cluster), parsed.GetValue(lazy));
        });
        return command;
    }

    [SupportedOSPlatform("linux")]
    public static int Unmount(string mountPoint, string? cluster, bool lazy, bool stopStarted)
    {
        MountEntry? entry = MountTable.Find(mountPoint);
        if (entry is null || !FuseMount.IsMounted(mountPoint))
        {
            throw new CommandException(entry is null ? $"nothing is mounted on {mountPoint}"
                : $"{mountPoint} has a file system of type {entry.FileSystemType}, not a BFS drive");
        }
        cluster ??= RelayProcess.ClusterPathOf(entry.Source) ?? DefaultClusterIfItServes(mountPoint);
        ClusterDirectory? directory = cluster is null ? null : new ClusterDirectory(cluster);
        ClusterConfig? config = directory is not null && File.Exists(directory.ClusterFile)
            ? ClusterFile.Read(directory.ClusterFile) : null;
        if (config is not null)
        {
            ZombieRelays.End(directory!, config, mountPoint);
        }
        RunningRelay? relay = config is null ? null
            : RunningRelay.All(directory!, config).FirstOrDefault(r => r.MountPoint == mountPoint);
        // A working directory on the drive would keep it busy.
        Directory.SetCurrentDirectory("/");
        Detach(mountPoint, lazy, stale: config is not null && relay is null);
        if (relay is not null)
        {
            WaitForExit(relay, lazy);
        }
        Output.Say(config is not null && relay is null
            ? $"cleared the stale mount on {mountPoint}: its relay had died" : $"unmounted {mountPoint}");
        if (config is null)
        {
            Output.Warn("the drive's relay was not found, so its last changes may not be at the replicas; see the "
                + "relay's log, and next time use: bfs unmount --cluster DIR");
        }
        if (stopStarted && config is not null)
        {
            ClusterCommands.StopIfStartedForMount(directory!, config);
        }
        return 0;
    }

    private static string? DefaultClusterIfItServes(string mountPoint)
    {
        string usual = HomePath.Expand(ClusterDirectory.DefaultPath);
        try
        {
            IReadOnlyList<RunningRelay> relays = RunningRelay.All(new ClusterDirectory(usual));
            return relays.Any(relay => relay.MountPoint == mountPoint) ? usual : null;
        }
        catch (Exception e) when (e is ClusterFileException or IOException or UnauthorizedAccessException)
        {
            // The drive may belong to another cluster, and must still be unmounted.
            return null;
        }
    }

    private static int UnmountOnWindows(string mountPoint, string? cluster, bool lazy)
    {
        var directory = new ClusterDirectory(cluster ?? HomePath.Expand(ClusterDirectory.DefaultPath));
        RunningRelay relay = RunningRelay.All(directory, ClusterFile.Read(directory.ClusterFile))
            .FirstOrDefault(r => r.MountPoint.Equals(mountPoint, StringComparison.OrdinalIgnoreCase))
            ?? throw new CommandException($"no drive of the cluster in {directory.Path} is mounted on {mountPoint}; "
                + "name another cluster with --cluster");
        string error = RelayControl.AskToUnmount(relay.Endpoint, relay.Pid, lazy);
        if (error.Length > 0)
        {
            throw new CommandException(error);
        }
        WaitForExit(relay, lazy);
        Output.Say($"unmounted {mountPoint}");
        return 0;
    }

    [SupportedOSPlatform("linux")]
    private static void Detach(string mountPoint, bool lazy, bool stale)
    {
        if (FuseMount.Unmount(mountPoint, lazy || stale, out string error))
        {
            return;
        }
        IReadOnlyList<string> users = MountPoints.UsersOf(mountPoint);
        throw new CommandException(users.Count == 0 ? error : $"{mountPoint} is in use by "
            + string.Join(", ", users.Take(MaxUsersShown)) + (users.Count > MaxUsersShown ? ", ..." : "")
            + ": end them or leave the drive, or unmount with --lazy");
    }

    private static void WaitForExit(RunningRelay relay, bool lazy)
    {
        var watch = Stopwatch.StartNew();
        while (!relay.HasExited)
        {
            if (lazy)
            {
                // The relay exits when the last file is closed.
                return;
            }
            if (watch.Elapsed > RelayTimeout)
            {
                throw new CommandException(
                    $"{relay.MountPoint} is unmounted, but its relay (process {relay.Pid}) still waits for "
                    + "replicas to confirm what was written; see \"bfs status\"");
            }
            Thread.Sleep(PollMillis);
        }
        if (relay.ExitError is { Length: > 0 } error)
        {
            throw new CommandException($"{relay.MountPoint} is unmounted, but {error}");
        }
        if (File.Exists(ChangeFile.PathOf(relay.Directory, relay.Client)))
        {
            Output.Warn("the replicas have not confirmed the last changes. They are saved in "
                + $"{relay.Directory.Clients}, and the next mount on this machine sends them");
        }
    }
}
