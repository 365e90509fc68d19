using System.CommandLine;
using System.Diagnostics;
using System.Globalization;
using BfsClient.Commands.Machine;
using BfsClient.Commands.Members;
using BfsClient.Commands.Options;
using BfsClient.Commands.Relays;
using BfsClient.Commands.Status;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Fuse;
using BfsClient.Mount.Vfs;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Messages.Members;
using BfsCore.Net.Calls;

namespace BfsClient.Commands.Mounts;

internal static class MountCommand
{
    private const int LogLines = 5;

    private static readonly TimeSpan UsableTimeout = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan MonitorTimeout = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(500);

    public static Command Create()
    {
        Argument<string> mountPoint = new("MOUNTPOINT")
        {
            Description = OperatingSystem.IsWindows() ? "A free drive letter, or an empty directory"
                : "An existing directory",
        };
        Option<string[]> options = new("-o", "--options")
        {
            Description = "Mount options, as for mount(8); docs/guide/using.md lists them",
            HelpName = "opts"
        };
        Option<string?> client = new("--client")
        {
            Description = "Act as the client with this number or name (default: the first that is free on this "
                + "machine)",
            HelpName = "ID"
        };
        Option<bool> foreground =
            new("--foreground", "-f") { Description = "Stay until the drive is unmounted; Ctrl-C unmounts" };
        WaitOption wait = new("If too few replicas answer, wait so long for them");
        LogLevelOption logLevel = new();
        var command = new Command("mount", "Mount the cluster's drive, and return when it is usable.")
        {
            mountPoint, Cli.ClusterOption(), options, client, foreground, wait, logLevel,
        }.WithExamples(OperatingSystem.IsWindows() ? """
            bfs mount B:
            bfs mount B: --cluster C:\bfs -o uid=1000,gid=1000
            bfs mount B: -o soft,timeo=100 --foreground
            bfs mount S: -o snapshot=monday
            """ : """
            bfs mount ~/bfs
            bfs mount /mnt/bfs --cluster /srv/bfs -o allow_other
            bfs mount ~/bfs -o soft,timeo=100 --foreground
            bfs mount /mnt/backup -o snapshot=monday
            """);
        command.SetAction(parsed =>
        {
            logLevel.Export(parsed);
            string text = string.Join(',', parsed.GetValue(options) ?? []);
            ClusterDirectory directory = Cli.Directory(parsed);
            ClientId? id = parsed.GetValue(client) is { } name
                ? ClientNames.Find(ClusterFile.Read(directory.ClusterFile), name) : null;
            RelayPlan plan = Plan(directory, id, parsed.GetValue(mountPoint)!, text);
            RequireQuorum(plan, parsed.GetValue(wait));
            return parsed.GetValue(foreground) ? Foreground(plan) : Background(plan);
        });
        return command;
    }

    /// <summary>For mount(8): the drive is usable when this returns.</summary>
    public static int Mount(ClusterDirectory directory, string mountPoint, string options, TimeSpan timeout)
    {
        RelayPlan plan = Plan(directory, null, mountPoint, options);
        RequireQuorum(plan, timeout);
        return Background(plan);
    }

    private static RelayPlan Plan(ClusterDirectory directory, ClientId? client, string mountPoint, string options)
    {
        MountOptions mount = RelayPlan.ParseOptions(options);
        return new RelayPlan(directory, client, MountPoints.Resolve(mountPoint), mount, options);
    }

    private static int Foreground(RelayPlan plan)
    {
        RelayProcess.Run(plan, plan.CreateLogger(file: null), new FurtherPlace(plan.Directory).Add, client =>
        {
            ChownToClusterOwner(plan.Directory);
            Output.Say($"mounted {plan.MountPoint} as client {client.Value} of {plan.Directory.Path}; Ctrl-C unmounts");
            Console.Out.Flush();
            if (OperatingSystem.IsLinux())
            {
                Systemd.NotifyReady();
            }
        });
        Output.Say($"unmounted {plan.MountPoint}");
        return 0;
    }

    private static int Background(RelayPlan plan)
    {
        Directory.CreateDirectory(plan.Directory.Clients);
        var log = new LogTail(plan.LogPath);
        using Process relay = Programs.StartDetached(CommandLine(plan), plan.LogPath, pipeOutput: true);
        string? line = Busy.While($"mounting {plan.MountPoint}", relay.StandardOutput.ReadLine);
        ChownToClusterOwner(plan.Directory);
        if (line is null || !line.StartsWith(RelayCommand.Ready, StringComparison.Ordinal))
        {
            relay.WaitForExit();
            throw new CommandException(line?.StartsWith(RelayCommand.Failed, StringComparison.Ordinal) == true
                ? line[RelayCommand.Failed.Length..]
                : $"the relay died:\n{log.LastLines(LogLines)}")
            {
                ExitCode = relay.ExitCode == 2 ? 2 : 1,
            };
        }
        if (OperatingSystem.IsLinux() && !MountPoints.WaitUntilUsable(plan.MountPoint, UsableTimeout))
        {
            throw new CommandException(
                $"{plan.MountPoint} is mounted and does not answer; see \"bfs status\" and {plan.LogPath}");
        }
        Output.Say($"mounted {plan.MountPoint}: client {line[RelayCommand.Ready.Length..]} of {plan.Directory.Path}, "
            + $"process {relay.Id}; unmount with: bfs unmount {plan.MountPoint}");
        return 0;
    }

    /// <summary>Files that root has created there would keep the cluster's owner from mounting the drive.</summary>
    private static void ChownToClusterOwner(ClusterDirectory directory)
    {
        if (!OperatingSystem.IsLinux() || Native.EffectiveUser() != 0)
        {
            return;
        }
        try
        {
            Programs.Output("chown", "--recursive", "--no-dereference", "--reference=" + directory.Path, "--",
                directory.Clients);
        }
        catch (CommandException e)
        {
            Output.Warn($"{e.Message}; if the cluster's owner cannot mount the drive, see bfs doctor");
        }
    }

    private static List<string> CommandLine(RelayPlan plan)
    {
        List<string> command = [.. Programs.Self, RelayCommand.Name, "--cluster", plan.Directory.Path,
            "--mount-point", plan.MountPoint, "--options", plan.OptionText];
        if (plan.Client is { } client)
        {
            command.AddRange(["--client", client.Value.ToString(CultureInfo.InvariantCulture)]);
        }
        return command;
    }

    /// <summary>
    /// Stopped replicas are the usual reason why a mount fails: this reports them at once, with advice, rather than
    /// after the relay's timeout.
    /// </summary>
    private static void RequireQuorum(RelayPlan plan, TimeSpan timeout)
    {
        ClusterConfig config = ClusterFile.Read(plan.Directory.ClusterFile);
        var watch = Stopwatch.StartNew();
        int answering = CountAnswering(plan.Directory, ref config);
        while (answering < config.Quorum && watch.Elapsed < timeout)
        {
            Thread.Sleep(PollInterval);
            answering = CountAnswering(plan.Directory, ref config);
        }
        if (answering < config.Quorum)
        {
            throw new CommandException(
                $"only {answering} of {config.N} replicas answer, and {config.Quorum} are needed; "
                + (OperatingSystem.IsWindows() || !config.Replicas.Any(LocalHosts.IsLocal)
                    ? "see on their machines whether they run (bfs status), and whether their ports are open for UDP "
                        + "and TCP"
                    : $"start them: bfs cluster start --cluster {plan.Directory.Path}"));
        }
        if (RegistryFiles.MayBeOutdated(plan.Directory, config))
        {
            config = CurrentMembers.Fetch(plan.Directory, config);
        }
        PendingKeys.Settle(plan.Directory, config);
    }

    /// <param name="config">Updated if too few replicas answer, since they may have been replaced.</param>
    private static int CountAnswering(ClusterDirectory directory, ref ClusterConfig config)
    {
        static int Count(ClusterConfig members) =>
            MonitorClient.AskAllAsync(members, MonitorTimeout).GetAwaiter().GetResult().Count(a => a is not null);

        ClusterConfig known = config;
        int answering = Count(known);
        if (answering > 0 && answering < known.Quorum)
        {
            config = CurrentMembers.Fetch(directory, known);
        }
        return MemberChain.Changed(known, config).Any() ? Count(config) : answering;
    }
}
