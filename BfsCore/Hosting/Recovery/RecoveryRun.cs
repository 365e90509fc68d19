using System.Diagnostics;
using BfsCore.Hosting.Replicas;
using BfsCore.Replication;
using Microsoft.Extensions.Logging;

namespace BfsCore.Hosting.Recovery;

/// <summary>The reason for a recovery.</summary>
/// <param name="Who">The operator; null for the watchdog.</param>
internal sealed record RecoveryCause(string Cause, string? Who);

/// <summary>
/// One recovery (§4.3.2, the phases of Table 8.11): the replica saves its state and exits, its files are verified, and
/// it is restarted. It does the rest itself, under observation. Whatever fails, a restart is attempted.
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

    /// <summary>The recovery times out after this multiple of the alarm time.</summary>
    private const int GiveUpAlarms = 10;

    private static readonly TimeSpan SaveTimeout = TimeSpan.FromSeconds(20);
    private static readonly TimeSpan DescribeTimeout = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(25);
    private static readonly TimeSpan AnswerTimeout = TimeSpan.FromMilliseconds(500);

    private readonly Stopwatch _watch = Stopwatch.StartNew();
    private readonly List<PhaseTime> _phases = [];
    private readonly List<long> _corrupt = [];
    private readonly List<string> _savedPages = [];
    private readonly Lock _lock = new();
    private RecoveryRecord _record = new() { Replica = id.Value };
    private TaskCompletionSource<IReadOnlyList<string?>>? _described;

    /// <summary>Why the last start failed, if the replica said so.</summary>
    private ControlLine? _failure;
    private bool _viewIsKnown;
    private string _phase = "";
    private long _phaseStart;

    public DateTime Began { get; } = DateTime.UtcNow;

    /// <summary>The recovery is overdue (pitfall 42).</summary>
    public bool Alarm { get; private set; }

    /// <summary>Handles a line from the replica. Thread-safe.</summary>
    public void OnLine(ControlLine line)
    {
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
                    AddDamage(line);
                    break;
                case ControlLine.Damaged:
                    AddDamage(line);
                    break;
                case ControlLine.Failed:
                    _failure = line;
                    break;
                case ControlLine.Described:
                    _described?.TrySetResult(line.Texts ?? []);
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
            await RestartAsync(cancellation).ConfigureAwait(false);
            await DescribeAsync().ConfigureAwait(false);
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
            return _record with
            {
                Outcome = error is null ? "recovered" : "failed",
                Error = error,
                Phases = _phases,
                TotalMillis = _watch.Elapsed.TotalMilliseconds,
                Alarm = Alarm,
                SavedPages = _savedPages,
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
            Report($"replica {id.Value} did not save its state when it was told to, and was killed");
        }
        End();
    }

    private void Verify()
    {
        Begin(VerifyProgram);
        IReadOnlyList<TamperedFile> tampered = verifier?.Verify(text => say(new MonitorLine { Text = text })) ?? [];
        _record = _record with { ProgramFiles = tampered };
        check.RestoreCopy(logger);
        End();
    }

    /// <summary>Starts the replica and watches it; retries if it exits.</summary>
    private async Task RestartAsync(CancellationToken cancellation)
    {
        for (int attempt = 1, blamed = 0; ; attempt++)
        {
            try
            {
                _failure = null;
                await RestartOnceAsync(cancellation).ConfigureAwait(false);
                return;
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
        string? aside = new StateArchive(directory, id).SetAside();
        _record = _record with { StateSetAside = aside };
        Report($"replica {id.Value} cannot start with its state, which is kept in {aside} and fetched again");
    }

    private void Report(string text)
    {
        logger.LogError("monitor: {Text}", text);
        say(new MonitorLine { Text = text });
    }

    private async Task RestartOnceAsync(CancellationToken cancellation)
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
        while (report.Phase != RecoveryPhase.Recovered)
        {
            cancellation.ThrowIfCancellationRequested();
            if (replica.Pid != pid)
            {
                throw new MonitorException($"replica {id.Value} has ended while it recovered");
            }
            ClusterConfig config = settings.Read();
            CheckTime(config);
            if (await MonitorClient.AskAsync(config.Replicas[id.Value], AnswerTimeout)
                .ConfigureAwait(false) is { } answer && answer.Pid == pid)
            {
                report = answer.Recovery;
                Note(answer);
            }
            await Task.Delay(PollInterval, cancellation).ConfigureAwait(false);
        }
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

    private void CheckTime(ClusterConfig config)
    {
        if (!Alarm && _watch.Elapsed > TimeSpan.FromSeconds(config.RecoveryAlarmSeconds))
        {
            Alarm = true;
            Report($"ALARM: the recovery of replica {id.Value} takes longer than {config.RecoveryAlarmSeconds} s "
                + $"(phase: {_phase}); somebody may be keeping it from ending");
        }
        if (_watch.Elapsed > TimeSpan.FromSeconds((double)GiveUpAlarms * config.RecoveryAlarmSeconds))
        {
            // Not a MonitorException, because a restart would not help.
            throw new TimeoutException($"replica {id.Value} has not recovered after {_watch.Elapsed.TotalSeconds:F0} s "
                + $"(phase: {_phase}); it runs, and goes on trying");
        }
    }

    /// <summary>Asks what the damaged pages belong to, now that the state is correct.</summary>
    private async Task DescribeAsync()
    {
        long[] pages;
        Task<IReadOnlyList<string?>> described;
        lock (_lock)
        {
            pages = [.. _corrupt.Distinct().Order()];
            _described = new(TaskCreationOptions.RunContinuationsAsynchronously);
            described = _described.Task;
        }
        IReadOnlyList<string?> texts = [];
        if (pages.Length > 0)
        {
            replica.Send(new ControlLine { Kind = ControlLine.Describe, Pages = pages });
            await Task.WhenAny(described, Task.Delay(DescribeTimeout)).ConfigureAwait(false);
            texts = described.IsCompletedSuccessfully ? await described.ConfigureAwait(false) : [];
        }
        lock (_lock)
        {
            _record = _record with
            {
                CorruptPages =
                [.. pages.Select((page, i) => new CorruptPage(page, i < texts.Count ? texts[i] : null))]
            };
        }
    }

    private void AddDamage(ControlLine line)
    {
        // The full check may find a page that scrubbing has found already.
        int again = (line.Pages ?? []).Count(_corrupt.Contains);
        _record = _record with { PagesCorrupt = _record.PagesCorrupt + line.PagesCorrupt - again };
        _corrupt.AddRange((line.Pages ?? []).Take(PageEvidence.MaxPages));
        if (line.SavedPages is { } path && _savedPages.Count < PageEvidence.MaxPages)
        {
            _savedPages.Add(path);
        }
    }

    private void Begin(string phase)
    {
        (_phase, _phaseStart) = (phase, Stopwatch.GetTimestamp());
        say(new MonitorLine { Phase = phase });
    }

    private void End() => _phases.Add(new PhaseTime(_phase, Stopwatch.GetElapsedTime(_phaseStart).TotalMilliseconds));
}
