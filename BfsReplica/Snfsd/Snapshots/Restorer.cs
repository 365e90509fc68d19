using BfsCore.FileProtocol;

namespace BfsReplica.Snfsd;

/// <summary>
/// Background work that makes a path of the live drive equal to a snapshot's (docs/internals/file-protocol.md,
/// "Restoring"). It first compares that snapshot with one of the present state, and changes nothing unless the whole
/// restore fits. If it lacks space nevertheless, it pauses until there is some.
/// </summary>
internal sealed class Restorer
{
    private const int MaxFreedPerStep = 512;
    private const long RetryNanos = 5 * Timestamps.NanosPerSecond;

    /// <summary>A move of the plan may add a record, with its indirect blocks, and the block of the notes.</summary>
    private const int MaxBlocksPerMove = 2 + BlockMap.MaxIndirect;

    private readonly Volume _volume;
    private readonly Volume _source;
    private readonly Volume _present;
    private readonly SpaceCheck _space;
    private readonly RestoreClient _client;
    private readonly SnapshotDeleter _deleter;
    private readonly TreeRemover _remover;
    private readonly UnplannedRestore _unplanned;
    private readonly RestoreSurvey _survey;
    private readonly RestorePlanner _planner;
    private readonly RestoreAdmission _admission;
    private readonly RestoreBoundary _boundary;
    private readonly RestorePlacer _placer;
    private readonly RestoreSweeper _sweeper;

    /// <param name="view">Reads the snapshot to restore.</param>
    public Restorer(Volume volume, Directory directories, Volume view, SpaceCheck space, RestoreClient client)
    {
        (_volume, _source, _present, _space, _client) = (volume, view, volume.NewView(), space, client);
        var files = new FileRestorer(volume, _source, client);
        _deleter = new SnapshotDeleter(volume);
        _remover = new TreeRemover(volume, directories, client);
        _unplanned = new UnplannedRestore(volume, directories, _source, space, client, files, _remover);
        _survey = new RestoreSurvey(volume, _source, _present, client);
        _planner = new RestorePlanner(volume, _source, _present, client);
        _admission = new RestoreAdmission(volume, _present, client);
        _boundary = new RestoreBoundary(volume, _present);
        _placer = new RestorePlacer(volume, directories, _source, client, files, _remover, _boundary);
        _sweeper = new RestoreSweeper(volume, directories, _source, new QuotaTable(volume), client, files, _remover);
    }

    public bool IsDue => _volume.Super.Snapshots.RestoreBlock != 0 && !IsPaused;

    private bool IsPaused => RestoreJobs.ReservationOf(_volume) == Reservation.Paused;

    private ref RestoreJob Job => ref RestoreJobs.Change(_volume);

    private ref RestoreStatus Status => ref _volume.ChangeSuper().Snapshots.Restore;

    private bool IsPlanning => Job.IsPlanned && !_volume.Super.RestorePlan.HasBegun;

    /// <summary>Unlike the free blocks, this does not fall when the table of versions takes of its reserve.</summary>
    private long UnreservedBlocks => _volume.Zones.FreeIn(Reach.Wide) - _volume.Space.BlocksForVersions;

    /// <param name="clockNanos">0 if the time is not known.</param>
    public bool IsRetryDue(long clockNanos) => clockNanos != 0 && IsPaused
        && clockNanos - RestoreJobs.Get(_volume).PausedNanos is < 0 or >= RetryNanos;

    public void Step(in ExecutionContext context)
    {
        bool awaitsUndo = _volume.Catalog.Find(Status.Undo) is >= 0 and var undo
            && _volume.Catalog[undo].Flags == SnapshotFlags.Pending;
        if (Job.Stage == RestoreStage.Ending && !(awaitsUndo && Job.IsPlanned))
        {
            Free(context.ClockNanos);
        }
        else if (!awaitsUndo)
        {
            Run(context);
        }
    }

    private void Run(in ExecutionContext context)
    {
        Status = Status with { Phase = RestorePhase.Running, Error = Errno.Ok };
        // The requester's final Fsync reads this too, so its reply waits until no mount caches what the step changes.
        _volume.Touched?.ReadObject(SnapshotWire.Directory.Inode);
        _client.BeginStep(context);
        _remover.BeginStep();
        _placer.BeginStep();
        Select(_source, Status.Source);
        if (IsPlanning)
        {
            Plan(Caller.ForReplicas(_volume, context));
        }
        if (Job.Reservation != Reservation.None)
        {
            Change();
        }
        while (!Job.IsPlanned && Job.Stage != RestoreStage.Ending && _client.Spend())
        {
            _unplanned.Move(Caller.ForReplicas(_volume, context));
        }
        EndStep(_client.Status, context.ClockNanos);
    }

    private void EndStep(Errno status, long clockNanos)
    {
        // Blocks that are deferred become free by themselves.
        bool mayGetSpace = status == Errno.ENOSPC && Job.IsPlanned && _volume.Super.FirstDeferred != 0;
        if (status is Errno.Ok or Errno.EAGAIN || mayGetSpace)
        {
            return;
        }
        if (status == Errno.ENOSPC && Job.Reservation == Reservation.Held)
        {
            (Job.Reservation, Job.PausedNanos) = (Reservation.Paused, clockNanos);
            Status = Status with { Error = Errno.EAGAIN };
            return;
        }
        RestoreJobs.End(_volume, status);
    }

    private void Select(Volume view, uint snapshot)
    {
        view.Version = _volume.Version;
        if (_volume.Catalog.FindReadable(snapshot) is >= 0 and var place)
        {
            view.Select(_volume.Catalog[place]);
        }
        else
        {
            _client.Fail(Errno.ESTALE);
        }
    }

    private void Plan(scoped in Caller caller)
    {
        Select(_present, Status.Undo);
        if (_volume.Super.IsCounting)
        {
            // Files do not know their quota trees yet, and the scan waits for the holder of the whole drive.
            _client.Recall(all: false);
        }
        while (IsPlanning && Job.Stage != RestoreStage.Ending && _client.Spend())
        {
            if (!_space.HasBlocks(MaxBlocksPerMove, caller, forName: true, Reach.Wide))
            {
                _client.Fail(Errno.ENOSPC);
                return;
            }
            switch (Job.Stage)
            {
                case RestoreStage.Locating:
                    _survey.Locate();
                    break;
                case RestoreStage.Surveying:
                    _survey.Move();
                    break;
                case RestoreStage.Planning:
                    _planner.Move();
                    break;
                default:
                    _admission.Move();
                    break;
            }
        }
    }

    /// <summary>The reservation is lifted during the step, which then pays from it.</summary>
    private void Change()
    {
        Job.Reservation = Reservation.Spending;
        _boundary.BeginStep();
        long blocksLeftToOthers = UnreservedBlocks - Job.ReservedBlocks;
        long inodesLeftToOthers = _volume.Space.InodesAvailable - Job.ReservedInodes;
        while (Job.Stage != RestoreStage.Ending && _client.Spend())
        {
            Move();
        }
        Job.ReservedBlocks = Math.Clamp(UnreservedBlocks - blocksLeftToOthers, 0, Job.ReservedBlocks);
        Job.ReservedInodes = Math.Clamp(_volume.Space.InodesAvailable - inodesLeftToOthers, 0, Job.ReservedInodes);
        if (Job.Stage != RestoreStage.Ending)
        {
            Job.Reservation = Reservation.Held;
        }
    }

    private void Move()
    {
        if (Job.Stage == RestoreStage.Descending)
        {
            _placer.Descend();
        }
        else if (Job.Stage == RestoreStage.Placing)
        {
            _placer.Move();
        }
        else
        {
            _sweeper.Move();
        }
    }

    private void Free(long clockNanos)
    {
        Job.Inodes.Free(_volume, MaxFreedPerStep);
        if (Job.Inodes.Blocks > 0)
        {
            return;
        }
        if (IsPlanning && _volume.Catalog.FindReadable(Status.Undo) is >= 0 and var undo)
        {
            _deleter.Withdraw(undo, clockNanos);
        }
        // A dry run is not the last restore.
        RestorePhase phase = (Job.Options & RestoreOptions.DryRun) != 0 ? RestorePhase.None : RestorePhase.Ended;
        ref SnapshotState state = ref _volume.ChangeSuper().Snapshots;
        _volume.FreeSystemBlock(Job.PathBlock);
        _volume.FreeSystemBlock(state.RestoreBlock);
        (state.RestoreBlock, Status) = (0, Status with { Phase = phase });
    }
}
