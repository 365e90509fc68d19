using System.Diagnostics;
using System.Globalization;
using BfsCore.Host;
using BfsCore.Hosting;
using BfsCore.Platform;
using Microsoft.Extensions.Logging;

namespace BfsCore.Supervisor;

/// <summary>A replica that runs as two processes: its key holder, and the replica itself.</summary>
[SupportedOSPlatform("linux")]
internal sealed class ReplicaInProcesses(ClusterDirectory directory, ClusterConfig config, ReplicaId id,
    InstalledProgram program, ILogger logger) : IMonitoredReplica
{
    private static readonly TimeSpan StopTimeout = TimeSpan.FromSeconds(100);

    /// <summary>An intruder may feign progress. A kill loses nothing: the next start replays the log.</summary>
    private static readonly TimeSpan LongestSave = TimeSpan.FromMinutes(5);

    private static readonly TimeSpan ExitTimeout = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan SavePollInterval = TimeSpan.FromMilliseconds(500);

    private readonly ProgressWatch _saving = new(TimeProvider.System);
    private ChildProcess? _holder;
    private ChildProcess? _replica;
    private Task _watch = Task.CompletedTask;
    private TaskCompletionSource _booted = new();
    private TaskCompletionSource<ControlLine> _running = new();
    private volatile bool _ending;

    public int? Pid => IsRunning ? _replica!.Pid : null;

    public bool IsRunning => _replica is { Ended.IsCompleted: false };

    public bool TakesPart => IsRunning && !_ending && _running.Task.IsCompleted;

    public Action<ControlLine>? OnLine { get; set; }

    public Action<int>? OnUnexpectedEnd { get; set; }

    /// <summary>Commands go by the replica's lock, which the kernel releases before it reports the exit.</summary>
    public Task AwaitPendingExitAsync() => IsRunning && ProcessLock.HolderOf(directory.PidFile(id)) is null
        ? _watch.EndsWithinAsync(ExitTimeout) : Task.CompletedTask;

    /// <summary>Starts the replica, and before it the key holder if there is none.</summary>
    public async Task BootAsync(bool recover, bool vote = false)
    {
        if (config.CanRecover)
        {
            StartHolder();
        }
        _booted = new(TaskCreationOptions.RunContinuationsAsynchronously);
        (_running, _ending) = (new(TaskCreationOptions.RunContinuationsAsynchronously), false);
        _replica?.Dispose();
        List<string> arguments = ["run", "--monitored", .. Common];
        if (recover)
        {
            arguments.Add("--recover");
        }
        if (vote)
        {
            arguments.Add("--vote");
        }
        ChildProcess replica = _replica = ChildProcess.Start(program.ProgramEntry, arguments, OnReplicaLine);
        _holder?.Send(KeyHolderProgram.Allow + replica.Pid.ToString(CultureInfo.InvariantCulture));
        _watch = WatchAsync(replica);
        await AwaitAsync(_booted.Task, replica).ConfigureAwait(false);
    }

    public async Task<ControlLine> AwaitRunningAsync()
    {
        await AwaitAsync(_running.Task, _replica!).ConfigureAwait(false);
        return await _running.Task.ConfigureAwait(false);
    }

    public async Task<bool> SaveAndEndAsync(TimeSpan timeout)
    {
        _ending = true;
        _replica!.Send(RecoveryJson.Write(new ControlLine { Kind = ControlLine.Save }));
        _saving.Advance();
        for (var watch = Stopwatch.StartNew(); _saving.Stalled < timeout && watch.Elapsed < LongestSave;)
        {
            if (await _replica.Ended.EndsWithinAsync(SavePollInterval).ConfigureAwait(false))
            {
                return await _replica.Ended.ConfigureAwait(false) is 0 or ReplicaArguments.Moved;
            }
        }
        _replica.Kill();
        await _replica.Ended.ConfigureAwait(false);
        return false;
    }

    public void Send(ControlLine line) => _replica?.Send(RecoveryJson.Write(line));

    /// <summary>Stops the replica cleanly, then the key holder.</summary>
    /// <exception cref="MonitorException">The replica has not exited, or has not saved everything.</exception>
    public async Task StopAsync()
    {
        int code = 0;
        if (IsRunning)
        {
            _ending = true;
            _replica!.Terminate();
            if (!await _replica.Ended.EndsWithinAsync(StopTimeout).ConfigureAwait(false))
            {
                throw new MonitorException($"replica {id.Value} (process {_replica.Pid}) has not stopped after "
                    + $"{StopTimeout.TotalSeconds:F0} s");
            }
            code = await _replica.Ended.ConfigureAwait(false);
        }
        await EndHolderAsync().ConfigureAwait(false);
        if (code is not (0 or ReplicaArguments.Moved))
        {
            throw new MonitorException($"replica {id.Value} stopped and could not save everything");
        }
    }

    /// <summary>Stops the key holder; the replica must have exited.</summary>
    public async Task EndHolderAsync()
    {
        if (_holder is not { } holder)
        {
            return;
        }
        _holder = null;
        holder.CloseInput();
        if (!await holder.Ended.EndsWithinAsync(TimeSpan.FromSeconds(5)).ConfigureAwait(false))
        {
            holder.Kill();
            await holder.Ended.ConfigureAwait(false);
        }
        holder.Dispose();
    }

    private string[] Common => ["--cluster", directory.Path, "--id", id.Value.ToString(CultureInfo.InvariantCulture)];

    /// <summary>The holder starts in parallel with the replica, which waits for it.</summary>
    private void StartHolder()
    {
        if (_holder is not { Ended.IsCompleted: false })
        {
            _holder?.Dispose();
            _holder = ChildProcess.Start(program.MonitorEntry, ["keyholder", .. Common], _ => { });
        }
    }

    private async Task AwaitAsync(Task awaited, ChildProcess replica)
    {
        Task holderEnded = _holder?.Ended ?? Task.Delay(Timeout.Infinite);
        Task first = await Task.WhenAny(awaited, replica.Ended, holderEnded).ConfigureAwait(false);
        if (first == awaited)
        {
            return;
        }
        if (first == holderEnded)
        {
            _ending = true;
            replica.Kill();
            await replica.Ended.ConfigureAwait(false);
            throw new MonitorException($"the key holder of replica {id.Value} did not start");
        }
        await EndHolderAsync().ConfigureAwait(false);
        throw new MonitorException($"replica {id.Value} did not start");
    }

    private void OnReplicaLine(string text)
    {
        switch (RecoveryJson.TryParse<ControlLine>(text))
        {
            case { Kind: ControlLine.Booted }:
                _booted.TrySetResult();
                break;
            case { Kind: ControlLine.Running } line:
                _running.TrySetResult(line);
                break;
            case { Kind: ControlLine.Progress } when _ending:
                _saving.Advance();
                break;
            case { } line:
                OnLine?.Invoke(line);
                break;
        }
    }

    private async Task WatchAsync(ChildProcess replica)
    {
        int code = await replica.Ended.ConfigureAwait(false);
        if (!_ending)
        {
            logger.Log(code == ReplicaArguments.Moved ? LogLevel.Debug : LogLevel.Warning,
                "monitor: replica {Id} (process {Pid}) has ended with code {Code}", id.Value, replica.Pid, code);
            OnUnexpectedEnd?.Invoke(code);
        }
    }
}
