using System.Collections.Concurrent;
using System.Runtime.ExceptionServices;
using BfsCore.Host;
using BfsCore.Hosting;
using BfsCore.Platform;
using Microsoft.Extensions.Logging;

namespace BfsCore.Supervisor;

/// <summary>
/// A replica and its recovery monitor on threads of this process. A restart creates a new engine on the same files;
/// program, memory and private key remain this process's.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed class ReplicaInProcess(ClusterDirectory directory, ReplicaId id, ServiceDefinition service,
    ILogger logger, Action running) : IMonitoredReplica, IControlChannel, IDisposable
{
    private static readonly TimeSpan StopTimeout = TimeSpan.FromSeconds(100);

    /// <summary>The replicas running in this process: POSIX locks exclude only other processes.</summary>
    private static readonly ConcurrentDictionary<string, bool> s_running = [];

    private readonly Lock _lock = new();
    private RunningReplica? _replica;
    private EventLoop? _loop;
    private Action<ControlLine>? _toReplica;
    private TaskCompletionSource<ControlLine> _running = new();
    private Task<int> _ended = Task.FromResult(0);
    private Exception? _failure;
    private volatile bool _ending;

    public int? Pid => IsRunning ? Environment.ProcessId : null;

    public bool IsRunning => !_ended.IsCompleted;

    public bool TakesPart => IsRunning && !_ending && _running.Task.IsCompleted;

    public Action<ControlLine>? OnLine { get; set; }

    public Action<int>? OnUnexpectedEnd { get; set; }

    /// <summary>
    /// Runs the replica until it is stopped: by the token, without one by a signal, or by "bfs replica stop".
    /// </summary>
    public async Task RunAsync(CancellationToken cancellation)
    {
        string path = directory.Replica(id);
        if (!s_running.TryAdd(path, true))
        {
            throw new ReplicaStartException($"replica {id.Value} of {directory.Path} runs in this process already");
        }
        try
        {
            ClusterConfig config = ClusterFile.Read(directory.ClusterFile);
            using var metrics = new ReplicaMetrics(id, () => _replica?.Status);
            using var monitor = new MonitorHost(directory, config, id, this, verifier: null, logger);
            await monitor.RunAsync(start: true, vote: false, cancellation).ConfigureAwait(false);
        }
        catch (MonitorException) when (_failure is not null)
        {
            // The underlying failure is more informative, and is thrown below.
        }
        finally
        {
            s_running.TryRemove(path, out _);
        }
        if (_failure is not null)
        {
            ExceptionDispatchInfo.Throw(_failure);
        }
    }

    /// <summary>This monitor exits with its replica, so no start follows.</summary>
    public Task AwaitPendingExitAsync() => Task.CompletedTask;

    public Task BootAsync(bool recover, bool vote = false)
    {
        var ended = new TaskCompletionSource<int>(TaskCreationOptions.RunContinuationsAsynchronously);
        (_running, _ending, _failure) = (new(TaskCreationOptions.RunContinuationsAsynchronously), false, null);
        _ended = ended.Task;
        new Thread(() => Run(recover, vote, ended)) { Name = $"BFS {id}" }.Start();
        return Task.CompletedTask;
    }

    public async Task<ControlLine> AwaitRunningAsync()
    {
        if (await Task.WhenAny(_running.Task, _ended).ConfigureAwait(false) == _ended)
        {
            throw new MonitorException($"replica {id.Value} did not start: {_failure?.Message}");
        }
        return await _running.Task.ConfigureAwait(false);
    }

    public async Task<bool> SaveAndEndAsync(TimeSpan timeout)
    {
        // A thread cannot be killed, so there is no timeout.
        _ending = true;
        Send(new ControlLine { Kind = ControlLine.Save });
        return await _ended.ConfigureAwait(false) == 0;
    }

    public async Task StopAsync()
    {
        _ending = true;
        lock (_lock)
        {
            _replica?.Stop();
        }
        if (!await _ended.EndsWithinAsync(StopTimeout).ConfigureAwait(false))
        {
            throw new MonitorException($"replica {id.Value} has not stopped after {StopTimeout.TotalSeconds:F0} s");
        }
        if (await _ended.ConfigureAwait(false) != 0)
        {
            throw new MonitorException($"replica {id.Value} stopped and could not save everything");
        }
    }

    void IControlChannel.Attach(EventLoop loop, Action<ControlLine> onLine)
    {
        lock (_lock)
        {
            (_loop, _toReplica) = (loop, onLine);
        }
    }

    /// <summary>From the replica.</summary>
    void IControlChannel.Send(ControlLine line)
    {
        if (line.Kind == ControlLine.Running)
        {
            _running.TrySetResult(line);
            running();
        }
        else
        {
            OnLine?.Invoke(line);
        }
    }

    public void Dispose() => _replica?.Dispose();

    /// <summary>To the replica.</summary>
    public void Send(ControlLine line)
    {
        lock (_lock)
        {
            _loop?.Post(() => _toReplica!(line));
        }
    }

    private void Run(bool recover, bool vote, TaskCompletionSource<int> ended)
    {
        bool hasMoved = false;
        try
        {
            var start = new ReplicaStart(recover, vote, HoldsKey: true);
            var replica = new RunningReplica(directory, id, service, logger, this, start);
            lock (_lock)
            {
                _replica = replica;
            }
            replica.Run();
            hasMoved = replica.HasMoved;
        }
        catch (Exception e)
        {
            _failure = e;
        }
        lock (_lock)
        {
            _replica?.Dispose();
            (_replica, _loop) = (null, null);
        }
        ended.SetResult(_failure is null ? 0 : 1);
        if (!_ending)
        {
            OnUnexpectedEnd?.Invoke(hasMoved ? ReplicaArguments.Moved : 1);
        }
    }
}
