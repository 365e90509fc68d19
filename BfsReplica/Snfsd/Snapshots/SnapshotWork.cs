using BfsCore.FileProtocol;

namespace BfsReplica.Snfsd;

/// <summary>What the replicas do about snapshots with no client present.</summary>
internal sealed class SnapshotWork(Volume volume, SnapshotTaker taker, SnapshotDeleter deleter,
    SnapshotScheduler scheduler, Restorer restorer)
{
    /// <summary>Whether there is work that follows from the state alone.</summary>
    public bool IsPending => volume.Super.Snapshots.IsPending || deleter.IsDue || restorer.IsDue;

    public bool IsDueAt(long clockNanos) => scheduler.IsDue(clockNanos) || restorer.IsRetryDue(clockNanos);

    public void Step(in ExecutionContext context)
    {
        taker.Step(Caller.ForReplicas(volume, context));
        scheduler.Step(Caller.ForReplicas(volume, context));
        deleter.Step();
        if (volume.Super.Snapshots.RestoreBlock != 0)
        {
            restorer.Step(context);
        }
    }

    /// <summary>Executes the operation of a change that the administrators have signed.</summary>
    public void Execute(ReadOnlySpan<byte> operation, long clockNanos)
    {
        if (volume.Has(Feature.Snapshots) && DriveCommand.Read(operation) is { } command)
        {
            scheduler.Apply(command, clockNanos);
        }
    }
}
