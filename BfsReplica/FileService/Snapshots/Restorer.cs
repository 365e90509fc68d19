using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Storage;
using Directory = BfsReplica.FileService.Storage.Directory;

namespace BfsReplica.FileService.Snapshots;

/// <summary>
/// Background work that makes a path of the live drive equal to a snapshot's (docs/internals/file-protocol.md,
/// "Restoring"). It first compares that snapshot with one of the present state, and changes nothing unless the whole
/// restore fits. If it lacks space nevertheless, it pauses until there is some.
/// </summary>
/// <param name="source">Reads the snapshot to restore.</param>
/// <param name="present">Reads the snapshot that the restore has taken.</param>
internal sealed class Restorer(Volume volume, Directory directories, Volume source, Volume present, SpaceCheck space,
    RestoreClient client, FileRestorer files, TreeRemover remover, RestoreBoundary boundary)
{
    private const int MaxFreedPerStep = 512;
    private const long RetryNanos = 5 * Timestamps.NanosPerSecond;

    /// <summary>A move of the plan may add a record, with its indirect blocks, and the block of the notes.</summary>
    private const int MaxBlocksPerMove = 2 + BlockMap.MaxIndirect;

    private readonly SnapshotDeleter _deleter = new(volume);
    private readonly UnplannedRestore _unplanned = new(volume, directories, source, space, client, files, remover);
    private readonly RestoreSurvey _survey = new(volume, source, present, client);
    private readonly RestorePlanner _planner = new(volume, source, present, client);
    private readonly RestoreAdmission _admission = new(volume, present, client);
    private readonly RestorePlacer _placer = new(volume, directories, source, client, files, remover, boundary);
    private readonly RestoreSweeper _sweeper =
        new(volume, directories, source, new QuotaTable(volume), client, files, remover);

    public static Restorer For(Volume volume, Directory directories, SpaceCheck space, RestoreClient client)
    {
        Volume source = volume.NewView(), present = volume.NewView();
        return new Restorer(volume, directories, source, present, space, client,
            new FileRestorer(volume, source, client), new TreeRemover(volume, directories, client),
            new RestoreBoundary(volume, present));
    }

    public bool IsDue => volume.Super.Snapshots.RestoreBlock != 0 && !IsPaused;

    private bool IsPaused => RestoreJobs.ReservationOf(volume) == Reservation.Paused;

    private ref RestoreJob Job => ref RestoreJobs.Change(volume);

    private ref RestoreStatus Status => ref volume.ChangeSuper().Snapshots.Restore;

    private bool IsPlanning => Job.IsPlanned && !volume.Super.RestorePlan.HasBegun;

    /// <summary>Unlike the free blocks, this does not fall when the table of versions takes of its reserve.</summary>
    private long UnreservedBlocks => volume.Zones.FreeIn(Reach.Wide) - volume.Space.BlocksForVersions;

    /// <param name="clockNanos">0 if the time is not known.</param>
    public bool IsRetryDue(long clockNanos) => clockNanos != 0 && IsPaused
        && clockNanos - RestoreJobs.Get(volume).PausedNanos is < 0 or >= RetryNanos;

    public void Step(in ExecutionContext context)
    {
        bool awaitsUndo = volume.Catalog.Find(Status.Undo) is >= 0 and var undo
            && volume.Catalog[undo].Flags == SnapshotFlags.Pending;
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
        volume.Touched?.ReadObject(SnapshotWire.Directory.Inode);
        client.BeginStep(context);
        remover.BeginStep();
        _placer.BeginStep();
        Select(source, Status.Source);
        if (IsPlanning)
        {
            Plan(Caller.ForReplicas(volume, context));
        }
        if (Job.Reservation != Reservation.None)
        {
            Change();
        }
        while (!Job.IsPlanned && Job.Stage != RestoreStage.Ending && client.Spend())
        {
            _unplanned.Move(Caller.ForReplicas(volume, context));
        }
        EndStep(client.Status, context.ClockNanos);
    }

    private void EndStep(Errno status, long clockNanos)
    {
        // Blocks that are deferred become free by themselves.
        bool mayGetSpace = status == Errno.ENOSPC && Job.IsPlanned && volume.Super.FirstDeferred != 0;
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
        RestoreJobs.End(volume, status);
    }

    private void Select(Volume view, uint snapshot)
    {
        if (!view.TrySelect(snapshot))
        {
            client.Fail(Errno.ESTALE);
        }
    }

    private void Plan(scoped in Caller caller)
    {
        Select(present, Status.Undo);
        if (volume.Super.IsCounting)
        {
            // Files do not know their quota trees yet, and the scan waits for the holder of the whole drive.
            client.Recall(all: false);
        }
        while (IsPlanning && Job.Stage != RestoreStage.Ending && client.Spend())
        {
            if (!space.HasBlocks(MaxBlocksPerMove, caller, forName: true, Reach.Wide))
            {
                client.Fail(Errno.ENOSPC);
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
        boundary.BeginStep();
        long blocksLeftToOthers = UnreservedBlocks - Job.ReservedBlocks;
        long inodesLeftToOthers = volume.Space.InodesAvailable - Job.ReservedInodes;
        while (Job.Stage != RestoreStage.Ending && client.Spend())
        {
            Move();
        }
        Job.ReservedBlocks = Math.Clamp(UnreservedBlocks - blocksLeftToOthers, 0, Job.ReservedBlocks);
        Job.ReservedInodes = Math.Clamp(volume.Space.InodesAvailable - inodesLeftToOthers, 0, Job.ReservedInodes);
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
        Job.Inodes.Free(volume, MaxFreedPerStep);
        if (Job.Inodes.Blocks > 0)
        {
            return;
        }
        if (IsPlanning && volume.Catalog.FindReadable(Status.Undo) is >= 0 and var undo)
        {
            _deleter.Withdraw(undo, clockNanos);
        }
        // A dry run is not the last restore.
        RestorePhase phase = (Job.Options & RestoreOptions.DryRun) != 0 ? RestorePhase.None : RestorePhase.Ended;
        ref SnapshotState state = ref volume.ChangeSuper().Snapshots;
        volume.FreeSystemBlock(Job.PathBlock);
        volume.FreeSystemBlock(state.RestoreBlock);
        (state.RestoreBlock, Status) = (0, Status with { Phase = phase });
    }
}
