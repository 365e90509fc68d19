using System.Net.Sockets;
using System.Runtime.InteropServices;
using BfsCore.Host;
using BfsCore.Hosting;
using BfsCore.Platform;
using Microsoft.Extensions.Logging;

namespace BfsCore.Supervisor;

/// <summary>Hosts a recovery monitor: its lock, its command socket, the watchdog and signal handling.</summary>
[SupportedOSPlatform("linux")]
internal sealed class MonitorHost : IDisposable
{
    private const int Backlog = 16;
    private const UnixFileMode OwnerOnly = UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute;

    private readonly string _socketPath;
    private readonly ILogger _logger;
    private readonly ProcessLock _lock;
    private readonly RecoveryMonitor _monitor;
    private readonly Socket _listener;

    /// <param name="verifier">Of the replica's program; null when that is this process.</param>
    /// <exception cref="ReplicaStartException">There is no such replica, or it has a monitor already.</exception>
    /// <exception cref="IOException">Files cannot be created.</exception>
    public MonitorHost(ClusterDirectory directory, ClusterConfig config, ReplicaId id, IMonitoredReplica replica,
        ProgramVerifier? verifier, ILogger logger)
    {
        (_socketPath, _logger) = (directory.MonitorSocket(id), logger);
        ReplicaStartException.RequireReplica(directory, config, id);
        ExpectedState.Require(directory, config, id);
        Directory.CreateDirectory(directory.Replica(id));
        File.SetUnixFileMode(directory.Replica(id), OwnerOnly);
        string path = directory.MonitorLock(id);
        _lock = ProcessLock.TryTake(path) ?? throw new ReplicaStartException(
            $"a recovery monitor of replica {id.Value} runs already as process {ProcessLock.HolderOf(path)}");
        _monitor = new RecoveryMonitor(directory, config, id, replica, verifier, logger);
        try
        {
            _listener = UnixSockets.Listen(_socketPath, Backlog);
        }
        catch
        {
            _monitor.Dispose();
            _lock.Dispose();
            throw;
        }
    }

    /// <summary>
    /// Serves commands until the replica is stopped: by a command, by the token, or without a token by a signal.
    /// </summary>
    /// <param name="start">Starts the replica first, and exits with it.</param>
    /// <param name="vote">The replica resumes voting, although it may have forgotten votes.</param>
    /// <exception cref="MonitorException">The replica did not start.</exception>
    public async Task RunAsync(bool start, bool vote, CancellationToken cancellation)
    {
        void Stop() => _ = Task.Run(StopAsync, CancellationToken.None);
        void OnSignal(PosixSignalContext context)
        {
            context.Cancel = true;
            Stop();
        }
        using PosixSignalRegistration? terminate = cancellation.CanBeCanceled ? null
            : PosixSignalRegistration.Create(PosixSignal.SIGTERM, OnSignal);
        using PosixSignalRegistration? interrupt = cancellation.CanBeCanceled ? null
            : PosixSignalRegistration.Create(PosixSignal.SIGINT, OnSignal);
        using var server = new MonitorServer(_monitor, _listener, _logger);
        Task serving = server.RunAsync();
        try
        {
            if (start)
            {
                _monitor.EndsWithReplica = true;
                await _monitor.StartAsync(line => _logger.LogInformation("{Text}", line.Text), vote)
                    .ConfigureAwait(false);
            }
            using CancellationTokenRegistration stopping = cancellation.Register(Stop);
            _ = Task.Run(WatchAsync, CancellationToken.None);
            await serving.ConfigureAwait(false);
        }
        finally
        {
            _monitor.End();
            await serving.ConfigureAwait(false);
            File.Delete(_socketPath);
        }
    }

    public void Dispose()
    {
        _listener.Dispose();
        _monitor.Dispose();
        _lock.Dispose();
    }

    private async Task StopAsync()
    {
        try
        {
            await _monitor.StopAsync().ConfigureAwait(false);
        }
        catch (MonitorException e)
        {
            _logger.LogError("monitor: {Message}", e.Message);
        }
    }

    private async Task WatchAsync()
    {
        try
        {
            await _monitor.WatchAsync().ConfigureAwait(false);
        }
        catch (OperationCanceledException)
        {
            // The monitor is exiting.
        }
        catch (Exception e)
        {
            _logger.LogCritical("monitor: the watchdog fails: {Exception}", e);
        }
    }
}
