using System.Diagnostics;
using System.Globalization;
using BfsClient.Commands.Machine;
using BfsClient.Commands.Status;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Host;
using BfsCore.Hosting;
using BfsCore.Hosting.Storage;
using BfsCore.Platform;
using BfsCore.Platform.Logging;
using BfsCore.Storage;
using BfsCore.Supervisor;

namespace BfsClient.Commands.Processes;

/// <summary>The replicas of a cluster that run on this machine, each under its recovery monitor.</summary>
[System.Runtime.Versioning.SupportedOSPlatform("linux")]
internal sealed class ReplicaProcesses(ClusterDirectory directory, ClusterConfig config)
{
    private const int LogLines = 5;
    private const int PollMillis = 10;

    private static readonly TimeSpan StartTimeout = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan ResumeTimeout = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan AnswerTimeout = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan BlankTimeout = TimeSpan.FromMilliseconds(300);
    private static readonly TimeSpan StopTimeout = TimeSpan.FromSeconds(120);
    private static readonly TimeSpan ExitTimeout = TimeSpan.FromSeconds(5);

    private readonly Lazy<(string Directory, ProgramManifest Manifest)> _source = new(() =>
    {
        string directory = Path.GetDirectoryName(Programs.Replica)!;
        return (directory, ProgramManifest.Of(directory, Path.GetFileName(Programs.Replica)));
    });

    /// <summary>The replicas whose host is this machine, or that run here whatever their name resolves to.</summary>
    public IReadOnlyList<ReplicaId> Local => field ??= [.. config.Replicas.Where(IsLocal).Select(r => r.Id)];

    /// <exception cref="CommandException">It belongs to another machine.</exception>
    public void RequireLocal(ReplicaId id)
    {
        if (config.Replicas[id.Value] is var replica && !IsLocal(replica))
        {
            throw new CommandException($"replica {id.Value} is on {replica.Host}: run this command there. If that is "
                + "this machine, its name does not resolve to it: see bfs doctor. Behind NAT or on a cloud address, "
                + $"run: bfs replica listen {id.Value} 0.0.0.0");
        }
    }

    /// <summary>
    /// Waits until the replicas of a new cluster vote, or says that the drive waits because replicas are blank.
    /// </summary>
    public void ReportBlank(Action<string> say)
    {
        ClusterStatus status = StatusSample.Ask(config, BlankTimeout);
        for (var watch = Stopwatch.StartNew(); IsUndecided() && watch.Elapsed < ResumeTimeout;)
        {
            Thread.Sleep(5 * PollMillis);
            status = StatusSample.Ask(config, AnswerTimeout);
        }
        if (AvailabilityChecks.Blank(status) is var (cause, remedy))
        {
            say($"{cause}: {remedy}");
        }

        bool IsUndecided() => status.IsFirstStart || (status is { Reachable: 0 } or { Blank.Count: > 0 }
            && Local.Any(id => status.Answers[id.Value] is null && PidOf(id) is not null));
    }

    /// <summary>Lets a replica start blank if the state that it had is missing, and says so.</summary>
    public void AcceptLostState(ReplicaId id, Action<string> say)
    {
        if (ExpectedState.AcceptLoss(directory, config, id))
        {
            say($"replica {id.Value} has had a state, but {directory.Replica(id)} has none: it starts blank, as after "
                + "a lost disk. Do not put its old files back afterwards: the other replicas would refuse its keys");
        }
    }

    /// <summary>The process that is this replica, <see cref="ProcessLock.UnknownHolder"/>, or null.</summary>
    public int? PidOf(ReplicaId id) => ProcessLock.HolderOf(directory.PidFile(id));

    public int? MonitorOf(ReplicaId id) => ProcessLock.HolderOf(directory.MonitorLock(id));

    /// <summary>
    /// Starts replicas and waits until each of them takes part. If one of them cannot start, those that were started
    /// are stopped again, so that nothing is left behind.
    /// </summary>
    /// <param name="keepGoing">Leave the others running, as long as they make a quorum.</param>
    /// <param name="say">Called on several threads at once.</param>
    /// <param name="vote">The replicas resume voting even if they may have lost votes.</param>
    /// <returns>The replicas that were started; the others were running already.</returns>
    public IReadOnlyList<ReplicaId> Start(IEnumerable<ReplicaId> ids, bool keepGoing, Action<string> say,
        bool vote = false)
    {
        using ProcessLock alone = TakeStartLock();
        return StartLocked(ids, keepGoing, say, vote);
    }

    private IReadOnlyList<ReplicaId> StartLocked(IEnumerable<ReplicaId> ids, bool keepGoing, Action<string> say,
        bool vote)
    {
        var starting = new List<ReplicaId>();
        foreach (ReplicaId id in ids)
        {
            if (PidOf(id) is { } pid)
            {
                say($"replica {id.Value} runs already ({LinuxProcess.Describe(pid)})");
                continue;
            }
            starting.Add(id);
        }
        bool lostPower = !vote && starting.Count == config.N && starting.Count(MayHaveLostVotes) > config.F;
        string?[] problems = Task.WhenAll(starting.Select(id => Task.Run(() => StartAsync(id, say, vote)))).GetAwaiter()
            .GetResult();
        string report = string.Join('\n', problems.Where(p => p is not null));
        List<ReplicaId> running = [.. starting.Where((_, i) => problems[i] is null)];
        List<ReplicaId> failed = [.. starting.Except(running)];
        if (failed.Count == 0)
        {
            if (lostPower && IsStuckWithAllLogs())
            {
                // The disks lost synced votes. Trusting any one replica is safe here: all are on one machine, so an
                // attacker who controls one controls all.
                say("the power failed while the replicas ran: they continue from the most advanced state");
                Stop(running, say);
                return StartLocked(running, keepGoing, say, vote: true);
            }
            return running;
        }
        // The monitor of an outdated build keeps running, to report that to "bfs status".
        failed.FindAll(id => LocalMonitors.Ask(directory, id, AnswerTimeout) is not { Outdated: true })
            .ForEach(id => StopAndWaitAsync(id).GetAwaiter().GetResult());
        if (keepGoing && Enumerable.Range(0, config.N).Count(i => PidOf(new ReplicaId(i)) is not null) >= config.Quorum)
        {
            say(report);
            return running;
        }
        running.ForEach(id => StopAndWaitAsync(id).GetAwaiter().GetResult());
        string others = running.Count == 0 ? "" : "\nThe other replicas started with it were stopped again.";
        throw new CommandException(report + others);
    }

    /// <summary>
    /// After a power failure: whether no quorum finds a view within some seconds, though every replica answers and has
    /// its log. Only an operator may let a blank replica vote, or go on without one that may be ahead.
    /// </summary>
    private bool IsStuckWithAllLogs()
    {
        for (var watch = Stopwatch.StartNew(); ; Thread.Sleep(10 * PollMillis))
        {
            ClusterStatus status = StatusSample.Ask(config, AnswerTimeout);
            if (status is { HasQuorum: true, ViewChanging: false } or { Blank.Count: > 0 })
            {
                return false;
            }
            if (watch.Elapsed >= ResumeTimeout)
            {
                return status.Reachable == config.N;
            }
        }
    }

    private bool IsLocal(ReplicaInfo replica) => HasProcess(replica.Id) || LocalHosts.IsLocal(replica);

    private bool HasProcess(ReplicaId id) => (PidOf(id) ?? MonitorOf(id)) is not null;

    private bool MayHaveLostVotes(ReplicaId id)
    {
        try
        {
            return VoteLogFile.MayLackItsEnd(directory.Replica(id));
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // The replica will report the problem.
            return false;
        }
    }

    /// <summary>Asks replicas to stop, with their recovery monitors, and waits until they have done so.</summary>
    /// <returns>The replicas that were running.</returns>
    /// <exception cref="CommandException">One has not stopped, or has not saved everything.</exception>
    public IReadOnlyList<ReplicaId> Stop(IEnumerable<ReplicaId> ids, Action<string> say)
    {
        var stopping = new List<ReplicaId>();
        var ending = new List<ReplicaId>();
        foreach (ReplicaId id in ids)
        {
            if (PidOf(id) is not null)
            {
                stopping.Add(id);
            }
            else if (MonitorOf(id) is not null)
            {
                ending.Add(id);
            }
            else
            {
                say($"replica {id.Value} does not run");
            }
        }
        // A monitor may learn only now that its replica has died, and then reports that it saved nothing.
        string?[] problems = Task.WhenAll([.. stopping.Select(id => Task.Run(() => StopAndWaitAsync(id))),
            .. ending.Select(id => Task.Run(() => EndAsync(id)))]).GetAwaiter().GetResult();
        string[] failures = [.. problems.OfType<string>()];
        return failures.Length == 0 ? stopping : throw new CommandException(string.Join('\n', failures));
    }

    /// <inheritdoc cref="Stop"/>
    public IReadOnlyList<ReplicaId> StopAll(Action<string> say) => Stop(Local.Where(HasProcess), say);

    /// <summary>
    /// Stops a replaced replica, whose state is not needed. Failing to save it is no error: the replica exits by itself
    /// when it learns of the replacement, and its disk may be broken.
    /// </summary>
    /// <exception cref="CommandException">It still runs.</exception>
    public void Remove(ReplicaId id)
    {
        if (EndAsync(id).GetAwaiter().GetResult() is { } problem)
        {
            throw new CommandException(problem);
        }
    }

    /// <summary>
    /// Serializes starts: concurrent commands would take each other's replicas for failed ones, and stop them.
    /// </summary>
    private ProcessLock TakeStartLock()
    {
        Directory.CreateDirectory(directory.Run);
        for (var watch = Stopwatch.StartNew(); watch.Elapsed < 2 * StartTimeout; Thread.Sleep(PollMillis))
        {
            if (ProcessLock.TryTake(directory.StartLock) is { } turn)
            {
                return turn;
            }
        }
        throw new CommandException($"{LinuxProcess.Describe(ProcessLock.HolderOf(directory.StartLock))} has been "
            + $"starting replicas of this cluster for {2 * StartTimeout.TotalSeconds:F0} s; try again when it exits");
    }

    /// <returns>An error message; null if the replica runs.</returns>
    private async Task<string?> StartAsync(ReplicaId id, Action<string> say, bool vote)
    {
        if (vote)
        {
            AcceptLostState(id, say);
        }
        try
        {
            ExpectedState.Require(directory, config, id);
        }
        catch (ReplicaStartException e)
        {
            return e.Message;
        }
        Directory.CreateDirectory(directory.Replica(id));
        var log = new LogTail(directory.LogFile(id));
        string problem = $"replica {id.Value} did not start";
        try
        {
            if (await StartMonitorAsync(id, say).ConfigureAwait(false))
            {
                MonitorLine? answer =
                    await SendAsync(id, new MonitorCommand { Command = MonitorCommand.Start, Vote = vote }, line =>
                    say(line.Text ?? ""), StartTimeout).ConfigureAwait(false);
                if (answer is { Done: true })
                {
                    return null;
                }
                problem = answer?.Error ?? problem;
            }
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return $"{problem}: {e.Message}";
        }
        catch (OperationCanceledException)
        {
            problem = $"{problem} within {StartTimeout.TotalSeconds:F0} s";
        }
        return $"{problem}:\n{log.LastLines(LogLines)}";
    }

    /// <summary>
    /// Reuses a running recovery monitor, unless the program was rebuilt since, another log level is wanted, or its key
    /// holder may have the key of the replica's predecessor.
    /// </summary>
    private async Task<bool> StartMonitorAsync(ReplicaId id, Action<string> say)
    {
        (string source, ProgramManifest manifest) = _source.Value;
        var program = new InstalledProgram(directory, id, Path.GetFileName(Programs.Replica));
        if (MonitorOf(id) is { } running)
        {
            if (ProgramManifest.TryRead(program.ManifestFile)?.Digest == manifest.Digest && HasWantedLevel(running)
                && !config.Changes.Any(change => change.IsOfReplica && change.Principal == id.Value))
            {
                return true;
            }
            if (await StopAndWaitAsync(id).ConfigureAwait(false) is { } problem && MonitorOf(id) is not null)
            {
                throw new IOException(problem);
            }
        }
        InstallResult installed = VoteLogFile.WithSpareSpace(SystemStorage.Instance, directory.Replica(id),
            () => program.Install(source, manifest));
        string? news = installed switch
        {
            InstallResult.Renewed => "a newer version of the program is installed",
            InstallResult.Repaired => "changed files of its recovery monitor were restored",
            _ => null,
        };
        if (news is not null)
        {
            say($"replica {id.Value}: {news}");
        }
        string[] command =
        [
            .. ProgramFile.Command(program.MonitorEntry), "monitor", "--cluster", directory.Path,
            "--id", id.Value.ToString(CultureInfo.InvariantCulture), "--manifest", manifest.Digest,
        ];
        using Process monitor = Programs.StartDetached(command, directory.LogFile(id), pipeOutput: false);
        var watch = Stopwatch.StartNew();
        while (!monitor.HasExited && watch.Elapsed < StartTimeout)
        {
            if (MonitorOf(id) == monitor.Id && UnixSockets.TryConnect(directory.MonitorSocket(id)) is { } socket)
            {
                socket.Dispose();
                return true;
            }
            await Task.Delay(PollMillis).ConfigureAwait(false);
        }
        return false;
    }

    /// <summary>A replica inherits its monitor's log level.</summary>
    private static bool HasWantedLevel(int monitor) => LogLevels.FromEnvironment() is not { } wanted
        || wanted == (LogLevels.Parse(LinuxProcess.VariableOf(monitor, LogLevels.Variable)) ?? LogLevels.Default);

    /// <summary>
    /// Stops a replica's processes and waits until they have exited. They release their locks slightly earlier, and the
    /// operator may want to unmount the replica's disk next.
    /// </summary>
    /// <returns>An error message; null after a clean stop.</returns>
    private async Task<string?> StopAndWaitAsync(ReplicaId id)
    {
        int?[] processes = [PidOf(id), MonitorOf(id), ProcessLock.HolderOf(directory.KeyHolderLock(id))];
        string? problem = await RequestStopAsync(id).ConfigureAwait(false);
        // An application that hosts both replica and monitor keeps running.
        bool areSeparate = processes[0] != processes[1];
        for (var watch = Stopwatch.StartNew(); areSeparate && watch.Elapsed < ExitTimeout
            && processes.Any(p => p is { } pid && !LinuxProcess.HasEnded(pid));)
        {
            await Task.Delay(PollMillis).ConfigureAwait(false);
        }
        return problem;
    }

    /// <summary>Stops a replica that has nothing to save.</summary>
    /// <returns>An error message if it or its monitor still runs.</returns>
    private async Task<string?> EndAsync(ReplicaId id)
    {
        string? problem = await StopAndWaitAsync(id).ConfigureAwait(false);
        return HasProcess(id) ? problem : null;
    }

    private async Task<string?> RequestStopAsync(ReplicaId id)
    {
        var log = new LogTail(directory.LogFile(id));
        try
        {
            if (MonitorOf(id) is { } monitor)
            {
                MonitorLine? answer = await SendAsync(id, new MonitorCommand { Command = MonitorCommand.Stop }, _ =>
                    { }, StopTimeout).ConfigureAwait(false);
                if (answer is null && !LinuxProcess.TryTerminate(monitor))
                {
                    return OutOfReach(id);
                }
                // The monitor exits unless its replica has failed to stop.
                if (answer?.Error is null || PidOf(id) is null)
                {
                    await WaitForExitAsync(() => MonitorOf(id) == monitor).ConfigureAwait(false);
                }
                return answer?.Error is { } error ? $"{error}:\n{log.LastLines(LogLines)}" : null;
            }
            // The replica has outlived its monitor.
            if (PidOf(id) is { } pid)
            {
                if (!LinuxProcess.TryTerminate(pid))
                {
                    return OutOfReach(id);
                }
                await WaitForExitAsync(() => PidOf(id) == pid).ConfigureAwait(false);
                return log.Contains(TextLogger.StoppedCleanly) ? null
                    : $"replica {id.Value} stopped but could not save everything:\n{log.LastLines(LogLines)}";
            }
            return null;
        }
        catch (OperationCanceledException)
        {
            return $"replica {id.Value} has not stopped after {StopTimeout.TotalSeconds:F0} s; see "
                + $"{directory.LogFile(id)}";
        }
    }

    private static string OutOfReach(ReplicaId id) => $"replica {id.Value} runs in another PID namespace, and its "
        + "recovery monitor does not answer; stop it in the container, or on the host, where it runs";

    private static async Task WaitForExitAsync(Func<bool> runs)
    {
        using var timeout = new CancellationTokenSource(StopTimeout);
        while (runs())
        {
            await Task.Delay(PollMillis, timeout.Token).ConfigureAwait(false);
        }
    }

    /// <param name="timeout">How long the monitor may report no progress.</param>
    private async Task<MonitorLine?> SendAsync(ReplicaId id, MonitorCommand command, Action<MonitorLine> onLine,
        TimeSpan timeout)
    {
        using var ending = new CancellationTokenSource(timeout);
        return await MonitorConnection.SendAsync(directory.MonitorSocket(id), command, OnLine, ending.Token)
            .ConfigureAwait(false);

        void OnLine(MonitorLine line)
        {
            ending.CancelAfter(timeout);
            onLine(line);
        }
    }
}
