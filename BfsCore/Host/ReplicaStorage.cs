using BfsCore.Hosting.Storage;
using BfsCore.Replication;
using BfsCore.State;
using Microsoft.Extensions.Logging;

namespace BfsCore.Hosting.Replicas;

/// <summary>
/// A replica's memory on disk: the image of a stable checkpoint, and the vote log with everything since. The image is
/// saved, and the log begun anew, when either has grown; when the replica has had nothing to do for a while; and at a
/// clean stop. So the end of the process, however it comes, loses nothing (pitfall 33); a power failure may take what
/// was not yet on the disk. The disk is waited for on another thread, while the replica goes on.
/// </summary>
internal sealed class ReplicaStorage : IDisposable
{
    /// <summary>
    /// A save that failed is not tried again at each checkpoint, and ever more seldom while it fails.
    /// </summary>
    private const long FirstRetryMillis = 1_000;
    private const long LastRetryMillis = 30_000;

    /// <summary>
    /// Memory that is given back at a time after a save, in pages: a millisecond's work, between which others are
    /// served.
    /// </summary>
    private const int PagesAtOnce = 512;

    /// <summary>The same of what is written when a save begins.</summary>
    private const int WrittenAtOnce = 128;

    /// <summary>What cannot be saved may take one part in so many of the memory.</summary>
    private const int MemoryPart = 4;

    /// <summary>
    /// The vote log is brought to the disk so often at most: once a second cost PostMark a fifth of its speed.
    /// </summary>
    private const long SyncMillis = 5_000;

    /// <summary>More than a start takes up in a tenth of a second.</summary>
    private const long LongLogBytes = 4 << 20;

    private readonly IStorageSystem _system;
    private readonly StateFile _file;
    private VoteLogFile? _votes;
    private Replica? _replica;
    private readonly bool _recovers;
    private readonly ILogger _logger;
    private readonly QuietTime _quiet = new();
    private readonly SpaceWatch _space;
    private readonly Action<Action> _post;

    // The second step of the save under way, whether a log was begun for it, and what was executed when a quiet time
    // began it.
    private IBackgroundJob? _saving;
    private bool _logWasBegun;
    private long? _quietSince;

    // A save has failed: when the next is tried, and how long after that another.
    private long _retryMillis;
    private long _patienceMillis = FirstRetryMillis;
    private bool _isInMemory;

    // How much of the vote log was brought to the disk for its own sake, and when that may be done again.
    private long _syncedBytes;
    private long _nextSyncMillis;

    /// <param name="recovers">All that is on disk is read and compared (§5.3.3), not what is used alone.</param>
    /// <param name="post">Runs an action on the replica's thread, from any thread.</param>
    public ReplicaStorage(ClusterDirectory directory, ClusterConfig config, ReplicaId id, bool recovers, ILogger logger,
        Action<Action> post)
        : this(StorageHost.Of(directory, config, id), config, recovers, logger, post)
    {
    }

    public ReplicaStorage(StorageHost host, ClusterConfig config, bool recovers, ILogger logger, Action<Action> post)
    {
        (_system, _recovers, _logger, _post) = (host.System, recovers, logger, post);
        _file = StateFile.Open(_system, host.Directory, Replica.StateBytes(config), new StateFileOptions(
            config.Identity(), ReplyTable.SizeFor(config), recovers, TellProgress()));
        try
        {
            if (config.Mode == ClusterMode.NoRep && !Pages.IsTrusted)
            {
                throw new ReplicaStartException(
                    $"{host.Directory}: {_file.StatusText}, and there are no other replicas to repair it from");
            }
            if (config is not { Mode: ClusterMode.NoRep, Durability: Durability.Memory })
            {
                OpenLog(host.Directory, config);
            }
            _space = new SpaceWatch(host, _file, _votes);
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
            _logger.LogWarning("joins the others by state transfer: what differs is fetched from them");
        }
    }

    private void OpenLog(string directory, ClusterConfig config)
    {
        if (VoteLogRepair.Rejoin(_system, directory, _file.SavedCheckpoint))
        {
            _logger.LogWarning("the vote log began above the image; the batches in between were in its other file");
        }
        _votes = VoteLogFile.Open(_system, directory);
        _votes.Durability = config.Durability;
        _votes.SyncEnded = () => _post(() => { });
        _votes.SyncFailed = failure => _post(() => throw new IOException(
            $"{failure.Message}; this replica ends, as it cannot remember its votes: check the disk"));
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
            // A long generation is not synced before the other file is overwritten, so the power may take both. The
            // image remains: with a first record the replica does not count as blank.
            new VoteWriter(_votes).Mark(VoteRecordKind.Silent, default, default, default);
        }
    }

    public PagedState Pages => _file.State;

    /// <summary>How much more the service may take of the disk, as was found out last.</summary>
    public long? SpaceLeftBytes { get; private set; }

    /// <summary>Told what the disk can take.</summary>
    public IServerEngine? Engine { get; set; }

    /// <summary>
    /// Where the replica remembers its votes, and the unreplicated server what it has executed, unless its memory is
    /// enough.
    /// </summary>
    public IVoteLog? Votes => _votes;

    /// <summary>
    /// The start found no vote log, or one whose end may be lost. A boot between the clean stop for a recovery and this
    /// start counts as that too: the power has failed, and the others may need this replica for a cold restart.
    /// </summary>
    public bool MayHaveLostVotes =>
        _votes!.IsEmpty || _votes.MayHaveLostItsEnd || (_recovers && _votes.IsOfEarlierBoot);

    /// <summary>Lets the replica take up its log.</summary>
    /// <returns>What is wrong with the log, or null; it was logged.</returns>
    public string? RestoreLog(Replica replica)
    {
        _replica = replica;
        if (MayHaveLostVotes)
        {
            _logger.LogWarning(
                "{Why}: this replica votes for nothing until it knows that it contradicts no vote of its own",
                _votes!.IsEmpty ? "it has no vote log" : "the end of its vote log may have been lost");
            replica.RejoinSilently();
        }
        string? problem = replica.RestoreLog();
        if (problem is not null)
        {
            _logger.LogWarning("{Problem}", problem);
        }
        _logger.LogInformation("took up {Bytes} bytes of log: view {View}, executed up to {Executed}", _votes!.Bytes,
            replica.View.Value, replica.LastExecuted.Value);
        _votes.Adopt();
        RestartLog();
        // Before the first vote: a clean stop of before must not seem to be the last that happened.
        _votes.Sync();
        _quiet.Saved(replica.LastExecuted.Value);
        return problem;
    }

    /// <summary>What the start found, in words.</summary>
    public string StatusText => _file.StatusText;

    /// <summary>How many pages a start found in use and checked.</summary>
    public long PagesChecked => _file.PagesChecked;

    /// <summary>The files were damaged when the replica started.</summary>
    public bool WasDamaged => _file.Status == StateFileStatus.Damaged;

    /// <summary>A checkpoint became stable: save it if much has changed, or if it was fetched.</summary>
    public void OnStable(SeqNum stable)
    {
        if (!_file.IsSaving && (_replica!.ImageNeeded || _space.HasGathered) && (!IsLogToBegin || _votes!.MayBegin))
        {
            if (IsTimeToTry)
            {
                Try(() => BeginSave(stable));
            }
            if (!IsTimeToTry && (_replica.ImageNeeded || _space.IsLogLong) && _replica.HasLeastSpace)
            {
                GoOnInMemory();
            }
        }
    }

    /// <summary>
    /// What was fetched or has gathered while a save was under way, or could not be saved: until what was fetched is,
    /// no checkpoint becomes stable here.
    /// </summary>
    private void TrySaving(Replica replica)
    {
        if (Pages.IsTrusted)
        {
            OnStable(replica.StableCheckpoint);
        }
    }

    /// <summary>
    /// Whether so much has gathered that the save under way is waited for: so the replicas agree on no more than disks
    /// take.
    /// </summary>
    public bool MustWaitForSave() => _file.IsSaving && _space.HasGatheredTooMuch;

    private bool IsTimeToTry => _system.NowMillis >= _retryMillis;

    /// <summary>
    /// The disk is full, and the others' are not, which therefore go on writing: what cannot be saved stays in memory.
    /// </summary>
    /// <exception cref="IOException">It is too much for that.</exception>
    private void GoOnInMemory()
    {
        if (_file.UnsavedBytes > GC.GetGCMemoryInfo().TotalAvailableMemoryBytes / MemoryPart)
        {
            throw new IOException($"the disk is full, and {_file.UnsavedBytes >> 20} MB that are to be saved are too "
                + "much for the memory: make room on the disk");
        }
        if (!_isInMemory)
        {
            _isInMemory = true;
            _logger.LogWarning("the disk is full, and those of the other replicas are not: this replica goes on in "
                + "memory, and saves its state when there is room");
        }
        Try(_replica!.GoOnWithoutImage);
    }

    /// <summary>A state transfer has ended, and the image was saved.</summary>
    public void OnTransferred(StateTransferReport report) =>
        _logger.LogInformation(
            "state transfer: checkpoint {Checkpoint} is here; {Fetched} pages differed and were fetched, "
            + "{Cleared} became zeros, in {Millis} ms; {State}", report.Checkpoint, report.Fetched, report.Cleared,
                report.Micros / 1000,
            report.Repaired ? "the state is repaired" : "the state is up to date");

    /// <summary>
    /// The replica has found that its state is of no checkpoint: what is saved must not keep it from saving a right
    /// one.
    /// </summary>
    public void OnDistrusted()
    {
        AwaitSave();
        _file.ForgetSaved();
        _logger.LogWarning("the state claims to be of a checkpoint that nobody can have: it is compared with the "
            + "others' and repaired");
    }

    /// <summary>To be called every second: saves once nothing has been executed for a while.</summary>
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
        if (_quiet.IsTimeToSave(replica.LastExecuted.Value) && _votes!.MayBegin)
        {
            Try(() =>
            {
                _ = _votes.RequestSync();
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
                    _quiet.Saved(replica.LastExecuted.Value);
                }
            });
        }
        else if (_quiet.HasBegun && _votes!.Bytes > LongLogBytes)
        {
            replica.ReachCheckpoint();
        }
    }

    /// <summary>
    /// So that a power failure everywhere takes no more than the last seconds where nothing asks for more. While an
    /// image is being saved, that brings there most of what the log has.
    /// </summary>
    private void SyncLog()
    {
        if (!_file.IsSaving && _system.NowMillis >= _nextSyncMillis && _votes!.Bytes != _syncedBytes)
        {
            _syncedBytes = _votes.Bytes;
            _nextSyncMillis = _system.NowMillis + SyncMillis;
            _ = _votes.RequestSync();
        }
    }

    /// <summary>The same for the unreplicated server, which has no checkpoints of its own.</summary>
    /// <param name="executed">Requests executed since the start.</param>
    public void OnSecond(long executed)
    {
        if (_votes is not null)
        {
            SyncLog();
        }
        TellSpace();
        if (!_file.IsSaving && (_quiet.IsTimeToSave(executed) || _space.HasGathered)
            && _votes is not { MayBegin: false })
        {
            Try(() => BeginSave(TakeLocalCheckpoint(), executed));
        }
    }

    /// <summary>Brings everything that a replica knows to the disk; it must not run after that.</summary>
    /// <exception cref="IOException">The disk is full, for example: the next start has more to read.</exception>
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
        _votes!.Sync(clean: true);
    }

    /// <summary>Saves the state of the unreplicated server, which is all that it has.</summary>
    /// <exception cref="IOException">As above.</exception>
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
        // Only after a failure is there one: what it saves then is as good as nothing.
        _saving?.Wait();
        _votes?.Dispose();
        _file.Dispose();
    }

    /// <summary>Somebody may wait for a large drive.</summary>
    private Action<long> TellProgress()
    {
        const long IntervalMillis = 5_000;
        long next = _system.NowMillis + IntervalMillis;
        return pages =>
        {
            if (_system.NowMillis >= next)
            {
                next += IntervalMillis;
                _logger.LogInformation("computes the digests of its state: {Bytes} MB so far",
                    pages * PagedState.PageBytes >> 20);
            }
        };
    }

    private void NoteSaved()
    {
        (_patienceMillis, _isInMemory) = (FirstRetryMillis, false);
        _space.EndSave();
        TellSpace();
    }

    private void TellSpace()
    {
        if (!_file.IsSaving && Engine is { SpaceUsed: { } used } engine)
        {
            _space.Look(used);
            SpaceLeftBytes = Math.Max(0, _space.LimitBytes - used);
            if (_space.FreeBytes > _file.UnsavedBytes)
            {
                // What failed for want of room need not wait.
                _retryMillis = 0;
            }
            engine.TellSpace(_space.LimitBytes);
        }
    }

    /// <summary>
    /// The log begins with the saved image. If the image is missing, old or wrong, the log stays as it is: with the
    /// right one it may be the last copy.
    /// </summary>
    private void RestartLog()
    {
        if (_replica!.StateIsWhole && _file.SavedCheckpoint == _replica.StableCheckpoint
            && _file.SavedCheckpoint == _replica.LowWaterMark)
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

    /// <summary>Saves the image of the last stable checkpoint while the replica goes on.</summary>
    /// <param name="quietSince">What was executed, if it is saved because there is nothing to do.</param>
    private void BeginSave(SeqNum stable, long? quietSince = null)
    {
        _space.BeginSave(Engine?.SpaceUsed);
        _file.BeginWriting(stable);
        _post(WriteByAndBy);
        (_logWasBegun, _quietSince) = (false, quietSince);
        if (_replica is not null)
        {
            if (quietSince is null && !IsLogToBegin)
            {
                return;
            }
            _replica.BeginLog();
        }
        else if (_votes is not null)
        {
            // What the image has need not be executed again.
            _votes.Begin();
            _votes.KeepBoth();
        }
        _logWasBegun = _votes is not null;
    }

    /// <summary>
    /// A new log has the batches of the whole window again, and during the save all is written to both. So one is begun
    /// less often than the image is saved, unless the old one does not lead to the image.
    /// </summary>
    private bool IsLogToBegin => _replica!.ImageNeeded || _space.IsLogLong;

    private void WriteByAndBy()
    {
        // A save that was waited for has ended before.
        if (!_file.IsSaving || _saving is not null)
        {
            return;
        }
        if (_file.TryWrite(WrittenAtOnce))
        {
            RunSave();
        }
        else
        {
            _post(WriteByAndBy);
        }
    }

    private void RunSave() => _saving = _system.Start(_file.RunSave, ended => _post(() => EndSaveByAndBy(ended)));

    private void AwaitSave()
    {
        if (_file.IsSaving && _saving is null)
        {
            _ = _file.TryWrite(int.MaxValue);
            RunSave();
        }
        if (_saving is { } saving)
        {
            saving.Wait();
            while (!TryEndSave(saving, int.MaxValue))
            {
            }
        }
    }

    private void EndSaveByAndBy(IBackgroundJob saving)
    {
        // A save that was waited for has been ended before it is told to have ended.
        if (saving == _saving && !TryEndSave(saving, PagesAtOnce))
        {
            _post(() => EndSaveByAndBy(saving));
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
        bool goesOn = false;
        bool saved = false;
        Try(() =>
        {
            saved = _file.TryEndSave(pages);
            goesOn = !saved;
        });
        if (goesOn)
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
        if (saved && _quietSince is { } executed)
        {
            _quiet.Saved(executed);
        }
        if (_logWasBegun)
        {
            Try(() => EndLog(saved));
        }
        if (saved && _quietSince is not null)
        {
            Try(_file.GiveBack);
            Try(() => _votes?.GiveBack());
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

    /// <summary>A save that fails is tried again later; what was to be saved stays in memory.</summary>
    private void Try(Action save)
    {
        try
        {
            save();
        }
        catch (IOException e)
        {
            _quiet.Failed();
            _retryMillis = _system.NowMillis + _patienceMillis;
            _patienceMillis = Math.Min(2 * _patienceMillis, LastRetryMillis);
            _logger.LogError("{Message}; the replica goes on, and tries again later", e.Message);
        }
    }
}
