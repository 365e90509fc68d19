using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Hosting.Storage;
using BfsCore.Replication;
using BfsCore.State;
using BfsCore.Storage;
using BfsCore.Storage.Image;
using BfsCore.Storage.Migrations;
using Microsoft.Extensions.Logging;

namespace BfsCore.Host;

/// <summary>
/// A replica's persistent state: the image of a stable checkpoint, and the write-ahead log of everything since. The
/// image is saved and the log rotated when either has grown, when the replica is idle, and at a clean stop. So a
/// process crash loses nothing (pitfall 33); a power failure may lose what was not yet synced. Syncs run on other
/// threads while the replica continues.
/// </summary>
internal sealed class ReplicaStorage : IDisposable
{
    /// <summary>A longer log takes more than 0.1 s to replay.</summary>
    private const long LongLogBytes = 4 << 20;

    private readonly StateFile _file;
    private readonly BackgroundReaders _readers;
    private readonly VoteLogFile _votes;
    private Replica? _replica;
    private readonly bool _recovers;

    /// <summary>
    /// If so, a replica that has lost synced records may continue, as one of the f tolerated failures.
    /// </summary>
    private readonly bool _toleratesLiars;
    private readonly ILogger _logger;

    /// <summary>The number of saves when the replica last warned that it continues in memory.</summary>
    private long? _savesAtWarning;

    private bool _isSaveWanted;

    /// <summary>The last checkpoint whose save has begun, with its agreed time.</summary>
    private (SeqNum Seq, long Nanos) _saving;

    private ReplicaStorage(StorageHost host, ClusterConfig config, bool recovers, ILogger logger, Action<Action> post)
    {
        (_recovers, _toleratesLiars, _logger) = (recovers, config.Tolerates == FaultModel.Byzantine, logger);
        _readers = new BackgroundReaders(host.System, post);
        try
        {
            _file = host.OpenState(config, logger);
            Pages.UseReaders(_readers);
            _votes = host.OpenVotes(config, _file.SavedCheckpoint, logger, post);
            if (config.Durability == Durability.Memory && _votes is { IsEmpty: true, WasRotating: true })
            {
                // A long generation is not synced before the other file is overwritten, so a power failure may lose
                // both. The image remains, so write a first record, which keeps the replica from counting as blank.
                new VoteWriter(_votes).Mark(VoteRecordKind.NonVoting, default, default, default);
            }
            Saver = new StateSaver(host, config, _file, _votes, logger, post) { Ended = OnSaveEnded };
        }
        catch
        {
            Dispose();
            throw;
        }
        if (!Pages.IsTrusted && !Pages.IsPartial)
        {
            _logger.LogWarning("rejoining by state transfer: pages that differ are fetched from the other replicas");
        }
    }

    /// <summary>Converts files of release 1.1.0, and spends the log's spare file if the disk is too full.</summary>
    /// <param name="recovers">The monitor has restarted the replica for a recovery.</param>
    /// <param name="post">Runs an action on the replica's thread, from any thread.</param>
    public static ReplicaStorage Open(StorageHost host, ClusterConfig config, bool recovers, ILogger logger,
        Action<Action> post) => VoteLogFile.WithSpareSpace(host.System, host.Directory, () =>
    {
        var conversion = new BulkConversion(host.System, host.Directory, config, recovers, logger);
        if (!conversion.IsNeeded)
        {
            var storage = new ReplicaStorage(host, config, recovers, logger, post);
            if (!storage._votes.Parts.Current.HasBulkRecords)
            {
                return storage;
            }
            // The log has bulk records of release 1.1.0, although no other file needs the conversion.
            storage.Dispose();
        }
        conversion.Run();
        return new ReplicaStorage(host, config, recovers, logger, post);
    });

    public StateSaver Saver { get; }

    public PagedState Pages => _file.State;

    public IVoteLog Votes => _votes;

    /// <summary>
    /// The log is missing, or its tail may be lost. A reboot between the clean stop for a recovery and this start
    /// counts as that too: the power has failed, and the others may need this replica for a cold restart.
    /// </summary>
    public bool MayHaveLostVotes =>
        _votes.IsEmpty || _votes.MayHaveLostItsEnd || (_recovers && _votes.IsOfEarlierBoot);

    /// <returns>What is wrong with the log, already logged; or null.</returns>
    public string? ReplayLog(Replica replica)
    {
        _replica = replica;
        replica.PartialSaves = new PartialSaves(Saver, _file);
        if (_votes.HasLostRecords && !_toleratesLiars)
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
        // Sync before the first vote. Otherwise, after a power failure, the log could still claim the previous clean
        // stop.
        _votes.Sync();
        Saver.Idle.Saved(replica.LastExecuted.Value);
        return problem;
    }

    /// <summary>What startup found, in words.</summary>
    public string StatusText => _file.StatusText;

    /// <summary>The files were damaged when the replica started.</summary>
    public bool WasDamaged => _file.Status == StateFileStatus.Damaged;

    /// <summary>The agreed time of a stable checkpoint that was saved to the image; 0 if none is known.</summary>
    public long SavedNanos { get; private set; }

    /// <summary>Asks for a checkpoint and its save soon, however little has changed.</summary>
    public void SaveSoon()
    {
        _isSaveWanted = true;
        _replica!.ReachCheckpoint();
    }

    /// <summary>Saves a checkpoint that has become stable, if much has changed or it was fetched.</summary>
    public void OnStable(SeqNum stable)
    {
        if (!_file.IsSaving && (_replica!.ImageNeeded || Saver.Space.IsSaveDue || _isSaveWanted)
            && (!IsRotationDue || _votes.MayBegin))
        {
            if (Saver.IsTimeToTry)
            {
                Saver.Try(() => BeginSave(stable));
            }
            if (!Saver.IsTimeToTry && (_replica.ImageNeeded || Saver.Space.IsLogLong) && _replica.HasLeastSpace)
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
    /// This disk is full and the other replicas' are not, so they continue writing: unsaved state stays in memory.
    /// </summary>
    /// <exception cref="IOException">The unsaved state is too large for that.</exception>
    private void ContinueInMemory()
    {
        if (!Saver.FitsInMemory)
        {
            throw new IOException($"the disk is full, and {_file.UnsavedBytes >> 20} MB that are to be saved are too "
                + "much for the memory: make room on the disk");
        }
        if (_savesAtWarning != Saver.Saves)
        {
            _savesAtWarning = Saver.Saves;
            _logger.LogWarning("the disk is full, and those of the other replicas are not: this replica continues in "
                + "memory, and saves its state when there is space");
        }
        Saver.Try(_replica!.GoOnWithoutImage);
    }

    /// <summary>
    /// Call when the replica finds that its state matches no checkpoint. Forgets the saved checkpoint, whose number
    /// must not prevent the save of a correct, lower one.
    /// </summary>
    public void OnDistrusted()
    {
        Saver.AwaitSave();
        _file.ForgetSaved();
        (SavedNanos, _saving) = (0, default);
        _logger.LogWarning("the state claims to be of a checkpoint that nobody can have: it is compared with the "
            + "others' and repaired");
    }

    /// <summary>Call every second: saves when the replica is idle.</summary>
    public void OnSecond(Replica replica)
    {
        Saver.OnSecond();
        Pages.Loader!.OnSecond();
        NoteSavedTime();
        if (replica.ImageNeeded || IsImageBehind)
        {
            TrySaving(replica);
        }
        if (!Pages.IsTrusted || _file.IsSaving)
        {
            return;
        }
        if (Saver.Idle.IsTimeToSave(replica.LastExecuted.Value) && _votes.MayBegin)
        {
            Saver.Try(() =>
            {
                _ = _votes.RequestSync();
                if (IsImageBehind)
                {
                    BeginSave(replica.StableCheckpoint, replica.LastExecuted.Value);
                }
                else
                {
                    if (_votes.Bytes > LongLogBytes)
                    {
                        RestartLog();
                    }
                    Saver.Idle.Saved(replica.LastExecuted.Value);
                }
            });
        }
        else if (Saver.Idle.HasBegun && (_votes.Bytes > LongLogBytes || Saver.Space.HasSpaceToReturn))
        {
            replica.ReachCheckpoint();
        }
    }

    /// <summary>Makes the replica's whole state durable. The replica must not run afterwards.</summary>
    /// <exception cref="IOException">
    /// The save failed, for example on a full disk. The next start replays a longer log.
    /// </exception>
    public void SaveForStop(Replica replica)
    {
        Saver.AwaitSave();
        if (Pages.IsTrusted)
        {
            Saver.SaveForStop(replica.StableCheckpoint);
            RestartLog();
        }
        _votes.Sync(clean: true);
    }

    public void Dispose()
    {
        // Some are null if the constructor failed half way.
        _readers.Dispose();
        Saver?.Abandon();
        _votes?.Dispose();
        _file?.Dispose();
    }

    /// <summary>
    /// Rotates the log to start at the saved image. If the image is missing, old or wrong, the log stays: together with
    /// the right image it may be the last copy.
    /// </summary>
    private void RestartLog()
    {
        if (_replica!.StateIsWhole && _file.SavedCheckpoint == _replica.StableCheckpoint
            && _file.SavedCheckpoint == _replica.LowWaterMark && !_file.IsPartial)
        {
            _replica.RestartLog();
        }
    }

    /// <inheritdoc cref="StateSaver.Begin"/>
    private void BeginSave(SeqNum stable, long? idleSince = null)
    {
        Saver.Begin(stable, idleSince);
        (_saving, _isSaveWanted) = ((stable, FinalTimeOf(stable)), false);
        if (idleSince is not null || IsRotationDue)
        {
            _replica!.BeginLog();
            Saver.RotatesLog(_replica.EndLog);
        }
    }

    /// <summary>The agreed time of the stable checkpoint; 0 if a view may yet roll it back.</summary>
    private long FinalTimeOf(SeqNum stable) =>
        _replica is { StateIsWhole: true, IsProvisional: false } && !Pages.IsDamaged && Pages.HasCheckpoint(stable)
            ? ReplyTable.LastTimeNanosAt(Pages, stable) : 0;

    private void NoteSavedTime()
    {
        if (_file.IsSaving || _file.IsPartial)
        {
            return;
        }
        if (_file.SavedCheckpoint == _replica!.StableCheckpoint && !_replica.ImageNeeded)
        {
            SavedNanos = FinalTimeOf(_file.SavedCheckpoint);
        }
        else if (_file.SavedCheckpoint == _saving.Seq)
        {
            SavedNanos = _saving.Nanos;
        }
    }

    private void OnSaveEnded()
    {
        NoteSavedTime();
        if (_replica!.ImageNeeded)
        {
            TrySaving(_replica);
        }
    }

    private bool IsImageBehind => _replica!.StableCheckpoint > _file.SavedCheckpoint || _file.IsPartial;

    /// <summary>
    /// A rotation logs the whole window's batches again, and appends go to both generations during the save. So the log
    /// rotates less often than the image is saved, unless the old log does not lead to the image.
    /// </summary>
    private bool IsRotationDue => _replica!.ImageNeeded || Saver.Space.IsLogLong;
}
