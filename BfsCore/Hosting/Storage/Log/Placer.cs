using System.Collections.Concurrent;

namespace BfsCore.Hosting.Storage;

/// <summary>Copies payloads from the spool to their pages in the image, in order, on a thread of its own.</summary>
/// <param name="failed">Called on any thread when a payload could not be written.</param>
internal sealed class Placer(IStorageSystem system, Spool spool, SharedImage image, Action failed) : IDisposable
{
    private readonly ConcurrentQueue<Job> _waiting = new();
    private readonly ConcurrentQueue<(Placement Placement, bool IsWritten)> _ended = new();
    private readonly Lock _writing = new();
    private IBackgroundWorker? _worker;
    private long _enqueuedCount;
    private long _endedCount;
    private int _failures;

    // Under the lock.
    private byte[] _buffer = [];
    private PageRange[]? _durableRegions;

    private readonly record struct Job(Placement Placement, int Slot, BlockRun[] Runs, PageRange[] Regions);

    /// <summary>Some payload is still only in the spool, although the log names pages for it.</summary>
    public bool HasFailures => Volatile.Read(ref _failures) > 0;

    /// <param name="regions">What state.regions must list first; another array whenever that changes.</param>
    public void Enqueue(Placement placement, PageRange[] regions)
    {
        _waiting.Enqueue(new Job(placement, placement.Stub.Slot, placement.Runs, regions));
        Interlocked.Increment(ref _enqueuedCount);
        (_worker ??= system.StartWorker("bulk data", Flush)).Wake();
    }

    /// <summary>Returns when all that was enqueued has ended. Any thread may call it, and helps to write.</summary>
    public void Flush()
    {
        long count = Volatile.Read(ref _enqueuedCount);
        while (Volatile.Read(ref _endedCount) < count)
        {
            lock (_writing)
            {
                if (_endedCount < count && _waiting.TryDequeue(out Job job))
                {
                    Run(job);
                }
            }
        }
    }

    /// <summary>Reports the payloads that have ended. One that was not written must be logged by the call.</summary>
    public void Reap(Action<Placement, bool> ended)
    {
        while (_ended.TryPeek(out (Placement Placement, bool IsWritten) next))
        {
            ended(next.Placement, next.IsWritten);
            _ended.TryDequeue(out _);
            Interlocked.Add(ref _failures, next.IsWritten ? 0 : -1);
        }
    }

    public void Dispose() => _worker?.Dispose();

    private void Run(in Job job)
    {
        bool isWritten = TryWrite(job);
        Interlocked.Add(ref _failures, isWritten ? 0 : 1);
        _ended.Enqueue((job.Placement, isWritten));
        Volatile.Write(ref _endedCount, _endedCount + 1);
        if (!isWritten)
        {
            failed();
        }
    }

    private bool TryWrite(in Job job)
    {
        try
        {
            if (job.Regions != _durableRegions)
            {
                _durableRegions = null;
                image.ReplaceRegions(job.Regions);
                _durableRegions = job.Regions;
            }
            foreach (BlockRun run in job.Runs.Where(run => run.Page >= 0))
            {
                if (_buffer.Length < run.Bytes)
                {
                    _buffer = new byte[run.Bytes];
                }
                spool.Read(Spool.OffsetOf(job.Slot) + run.Offset, _buffer.AsSpan(0, run.Bytes));
                image.Place(run.Page, _buffer.AsSpan(0, run.Bytes));
            }
            return true;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return false;
        }
    }
}
