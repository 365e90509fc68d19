using System.CommandLine;
using BfsClient.Commands.Joining;
using BfsClient.Commands.Machine;
using BfsClient.Commands.Members;
using BfsClient.Commands.Options;
using BfsClient.Commands.Processes;
using BfsClient.Commands.Relays;
using BfsClient.Commands.Status;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Membership.Joining;

namespace BfsClient.Commands.Cluster;

/// <summary>bfs cluster, except those that have a class of their own.</summary>
[System.Runtime.Versioning.SupportedOSPlatform("linux")]
internal static class ClusterCommands
{
    public static Command Create() => new("cluster", "Create a cluster; start and stop its replicas")
    {
        CreateCommand.Create(),
        InitCommand.Create(),
        Start(),
        Stop(),
        Fingerprint(),
        SetCommand.Create(),
        ResizeCommand.Create(),
        SealingCommand.Create(),
        Administrator(),
    };

    private static Command Fingerprint()
    {
        Command command = new Command("fingerprint", "Print the fingerprint of this machine's cluster file, which must "
            + "be the same on all machines.") { Cli.ClusterOption() }.WithExamples("""
            bfs cluster fingerprint
            """);
        command.SetAction(parsed =>
        {
            Output.Say(ClusterFingerprint.Text(ClusterFile.Read(Cli.Directory(parsed).ClusterFile)));
        });
        return command;
    }

    private static Command Administrator()
    {
        Command command = new Command("administrator", "Make the key with which members are changed, for a cluster of "
            + "an earlier version. New clusters have it.") { Cli.ClusterOption() };
        command.SetAction(parsed =>
        {
            ClusterDirectory directory = Cli.Directory(parsed);
            if (ClusterFile.Read(directory.ClusterFile).HasAdministrators)
            {
                throw new CommandException("this cluster has an administrator: the key was made with it, as "
                    + $"{directory.AdministratorKey}. See: bfs administrator list");
            }
            string key = Convert.ToBase64String(PendingJoin.KeyAt(directory.AdministratorKey));
            Output.Say($"made {directory.AdministratorKey}. Stop all replicas (bfs cluster stop), add this line to "
                + $"cluster.json on every machine, below the first one, and start them again:\n  "
                + $"\"administrator\": \"{key}\",");
        });
        return command;
    }

    private static Command Start()
    {
        Option<bool> keepGoing = new("--keep-going")
        {
            Description = "If some replicas cannot start, keep the others running if they are enough for the drive"
        };
        Option<bool> foreground = new("--foreground", "-f")
        {
            Description = "Stay, and start again what dies; Ctrl-C stops the replicas"
        };
        Option<bool> vote = new("--vote")
        {
            Description = "Let replicas that lost votes or their state vote again, and continue from the most advanced "
                + "state among all that run (docs/operate/operating.md)"
        };
        LogLevelOption logLevel = new();
        var wait = WaitOption.AfterStart();
        Option<bool> forMount = new("--for-mount") { Hidden = true };
        var command =
            new Command("start", "Start this machine's replicas in the background, and wait until they answer.")
        {
            Cli.ClusterOption(), keepGoing, foreground, vote, wait, logLevel, forMount,
        }.WithExamples("""
            bfs cluster start
            bfs cluster start --cluster /srv/bfs --log-level debug
            """);
        command.Validators.Add(result =>
        {
            // A service would repeat it at every boot.
            if (result.GetValue(vote) && result.GetValue(foreground))
            {
                result.AddError("--vote and --foreground cannot be combined");
            }
            if (result.GetResult(wait) is not null && result.GetValue(foreground))
            {
                result.AddError("--wait and --foreground cannot be combined");
            }
        });
        command.SetAction(parsed =>
        {
            logLevel.Export(parsed);
            ClusterDirectory directory = Cli.Directory(parsed);
            ClusterConfig config = ClusterFile.Read(directory.ClusterFile);
            var processes = new ReplicaProcesses(directory, config);
            if (processes.Local.Count < config.N)
            {
                // The members may have changed while this machine was down.
                config = CurrentMembers.Fetch(directory, config);
                processes = new ReplicaProcesses(directory, config);
            }
            PendingKeys.Settle(directory, config);
            if (processes.Local.Count == 0)
            {
                throw new CommandException($"no host in {directory.ClusterFile} is this machine: there is nothing to "
                    + "start here. For a replica behind NAT or on a cloud address, run: bfs replica listen ID 0.0.0.0");
            }
            if (logLevel.LevelIn(parsed) is not null && processes.Local.Any(id => processes.PidOf(id) is not null))
            {
                Output.Warn("replicas that run already keep their log level; to change it, stop and start them");
            }
            if (parsed.GetValue(foreground))
            {
                Keep(directory, processes);
                return;
            }
            Start(directory, processes, parsed.GetValue(keepGoing), parsed.GetValue(forMount), parsed.GetValue(vote));
            // A mount needs only a quorum.
            if (!parsed.GetValue(forMount))
            {
                CatchUp.AfterStart(config, [.. processes.Local.Where(id => processes.PidOf(id) is not null)],
                    wait.In(parsed));
            }
        });
        return command;
    }

    private static void Keep(ClusterDirectory directory, ReplicaProcesses processes)
    {
        StartedForMount.Clear(directory);
        // Hashing a large image takes hours. systemd would kill the unit again and again, and hold up logins.
        using var slowStart =
            new Timer(_ => Systemd.NotifyReady(), null, TimeSpan.FromMinutes(3), Timeout.InfiniteTimeSpan);
        new ReplicaSupervisor(directory, processes).Run(() =>
        {
            Output.Say($"the replicas of {directory.Path} run; Ctrl-C stops them");
            processes.ReportBlank(Output.Warn);
            Systemd.NotifyReady();
        });
    }

    private static void Start(ClusterDirectory directory, ReplicaProcesses processes, bool keepGoing, bool forMount,
        bool vote)
    {
        int running = Running();
        if (vote && running > 0)
        {
            throw new CommandException("--vote takes effect when a replica starts; first: bfs cluster stop");
        }
        IReadOnlyList<ReplicaId> started = running == processes.Local.Count
            ? [] : Busy.While($"starting {processes.Local.Count - running} replicas",
            () => processes.Start(processes.Local.Where(id => processes.PidOf(id) is null), keepGoing || forMount,
                Output.Warn, vote));
        if (started.Count == 0)
        {
            // Another command may have started them meanwhile.
            if (Running() < processes.Local.Count)
            {
                throw new CommandException("no other replica could be started");
            }
            Output.Say(processes.Local.Count == 1 ? "this machine's replica runs already"
                : $"all {processes.Local.Count} replicas of this machine run already");
            return;
        }
        if (running == 0)
        {
            StartedForMount.Note(directory, forMount);
        }
        Output.Say($"started {Names(started)}; stop with: bfs cluster stop --cluster {directory.Path}");
        if (!vote)
        {
            processes.ReportBlank(Output.Warn);
        }

        int Running() => processes.Local.Count(id => processes.PidOf(id) is not null);
    }

    private static Command Stop()
    {
        Option<bool> ifStarted = new("--if-started-for-mount") { Hidden = true };
        Option<bool> force = new("--force")
        {
            Description = "Stop even if drives are mounted here; programs that use them wait for the next start"
        };
        var command = new Command("stop", "Stop this machine's replicas. They save their state and continue from there "
            + "at the next start.")
        {
            Cli.ClusterOption(), force, ifStarted,
        }.WithExamples("""
            bfs cluster stop
            bfs cluster stop --cluster /srv/bfs
            """);
        command.SetAction(parsed =>
            Stop(Cli.Directory(parsed), parsed.GetValue(force), parsed.GetValue(ifStarted)));
        return command;
    }

    private static void Stop(ClusterDirectory directory, bool force, bool onlyIfStarted)
    {
        ClusterConfig config = ClusterFile.Read(directory.ClusterFile);
        if (onlyIfStarted)
        {
            StopIfStartedForMount(directory, config);
            return;
        }
        IReadOnlyList<RunningRelay> relays = RunningRelay.All(directory, config);
        if (relays.Count > 0 && !force)
        {
            throw new CommandException("drives of this cluster are mounted here: "
                + string.Join(", ", relays.Select(r => UserText.Of(r.MountPoint)))
                + "; unmount them first (bfs unmount), or use --force");
        }
        StopAll(directory, config);
    }

    /// <summary>After an unmount: stops the replicas if they were started for a mount and serve no other.</summary>
    public static void StopIfStartedForMount(ClusterDirectory directory, ClusterConfig config)
    {
        IReadOnlyList<RunningRelay> others = RunningRelay.All(directory, config);
        if (others.Count > 0)
        {
            Output.Say("the replicas keep running for "
                + string.Join(", ", others.Select(r => UserText.Of(r.MountPoint))));
        }
        else if (!StartedForMount.IsSet(directory))
        {
            Output.Say($"the replicas were not started for this mount; stop them with: bfs cluster stop --cluster "
                + $"{directory.Path}");
        }
        else
        {
            StopAll(directory, config);
        }
    }

    private static void StopAll(ClusterDirectory directory, ClusterConfig config)
    {
        var processes = new ReplicaProcesses(directory, config);
        StartedForMount.Clear(directory);
        IReadOnlyList<ReplicaId> stopped = Busy.While("stopping the replicas", () => processes.StopAll(Output.Say));
        Output.Say(stopped.Count == 0
            ? "no replica of this cluster runs here"
            : $"stopped {Names(stopped)}; {(stopped.Count == 1 ? "its" : "their")} state is saved");
    }

    private static string Names(IReadOnlyList<ReplicaId> ids) => Findings.Replicas([.. ids.Select(id => id.Value)]);
}
