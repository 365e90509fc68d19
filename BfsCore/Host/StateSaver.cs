using BfsCore.Engine.ReplicatedState;
using BfsCore.Hosting.Storage;
using BfsCore.Model;
using BfsCore.Replication;
using BfsCore.State;
using BfsCore.Storage;
using BfsCore.Storage.Image;
using Microsoft.Extensions.Logging;

namespace BfsCore.Host;

/// <summary>
/// Saves a server's state in the background, retries after failures, and tells the engine how much space it may use.
/// Its owner decides when to save.
/// </summary>
internal sealed class StateSaver
{
    /// <summary>Unsaved state may take at most this fraction (1/n) of the memory.</summary>
    private const int MemoryPart = 4;

    /// <summary>A failed save is retried with exponential backoff, not at each checkpoint.</summary>
    private const long FirstRetryMillis = 1_000;
    private const long MaxRetryMillis = 30_000;

    /// <summary>
    /// The pages released in one step after a save: a millisecond's work, between which messages are served.
    /// </summary>
    private const int ReleasedPagesPerStep = 512;

    /// <summary>The pages written in one step at the start of a save.</summary>
    private const int WrittenPagesPerStep = 128;

    /// <summary>
    /// The minimum interval of periodic log syncs. Syncing every second would cost PostMark a fifth of its speed.
    /// </summary>
    private const long SyncMillis = 5_000;

    private readonly IStorageSystem _system;
    private readonly StateFile _file;
    private readonly VoteLogFile? _votes;
    private readonly ILogger _logger;
    private readonly Action<Action> _post;

    // The sync step of the save in progress; the callback that ends the log's rotation with that save; and, for an idle
    // save, the last batch executed when it began.
    private IBackgroundJob? _saving;
    private Action<bool>? _endRotation;
    private long? _idleSince;

    // After a failed save: the time of the retry, and the next backoff.
    private long _retryMillis;
    private long _backoffMillis = FirstRetryMillis;

    // The log's size at the last periodic sync, and the earliest time of the next one.
    private long _syncedBytes;
    private long _nextSyncMillis;

    /// <param name="votes">Null if there is no log.</param>
    /// <param name="post">Runs an action on the server's thread, from any thread.</param>
    public StateSaver(StorageHost host, ClusterConfig config, StateFile file, VoteLogFile? votes, ILogger logger,
        Action<Action> post)
    {
        (_system, _file, _votes, _logger, _post) = (host.System, file, votes, logger, post);
        Pages.Grower = Grow;
        Space = new SpaceWatch(host, file, votes, ReplyTable.SizeFor(config));
        Space.KeepLogReserve();
        Space.LimitLog();
        logger.Log(file.Status is StateFileStatus.UncleanStop or StateFileStatus.Damaged
            ? LogLevel.Warning : LogLevel.Information, "state: {Status}", file.StatusText);
    }

    public SpaceWatch Space { get; }

    public IdleDetector Idle { get; } = new();

    public PagedState Pages => _file.State;

    /// <summary>How much more disk space the service may use, as of the last check.</summary>
    public long? SpaceLeftBytes { get; private set; }

    /// <summary>The part of the service's usage that is in the chunk store, and not in the image.</summary>
    public Func<long> FragmentBytes { get; set; } = () => 0;

    /// <summary>Receives the space limit.</summary>
    public IServerEngine? Engine { get; set; }

    /// <summary>Null if there is no log.</summary>
    public IVoteLog? Votes => _votes;

    public LatencyHistogram? SyncLatency => _votes?.SyncLatency;

    /// <summary>The number of used pages that startup verified.</summary>
    public long PagesChecked => _file.PagesChecked;

    /// <summary>The backoff after a failed save has passed.</summary>
    public bool IsTimeToTry => _system.NowMillis >= _retryMillis;

    public long Saves { get; private set; }

    /// <summary>How many background saves in a row could not begin, or have ended without success.</summary>
    public int Failures { get; private set; }

    /// <summary>A full disk has made a save fail, and none has succeeded since.</summary>
    public bool LacksSpace { get; private set; }

    /// <summary>Whether the unsaved state is small enough to stay in memory.</summary>
    public bool FitsInMemory => _file.UnsavedBytes <= GC.GetGCMemoryInfo().TotalAvailableMemoryBytes / MemoryPart;

    /// <summary>Called on the server's thread when a background save has ended, successfully or not.</summary>
    public Action? Ended { get; set; }

    /// <summary>
    /// Backpressure: how much more may be ordered during the save in progress. Without a save there is no limit,
    /// because only further batches can trigger the next one.
    /// </summary>
    public long UnsavedRoomBytes() => _file.IsSaving ? Space.UnsavedRoomBytes : long.MaxValue;

    /// <summary>
    /// Pacing has not sufficed: so much is unsaved that checkpoints wait for the save in progress. The replicas thus
    /// order no more than their disks can absorb.
    /// </summary>
    public bool MustWaitForSave() => _file.IsSaving && Space.NeedsBackpressure;

    /// <summary>
    /// Call every second. Syncs the log periodically, so that a power failure of all replicas loses only the last
    /// seconds even if no client asks for durability; but not during a save, which makes most of its content durable.
    /// </summary>
    public void OnSecond()
    {
        if (_votes is not null && !_file.IsSaving && _system.NowMillis >= _nextSyncMillis
            && _votes.Bytes != _syncedBytes)
        {
            _syncedBytes = _votes.Bytes;
            _nextSyncMillis = _system.NowMillis + SyncMillis;
            _ = _votes.RequestSync();
        }
        TellSpace();
    }

    /// <summary>Saves a stable checkpoint in the background.</summary>
    /// <param name="idleSince">For an idle save, the last executed batch; otherwise null.</param>
    public void Begin(SeqNum stable, long? idleSince)
    {
        Space.BeginSave(Engine?.SpaceUsed - FragmentBytes());
        try
        {
            _file.BeginWriting(stable);
        }
        catch (IOException)
        {
            Failures++;
            throw;
        }
        _post(WriteIncrementally);
        (_endRotation, _idleSince) = (null, idleSince);
    }

    /// <summary>The log rotates with the save in progress.</summary>
    /// <param name="end">Gets true if the save succeeded.</param>
    public void RotatesLog(Action<bool> end) => _endRotation = end;

    /// <summary>Saves on the calling thread, for a clean stop. No save may be in progress.</summary>
    public void SaveForStop(SeqNum stable)
    {
        Space.BeginSave(Engine?.SpaceUsed - FragmentBytes());
        _file.Save(stable, cleanStop: true);
        NoteSaved();
    }

    /// <summary>Completes the save in progress, if there is one.</summary>
    public void AwaitSave()
    {
        AwaitSyncStep();
        if (_saving is { } saving)
        {
            while (!TryEndSave(saving, int.MaxValue))
            {
            }
        }
    }

    /// <summary>
    /// Waits for the sync step before the files are closed. A save is still running then only if the replica has
    /// failed.
    /// </summary>
    public void Abandon() => _saving?.Wait();

    /// <summary>A failed save is retried later; the unsaved state stays in memory.</summary>
    public void Try(Action save)
    {
        try
        {
            save();
        }
        catch (IOException e)
        {
            Idle.Failed();
            LacksSpace |= DurableFile.IsDiskFull(e);
            _retryMillis = _system.NowMillis + _backoffMillis;
            _backoffMillis = Math.Min(2 * _backoffMillis, MaxRetryMillis);
            _logger.LogError("{Message}; the replica continues, and retries later", e.Message);
            // Free the log's spare file, as a start would. Until the pending journal is applied, no save can free the
            // space of removed files.
            if (DurableFile.IsDiskFull(e) && _file.HasPendingJournal && _votes?.TryFreeSpare() == true)
            {
                // The next rotation waits for a sync.
                _ = _votes.RequestSync();
            }
        }
    }

    private void NoteSaved()
    {
        _backoffMillis = FirstRetryMillis;
        LacksSpace = false;
        Saves++;
        Space.EndSave();
        TellSpace();
    }

    private void TellSpace()
    {
        if (Pages.IsPartial)
        {
            Space.UpdateFreeBytes();
            RetryIfThereIsSpace();
        }
        else if (!_file.IsSaving && Engine is { SpaceUsed: { } used } engine)
        {
            long fragmentBytes = FragmentBytes();
            Space.Update(used - fragmentBytes, fragmentBytes);
            SpaceLeftBytes = Math.Max(0, Space.LimitBytes - used);
            RetryIfThereIsSpace();
            engine.TellSpace(Space.LimitBytes);
        }
    }

    private void RetryIfThereIsSpace()
    {
        if (Space.FreeBytes > _file.UnsavedBytes)
        {
            _retryMillis = 0;
        }
    }

    private void WriteIncrementally()
    {
        // AwaitSave may have completed the save already.
        if (!_file.IsSaving || _saving is not null)
        {
            return;
        }
        if (_file.TryWrite(WrittenPagesPerStep))
        {
            RunSave();
        }
        else
        {
            _post(WriteIncrementally);
        }
    }

    private void RunSave() => _saving = _system.Start(_file.RunSave, ended => _post(() => EndSaveIncrementally(ended)));

    /// <summary>
    /// Enlarges the files. A save in progress is only synced here. Its last step calls the replica, which may be
    /// executing a batch now, so it is left to the event loop.
    /// </summary>
    private void Grow(TreeLayout grown)
    {
        long start = _system.NowMillis;
        AwaitSyncStep();
        _file.Grow(grown);
        _logger.LogInformation("the state's files have grown to hold {Bytes} bytes, in {Millis} ms", Pages.SizeBytes,
            _system.NowMillis - start);
    }

    private void AwaitSyncStep()
    {
        if (_file.IsSaving && _saving is null)
        {
            _ = _file.TryWrite(int.MaxValue);
            RunSave();
        }
        _saving?.Wait();
    }

    private void EndSaveIncrementally(IBackgroundJob saving)
    {
        // AwaitSave may have completed the save before this notification arrives.
        if (saving == _saving && !TryEndSave(saving, ReleasedPagesPerStep))
        {
            _post(() => EndSaveIncrementally(saving));
            return;
        }
        Ended?.Invoke();
    }

    /// <param name="pages">See <see cref="StateFile.TryEndSave"/>.</param>
    private bool TryEndSave(IBackgroundJob saving, int pages)
    {
        saving.ThrowIfFailed();
        bool continues = false;
        bool saved = false;
        Try(() =>
        {
            saved = _file.TryEndSave(pages);
            continues = !saved;
        });
        if (continues)
        {
            return false;
        }
        _saving = null;
        EndSave(saved);
        return true;
    }

    private void EndSave(bool saved)
    {
        Failures = saved ? 0 : Failures + 1;
        if (saved)
        {
            Try(NoteSaved);
        }
        if (saved && _idleSince is { } executed)
        {
            Idle.Saved(executed);
        }
        if (_endRotation is { } endRotation)
        {
            Try(() => endRotation(saved));
        }
        if (saved && _idleSince is not null)
        {
            Try(_file.TruncateIdleJournal);
            Try(() => _votes?.TruncateIdle());
        }
    }
}
