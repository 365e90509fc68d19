using BfsCore.Engine.Core;
using BfsCore.Engine.Flow;
using BfsCore.Engine.ReplicatedState;

namespace BfsCore.Engine.Syncing;

/// <summary>
/// Writes the data of paced requests to the disk as it arrives, so that neither a durable request nor a checkpoint
/// finds much to flush. One step is being written while the next accumulates.
/// </summary>
internal sealed class Writeback(ClusterConfig config, ReplicaClock clock, HostCallbacks host, StateMachine machine,
    DiskProgress disk, PacedTraffic traffic, IVoteLog log)
{
    /// <summary>A step is what the disk writes in this time, within the following bounds.</summary>
    private const long StepMicros = 100_000;
    private const int MinStepUnits = 4;
    private const int MaxStepUnits = 16;

    /// <summary>The step in flight. <c>Through</c> is a position in <see cref="PacedTraffic.Total"/>.</summary>
    private (long Number, long Through, long Bytes, long SinceMicros)? _step;

    private long _stepUnits = 2 * MinStepUnits;
    private long _written;

    /// <summary>How much more may be executed before the disk has caught up. Negative if it is far behind.</summary>
    public long RoomBytes => UsesDisk ? (2 * StepBytes) - UnwrittenBytes : long.MaxValue;

    private bool UsesDisk => config.Durability == Durability.Disk;

    private long StepBytes => _stepUnits * host.CreditUnitBytes;

    private long UnwrittenBytes =>
        traffic.Through(machine.LastExecuted) - Math.Max(_written, traffic.Through(disk.Own));

    /// <summary>Ends the step in flight, if the disk has finished it.</summary>
    public void Poll()
    {
        if (_step is { } step && log.Synced >= step.Number)
        {
            long units =
                step.Bytes * StepMicros / Math.Max(1, clock.Micros - step.SinceMicros) / host.CreditUnitBytes;
            _stepUnits = Math.Clamp((_stepUnits + units + 1) / 2, MinStepUnits, MaxStepUnits);
            (_step, _written) = (null, step.Through);
        }
    }

    public void BeginIfDue()
    {
        if (_step is null && UsesDisk && UnwrittenBytes >= StepBytes)
        {
            _step = (log.RequestSync(), traffic.Through(machine.LastExecuted), UnwrittenBytes, clock.Micros);
            Poll();
        }
    }
}
