using System.Diagnostics;
using BfsSoak.Machines;

namespace BfsSoak.Workload;

/// <summary>Follows the lost changes that a mount logs, and resumes the mount when one has made it read-only.</summary>
internal sealed class LossWatch(Machine machine)
{
    private const string Loss = "an acknowledged change is lost";
    private const string Stop = "is read-only now";
    private const string Eviction = "has evicted this mount";

    /// <summary>A script reports its failure some time after the call that was refused.</summary>
    private static readonly TimeSpan s_reportTime = TimeSpan.FromSeconds(10);

    private readonly Lock _lock = new();
    private readonly int _lossesAtStart = Count(machine, Loss);
    private readonly int _evictionsAtStart = Count(machine, Eviction);
    private int _resumedStops = Count(machine, Stop);
    private Stopwatch? _sinceResumed;

    public bool HasAny => Count(machine, Loss) > _lossesAtStart;

    public bool WasEvicted => Count(machine, Eviction) > _evictionsAtStart;

    /// <summary>Whether the mount is read-only, or has just been.</summary>
    public bool IsHolding()
    {
        lock (_lock)
        {
            return Count(machine, Stop) != _resumedStops || _sinceResumed?.Elapsed < s_reportTime;
        }
    }

    /// <summary>One attempt: the command fails while the replicas are unavailable.</summary>
    public void ResumeIfStopped(string mountPoint)
    {
        int stops = Count(machine, Stop);
        if (stops != _resumedStops && !machine.Bfs("resume", mountPoint).Failed)
        {
            lock (_lock)
            {
                (_resumedStops, _sinceResumed) = (stops, Stopwatch.StartNew());
            }
        }
    }

    private static int Count(Machine machine, string text) => machine.RelayLog.AsSpan().Count(text);
}
