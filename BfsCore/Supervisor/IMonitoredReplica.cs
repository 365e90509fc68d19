using BfsCore.Hosting.Recovery;

namespace BfsCore.Hosting.Replicas;

/// <summary>
/// A replica as its recovery monitor sees it: to be started, watched and stopped. Not for several operations at once,
/// except for what only looks.
/// </summary>
internal interface IMonitoredReplica
{
    /// <summary>The process that it runs in; null when it does not run.</summary>
    int? Pid { get; }

    bool IsRunning { get; }

    /// <summary>It runs, has said that it takes part, and was not told to end.</summary>
    bool TakesPart { get; }

    /// <summary>Every line from the replica but the first two.</summary>
    Action<ControlLine>? OnLine { get; set; }

    /// <summary>The replica ended though nobody told it to; with its exit code.</summary>
    Action<int>? OnUnexpectedEnd { get; set; }

    /// <summary>Starts the replica.</summary>
    /// <returns>Completes when it is there; it is not ready yet.</returns>
    /// <exception cref="MonitorException">It ended.</exception>
    /// <exception cref="IOException">A process cannot be started.</exception>
    Task BootAsync(bool recover, bool vote = false);

    /// <summary>Completes when the replica that was booted takes part.</summary>
    /// <exception cref="MonitorException">It ended.</exception>
    Task<ControlLine> AwaitRunningAsync();

    /// <summary>Has the replica save and end, as it is about to be started again.</summary>
    /// <returns>False when it had to be ended by force, or could not save.</returns>
    Task<bool> SaveAndEndAsync(TimeSpan patience);

    void Send(ControlLine line);

    /// <summary>Ends the replica in order.</summary>
    /// <exception cref="MonitorException">It has not ended, or has not saved everything.</exception>
    Task StopAsync();
}
