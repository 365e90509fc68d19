namespace BfsCore.Hosting.Storage;

// Bringing the log to the disk while it is written. A thread of its own waits for the disk; all that is asked for
// meanwhile is in the next round.
public sealed partial class VoteLogFile
{
    /// <summary>
    /// An event of the system's: its waiter sleeps. A semaphore of .NET first tries for a while, on the processors that
    /// the replicas need.
    /// </summary>
    private readonly int _syncWanted = LinuxWaiting.NewEvent(waits: true);
    private Thread? _syncing;
    private long _requested;
    private long _synced;
    private volatile VoteLogPart? _toSync;
    private volatile bool _closing;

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
        if (_syncing is null)
        {
            _syncing = new Thread(SyncAsWanted) { IsBackground = true, Name = "vote log" };
            _syncing.Start();
        }
        LinuxWaiting.Signal(_syncWanted);
        return number;
    }

    private void SyncAsWanted()
    {
        while (true)
        {
            // One round is enough for all that was asked for until now.
            LinuxWaiting.TakeSignal(_syncWanted);
            if (_closing)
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
                CountEndAsLost();
                SyncFailed?.Invoke(failure);
                return;
            }
            Volatile.Write(ref _syncedGeneration, generation);
            Volatile.Write(ref _synced, number);
            SyncEnded?.Invoke();
        }
    }

    private void EndSyncing()
    {
        if (_syncing is { } thread)
        {
            _closing = true;
            LinuxWaiting.Signal(_syncWanted);
            thread.Join();
        }
        LinuxWaiting.CloseEvent(_syncWanted);
    }
}
