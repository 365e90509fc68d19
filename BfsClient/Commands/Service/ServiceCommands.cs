using System.CommandLine;
using BfsClient.Commands.Machine;
using BfsClient.Commands.Options;
using BfsClient.Commands.Processes;
using BfsClient.Commands.Relays;
using BfsClient.Commands.Terminal;
using BfsClient.Dashboard;
using BfsClient.Mount.Fuse;
using BfsClient.Mount.Vfs;
using BfsCore;
using BfsCore.Hosting;
using Spectre.Console;

namespace BfsClient.Commands.Service;

/// <summary>bfs service install, uninstall and status.</summary>
[SupportedOSPlatform("linux")]
internal static class ServiceCommands
{
    private const string AskOwnManager =
        "Ask its own service manager; whether the drive works: bfs status --check";

    public static Command Create() => new("service", "Have systemd start replicas and drives at boot")
    {
        Install(),
        Uninstall(),
        Status(),
    };

    private static Command Install()
    {
        Option<string[]> mounts = new("--mount")
        {
            Description = "Mount the drive here, too; made if it does not exist",
            HelpName = "DIR"
        };
        Option<string> options = new("-o", "--options")
        {
            Description = "Options of these mounts; docs/guide/using.md lists them",
            HelpName = "opts",
            DefaultValueFactory = _ => ""
        };
        Option<int?> metrics = new("--metrics")
        {
            Description = "Serve metrics and a status page on this local port, too (see bfs metrics --help)",
            HelpName = "PORT"
        };
        Option<string> listen = new("--listen")
        {
            Description = "Serve them at this IP address; bfs metrics --help says what that reveals",
            HelpName = "ADDRESS"
        };
        LogLevelOption logLevel = new("as installed, or info");
        Option<bool> dryRun = new("--dry-run") { Description = "Show the files instead of writing them" };
        var command = new Command("install", "Have systemd start this machine's replicas and mount drives at boot, and "
            + "start again what fails, as the user who owns the cluster's directory. Starts them now, too, and "
            + "restarts those whose options have changed.")
        {
            Cli.ClusterOption(), mounts, options, metrics, listen, logLevel, dryRun,
        }.WithExamples("""
            bfs service install --dry-run
            sudo bfs service install --cluster /srv/bfs
            sudo bfs service install --cluster /srv/bfs --mount /mnt/bfs -o allow_other
            """);
        command.SetAction(parsed =>
        {
            ClusterDirectory directory = Cli.Directory(parsed);
            ClusterConfig config = ClusterFile.Read(directory.ClusterFile);
            string owner = SystemFiles.UserName(SystemFiles.OwnerOf(directory.Path));
            string[] mountPoints = [.. (parsed.GetValue(mounts) ?? []).Select(MountPoints.Resolve)];
            string words = parsed.GetValue(options)!;
            MountOptions mount = RelayPlan.ParseOptions(words);
            if (mountPoints.Length > 0 && mount.AllowOther && owner != "root" && !FuseHelper.AllowsOthers())
            {
                // The service would fail in a loop, with the reason only in its log.
                throw new CommandException(FuseHelper.OthersForbidden + $", as {owner} mounts the drive");
            }
            List<ServiceUnit> units = [];
            if (new ReplicaProcesses(directory, config).Local.Count > 0)
            {
                units.Add(ServiceUnit.Replicas(directory, owner, Programs.Self));
            }
            units.AddRange(mountPoints.Select(where =>
                ServiceUnit.Mount(directory, owner, Programs.Self, where, words)));
            units = units.ConvertAll(unit =>
                unit.WithLogLevel(logLevel.LevelIn(parsed), ServiceUnit.Installed(directory)));
            int? port = parsed.GetValue(metrics) is { } given ? MetricsCommand.RequirePort(metrics.Name, given) : null;
            if (port is not null || parsed.GetValue(listen) is not null)
            {
                units.Add(ServiceUnit.Metrics(directory, owner, Programs.Self,
                    HttpAddress.Parse(listen.Name, parsed.GetValue(listen), port)));
            }
            if (units.Count == 0)
            {
                throw new CommandException(
                    $"no replica of {directory.ClusterFile} is on this machine; to mount the drive: --mount DIR");
            }
            return parsed.GetValue(dryRun) ? Show(units) : Install(directory, owner, mountPoints, units);
        });
        return command;
    }

    private static int Show(IReadOnlyList<ServiceUnit> units)
    {
        foreach ((string path, string text) in units.Select(unit => (unit.Path, unit.Text))
            .Concat(MountHelpers.Wanted(Programs.Self)))
        {
            Console.Out.WriteLine($"# {path}\n{text}");
        }
        return 0;
    }

    private static int Install(ClusterDirectory directory, string owner, string[] mountPoints,
        IReadOnlyList<ServiceUnit> units)
    {
        RequireSystemd("install", directory);
        // Where the drive is mounted already, root cannot see the directory.
        foreach (string mountPoint in mountPoints.Where(where => !FuseMount.IsMounted(where)))
        {
            if (!Directory.Exists(mountPoint))
            {
                Programs.Output("install", "-d", "-o", owner, "--", mountPoint);
            }
            else if (owner != "root" && SystemFiles.UserName(SystemFiles.OwnerOf(mountPoint)) != owner)
            {
                throw new CommandException($"{owner}, who owns {directory.Path}, can mount only on directories that "
                    + $"belong to {owner}: sudo chown {owner} {mountPoint}");
            }
        }
        MountHelpers.Install(Programs.Self);
        ServiceUnit[] changed = [.. units.Except(ServiceUnit.Installed(directory))];
        foreach (ServiceUnit unit in changed)
        {
            File.WriteAllText(unit.Path, unit.Text);
        }
        string[] names = [.. ServiceUnit.Installed(directory).Select(unit => unit.Name)];
        // A running unit keeps its old options until it is restarted.
        string[] waiting = [.. changed.Select(unit => unit.Name)
            .Union(names.Where(name => Systemd.PropertyOf(name, "ActiveState") != "active"))];
        if (Systemd.Control("daemon-reload") != 0 || Systemd.Control(["enable", "--", .. names]) != 0
            || (waiting.Length > 0 && Systemd.Control(["restart", "--", .. waiting]) != 0))
        {
            throw new CommandException("not all of them have started; systemd tries again every 5 s. "
                + "To see why: journalctl " + string.Join(' ', names.Select(name => $"-u '{name}'")));
        }
        Output.Say($"installed and started, as {owner}: {string.Join(", ", names)}");
        return 0;
    }

    private static Command Uninstall()
    {
        var command = new Command("uninstall", "Stop the services of a cluster on this machine, and remove them. Its "
            + "files stay.")
        {
            Cli.ClusterOption(),
        }.WithExamples("""
            sudo bfs service uninstall --cluster /srv/bfs
            """);
        command.SetAction(parsed =>
        {
            ClusterDirectory directory = Cli.Directory(parsed);
            RequireSystemd("uninstall", directory);
            IReadOnlyList<ServiceUnit> units = RequireUnits(directory);
            string[] names = [.. units.Select(unit => unit.Name)];
            if (Systemd.Control(["disable", "--now", "--", .. names]) != 0)
            {
                throw new CommandException("not all of them could be stopped: nothing was removed");
            }
            foreach (ServiceUnit unit in units)
            {
                File.Delete(unit.Path);
            }
            Systemd.Control("daemon-reload");
            if (!ServiceUnit.Installed().Any())
            {
                MountHelpers.Remove(Programs.Self);
            }
            Output.Say("stopped and removed " + string.Join(", ", names));
        });
        return command;
    }

    private static Command Status()
    {
        var command = new Command("status", "Show the services of a cluster on this machine. The exit code is 0 if all "
            + "of them run, otherwise 1.")
        {
            Cli.ClusterOption(),
        }.WithExamples("""
            bfs service status
            """);
        command.SetAction(parsed =>
        {
            RequireRunning(AskOwnManager);
            Table table = new Table().Border(TableBorder.Rounded).AddColumns("service", "is", "at boot");
            bool allRun = true;
            foreach (ServiceUnit unit in RequireUnits(Cli.Directory(parsed)))
            {
                string state = Systemd.PropertyOf(unit.Name, "ActiveState");
                allRun &= state == "active";
                table.AddRow(UserText.Markup(unit.Name), UserText.Markup(state),
                    UserText.Markup(Systemd.PropertyOf(unit.Name, "UnitFileState")));
            }
            Output.Rich.Write(table);
            return allRun ? 0 : 1;
        });
        return command;
    }

    private static IReadOnlyList<ServiceUnit> RequireUnits(ClusterDirectory directory) =>
        ServiceUnit.Installed(directory) is { Count: > 0 } units ? units : throw new CommandException(
            $"no service of {directory.Path} is installed; name another cluster with --cluster, or install one: "
            + $"bfs service install --cluster {directory.Path}");

    private static void RequireRunning(string advice)
    {
        if (!Systemd.Runs)
        {
            throw new CommandException("systemd does not run on this machine. " + advice);
        }
    }

    private static void RequireSystemd(string verb, ClusterDirectory directory)
    {
        RequireRunning(verb == "install" ? "Have its own service manager run, as the user who owns the cluster's "
            + "directory, what this shows as ExecStart: bfs service install --dry-run" : AskOwnManager);
        if (Native.EffectiveUser() != 0)
        {
            throw new CommandException("only root may change services: sudo " + string.Join(' ', Programs.Self)
                + $" service {verb} --cluster {directory.Path}");
        }
    }
}
