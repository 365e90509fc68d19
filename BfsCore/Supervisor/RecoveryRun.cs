using System.Diagnostics;
using BfsCore.Host;
using BfsCore.Hosting;
using BfsCore.Model;
using BfsCore.Net.Calls;
using BfsCore.Storage;
using BfsCore.Storage.Image;
using Microsoft.Extensions.Logging;

namespace BfsCore.Supervisor;

/// <summary>The reason for a recovery.</summary>
/// <param name="Who">The operator; null for the watchdog.</param>
internal sealed record RecoveryCause(string Cause, string? Who);

/// <summary>
/// One recovery (§4.3.2, the phases of Table 8.11): the replica saves its state and exits, its files are verified, and
/// it is restarted. It does the rest itself, under observation. Whatever fails, a restart is attempted, unless
/// the replica has moved away.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed class RecoveryRun(MonitorConfig settings, ReplicaId id, IMonitoredReplica replica,
    ProgramVerifier? verifier, RestartCheck check, ClusterDirectory directory, ILogger logger, Action<MonitorLine> say)
{
    public const string SaveState = "save state";
    public const string VerifyProgram = "verify program";
    public const string Reboot = "reboot";
    public const string RestoreState = "restore state";
    public const string Estimation = "estimation";
    public const string Request = "request";
    public const string CheckAndFetch = "check and fetch";

    private const int Attempts = 3;

    /// <summary>The recovery times out when it has stood still for this multiple of the alarm time.</summary>
    private const int GiveUpAlarms = 10;

    private static readonly TimeSpan SaveTimeout = TimeSpan.FromSeconds(20);
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(25);
    private static readonly TimeSpan AnswerTimeout = TimeSpan.FromMilliseconds(500);

    private readonly Stopwatch _watch = Stopwatch.StartNew();
    private readonly List<PhaseTime> _phases = [];
    private readonly ProgressWatch _progress = new(TimeProvider.System);
    private readonly Lock _lock = new();
    private RecoveryRecord _record = new() { Replica = id.Value };

    /// <summary>Why the last start failed, if the replica said so.</summary>
    private ControlLine? _failure;
    private bool _viewIsKnown;

    /// <summary>The replica did not obey, or its memory was altered.</summary>
    private bool _isSuspect;
    private string _phase = "";
    private long _phaseStart;

    public DateTime Began { get; } = DateTime.UtcNow;

    /// <summary>The recovery has stood still for too long (pitfall 42).</summary>
    public bool Alarm { get; private set; }

    public DamageFindings Findings { get; } = new(replica);

    /// <summary>Handles a line from the replica. Thread-safe.</summary>
    public void OnLine(ControlLine line)
    {
        Findings.OnLine(line);
        lock (_lock)
        {
            switch (line.Kind)
            {
                case ControlLine.HandedOver:
                    _record = _record with { HandedOver = true };
                    break;
                case ControlLine.Saved:
                    _viewIsKnown = true;
                    _record = _record with { ViewBefore = line.View, MemoryPagesChecked = line.PagesChecked };
                    _isSuspect |= line.PagesCorrupt > 0;
                    break;
                case ControlLine.Failed:
                    _failure = line;
                    break;
            }
        }
    }

    /// <param name="isRestarted">An earlier monitor began it, and the replica has been restarted already.</param>
    /// <param name="cancellation">The replica is to be stopped.</param>
    public async Task<RecoveryRecord> RunAsync(RecoveryCause cause, bool isRestarted, CancellationToken cancellation)
    {
        _record = _record with { Time = Began, Cause = cause.Cause, Who = cause.Who };
        string? error = null;
        try
        {
            if (!isRestarted)
            {
                await SaveAsync().ConfigureAwait(false);
                Verify();
            }
            while (!await RestartAsync(cancellation).ConfigureAwait(false))
            {
                logger.LogInformation("monitor: replica {Id} still fetches its state; restarting it on schedule",
                    id.Value);
                await SaveAsync().ConfigureAwait(false);
                Verify();
            }
            await Findings.DescribeAsync().ConfigureAwait(false);
        }
        catch (Exception e) when (e is MonitorException or TimeoutException or IOException
            or UnauthorizedAccessException)
        {
            error = e.Message;
        }
        catch (OperationCanceledException)
        {
            error = "the replica was stopped before it had recovered";
        }
        lock (_lock)
        {
            return Findings.AddTo(_record) with
            {
                Outcome = error is null ? "recovered" : "failed",
                Error = error,
                Phases = _phases,
                TotalMillis = _watch.Elapsed.TotalMilliseconds,
            };
        }
    }

    private async Task SaveAsync()
    {
        if (!replica.IsRunning)
        {
            return;
        }
        Begin(SaveState);
        bool saved = await replica.SaveAndEndAsync(SaveTimeout).ConfigureAwait(false);
        _record = _record with { StateSaved = saved };
        if (!saved)
        {
            _isSuspect = true;
            Report($"replica {id.Value} did not save its state when it was told to, and was killed");
        }
        End();
    }

    private void Verify()
    {
        Begin(VerifyProgram);
        IReadOnlyList<TamperedFile> tampered = verifier?.Verify(text => say(new MonitorLine { Text = text })) ?? [];
        _record = _record with { ProgramFiles = [.. _record.ProgramFiles, .. tampered] };
        check.RestoreCopy(logger);
        if (tampered.Count > 0 || _isSuspect)
        {
            DoubtScrubbing();
        }
        End();
    }

    /// <summary>After signs of an intruder, what the replica has recorded about its passes no longer counts.</summary>
    private void DoubtScrubbing()
    {
        string path = directory.Replica(id);
        _ = ScrubPosition.Read(SystemStorage.Instance, path, DateTime.UtcNow).Doubted()
            .TryWrite(SystemStorage.Instance, path);
    }

    /// <summary>Starts the replica and watches it; retries if it exits.</summary>
    /// <inheritdoc cref="RestartOnceAsync" path="/returns"/>
    private async Task<bool> RestartAsync(CancellationToken cancellation)
    {
        for (int attempt = 1, blamed = 0; ; attempt++)
        {
            if (!replica.IsRunning && check.HasMovedIn(settings.Read()))
            {
                // It may belong on another machine now, and two copies of a replica must never run.
                await check.RunAsync().ConfigureAwait(false);
            }
            try
            {
                _failure = null;
                return await RestartOnceAsync(cancellation).ConfigureAwait(false);
            }
            catch (MonitorException e)
            {
                string problem = _failure?.Problem is { } why && !e.Message.Contains(why, StringComparison.Ordinal)
                    ? $"{e.Message}: {why}" : e.Message;
                if (attempt == Attempts)
                {
                    throw new MonitorException(problem);
                }
                Report(problem + "; starting it again");
                // The state is set aside only if every attempt blames it, and the last attempt runs without it.
                if ((_failure?.Cause == ControlLine.DamagedState || check.StateWasAltered) && ++blamed == Attempts - 1)
                {
                    await SetStateAsideAsync(problem).ConfigureAwait(false);
                }
            }
        }
    }

    /// <summary>
    /// An attacker may leave a state with which the replica cannot even start. It is preserved for analysis, and the
    /// replica fetches a new one. Without its log it is non-voting until voting is safe.
    /// </summary>
    /// <exception cref="MonitorException">The configuration may be to blame, or this copy may be needed.</exception>
    private async Task SetStateAsideAsync(string problem)
    {
        ClusterConfig present = await check.RunAsync().ConfigureAwait(false);
        MonitorAnswer?[] answers =
            await MonitorClient.AskAllAsync(present, OtherReplicas.AnswerTimeout).ConfigureAwait(false);
        int suppliers =
            OtherReplicas.CountHealthy(answers, id, new StateFiles(directory.Replica(id)).Checkpoint ?? default);
        if (suppliers < present.Quorum)
        {
            throw new MonitorException($"{problem}; its state stays in place, because only {suppliers} other replicas "
                + $"can supply one and {present.Quorum} are needed: see bfs status");
        }
        ReplicaFigures?[] figures =
            await Questions.Figures.AskAllAsync(present, OtherReplicas.AnswerTimeout).ConfigureAwait(false);
        bool areChunksNeeded = new ChunkCensus(present, figures).Without(id) is not null;
        string? aside = new StateArchive(directory, id).SetAside(leavesChunks: areChunksNeeded);
        _record = _record with { StateSetAside = aside };
        Report($"replica {id.Value} cannot start with its state, which is kept in {aside} and fetched again");
    }

    private void Report(string text)
    {
        logger.LogError("monitor: {Text}", text);
        say(new MonitorLine { Text = text });
    }

    /// <returns>
    /// False if it is due for its next restart before it has recovered: an intruder could feign progress for ever.
    /// </returns>
    private async Task<bool> RestartOnceAsync(CancellationToken cancellation)
    {
        if (!replica.IsRunning)
        {
            Begin(Reboot);
            await replica.BootAsync(recover: true).ConfigureAwait(false);
            End();
            Begin(RestoreState);
            ControlLine running = await replica.AwaitRunningAsync().ConfigureAwait(false);
            lock (_lock)
            {
                _record = _record with { PagesChecked = running.PagesChecked };
            }
            End();
        }
        int pid = replica.Pid ?? throw new MonitorException($"replica {id.Value} has ended while it recovered");
        RecoveryReport report = default;
        var uptime = Stopwatch.StartNew();
        _progress.Advance();
        while (report.Phase != RecoveryPhase.Recovered)
        {
            cancellation.ThrowIfCancellationRequested();
            if (replica.Pid != pid)
            {
                throw new MonitorException($"replica {id.Value} has ended while it recovered");
            }
            ClusterConfig config = settings.Read();
            CheckProgress(config);
            if (config.WatchdogSeconds > 0 && uptime.Elapsed.TotalSeconds > config.WatchdogSeconds
                && uptime.Elapsed - _progress.Stalled > GiveUpTime(config))
            {
                return false;
            }
            if (await MonitorClient.AskAsync(config, config.Replicas[id.Value], AnswerTimeout)
                .ConfigureAwait(false) is { } answer && answer.Pid == pid)
            {
                report = answer.Recovery;
                Note(answer);
                if (answer.TransferTarget > 0 && await TransferAdvancesAsync(config).ConfigureAwait(false))
                {
                    _progress.Advance();
                }
            }
            await Task.Delay(PollInterval, cancellation).ConfigureAwait(false);
        }
        return true;
    }

    /// <summary>A large transfer may compare or clear pages for a long time without fetching one.</summary>
    private async Task<bool> TransferAdvancesAsync(ClusterConfig config)
    {
        ReplicaFigures? figures =
            await Questions.Figures.AskAsync(config, config.Replicas[id.Value], AnswerTimeout).ConfigureAwait(false);
        return figures?[Figure.TransferStalledMicros] == 0;
    }

    /// <summary>Records the phases that the replica reports.</summary>
    private void Note(in MonitorAnswer answer)
    {
        RecoveryReport report = answer.Recovery;
        string phase = report.Phase switch
        {
            RecoveryPhase.Estimation => Estimation,
            RecoveryPhase.Request => Request,
            RecoveryPhase.CheckAndFetch => CheckAndFetch,
            _ => "",
        };
        if (phase.Length > 0 && phase != _phase)
        {
            Begin(phase);
        }
        _progress.Note(answer.PagesFetched);
        lock (_lock)
        {
            _record = _record with
            {
                Bound = report.Bound.Value,
                RequestSeq = report.RequestSeq.Value,
                Point = report.Point.Value,
                ViewBefore = _viewIsKnown ? _record.ViewBefore : report.ViewBefore.Value,
                ViewAfter = report.ViewAfter.Value,
                PagesFetched = answer.PagesFetched,
            };
        }
        if (report.Phase == RecoveryPhase.Recovered)
        {
            _phases.Add(new PhaseTime(Estimation, report.EstimationMicros / 1e3));
            _phases.Add(new PhaseTime(Request, report.RequestMicros / 1e3));
            _phases.Add(new PhaseTime(CheckAndFetch, report.CheckAndFetchMicros / 1e3));
        }
    }

    private static TimeSpan GiveUpTime(ClusterConfig config) =>
        TimeSpan.FromSeconds((double)GiveUpAlarms * config.RecoveryAlarmSeconds);

    /// <summary>Only a state transfer takes longer on a larger drive, so only its work counts as progress.</summary>
    private void CheckProgress(ClusterConfig config)
    {
        TimeSpan stalled = _progress.Stalled;
        bool wasRaised = Alarm;
        Alarm = stalled.TotalSeconds > config.RecoveryAlarmSeconds;
        if (Alarm && !wasRaised)
        {
            lock (_lock)
            {
                _record = _record with { Alarm = true };
            }
            Report($"ALARM: the recovery of replica {id.Value} has not advanced for {config.RecoveryAlarmSeconds} s "
                + $"(phase: {_phase}); somebody may be keeping it from ending");
        }
        if (stalled > GiveUpTime(config))
        {
            // Not a MonitorException, because a restart would not help.
            throw new TimeoutException($"replica {id.Value} has not recovered after {_watch.Elapsed.TotalSeconds:F0} s "
                + $"(phase: {_phase}); it runs, and goes on trying");
        }
    }

    private void Begin(string phase)
    {
        (_phase, _phaseStart) = (phase, Stopwatch.GetTimestamp());
        say(new MonitorLine { Phase = phase });
    }

    private void End() => _phases.Add(new PhaseTime(_phase, Stopwatch.GetElapsedTime(_phaseStart).TotalMilliseconds));
}
