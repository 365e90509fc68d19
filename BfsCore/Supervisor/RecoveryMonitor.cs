using System.Diagnostics;
using System.Globalization;
using BfsCore.Host;
using BfsCore.Hosting;
using BfsCore.Net.Calls;
using BfsCore.Platform;
using BfsCore.Storage;
using Microsoft.Extensions.Logging;

namespace BfsCore.Supervisor;

/// <summary>
/// The recovery monitor of one replica (§4.2): starts and stops it, verifies its program, and recovers it for the
/// watchdog or an operator. Runs one operation at a time.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed class RecoveryMonitor : IDisposable
{
    /// <summary>The cause of a scheduled recovery.</summary>
    private const string Watchdog = "watchdog";

    /// <summary>The cause of a recovery that an earlier monitor began.</summary>
    private const string Unfinished = "unfinished";

    /// <summary>
    /// A crash-looping replica stays down after this many restarts within the window. One whose disk is full is only
    /// rate-limited.
    /// </summary>
    private const int MaxRestarts = 5;

    private static readonly TimeSpan RestartWindow = TimeSpan.FromMinutes(10);
    private static readonly TimeSpan FullDiskTimeout = TimeSpan.FromMinutes(1);

    /// <summary>A full check may stand still this long, besides the alarm time: the replica may be restarted.</summary>
    private static readonly TimeSpan CheckGrace = TimeSpan.FromSeconds(30);

    private static readonly TimeSpan RetryInterval = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(25);

    private readonly ClusterDirectory _directory;

    /// <summary>As at the start: for fixed fields only.</summary>
    private readonly ClusterConfig _config;
    private readonly MonitorConfig _settings;
    private readonly ReplicaId _id;
    private readonly ILogger _logger;
    private readonly IMonitoredReplica _replica;
    private readonly ProgramVerifier? _verifier;
    private readonly RestartCheck _check;
    private readonly RecoveryAdmission _admission;
    private readonly SemaphoreSlim _busy = new(1);
    private readonly CancellationTokenSource _stopping = new();
    private readonly Queue<long> _restarts = [];
    private volatile RecoveryRun? _run;
    private FullCheck? _fullCheck;

    /// <summary>Shows the progress of a start to the operator who waits for it.</summary>
    private volatile Action<MonitorLine>? _sayProgress;
    private volatile bool _interrupting;
    private volatile string? _problem;

    /// <summary>The replica exited because it does not support the protocol version in force.</summary>
    private volatile bool _isOutdated;
    private CancellationTokenSource? _runStop;

    /// <summary>Why the watchdog may not stop the replica; null if nothing is known against it.</summary>
    private volatile string? _refusal;

    // Monotonic timestamps: the last recovery or start by command, and since when a recovery has waited for others.
    private long _lastStart = Stopwatch.GetTimestamp();
    private long _waitingSince;

    /// <summary>The last change that was known when the replica last restarted for a move.</summary>
    private long _followed;

    /// <param name="verifier">Of the replica's program; null when that is the monitor's own.</param>
    public RecoveryMonitor(ClusterDirectory directory, ClusterConfig config, ReplicaId id, IMonitoredReplica replica,
        ProgramVerifier? verifier, ILogger logger)
    {
        (_directory, _config, _id, _replica, _verifier, _logger) = (directory, config, id, replica, verifier, logger);
        _settings = new MonitorConfig(directory, config);
        _check = new RestartCheck(directory, id, config, readsKey: verifier is null);
        _admission = new RecoveryAdmission(id, replica);
        _replica.OnLine = OnLine;
        _replica.OnUnexpectedEnd = OnUnexpectedEnd;
    }

    /// <summary>The monitor exits when its replica exits, for any reason.</summary>
    public bool EndsWithReplica { get; set; }

    /// <summary>Cancelled when the replica has been stopped and the monitor is to exit.</summary>
    public CancellationToken Stopping => _stopping.Token;

    public MonitorLine Status => new()
    {
        Done = true,
        Pid = _replica.Pid,
        Problem = _replica.IsRunning ? null : _problem,
        Outdated = _isOutdated && !_replica.IsRunning,
        Refusal = _refusal,
        RecoveringSince = _run?.Began,
        Alarm = _run?.Alarm ?? false,
        NextRecovery = WatchdogSchedule.Next(_settings.Read(), _id, DateTime.UtcNow),
    };

    /// <summary>
    /// Starts the replica, and resumes an interrupted recovery. If another start or a recovery is in progress, waits
    /// for that one to start the replica.
    /// </summary>
    /// <param name="vote">The replica resumes voting, although it may have forgotten votes.</param>
    /// <param name="afterExit">The replica has caused this start, which must not postpone its recovery.</param>
    /// <returns>Its process id.</returns>
    /// <exception cref="MonitorException">It runs already, or does not start.</exception>
    public async Task<int> StartAsync(Action<MonitorLine> say, bool vote = false, bool afterExit = false)
    {
        bool joins = !await _busy.WaitAsync(0).ConfigureAwait(false);
        if (joins && await StartedByRecoveryAsync(say).ConfigureAwait(false) is { } recovering)
        {
            return recovering;
        }
        try
        {
            await _replica.AwaitPendingExitAsync().ConfigureAwait(false);
            RefuseIfEnding();
            if (_replica.Pid is { } running)
            {
                return joins
                    ? running : throw new MonitorException($"replica {_id.Value} runs already (process {running})");
            }
            IReadOnlyList<TamperedFile> tampered =
                _verifier?.Verify(text => say(new MonitorLine { Text = text })) ?? [];
            if (tampered.Count > 0)
            {
                Append(Found("start") with { ProgramFiles = tampered });
            }
            if (vote && File.Exists(_directory.RecoveryMark(_id)))
            {
                // A recovering replica supplies no state before the others have one, and this may be the last copy.
                RemoveMark();
                say(new MonitorLine { Text = $"replica {_id.Value} drops its interrupted recovery in order to vote" });
            }
            bool unfinished = File.Exists(_directory.RecoveryMark(_id));
            (_lastStart, _problem, _refusal) = (afterExit ? _lastStart : Stopwatch.GetTimestamp(), null, null);
            _sayProgress = say;
            await _check.ObserveStartAsync(async () =>
            {
                await _replica.BootAsync(unfinished, vote).ConfigureAwait(false);
                await _replica.AwaitRunningAsync().ConfigureAwait(false);
            }).ConfigureAwait(false);
            if (unfinished)
            {
                say(new MonitorLine { Text = $"replica {_id.Value} resumes an interrupted recovery" });
                _ = Task.Run(() => ContinueAsync(new RecoveryCause(Unfinished, null)));
            }
            return _replica.Pid ?? throw new MonitorException($"replica {_id.Value} did not start");
        }
        finally
        {
            _sayProgress = null;
            _busy.Release();
        }
    }

    /// <summary>Stops the replica and the monitor, and interrupts a recovery in progress.</summary>
    /// <exception cref="MonitorException">The replica did not stop cleanly.</exception>
    public async Task StopAsync()
    {
        _interrupting = true;
        _runStop?.Cancel();
        await _busy.WaitAsync().ConfigureAwait(false);
        try
        {
            await _replica.StopAsync().ConfigureAwait(false);
        }
        finally
        {
            _interrupting = false;
            if (!_replica.IsRunning)
            {
                await _stopping.CancelAsync().ConfigureAwait(false);
            }
            _busy.Release();
        }
    }

    /// <summary>Recovers the replica (§4.3.2). For an operator it then checks all pages.</summary>
    /// <param name="force">Although another replica recovers or is missing.</param>
    /// <exception cref="MonitorException">The recovery cannot start now.</exception>
    public async Task<RecoveryRecord> RecoverAsync(RecoveryCause cause, bool force, Action<MonitorLine> say)
    {
        (RecoveryRecord record, DamageFindings findings) = await EvictAsync(cause, force, say).ConfigureAwait(false);
        if (!AwaitsFullCheck(record))
        {
            return record;
        }
        var check = new FullCheck(_replica, findings, say);
        Interlocked.Exchange(ref _fullCheck, check)?.Supersede();
        TimeSpan timeout = CheckGrace + TimeSpan.FromSeconds(_settings.Read().RecoveryAlarmSeconds);
        record = await check.RunAsync(record, timeout, Stopping).ConfigureAwait(false);
        Interlocked.CompareExchange(ref _fullCheck, null, check);
        Conclude(record);
        return record;
    }

    private static bool AwaitsFullCheck(RecoveryRecord record) =>
        record is { Error: null, Cause: not (Watchdog or Unfinished) };

    /// <summary>The part of a recovery that excludes other operations.</summary>
    private async Task<(RecoveryRecord, DamageFindings)> EvictAsync(RecoveryCause cause, bool force,
        Action<MonitorLine> say)
    {
        if (_config.Mode == ClusterMode.NoRep)
        {
            throw new MonitorException("an unreplicated server has no others to recover with");
        }
        if (!_config.CanRecover)
        {
            throw new MonitorException(
                "a cluster of mode bft-pk has no recovery: its signatures cannot be made invalid (§3.1)");
        }
        if (_isOutdated && !_replica.IsRunning)
        {
            throw new MonitorException($"replica {_id.Value} has ended: {_problem}");
        }
        if (_run is not null || !await _busy.WaitAsync(0).ConfigureAwait(false))
        {
            throw new MonitorException($"replica {_id.Value} is recovering, starting or stopping already");
        }
        try
        {
            RefuseIfEnding();
            ClusterConfig present = await CheckAsync(cause).ConfigureAwait(false);
            using ProcessLock? turn = TakeTurn();
            MonitorAnswer?[] answers =
                await MonitorClient.AskAllAsync(present, OtherReplicas.AnswerTimeout).ConfigureAwait(false);
            if (answers.Where((answer, i) => i != _id.Value && answer is { IsBlank: true }).Count() > _config.F)
            {
                throw new MonitorException($"more than {_config.F} other replicas are blank, so replica {_id.Value} "
                    + "may have the last copy of the state, which a recovery would compare with theirs");
            }
            string? obstacle = null;
            if (turn is null)
            {
                obstacle = "another replica of this machine is recovering";
            }
            else if (!force)
            {
                bool insists = cause.Cause == Watchdog && IsOverdue();
                if (!insists && await _admission.FragmentObstacleAsync(present, answers).ConfigureAwait(false)
                    is { } lack)
                {
                    throw new MonitorException($"{lack}. To go ahead all the same, use --force");
                }
                obstacle = await _admission.FirstObstacleAsync(present, answers, insists).ConfigureAwait(false);
            }
            if (obstacle is not null && !force)
            {
                throw new MonitorException(
                    $"{obstacle}, and with {_config.N} replicas only {_config.F} may be missing at a time; "
                    + "wait until it takes part, or use --force");
            }
            _logger.LogInformation("monitor: recovers replica {Id}: {Cause} {Who}", _id.Value, cause.Cause, cause.Who);
            return await RunAsync(cause, say).ConfigureAwait(false);
        }
        finally
        {
            _admission.Withdraw();
            _busy.Release();
        }
    }

    /// <summary>A replica that was started now would lose its monitor and key holder, and then fail.</summary>
    private void RefuseIfEnding()
    {
        if (_stopping.IsCancellationRequested)
        {
            throw new MonitorException(
                $"replica {_id.Value} has just been stopped; to start it again: bfs replica start {_id.Value}");
        }
    }

    /// <summary>Refuses a recovery after which the replica would not come back, and records that.</summary>
    private async Task<ClusterConfig> CheckAsync(RecoveryCause cause)
    {
        try
        {
            ClusterConfig present = await _check.RunAsync().ConfigureAwait(false);
            _refusal = null;
            return present;
        }
        catch (MonitorException e)
        {
            // The watchdog retries every second, which also clears its refusal.
            if (cause.Cause != Watchdog || _refusal != e.Message)
            {
                Append(Found(cause.Cause) with
                {
                    Who = cause.Who,
                    Outcome = RecoveryRecord.Refused,
                    Error = e.Message,
                });
            }
            if (cause.Cause == Watchdog)
            {
                _refusal = e.Message;
            }
            _waitingSince = Stopwatch.GetTimestamp();
            throw;
        }
    }

    /// <summary>
    /// Whether the watchdog no longer waits for all other replicas. When a refusal is lifted all replicas are overdue,
    /// so each first gives the others the time of one turn.
    /// </summary>
    private bool IsOverdue()
    {
        (DateTime now, ClusterConfig settings) = (DateTime.UtcNow, _settings.Read());
        return WatchdogSchedule.Insists(settings, now - Stopwatch.GetElapsedTime(_lastStart), now)
            && Stopwatch.GetElapsedTime(_waitingSince).TotalSeconds >= (double)settings.WatchdogSeconds / _config.N;
    }

    /// <summary>Runs the watchdog until the monitor exits.</summary>
    public async Task WatchAsync()
    {
        while (true)
        {
            ClusterConfig settings = _settings.Read();
            using var period = CancellationTokenSource.CreateLinkedTokenSource(Stopping);
            Task turns = TakeTurnsAsync(settings, period.Token);
            Task first = await Task.WhenAny(turns,
                _settings.AwaitOtherPeriodAsync(settings.WatchdogSeconds, period.Token)).ConfigureAwait(false);
            await period.CancelAsync().ConfigureAwait(false);
            await turns.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            // Throws unless the period has changed.
            await first.ConfigureAwait(false);
            // Under a shorter period all replicas would be overdue at once, and not wait for a missing one.
            (_lastStart, _refusal) = (Stopwatch.GetTimestamp(), null);
        }
    }

    /// <summary>Ends only by cancellation, which does not interrupt a recovery.</summary>
    private async Task TakeTurnsAsync(ClusterConfig settings, CancellationToken cancellation)
    {
        var timer = new WatchdogTimer(settings, _id, TimeProvider.System);
        while (await timer.AwaitTurnAsync(cancellation).ConfigureAwait(false))
        {
            await RecoverWhenPossibleAsync(settings, cancellation).ConfigureAwait(false);
        }
        await Task.Delay(Timeout.Infinite, cancellation).ConfigureAwait(false);
    }

    /// <summary>Makes the monitor exit. A running replica continues without it.</summary>
    public void End()
    {
        try
        {
            _stopping.Cancel();
        }
        catch (ObjectDisposedException)
        {
            // The monitor has exited already, while its replica was still failing.
        }
    }

    public void Dispose()
    {
        _busy.Dispose();
        _stopping.Dispose();
    }

    /// <summary>Retries until the replica has been recovered or restarted, by the watchdog or an operator.</summary>
    private async Task RecoverWhenPossibleAsync(ClusterConfig settings, CancellationToken cancellation)
    {
        string told = "";
        while (Stopwatch.GetElapsedTime(_lastStart) >= WatchdogSchedule.LeastAge(settings) || !_replica.IsRunning)
        {
            try
            {
                await RecoverAsync(new RecoveryCause(Watchdog, null), force: false, _ => { }).ConfigureAwait(false);
                return;
            }
            catch (Exception e) when (e is MonitorException or IOException or UnauthorizedAccessException)
            {
                // Even a full disk may have space again later.
                if (e.Message != told)
                {
                    _logger.LogWarning("monitor: the watchdog waits: {Message}", told = e.Message);
                }
            }
            // Staggered, so that the monitors do not all proceed at the same moment.
            await Task.Delay(RetryInterval * (1 + ((double)_id.Value / _config.N)), cancellation)
                .ConfigureAwait(false);
        }
    }

    /// <summary>Waits for the holder of {_busy}; during a recovery, only until the replica participates.</summary>
    /// <returns>The process that the recovery has started; null if the caller now holds the semaphore.</returns>
    private async Task<int?> StartedByRecoveryAsync(Action<MonitorLine> say)
    {
        bool told = false;
        do
        {
            if (_run is not null)
            {
                if (!told)
                {
                    say(new MonitorLine { Text = $"replica {_id.Value} is recovering, which starts it" });
                    told = true;
                }
                if (_replica.TakesPart && _replica.Pid is { } pid)
                {
                    return pid;
                }
            }
        }
        while (!await _busy.WaitAsync(PollInterval).ConfigureAwait(false));
        return null;
    }

    private ProcessLock? TakeTurn()
    {
        Directory.CreateDirectory(_directory.Run);
        return ProcessLock.TryTake(_directory.RecoveryLock);
    }

    private async Task ContinueAsync(RecoveryCause cause)
    {
        await _busy.WaitAsync().ConfigureAwait(false);
        try
        {
            using ProcessLock? turn = TakeTurn();
            await RunAsync(cause, _ => { }, isRestarted: true).ConfigureAwait(false);
        }
        catch (Exception e) when (e is IOException or MonitorException)
        {
            _logger.LogError("monitor: {Message}", e.Message);
        }
        finally
        {
            _busy.Release();
        }
    }

    private async Task<(RecoveryRecord, DamageFindings)> RunAsync(RecoveryCause cause, Action<MonitorLine> say,
        bool isRestarted = false)
    {
        using var stop = new CancellationTokenSource();
        var run = new RecoveryRun(_settings, _id, _replica, _verifier, _check, _directory, _logger, say);
        DurableFile.Replace(_directory.RecoveryMark(_id), System.Text.Encoding.UTF8.GetBytes(
            run.Began.ToString("O", CultureInfo.InvariantCulture) + "\n"));
        (_run, _runStop, _sayProgress) = (run, stop, say);
        if (_interrupting)
        {
            await stop.CancelAsync().ConfigureAwait(false);
        }
        try
        {
            RecoveryRecord record = await run.RunAsync(cause, isRestarted, stop.Token).ConfigureAwait(false);
            (_lastStart, _problem) = (Stopwatch.GetTimestamp(), _replica.IsRunning ? null : record.Error);
            if (!AwaitsFullCheck(record))
            {
                Conclude(record);
            }
            if (record.Error is null)
            {
                RemoveMark();
            }
            return (record, run.Findings);
        }
        finally
        {
            (_run, _runStop, _sayProgress) = (null, null, null);
            if (!_replica.IsRunning && _check.HasMovedIn(_settings.Read()))
            {
                _ = Task.Run(FollowMoveAsync, CancellationToken.None);
            }
            else if (EndsWithReplica && !_replica.IsRunning)
            {
                End();
            }
        }
    }

    private void Conclude(RecoveryRecord record)
    {
        Append(record);
        if (record.Error is null)
        {
            _logger.LogInformation("monitor: replica {Id} has recovered in {Millis:F0} ms; {Corrupt} damaged pages, "
                + "{Files} tampered files",
                _id.Value, record.TotalMillis, record.PagesCorrupt, record.ProgramFiles.Count);
        }
        else
        {
            _logger.LogError("monitor: the recovery of replica {Id} failed: {Error}", _id.Value, record.Error);
        }
    }

    private void RemoveMark()
    {
        File.Delete(_directory.RecoveryMark(_id));
        DurableFile.SyncDirectory(_directory.Replica(_id));
    }

    private void OnLine(ControlLine line)
    {
        if (line.Kind == ControlLine.Failed)
        {
            _problem = line.Problem;
        }
        if (line is { Kind: ControlLine.Progress, Texts: [{ } text] })
        {
            _sayProgress?.Invoke(new MonitorLine { Text = $"replica {_id.Value}: {text}" });
        }
        (RecoveryRun? run, FullCheck? check) = (_run, Volatile.Read(ref _fullCheck));
        _admission.OnLine(line);
        run?.OnLine(line);
        check?.OnLine(line);
        if (run is null && check is null && line.Kind == ControlLine.Damaged)
        {
            Append(Found(line.Cause == "scrubbing" ? "scrubbing" : "start") with
            {
                PagesCorrupt = line.PagesCorrupt,
                CorruptPages = [.. (line.Pages ?? []).Take(PageEvidence.MaxPages)
                    .Select((page, i) => new CorruptPage(page, line.Texts?.ElementAtOrDefault(i)))],
                SavedPages = line.SavedPages is { } path ? [path] : [],
                DamagedFragments = DamagedFragments.Sum(null, line.Fragments),
                ViewBefore = line.View,
                ViewAfter = line.View,
            });
        }
    }

    private RecoveryRecord Found(string cause) =>
        new() { Time = DateTime.UtcNow, Replica = _id.Value, Cause = cause, Outcome = "repaired" };

    private void Append(RecoveryRecord record)
    {
        try
        {
            RecoveryJournal.Append(_directory.Recoveries(_id), record);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            _logger.LogError("monitor: the record of a recovery cannot be written: {Message}", e.Message);
        }
    }

    /// <summary>
    /// A replica that hit a bug or was killed stays down. It is restarted if it lost its key holder, or if its disk
    /// failed: there may be space again, and damaged pages are fetched from the others.
    /// </summary>
    private void OnUnexpectedEnd(int code)
    {
        if (code == ReplicaArguments.Moved)
        {
            // A recovery in progress restarts the replica itself, if its new address is here.
            if (_run is null)
            {
                _ = Task.Run(FollowMoveAsync);
            }
            return;
        }
        _isOutdated = code == ReplicaArguments.Outdated;
        bool isUnreadable = code is ReplicaArguments.KilledByAbort or ReplicaArguments.KilledByBus;
        _problem ??= isUnreadable
            ? "it met memory that could not be read: the disk under its state has a bad sector (see the system's log); "
                + "started again, it fetches what is damaged from the others"
            : $"it ended with code {code}; its log may say why";
        _logger.LogWarning("monitor: replica {Id}: {Problem}", _id.Value, _problem);
        if (EndsWithReplica && _run is null)
        {
            End();
        }
        else if (_run is null && (isUnreadable || code is ReplicaArguments.KeyHolderGone
            or ReplicaArguments.DiskFailed))
        {
            _ = Task.Run(() => RestartAsync(code == ReplicaArguments.DiskFailed));
        }
    }

    /// <summary>
    /// Starts a replica at its new address, if that is on this machine. Otherwise the monitor exits: the state is about
    /// to continue elsewhere, and a copy that stays here must never start by itself.
    /// </summary>
    private async Task FollowMoveAsync()
    {
        try
        {
            long known = (await _check.RunAsync().ConfigureAwait(false)).LastNumber;
            if (known <= _followed)
            {
                // An exit code proves no move: without a new change, the restart counts like that after a crash.
                _problem = $"it ended without having moved: see its log, and run: bfs replica start {_id.Value}";
                await RestartAsync(mayBeFull: false).ConfigureAwait(false);
                return;
            }
            _followed = known;
            await StartAsync(_ => { }, afterExit: true).ConfigureAwait(false);
        }
        catch (Exception e) when (e is MonitorException or IOException or UnauthorizedAccessException)
        {
            if (!_replica.IsRunning)
            {
                _logger.LogWarning("monitor: replica {Id} has moved, and stays stopped here: {Message}. If it belongs "
                    + "on another machine, see \"Moving a replica\" in docs/reference/configuration.md",
                    _id.Value, e.Message);
                await StopAsync().ConfigureAwait(false);
            }
        }
    }

    private async Task RestartAsync(bool mayBeFull)
    {
        if (!mayBeFull && !MayRestart())
        {
            _logger.LogError("monitor: replica {Id} has ended {Count} times in {Minutes} minutes; it stays down",
                _id.Value, MaxRestarts, RestartWindow.TotalMinutes);
            return;
        }
        do
        {
            string? problem = _problem;
            try
            {
                if (mayBeFull)
                {
                    await AwaitFreeSpaceAsync().ConfigureAwait(false);
                }
                if (!_replica.IsRunning)
                {
                    _logger.LogWarning("monitor: restarting replica {Id}", _id.Value);
                    await StartAsync(_ => { }, afterExit: true).ConfigureAwait(false);
                }
                return;
            }
            catch (OperationCanceledException)
            {
                return;
            }
            catch (Exception e) when (e is MonitorException or IOException)
            {
                _logger.LogError("monitor: {Message}", e.Message);
                _problem = problem;
            }
        }
        while (mayBeFull);
    }

    /// <summary>
    /// Waits for free space, but not forever, as the replica may need less by now. Also rate-limits a replica that
    /// fails for another reason.
    /// </summary>
    private async Task AwaitFreeSpaceAsync()
    {
        var host = new HostSpace(_directory, _config, _id);
        var waited = Stopwatch.StartNew();
        do
        {
            await Task.Delay(RetryInterval, Stopping).ConfigureAwait(false);
        }
        while (waited.Elapsed < FullDiskTimeout && (host.FreeBytes < HostSpace.MinFreeBytes || !MayRestart()));
    }

    private bool MayRestart()
    {
        lock (_restarts)
        {
            while (_restarts.TryPeek(out long first) && Stopwatch.GetElapsedTime(first) > RestartWindow)
            {
                _restarts.Dequeue();
            }
            if (_restarts.Count >= MaxRestarts)
            {
                return false;
            }
            _restarts.Enqueue(Stopwatch.GetTimestamp());
            return true;
        }
    }
}
