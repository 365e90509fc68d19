using System.Diagnostics;

namespace BfsCore.Hosting.Storage;

// Group commit: a worker thread waits for fdatasync while appends continue, and all requests that arrive meanwhile
// share the next sync.
public sealed partial class VoteLogFile
{
    private IBackgroundWorker? _syncer;
    private long _requested;
    private long _synced;
    private volatile VoteLogPart? _toSync;
    private bool _syncHasFailed;

    /// <summary>Called on the sync thread when <see cref="Synced"/> has changed.</summary>
    public Action? SyncEnded { get; set; }

    /// <summary>
    /// Called on the sync thread when a sync fails. Unsynced records are lost, even if a retry seems to succeed.
    /// </summary>
    public Action<IOException>? SyncFailed { get; set; }

    /// <summary>
    /// Called on the sync thread, to sync what the records refer to. If it returns false, the requests wait for the
    /// next one.
    /// </summary>
    internal Func<bool>? BeforeSync { get; set; }

    public long Synced => Volatile.Read(ref _synced);

    /// <summary>How long the requested syncs took.</summary>
    internal LatencyHistogram SyncLatency { get; } = new();

    public long RequestSync()
    {
        // On a full copy-on-write file system, each block can be written only once.
        if (KeptBytes > ReserveBytes)
        {
            _parts[_current].ZeroAhead();
        }
        _toSync = _parts[_current];
        long number = Interlocked.Increment(ref _requested);
        (_syncer ??= _system.StartWorker("vote log", SyncRequested)).Wake();
        return number;
    }

    /// <summary>Syncs what has been appended so far on a pool thread, while appends continue.</summary>
    /// <returns>A task that fails with an <see cref="IOException"/> if the sync fails.</returns>
    public Task SyncBehind()
    {
        VoteLogPart part = _parts[_current];
        ulong generation = part.Generation;
        return Task.Run(() =>
        {
            try
            {
                part.Sync();
            }
            catch (IOException)
            {
                MarkTailAsLost();
                throw;
            }
            Volatile.Write(ref _syncedGeneration, generation);
        });
    }

    /// <summary>One sync satisfies all requests made so far.</summary>
    private void SyncRequested()
    {
        if (_syncHasFailed)
        {
            return;
        }
        long number = Volatile.Read(ref _requested);
        VoteLogPart part = _toSync!;
        ulong generation = part.Generation;
        long began = Stopwatch.GetTimestamp();
        try
        {
            if (BeforeSync?.Invoke() == false)
            {
                return;
            }
            part.Sync();
        }
        catch (IOException failure)
        {
            _syncHasFailed = true;
            MarkTailAsLost();
            SyncFailed?.Invoke(failure);
            return;
        }
        SyncLatency.Record(Stopwatch.GetElapsedTime(began).Ticks / TimeSpan.TicksPerMicrosecond);
        Volatile.Write(ref _syncedGeneration, generation);
        Volatile.Write(ref _synced, number);
        SyncEnded?.Invoke();
    }
}
