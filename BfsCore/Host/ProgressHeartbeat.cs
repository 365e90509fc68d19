using BfsCore.Storage;

namespace BfsCore.Host;

/// <summary>
/// While the replica's thread is busy with its files, tells the monitor of each interval in which that advances.
/// </summary>
internal sealed class ProgressHeartbeat : IDisposable
{
    private readonly Timer _timer;
    private long _steps = LongFile.Steps;

    private ProgressHeartbeat(IControlChannel channel, TimeSpan interval, ControlLine line) => _timer = new Timer(_ =>
    {
        long steps = LongFile.Steps;
        if (Interlocked.Exchange(ref _steps, steps) != steps)
        {
            channel.Send(line);
        }
    }, null, interval, interval);

    /// <summary>A start may have a large journal to apply, or files to convert. An operator may be waiting.</summary>
    public static ProgressHeartbeat OfStart(IControlChannel channel) => new(channel, TimeSpan.FromSeconds(15),
        new ControlLine { Kind = ControlLine.Progress, Texts = ["still reading its state and its log"] });

    public static ProgressHeartbeat OfSave(IControlChannel channel) =>
        new(channel, TimeSpan.FromSeconds(1), new ControlLine { Kind = ControlLine.Progress });

    /// <summary>Waits for a line that is being sent.</summary>
    public void Dispose() => _timer.DisposeAsync().AsTask().GetAwaiter().GetResult();
}
