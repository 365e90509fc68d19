using System.Diagnostics;
using BfsCore.Host;
using BfsCore.State;
using static System.FormattableString;

namespace BfsCore.Supervisor;

/// <summary>
/// The last phase of an operator's recovery: the replica scrubs its whole state at full speed, while it serves. That
/// may take hours, so it holds up nothing else: the watchdog restarts the replica as usual, and the pass continues.
/// </summary>
/// <param name="findings">Of the recovery so far.</param>
[SupportedOSPlatform("linux")]
internal sealed class FullCheck(IMonitoredReplica replica, DamageFindings findings, Action<MonitorLine> say)
{
    public const string Phase = "check all pages";

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(25);

    private readonly ProgressWatch _progress = new(TimeProvider.System);
    private volatile ControlLine _last = new();
    private volatile bool _isSuperseded;

    /// <summary>Handles a line from the replica. Thread-safe.</summary>
    public void OnLine(ControlLine line)
    {
        findings.OnLine(line);
        if (line.Kind is (ControlLine.Checking or ControlLine.Checked) && _last.Kind != ControlLine.Checked)
        {
            _progress.Note(line.PagesChecked + line.PagesFetched + line.PagesInTransfer);
            _last = line;
        }
    }

    /// <summary>A later recovery begins its own check.</summary>
    public void Supersede() => _isSuperseded = true;

    /// <param name="record">Of the recovery so far.</param>
    /// <param name="timeout">How long the check may stand still.</param>
    /// <param name="stopping">The replica has been stopped.</param>
    public async Task<RecoveryRecord> RunAsync(RecoveryRecord record, TimeSpan timeout, CancellationToken stopping)
    {
        var watch = Stopwatch.StartNew();
        say(new MonitorLine { Phase = Phase });
        replica.Send(new ControlLine { Kind = ControlLine.Check });
        string? obstacle = await AwaitEndAsync(timeout, stopping).ConfigureAwait(false);
        double millis = watch.Elapsed.TotalMilliseconds;
        if (obstacle is null)
        {
            await findings.DescribeAsync().ConfigureAwait(false);
        }
        return findings.AddTo(record) with
        {
            Outcome = obstacle is null ? record.Outcome : "failed",
            Error = obstacle is null ? null : $"it was restarted, but not all pages were checked: {obstacle}",
            Phases = [.. record.Phases, new PhaseTime(Phase, millis)],
            TotalMillis = record.TotalMillis + millis,
            PagesChecked = _last.PagesChecked,
            PagesFetched = Math.Max(record.PagesFetched, _last.PagesFetched),
        };
    }

    /// <returns>Why the pass is incomplete; null if it is complete.</returns>
    private async Task<string?> AwaitEndAsync(TimeSpan timeout, CancellationToken stopping)
    {
        ControlLine shown = _last;
        while (_last is { Kind: not ControlLine.Checked } line)
        {
            if (stopping.IsCancellationRequested)
            {
                return "it was stopped, and continues the check at its next start";
            }
            if (_isSuperseded)
            {
                return "a later recovery has begun the check again";
            }
            if (_progress.Stalled > timeout)
            {
                return Invariant($"the check has not advanced for {timeout.TotalSeconds:F0} s; see bfs status");
            }
            if (line != shown)
            {
                shown = line;
                say(new MonitorLine
                {
                    Progress = Invariant($"{Megabytes(line.PagesChecked)} of about {Megabytes(line.PagesInPass)} MB"),
                });
            }
            await Task.Delay(PollInterval, CancellationToken.None).ConfigureAwait(false);
        }
        return null;
    }

    private static long Megabytes(long pages) => pages * PagedState.PageBytes >> 20;
}
