namespace BfsTests;

/// <summary>Actions that are to run when a time has passed: when the test says so.</summary>
internal sealed class ManualTimers(Func<long> nowNanos)
{
    private readonly List<(long DueNanos, Action Action)> _later = [];

    public void After(TimeSpan time, Action action) => _later.Add((nowNanos() + (time.Ticks * 100), action));

    /// <param name="early">By how much time is ahead of the clock.</param>
    public void Run(TimeSpan early = default)
    {
        (long DueNanos, Action Action)[] due = [.. _later.Where(l => l.DueNanos <= nowNanos() + (early.Ticks * 100))];
        _later.RemoveAll(due.Contains);
        Array.ForEach(due, later => later.Action());
    }
}
