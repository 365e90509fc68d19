using BfsCore.FileProtocol;

namespace BfsClient.FileSystem;

/// <summary>What this mount has told the replicas about a file.</summary>
internal enum UnsyncedKind
{
    Change,
    Locks,

    /// <summary>That it has begun, and follows the newest rules.</summary>
    Mounting,
}

/// <summary>
/// What this mount did since its last durable request, which is what a power failure of the replicas may undo. A
/// background sync follows each entry within seconds. That bounds the log, keeps a later failure from being reported
/// for files that were on the disks long before, and tells an idle mount of a rollback once the replicas are back.
/// </summary>
/// <param name="sync">Sends a durable request, and calls <see cref="MarkSynced"/> if that succeeds.</param>
/// <param name="after">Runs an action when a time has passed.</param>
internal sealed class UnsyncedLog(Func<ValueTask> sync, Action<TimeSpan, Action> after)
{
    public static readonly TimeSpan SyncDelay = TimeSpan.FromSeconds(5);

    private readonly Queue<(UnsyncedKind Kind, FileHandle File)> _entries = new();

    // Of its own: unmounting does not wait for it.
    private readonly BackgroundWork _work = new();
    private bool _isSyncPlanned;

    /// <summary>The number of the last entry; they count from 1.</summary>
    public long Last { get; private set; }

    /// <summary>Whether an entry is still in the log.</summary>
    public bool Contains(long number) => number > Last - _entries.Count;

    /// <returns>The entry's number.</returns>
    public long Add(UnsyncedKind kind, FileHandle file)
    {
        _entries.Enqueue((kind, file));
        PlanSync();
        return ++Last;
    }

    /// <param name="last"><see cref="Last"/> as it was before the durable request was started.</param>
    public void MarkSynced(long last)
    {
        while (Contains(last))
        {
            _entries.Dequeue();
        }
    }

    /// <summary>Empties the log after a rollback.</summary>
    public ILookup<UnsyncedKind, FileHandle> TakeAll()
    {
        ILookup<UnsyncedKind, FileHandle> all = _entries.Distinct().ToLookup(e => e.Kind, e => e.File);
        _entries.Clear();
        return all;
    }

    private void PlanSync()
    {
        if (!_isSyncPlanned && _entries.Count > 0)
        {
            _isSyncPlanned = true;
            after(SyncDelay, () => _work.Start(SyncAsync()));
        }
    }

    private async ValueTask SyncAsync()
    {
        if (_entries.Count > 0)
        {
            await sync();
        }
        _isSyncPlanned = false;
        PlanSync();
    }
}
