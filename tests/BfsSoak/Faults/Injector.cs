using System.Collections.Concurrent;
using System.Diagnostics;
using BfsCore.Storage;
using BfsSoak.Checking;
using BfsSoak.Machines;
using BfsSoak.Workload;

namespace BfsSoak.Faults;

/// <summary>A fault that is in effect.</summary>
/// <param name="Repair">Removes it; replicas that it took down are started afterwards.</param>
/// <param name="Finish">What is left to do when all faults are repaired.</param>
/// <param name="Check">What must hold when the cluster is healthy again.</param>
internal sealed record ActiveFault(string Description, Action? Repair = null, Action? Finish = null,
    Action? Check = null);

/// <summary>How each fault is made, and how an operator repairs it.</summary>
internal sealed class Injector(Run run, Cluster cluster, Clients clients, Snapshots? snapshots)
{
    /// <summary>
    /// After checking cluster.json a monitor asks the other replicas, announces the recovery and asks again, for up to
    /// a second each.
    /// </summary>
    private const int CheckToStopSeconds = 4;

    private readonly NetworkFaults _network = new(run, cluster, clients);
    private readonly Operations _operations = new(run, cluster, clients);
    private readonly Liar _liar = new(run, cluster, clients);
    private readonly Mistakes _mistakes = new(run, cluster, clients);
    private readonly InvitationMistakes _invitations = new(run, cluster, clients);
    private readonly Inspections _inspections = new(run, cluster);
    private readonly Forgeries _forgeries = new(run, cluster, clients);
    private readonly Visits _visits = new(cluster, clients);
    private readonly OfflineSaves _offline = new(run, cluster, clients);
    private readonly KeyChanges _keyChanges = new(run, clients);
    private readonly SnapshotFaults? _snapshots = snapshots is null ? null : new(run, cluster, clients, snapshots);
    private readonly Reversion? _reversion = snapshots is null ? null : new(run, clients, snapshots);
    private Transfers? _transfers;

    /// <inheritdoc cref="Transfers.Summary"/>
    public string? TransferSummary => _transfers?.Summary;

    /// <inheritdoc cref="Forgeries.Count"/>
    public int ForgedChunks => _forgeries.Count;

    /// <summary>Checks what outlasts episodes, while the cluster is healthy.</summary>
    public void Audit() => _snapshots?.Audit();

    /// <param name="impaired">The replicas that earlier faults of the episode have hit.</param>
    /// <returns>Null if it is not possible any more.</returns>
    public ActiveFault? Inject(Injection injection, IEnumerable<int> impaired)
    {
        Replica[] targets = [.. injection.Targets.Select(id => cluster.Replicas[id])];
        Replica[] unimpaired = [.. cluster.Replicas.ExceptBy(impaired, r => r.Id)];
        int variant = injection.Variant;
        return injection.Fault switch
        {
            Fault.Kill => Kill(targets, withMonitors: variant % 2 == 0),
            Fault.Stop => Stop(targets),
            Fault.Pause => Pause(targets),
            Fault.Cut => _network.Cut(targets, variant),
            Fault.Slow => _network.Slow(targets, variant),
            Fault.Mtu => _network.ShrinkMtu(targets, variant),
            Fault.Address => _network.SilenceAddress(targets, variant, allAnswer: unimpaired.Length == cluster.N),
            Fault.Tcp => _network.BlockTcp(targets, variant),
            Fault.Power => CutPower(targets, deferSyncs: variant % 4 != 0),
            Fault.Full => Fill(targets),
            Fault.Relay => KillRelay(variant),
            Fault.Recover => Recover(targets[0], force: variant % 2 == 0),
            Fault.Replace or Fault.Join => Replace(targets[0], byInvitation: injection.Fault == Fault.Join,
                afterTypo: injection.Fault == Fault.Join && variant % 3 == 0 && cluster.Network is not null,
                oldOneRuns: variant % 2 == 0 || impaired.Any(id => id != targets[0].Id)),
            Fault.Add => clients.AddGuest() is { } added ? new ActiveFault(added) : null,
            Fault.Revoke => clients.RevokeGuest() is { } revoked ? new ActiveFault(revoked) : null,
            Fault.Evict => clients.EvictGuest() is { } evicted ? new ActiveFault(evicted) : null,
            Fault.Visit => _visits.Receive(variant),
            Fault.Offline => _offline.Leave(variant),
            Fault.Config => Misconfigure(targets, variant),
            Fault.Names => LoseName(targets[0]),
            Fault.Restore => RestoreOldDirectory(targets[0]),
            Fault.Wipe => Wipe(targets[0]),
            Fault.Fragment => variant % 3 == 0 ? Blocking(targets, FragmentFaults.RemoveAll(targets[0]))
                : FragmentFaults.Spoil(targets[0], seed: variant),
            Fault.Forge => _forgeries.Forge(variant),
            Fault.Transfer => (_transfers ??= new(run, cluster, clients, _operations)).Interrupt(variant),
            Fault.Clock => SetClocksAhead(targets, hours: 1 + (variant % 12)),
            Fault.Intruder => Intrude(targets[0], seed: variant),
            Fault.Lie => _liar.Lie(targets[0], variant),
            Fault.Rotate => _operations.Rotate(variant, unimpaired),
            Fault.Set => _operations.Set(variant),
            Fault.Move => _operations.Move(targets[0], variant),
            Fault.Invite => clients.InviteGuest(withRival: variant % 2 == 0) is { } invited
                ? new ActiveFault(invited) : null,
            Fault.Resize => _operations.Resize(variant),
            Fault.Rekey => _keyChanges.Change(variant),
            Fault.Snapshot => _snapshots!.Take(variant),
            Fault.Delete => _snapshots!.Delete(variant),
            Fault.Schedule => _snapshots!.SetSchedule(variant),
            Fault.Revert => _reversion!.Revert(variant),
            Fault.Fsck => _inspections.Check(targets[0]),
            Fault.Rescue => Blocking(targets, _inspections.Rescue(targets[0], kills: variant % 2 == 0)),
            Fault.Typo => _mistakes.MistypeHost(variant),
            Fault.Invalid => _mistakes.SetInvalidValue(variant),
            Fault.Second => Blocking(targets, _mistakes.TakeOutSecond(targets[0], variant)),
            Fault.Keys => _mistakes.SignBadly(variant, unimpaired),
            Fault.Used => _invitations.Join(variant),
            Fault.Mismatch => Blocking(targets, _mistakes.ContradictState(targets[0], variant)),
            Fault.Timeout => _mistakes.TimeOut(variant),
            Fault.Dry => _mistakes.DryRun(variant),
            Fault.Force => _mistakes.ForceMove(variant),
            _ => throw new ArgumentOutOfRangeException(nameof(injection)),
        };
    }

    /// <summary>Nobody starts these replicas until the fault is repaired.</summary>
    private static ActiveFault Blocking(Replica[] targets, string description, Action<Replica>? repair = null)
    {
        Array.ForEach(targets, r => r.Obstacles++);
        return new ActiveFault(description, () => Array.ForEach(targets, r =>
        {
            repair?.Invoke(r);
            r.Obstacles--;
        }));
    }

    private static ActiveFault Kill(Replica[] targets, bool withMonitors)
    {
        int[] pids = withMonitors
            ? [.. targets.SelectMany(r => r.Machine.Processes)] : [.. targets.Select(r => r.Pid).OfType<int>()];
        Array.ForEach(pids, pid => Posix.Signal(pid, Posix.Kill));
        foreach (Replica replica in targets)
        {
            replica.IsDown = true;
            if (withMonitors)
            {
                replica.Crash();
            }
        }
        return Blocking(targets,
            $"killed {Replica.Names(targets)}{(withMonitors ? " with monitor and key holder" : "")}");
    }

    private static ActiveFault Stop(Replica[] targets)
    {
        Run.InParallel(targets, r => r.Stop());
        return Blocking(targets, $"stopped {Replica.Names(targets)}");
    }

    private static ActiveFault Pause(Replica[] targets)
    {
        Array.ForEach(targets, r => r.Machine.Signal(Posix.Stop));
        return Blocking(targets, $"paused {Replica.Names(targets)}", r => r.Machine.Signal(Posix.Continue));
    }

    private ActiveFault CutPower(Replica[] targets, bool deferSyncs)
    {
        if (deferSyncs)
        {
            // Any fsync makes everything before it durable, which would leave little to lose.
            clients.DeferSyncs(true);
            run.Sleep(1500);
        }
        Replica.CutPower(targets);
        clients.DeferSyncs(false);
        return Blocking(targets, $"cut the power of {Replica.Names(targets)}");
    }

    private ActiveFault Fill(Replica[] targets)
    {
        run.History.Add("soak", Step.Full);
        Run.InParallel(targets, r => r.Machine.Disk!.Fill());
        return Blocking(targets, $"filled the disk of {Replica.Names(targets)}", r => r.Machine.Disk!.Free());
    }

    private ActiveFault KillRelay(int variant)
    {
        Mount mount = clients.Working[variant % clients.Working.Length];
        clients.KillRelay(mount);
        return new ActiveFault($"killed the relay of mount {mount.Name}");
    }

    /// <summary>It runs beside the other faults, which may keep it from starting or interrupt it.</summary>
    private ActiveFault Recover(Replica target, bool force)
    {
        string[] arguments = force ? [$"{target.Id}", "--force"] : [$"{target.Id}"];
        Task recovery = Task.Factory.StartNew(() => target.Machine.Bfs("recover", arguments),
            TaskCreationOptions.LongRunning);
        return new ActiveFault($"ran bfs recover {string.Join(' ', arguments)}",
            Finish: () => run.Await("bfs recover", () => recovery.IsCompleted ? null : $"{cluster.Status}"));
    }

    private ActiveFault Replace(Replica old, bool byInvitation, bool afterTypo, bool oldOneRuns)
    {
        if (!oldOneRuns)
        {
            old.Crash();
        }
        if (afterTypo)
        {
            cluster.Mistype("replica replace", old.Id, HostNames.Unknown);
            clients.AwaitProgress($"while replica {old.Id} is at {HostNames.Unknown}");
        }
        Replica successor = byInvitation ? cluster.ReplaceByInvitation(old.Id) : cluster.Replace(old.Id);
        return new ActiveFault($"replaced replica {old.Id} by machine {successor.Machine.Name}", Finish: () =>
        {
            old.Crash();
            old.CollectLog();
            old.Machine.Disk?.Remove();
        });
    }

    private ActiveFault Misconfigure(Replica[] targets, int variant)
    {
        string good = File.ReadAllText(cluster.Admin.PathOf("cluster.json"));
        (string mistake, string bad) = (variant % 3) switch
        {
            0 => ("a syntax error", good.Replace("\"mode\":", "\"mode\" ")),
            1 => ("a value of the wrong type", good.Replace("AlarmSeconds\": 120", "AlarmSeconds\": \"1\"")),
            _ => ("a log size that the state was not made for", good.Replace("logSize\": 256", "logSize\": 512")),
        };
        if (bad == good)
        {
            throw new SoakFailure($"cluster.json has no place for {mistake}");
        }
        Array.ForEach(targets, r => WriteConfig(r, bad));
        DateTime checkedBefore = DateTime.UtcNow.AddSeconds(CheckToStopSeconds);
        return Blocking(targets, $"put {mistake} into cluster.json of {Replica.Names(targets)}", r =>
        {
            WriteConfig(r, good);
            // A recovery that had passed its check found the mistake at the start, and asks for bfs replica start.
            r.IsDown |= r.UnfinishedRecoveryBegan < checkedBefore;
        });
    }

    /// <summary>In place and with the same length, which works on a full disk too.</summary>
    private static void WriteConfig(Replica replica, string text)
    {
        using FileStream file = new(replica.Machine.PathOf("cluster.json"), FileMode.Open, FileAccess.Write,
            FileShare.ReadWrite);
        file.Write(System.Text.Encoding.UTF8.GetBytes(text));
        DurableFile.Flush(file);
    }

    private ActiveFault LoseName(Replica target)
    {
        Action restore = cluster.Network!.Names.Remove(target.Machine);
        return Blocking([target], $"removed the host name of replica {target.Id}", _ => restore());
    }

    /// <summary>The manual forbids this. The replica is faulty until it is set up as after a lost disk.</summary>
    private ActiveFault RestoreOldDirectory(Replica target)
    {
        string directory = target.Machine.PathOf(target.Directory);
        string backup = Path.Combine(target.Machine.Directory, "backup");
        target.Stop();
        target.Crash();
        Command.Must("cp", "-a", directory, backup);
        target.Start();
        run.Await("the restart after a backup", cluster.CaughtUp());
        clients.AwaitProgress("after a backup");
        target.Crash();
        target.CollectLog();
        Directory.Delete(directory, recursive: true);
        Command.Must("mv", backup, directory);
        target.CollectLog();
        target.Start();
        return new ActiveFault($"restored an old directory of replica {target.Id}", Finish: () => Wipe(target));
    }

    private ActiveFault Wipe(Replica target)
    {
        target.Wipe();
        cluster.Provision(target);
        target.Start();
        return new ActiveFault($"gave replica {target.Id} an empty disk");
    }

    /// <summary>The intruder ends by itself, some time after it was driven out.</summary>
    private ActiveFault Intrude(Replica target, int seed)
    {
        target.Crash();
        var said = new ConcurrentQueue<string>();
        Process intruder = Command.Start(
            [.. target.Machine.InNetwork, .. Sandbox.Self, "intruder", cluster.Admin.Home, $"{target.Id}", $"{seed}"],
            said.Enqueue);
        void Await(string line) => run.Await("the intruder",
            () => said.Contains(line) ? null : $"it has said: {string.Join('\n', said)}");
        Await(Intruder.Listening);
        return Blocking([target], $"put an intruder in the place of replica {target.Id}", _ =>
        {
            intruder.StandardInput.WriteLine(Intruder.Leave);
            Await(Intruder.Leave);
            intruder.Dispose();
        });
    }

    /// <summary>With all replicas, the clients' clocks are wrong too.</summary>
    private ActiveFault SetClocksAhead(Replica[] targets, int hours)
    {
        bool all = targets.Length == cluster.N;
        Machine[] machines = all ? [.. cluster.Machines] : [.. targets.Select(r => r.Machine)];
        run.History.Add("soak", Step.Skew);
        Array.ForEach(machines, m => m.SetClock(TimeSpan.FromHours(hours)));
        return new ActiveFault($"set the clock of {(all ? "every machine" : Replica.Names(targets))} {hours} h ahead",
            () => Array.ForEach(machines, m => m.SetClock(TimeSpan.Zero)));
    }
}
