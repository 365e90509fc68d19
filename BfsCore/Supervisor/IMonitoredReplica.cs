using BfsCore.Host;

namespace BfsCore.Supervisor;

/// <summary>
/// A replica as its recovery monitor sees it. Operations must not run concurrently, except those that only read.
/// </summary>
internal interface IMonitoredReplica
{
    /// <summary>The process that it runs in; null when it does not run.</summary>
    int? Pid { get; }

    bool IsRunning { get; }

    /// <summary>It runs, has reported that it participates, and has not been told to exit.</summary>
    bool TakesPart { get; }

    /// <summary>Receives every line from the replica except Booted and Running.</summary>
    Action<ControlLine>? OnLine { get; set; }

    /// <summary>Called with the exit code when the replica exits unasked.</summary>
    Action<int>? OnUnexpectedEnd { get; set; }

    /// <summary>
    /// If commands already see that the replica has exited, waits until <see cref="IsRunning"/> shows that too.
    /// </summary>
    Task AwaitPendingExitAsync();

    /// <summary>Starts the replica.</summary>
    /// <returns>Completes when the process has started, before the replica is ready.</returns>
    /// <exception cref="MonitorException">The replica exited.</exception>
    /// <exception cref="IOException">A process cannot be started.</exception>
    Task BootAsync(bool recover, bool vote = false);

    /// <summary>Completes when the booted replica participates.</summary>
    /// <exception cref="MonitorException">The replica exited.</exception>
    Task<ControlLine> AwaitRunningAsync();

    /// <summary>Tells the replica to save and exit, before a restart.</summary>
    /// <param name="timeout">How long the save may stand still.</param>
    /// <returns>False if it had to be killed, or could not save.</returns>
    Task<bool> SaveAndEndAsync(TimeSpan timeout);

    void Send(ControlLine line);

    /// <exception cref="MonitorException">It has not exited, or has not saved everything.</exception>
    Task StopAsync();
}
