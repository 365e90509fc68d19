using BfsCore.Hosting.Storage;
using BfsCore.Replication;
using BfsCore.State;
using Microsoft.Extensions.Logging;

namespace BfsCore.Hosting.Replicas;

/// <summary>
/// A replica's persistent state: the image of a stable checkpoint, and the write-ahead log of everything since. The
/// image is saved and the log rotated when either has grown, when the replica is idle, and at a clean stop. So a
/// process crash loses nothing (pitfall 33); a power failure may lose what was not yet synced. Syncs run on other
/// threads while the replica continues.
/// </summary>
internal sealed class ReplicaStorage : IDisposable
{
    /// <summary>A failed save is retried with exponential backoff, not at each checkpoint.</summary>
    private const long FirstRetryMillis = 1_000;
    private const long MaxRetryMillis = 30_000;

    /// <summary>
    /// The pages released in one step after a save: a millisecond's work, between which messages are served.
    /// </summary>
    private const int ReleasedPagesPerStep = 512;

    /// <summary>The pages written in one step at the start of a save.</summary>
    private const int WrittenPagesPerStep = 128;

    /// <summary>Unsaved state may take at most this fraction (1/n) of the memory.</summary>
    private const int MemoryPart = 4;

    /// <summary>The minimum interval of periodic log syncs: one second cost PostMark a fifth of its speed.</summary>
    private const long SyncMillis = 5_000;

    /// <summary>A longer log takes more than 0.1 s to replay.</summary>
    private const long LongLogBytes = 4 << 20;

    private readonly IStorageSystem _system;
    private readonly StateFile _file;
    private VoteLogFile? _votes;

    /// <summary>A replica's log, over <see cref="_votes"/>. Its syncs cover bulk data too.</summary>
    private readonly BulkLog? _log;
    private Replica? _replica;
    private readonly bool _recovers;

    /// <summary>A replica that denies what it had synced is then one of them.</summary>
    private bool _toleratesLiars;
    private readonly ILogger _logger;
    private readonly IdleDetector _idle = new();
    private readonly SpaceWatch _space;
    private readonly Action<Action> _post;

    // The sync step of the save in progress, whether the log rotates with it, and for an idle save what had been
    // executed at its start.
    private IBackgroundJob? _saving;
    private bool _logIsRotating;
    private long? _idleSince;

    // After a failed save: the time of the retry, and the next backoff.
    private long _retryMillis;
    private long _backoffMillis = FirstRetryMillis;
    private bool _isInMemory;

    // The log's size at the last periodic sync, and the earliest time of the next one.
    private long _syncedBytes;
    private long _nextSyncMillis;

    /// <param name="recovers">Verifies the whole image at once (§5.3.3), not each page at its first use.</param>
    /// <param name="post">Runs an action on the replica's thread, from any thread.</param>
    public ReplicaStorage(StorageHost host, ClusterConfig config, bool recovers, ILogger logger, Action<Action> post)
    {
        (_system, _recovers, _logger, _post) = (host.System, recovers, logger, post);
        BulkReplay? replay = null;
        try
        {
            _file = StateFile.Open(_system, host.Directory, Replica.StateBytes(config),
                new StateFileOptions(config.Identity(), ReplyTable.SizeFor(config), recovers, ProgressLogger())
                {
                    LoggedPages = image => (replay = OpenLog(host.Directory, config, image)).PagesAbove(image),
                });
            Pages.Grower = Grow;
            if (config.Mode == ClusterMode.NoRep && !Pages.IsTrusted)
            {
                throw new ReplicaStartException(
                    $"{host.Directory}: {_file.StatusText}, and there are no other replicas to repair it from");
            }
            if (config is not { Mode: ClusterMode.NoRep, Durability: Durability.Memory })
            {
                replay ??= OpenLog(host.Directory, config, _file.SavedCheckpoint);
                _log = config.Mode == ClusterMode.NoRep ? null
                    : new BulkLog(_system, host.Directory, host.Bulk, _votes!, replay, _file, post);
            }
            _space = new SpaceWatch(host, _file, _votes, ReplyTable.SizeFor(config));
            _space.KeepLogReserve();
            _space.LimitLog();
        }
        catch
        {
            Dispose();
            throw;
        }
        _logger.Log(_file.Status is StateFileStatus.UncleanStop or StateFileStatus.Damaged
            ? LogLevel.Warning : LogLevel.Information,
            "state: {Status}", _file.StatusText);
        if (!Pages.IsTrusted)
        {
            _logger.LogWarning("rejoining by state transfer: pages that differ are fetched from the other replicas");
        }
    }

    /// <summary>Like the constructor, but spends the log's spare file if the disk is too full for a start.</summary>
    public static ReplicaStorage Open(StorageHost host, ClusterConfig config, bool recovers, ILogger logger,
        Action<Action> post) => VoteLogFile.WithSpareSpace(host.System, host.Directory,
            () => new ReplicaStorage(host, config, recovers, logger, post));

    private BulkReplay OpenLog(string directory, ClusterConfig config, SeqNum image)
    {
        if (VoteLogRepair.Rejoin(_system, directory, image))
        {
            _logger.LogWarning("the vote log began above the image; the batches in between were in its other file");
        }
        _votes = VoteLogFile.Open(_system, directory);
        _votes.MakeRoomForStart();
        _votes.Durability = config.Durability;
        _toleratesLiars = config.Tolerates == FaultModel.Byzantine;
        _votes.SyncEnded = () => _post(() => { });
        _votes.SyncFailed = failure => _post(() => throw new IOException(
            $"{failure.Message}; this replica exits, because it cannot log its votes: check the disk"));
        if (!_votes.IsWrittenInPlace)
        {
            _logger.LogWarning("cannot copy the vote log to files that btrfs writes in place, so that this replica "
                + "ends if the disk fills up: make room, and start it again");
        }
        if (config.Mode == ClusterMode.NoRep)
        {
            _votes.Adopt();
        }
        else if (config.Durability == Durability.Memory && _votes is { IsEmpty: true, WasRotating: true })
        {
            // A long generation is not synced before the other file is overwritten, so a power failure may lose both.
            // The image remains, and with a first record the replica does not count as blank.
            new VoteWriter(_votes).Mark(VoteRecordKind.NonVoting, default, default, default);
        }
        return new BulkReplay(_votes);
    }

    public PagedState Pages => _file.State;

    /// <summary>How much more disk space the service may use, as of the last check.</summary>
    public long? SpaceLeftBytes { get; private set; }

    /// <summary>Receives the space limit.</summary>
    public IServerEngine? Engine { get; set; }

    /// <summary>The write-ahead log. Null for an unreplicated server whose durability is memory.</summary>
    public IVoteLog? Votes => _log ?? (IVoteLog?)_votes;

    /// <inheritdoc cref="VoteLogFile.SyncLatency"/>
    public LatencyHistogram? SyncLatency => _votes?.SyncLatency;

    /// <summary>
    /// The log is missing, or its tail may be lost. A reboot between the clean stop for a recovery and this start
    /// counts as that too: the power has failed, and the others may need this replica for a cold restart.
    /// </summary>
    public bool MayHaveLostVotes =>
        _votes!.IsEmpty || _votes.MayHaveLostItsEnd || (_recovers && _votes.IsOfEarlierBoot);

    /// <summary>Replays the log into the replica.</summary>
    /// <returns>What is wrong with the log, already logged; or null.</returns>
    public string? ReplayLog(Replica replica)
    {
        _replica = replica;
        if (_votes!.HasLostRecords && !_toleratesLiars)
        {
            _logger.LogError("its vote log is damaged: this replica is blank until it has caught up; check the disk");
            replica.RejoinAsBlank();
        }
        else if (MayHaveLostVotes)
        {
            _logger.LogWarning(
                "{Why}: this replica is non-voting until it cannot contradict its earlier votes",
                _votes.IsEmpty ? "it has no vote log" : "the end of its vote log may have been lost");
            replica.RejoinSilently();
        }
        string? problem = replica.RestoreLog();
        if (problem is not null)
        {
            _logger.LogWarning("{Problem}", problem);
        }
        _logger.LogInformation("replayed {Bytes} bytes of log: view {View}, executed up to {Executed}", _votes.Bytes,
            replica.View.Value, replica.LastExecuted.Value);
        _votes.Adopt();
        try
        {
            RestartLog();
        }
        catch (IOException e) when (DurableFile.IsDiskFull(e))
        {
            _logger.LogWarning("{Message}; the replica continues with its present log", e.Message);
        }
        // Before the first vote: the previous clean stop must not appear to be the latest event.
        _log!.Sync();
        _idle.Saved(replica.LastExecuted.Value);
        return problem;
    }

    /// <summary>What startup found, in words.</summary>
    public string StatusText => _file.StatusText;

    /// <summary>The number of used pages that startup verified.</summary>
    public long PagesChecked => _file.PagesChecked;

    /// <summary>The files were damaged when the replica started.</summary>
    public bool WasDamaged => _file.Status == StateFileStatus.Damaged;

    /// <summary>Saves a checkpoint that has become stable, if much has changed or it was fetched.</summary>
    public void OnStable(SeqNum stable)
    {
        if (!_file.IsSaving && (_replica!.ImageNeeded || _space.IsSaveDue) && (!IsRotationDue || _votes!.MayBegin))
        {
            if (IsTimeToTry)
            {
                Try(() => BeginSave(stable));
            }
            if (!IsTimeToTry && (_replica.ImageNeeded || _space.IsLogLong) && _replica.HasLeastSpace)
            {
                ContinueInMemory();
            }
        }
    }

    /// <summary>
    /// Saves what was fetched or modified during the last save, or could not be saved. No checkpoint becomes stable
    /// here until a fetched one is saved.
    /// </summary>
    private void TrySaving(Replica replica)
    {
        if (Pages.IsTrusted)
        {
            OnStable(replica.StableCheckpoint);
        }
    }

    /// <summary>
    /// Backpressure: how much more may be ordered during the save in progress. Without one there is no limit, because
    /// only further batches lead to the next.
    /// </summary>
    public long UnsavedRoomBytes() => _file.IsSaving ? _space.UnsavedRoomBytes : long.MaxValue;

    /// <summary>
    /// Pacing has not sufficed: so much is unsaved that checkpoints wait for the save in progress. The replicas thus
    /// order no more than their disks can absorb.
    /// </summary>
    public bool MustWaitForSave() => _file.IsSaving && _space.NeedsBackpressure;

    private bool IsTimeToTry => _system.NowMillis >= _retryMillis;

    /// <summary>
    /// This disk is full and the other replicas' are not, so they continue writing: unsaved state stays in memory.
    /// </summary>
    /// <exception cref="IOException">The unsaved state is too large for that.</exception>
    private void ContinueInMemory()
    {
        if (_file.UnsavedBytes > GC.GetGCMemoryInfo().TotalAvailableMemoryBytes / MemoryPart)
        {
            throw new IOException($"the disk is full, and {_file.UnsavedBytes >> 20} MB that are to be saved are too "
                + "much for the memory: make room on the disk");
        }
        if (!_isInMemory)
        {
            _isInMemory = true;
            _logger.LogWarning("the disk is full, and those of the other replicas are not: this replica continues in "
                + "memory, and saves its state when there is space");
        }
        Try(_replica!.GoOnWithoutImage);
    }

    /// <summary>
    /// The replica has found that its state matches no checkpoint. The saved one must not prevent saving a correct one.
    /// </summary>
    public void OnDistrusted()
    {
        AwaitSave();
        _file.ForgetSaved();
        _logger.LogWarning("the state claims to be of a checkpoint that nobody can have: it is compared with the "
            + "others' and repaired");
    }

    /// <summary>Call every second: saves when the replica is idle.</summary>
    public void OnSecond(Replica replica)
    {
        SyncLog();
        TellSpace();
        if (replica.ImageNeeded || replica.StableCheckpoint > _file.SavedCheckpoint)
        {
            TrySaving(replica);
        }
        if (!Pages.IsTrusted || _file.IsSaving)
        {
            return;
        }
        if (_idle.IsTimeToSave(replica.LastExecuted.Value) && _votes!.MayBegin)
        {
            Try(() =>
            {
                _ = _log!.RequestSync();
                if (replica.StableCheckpoint > _file.SavedCheckpoint)
                {
                    BeginSave(replica.StableCheckpoint, replica.LastExecuted.Value);
                }
                else
                {
                    if (_votes.Bytes > LongLogBytes)
                    {
                        RestartLog();
                    }
                    _idle.Saved(replica.LastExecuted.Value);
                }
            });
        }
        else if (_idle.HasBegun && _log!.ReplayBytes > LongLogBytes)
        {
            replica.ReachCheckpoint();
        }
    }

    /// <summary>
    /// Syncs periodically, so that a power failure of all replicas loses only the last seconds even if no client asks
    /// for durability. Skipped during a save, which makes most of the log's content durable.
    /// </summary>
    private void SyncLog()
    {
        if (!_file.IsSaving && _system.NowMillis >= _nextSyncMillis && _votes!.Bytes != _syncedBytes)
        {
            _syncedBytes = _votes.Bytes;
            _nextSyncMillis = _system.NowMillis + SyncMillis;
            _ = Votes!.RequestSync();
        }
    }

    /// <summary>Call every second for the unreplicated server, which takes no checkpoints itself.</summary>
    /// <param name="executed">Requests executed since the start.</param>
    public void OnSecond(long executed)
    {
        if (_votes is not null)
        {
            SyncLog();
        }
        TellSpace();
        if (!_file.IsSaving && (_idle.IsTimeToSave(executed) || _space.IsSaveDue)
            && _votes is not { MayBegin: false })
        {
            Try(() => BeginSave(TakeLocalCheckpoint(), executed));
        }
    }

    /// <summary>Makes the replica's whole state durable. The replica must not run afterwards.</summary>
    /// <exception cref="IOException">
    /// The save failed, for example on a full disk. The next start replays a longer log.
    /// </exception>
    public void SaveForStop(Replica replica)
    {
        AwaitSave();
        if (Pages.IsTrusted)
        {
            _space.BeginSave(Engine?.SpaceUsed);
            _file.Save(replica.StableCheckpoint, cleanStop: true);
            NoteSaved();
            RestartLog();
        }
        _log!.Sync(clean: true);
    }

    /// <summary>Saves the unreplicated server's state.</summary>
    /// <exception cref="IOException">The save failed.</exception>
    public void SaveForStop()
    {
        AwaitSave();
        _file.Save(TakeLocalCheckpoint(), cleanStop: true);
        // The image has all that was executed.
        _votes?.Begin();
        _votes?.KeepBoth();
        _votes?.Switch();
        _votes?.Sync(clean: true);
    }

    public void Dispose()
    {
        // A save is still running only after a failure, and its outcome does not matter.
        _saving?.Wait();
        _votes?.Dispose();
        _log?.Dispose();
        _file?.Dispose();
    }

    /// <summary>Logs progress: an operator may be waiting for a large drive.</summary>
    private Action<long> ProgressLogger()
    {
        const long IntervalMillis = 5_000;
        long next = _system.NowMillis + IntervalMillis;
        return pages =>
        {
            if (_system.NowMillis >= next)
            {
                next += IntervalMillis;
                _logger.LogInformation("computing the digests of the state: {Bytes} MB so far",
                    pages * PagedState.PageBytes >> 20);
            }
        };
    }

    private void NoteSaved()
    {
        (_backoffMillis, _isInMemory) = (FirstRetryMillis, false);
        _space.EndSave();
        TellSpace();
    }

    private void TellSpace()
    {
        if (!_file.IsSaving && Engine is { SpaceUsed: { } used } engine)
        {
            _space.Update(used, _log?.PlacedSinceSaveBytes ?? 0);
            SpaceLeftBytes = Math.Max(0, _space.LimitBytes - used);
            if (_space.FreeBytes > _file.UnsavedBytes)
            {
                // There is space again, so a failed save can be retried at once.
                _retryMillis = 0;
            }
            engine.TellSpace(_space.LimitBytes);
        }
    }

    /// <summary>
    /// Rotates the log to start at the saved image. If the image is missing, old or wrong, the log stays: together with
    /// the right image it may be the last copy.
    /// </summary>
    private void RestartLog()
    {
        if (_replica!.StateIsWhole && _file.SavedCheckpoint == _replica.StableCheckpoint
            && _file.SavedCheckpoint == _replica.LowWaterMark && !_log!.LacksImage)
        {
            _replica.RestartLog();
        }
    }

    private SeqNum TakeLocalCheckpoint()
    {
        SeqNum next = Pages.LastCheckpoint.Next;
        Pages.TakeCheckpoint(next);
        Pages.DiscardBefore(next);
        return next;
    }

    /// <summary>Saves the last stable checkpoint in the background.</summary>
    /// <param name="idleSince">For an idle save, what has been executed.</param>
    private void BeginSave(SeqNum stable, long? idleSince = null)
    {
        _space.BeginSave(Engine?.SpaceUsed);
        _file.BeginWriting(stable);
        _post(WriteIncrementally);
        (_logIsRotating, _idleSince) = (false, idleSince);
        if (_replica is not null)
        {
            if (idleSince is null && !IsRotationDue)
            {
                return;
            }
            _replica.BeginLog();
        }
        else if (_votes is not null)
        {
            // What the image holds need not be replayed.
            _votes.Begin();
            _votes.KeepBoth();
        }
        _logIsRotating = _votes is not null;
    }

    /// <summary>
    /// A rotation logs the whole window's batches again, and appends go to both generations during the save. So the log
    /// rotates less often than the image is saved, unless the old log does not lead to the image.
    /// </summary>
    private bool IsRotationDue => _replica!.ImageNeeded || _space.IsLogLong;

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

    /// <summary>Leaves a save's end, which calls the replica, to the event loop: a batch may be executing.</summary>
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

    private void AwaitSave()
    {
        AwaitSyncStep();
        if (_saving is { } saving)
        {
            while (!TryEndSave(saving, int.MaxValue))
            {
            }
        }
    }

    private void EndSaveIncrementally(IBackgroundJob saving)
    {
        // AwaitSave may have completed the save before this notification arrives.
        if (saving == _saving && !TryEndSave(saving, ReleasedPagesPerStep))
        {
            _post(() => EndSaveIncrementally(saving));
            return;
        }
        if (_replica is { ImageNeeded: true } replica)
        {
            TrySaving(replica);
        }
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
        if (saved)
        {
            Try(NoteSaved);
        }
        if (saved && _idleSince is { } executed)
        {
            _idle.Saved(executed);
        }
        if (_logIsRotating)
        {
            Try(() => EndLog(saved));
        }
        if (saved && _idleSince is not null)
        {
            Try(_file.TruncateIdleJournal);
            Try(() => _votes?.TruncateIdle());
            Try(() => _log?.TrimSpool());
        }
    }

    private void EndLog(bool saved)
    {
        if (_replica is not null)
        {
            _replica.EndLog(saved);
        }
        else if (saved)
        {
            _votes!.Switch();
        }
        else
        {
            _votes!.Abandon();
        }
    }

    /// <summary>A failed save is retried later; the unsaved state stays in memory.</summary>
    private void Try(Action save)
    {
        try
        {
            save();
        }
        catch (IOException e)
        {
            _idle.Failed();
            _retryMillis = _system.NowMillis + _backoffMillis;
            _backoffMillis = Math.Min(2 * _backoffMillis, MaxRetryMillis);
            _logger.LogError("{Message}; the replica continues, and retries later", e.Message);
            // As at a start. Until that journal is applied, no save can free the space of removed files.
            if (DurableFile.IsDiskFull(e) && _file.HasPendingJournal && _votes?.TryFreeSpare() == true)
            {
                // The next rotation waits for a sync.
                _ = Votes!.RequestSync();
            }
        }
    }
}
