using System.Diagnostics;
using BfsCore.Model;

namespace BfsCore.Storage.Log;

/// <summary>
/// A worker thread waits for fdatasync while appends continue, and all requests that arrive meanwhile share the next
/// sync.
/// </summary>
/// <param name="trySync">Runs on that thread. If it returns false, the requests wait for the next one.</param>
internal sealed class GroupCommit(IStorageSystem system, Func<bool> trySync) : IDisposable
{
    private IBackgroundWorker? _worker;
    private long _requested;
    private long _synced;

    /// <summary>The number of the last request that is satisfied.</summary>
    public long Synced => Volatile.Read(ref _synced);

    /// <summary>Called on the worker thread when <see cref="Synced"/> has changed.</summary>
    public Action? Ended { get; set; }

    public LatencyHistogram Latency { get; } = new();

    /// <returns>The request's number.</returns>
    public long Request()
    {
        long number = Interlocked.Increment(ref _requested);
        (_worker ??= system.StartWorker("vote log", Sync)).Wake();
        return number;
    }

    public void Dispose() => _worker?.Dispose();

    private void Sync()
    {
        long number = Volatile.Read(ref _requested);
        long began = Stopwatch.GetTimestamp();
        if (trySync())
        {
            Latency.Record(Stopwatch.GetElapsedTime(began).Ticks / TimeSpan.TicksPerMicrosecond);
            Volatile.Write(ref _synced, number);
            Ended?.Invoke();
        }
    }
}
