namespace BfsCore.Supervisor;

/// <summary>Measures how long some work has not advanced. Thread-safe.</summary>
internal sealed class ProgressWatch(TimeProvider time)
{
    private long _advanced = time.GetTimestamp();
    private long _count;

    public TimeSpan Stalled => time.GetElapsedTime(Volatile.Read(ref _advanced));

    public void Advance() => Volatile.Write(ref _advanced, time.GetTimestamp());

    /// <param name="count">Changes when the work advances.</param>
    public void Note(long count)
    {
        if (Interlocked.Exchange(ref _count, count) != count)
        {
            Advance();
        }
    }
}
