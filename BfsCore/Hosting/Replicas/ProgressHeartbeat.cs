using BfsCore.Hosting.Recovery;
using BfsCore.Hosting.Storage;

namespace BfsCore.Hosting.Replicas;

/// <summary>
/// While the replica's thread saves for a restart, tells the monitor each second in which that advances.
/// </summary>
internal sealed class ProgressHeartbeat : IDisposable
{
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);

    private readonly Timer _timer;
    private long _steps = LongFile.Steps;

    public ProgressHeartbeat(IControlChannel channel) => _timer = new Timer(_ =>
    {
        long steps = LongFile.Steps;
        if (Interlocked.Exchange(ref _steps, steps) != steps)
        {
            channel.Send(new ControlLine { Kind = ControlLine.Progress });
        }
    }, null, Interval, Interval);

    /// <summary>Waits for a line that is being sent.</summary>
    public void Dispose() => _timer.DisposeAsync().AsTask().GetAwaiter().GetResult();
}
