using System.Diagnostics;
using BfsSoak.Machines;

namespace BfsSoak.Workload;

/// <summary>Follows the lost changes that a machine's relay logs. After one, it refuses removals for a while.</summary>
internal sealed class LossWatch(Machine machine)
{
    private static readonly TimeSpan s_holdTime = TimeSpan.FromSeconds(10);

    private readonly Lock _lock = new();
    private readonly int _atStart = CountIn(machine);
    private int _seen = CountIn(machine);
    private Stopwatch? _sinceLast;

    public bool HasAny => CountIn(machine) > _atStart;

    /// <summary>A loss counts from when it is first seen here.</summary>
    public bool IsHolding()
    {
        lock (_lock)
        {
            if (CountIn(machine) is var count && count != _seen)
            {
                (_seen, _sinceLast) = (count, Stopwatch.StartNew());
            }
            return _sinceLast?.Elapsed < s_holdTime;
        }
    }

    private static int CountIn(Machine machine) => machine.RelayLog.AsSpan().Count("an acknowledged change is lost");
}
