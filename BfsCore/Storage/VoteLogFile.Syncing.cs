namespace BfsCore.Hosting.Storage;

// Bringing the log to the disk while it is written. A thread of its own waits for the disk; all that is asked for
// meanwhile is in the next round.
public sealed partial class VoteLogFile
{
    private IBackgroundWorker? _syncer;
    private long _requested;
    private long _synced;
    private volatile VoteLogPart? _toSync;
    private bool _syncHasFailed;

    /// <summary>Called by another thread when <see cref="Synced"/> has changed.</summary>
    public Action? SyncEnded { get; set; }

    /// <summary>
    /// Called by another thread when the disk refuses: what was not there yet is lost, though a later attempt may seem
    /// to succeed.
    /// </summary>
    public Action<IOException>? SyncFailed { get; set; }

    public long Synced => Volatile.Read(ref _synced);

    public long RequestSync()
    {
        // On a full disk that copies on write, a block can be written only once.
        if (KeptBytes > ReserveBytes)
        {
            _parts[_current].WriteAhead();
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
                CountEndAsLost();
                throw;
            }
            Volatile.Write(ref _syncedGeneration, generation);
        });
    }

    /// <summary>One round is enough for all that was requested until now.</summary>
    private void SyncRequested()
    {
        if (_syncHasFailed)
        {
            return;
        }
        long number = Volatile.Read(ref _requested);
        VoteLogPart part = _toSync!;
        ulong generation = part.Generation;
        try
        {
            part.Sync();
        }
        catch (IOException failure)
        {
            _syncHasFailed = true;
            CountEndAsLost();
            SyncFailed?.Invoke(failure);
            return;
        }
        Volatile.Write(ref _syncedGeneration, generation);
        Volatile.Write(ref _synced, number);
        SyncEnded?.Invoke();
    }
}
