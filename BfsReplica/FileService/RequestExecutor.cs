using BfsCore;
using BfsCore.Model;
using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Operations;
using BfsReplica.FileService.Sessions;
using BfsReplica.FileService.Snapshots;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService;

/// <summary>
/// Executes a client's request: one operation, or a Changes with up to 64 that the holder of the delegation has already
/// confirmed to its programs. Each of those gets the time and the inode that the mount predicted. A Changes that
/// arrives after the delegation has ended is <em>late</em>: its operations fail where they would undo other clients'.
/// A counted request executes only in its <see cref="ChangeTurn"/>.
/// </summary>
internal sealed class RequestExecutor(ClusterConfig config, Volume volume, HandleResolver handles,
    DelegationOperations delegation, DelegationConflicts conflicts, MutationScope mutation, OperationRouter router,
    SnapshotReads snapshots, CopyAdmission copies, EndedSessions ended, Timestamps times, WorkBudget budget)
{
    /// <summary>How far a predicted change time may be ahead of the agreed time.</summary>
    private const long MaxAheadNanos = Timestamps.NanosPerSecond;

    /// <summary>
    /// The largest result of one change: status, length and Delegate's body. 64 of them take 34 688 of the 63 488 bytes
    /// that a result can have.
    /// </summary>
    private const int MaxChangeBytes = sizeof(int) + sizeof(ushort) + DelegationOperations.MaxResultBytes;

    public Errno Execute(scoped in ExecutionContext context, ref WireReader reader, ref WireWriter body)
    {
        bool isBulk = reader.Remaining > Limits.MaxOperationBytes;
        Errno status = Caller.Read(ref reader, config, volume, context, out FileOp op, out Caller caller);
        if (status != Errno.Ok)
        {
            return status;
        }
        caller.Turn = ChangeTurn.Read(volume, ref op, ref reader);
        if (!reader.Ok || (isBulk && !IsWrite(op, reader)))
        {
            return Errno.EINVAL;
        }
        status = ExecuteInTurn(op, ref reader, caller, context, ref body);
        // Two holders that wait for each other must not keep each other's delegations alive.
        if (!context.ReadOnly && status != Errno.EDELEGATED && volume.Has(Feature.PatientRecalls))
        {
            delegation.NoteHeard(caller);
        }
        return status;
    }

    private Errno ExecuteInTurn(FileOp op, ref WireReader reader, scoped in Caller caller,
        scoped in ExecutionContext context, ref WireWriter body)
    {
        if (caller.Turn?.HasCome(volume, op, caller.Client) == false)
        {
            return Errno.EOUTOFTURN;
        }
        if (snapshots.Serves(op, reader))
        {
            return snapshots.Execute(op, ref reader, caller, context.ResultPages, ref body);
        }
        // A new session may have to recall the drive before it can begin.
        if (!ended.IsFenced(caller.Client) || op == FileOp.Recall)
        {
            return Run(op, ref reader, caller, context, ref body);
        }
        if (op != FileOp.ReclaimOrphans || context.ReadOnly)
        {
            return Errno.EEVICTED;
        }
        Errno status = Run(op, ref reader, caller, context, ref body);
        if (status == Errno.Ok)
        {
            ended.Readmit(caller.Client);
        }
        return status;
    }

    /// <summary>Executes an operation on the live drive.</summary>
    public Errno Run(FileOp op, ref WireReader reader, scoped in Caller caller, scoped in ExecutionContext context,
        ref WireWriter body)
    {
        handles.BeginRequest(op, caller);
        volume.Shares.InTheWay = 0;
        long allocated = volume.Zones.Allocated;
        Errno status = Dispatch(op, ref reader, caller, context, ref body);
        conflicts.Charge(volume.Zones.Allocated - allocated);
        return status == Errno.EDQUOT && conflicts.RecallShares(caller) ? Errno.EDELEGATED : status;
    }

    private Errno Dispatch(FileOp op, ref WireReader reader, scoped in Caller caller,
        scoped in ExecutionContext context, ref WireWriter body)
    {
        // Builds of earlier versions admit what they do not know as a mutation.
        bool isRead = ReadRouter.IsReadOnly(op)
            && (op is not (FileOp.MapChunks or FileOp.ReadMasked) || volume.Has(Feature.Chunks))
            && (op is not (FileOp.GetGrants or FileOp.FindGrants) || context.ReadOnly || router.IsKnownReadOnly(op));
        if (!delegation.Admits(op, reader, caller, isOrdered: !context.ReadOnly, isRead))
        {
            return Errno.EDELEGATED;
        }
        if (context.ReadOnly && !isRead)
        {
            return Errno.EROFS;
        }
        // A background sync leaves the drive's figures as its mount has cached them.
        bool onlyCounts = op == FileOp.CountChanges && reader.Remaining == 0 && ChangeCounts.Exist(volume);
        return context.ReadOnly || router.IsKnownReadOnly(op) || onlyCounts
            ? router.Read(op, ref reader, caller, context.ResultPages, ref body)
            : Mutate(op, ref reader, caller, context, ref body);
    }

    /// <summary>What a mount needs in order to read.</summary>
    private bool IsAllowedWhenSealed(FileOp op) => op is FileOp.Fsync or FileOp.ReclaimOrphans
        or FileOp.ReleaseOrphan or FileOp.KeepOpen or FileOp.SetLocks or FileOp.Return or FileOp.Recall
        or FileOp.Changes || (op == FileOp.CountChanges && volume.Has(Feature.CountedChanges));

    private static bool IsWrite(FileOp op, WireReader arguments)
    {
        arguments.Bytes(LockFence.WireBytes);
        return (op == FileOp.Fenced ? (FileOp)arguments.U16() : op) == FileOp.Write;
    }

    private Errno Mutate(FileOp op, ref WireReader reader, scoped in Caller caller,
        scoped in ExecutionContext context, ref WireWriter body)
    {
        if (volume.Super.IsSealed && !IsAllowedWhenSealed(op))
        {
            return Errno.EROFS;
        }
        mutation.BeginOperation(caller, reader.Remaining);
        Errno status = Errno.ENOSPC;
        if (op == FileOp.Changes)
        {
            status = Changes(ref reader, caller, context, ref body);
        }
        else if (copies.Admits(op, reader, caller))
        {
            status = router.Route(op, ref reader, caller, context.ResultPages, ref body);
        }
        mutation.End();
        // The mount has not predicted such a write, and resends it outside a Changes.
        return status == Errno.ENOSPC && budget.IsTooScattered ? Errno.EOUTDATED : status;
    }

    private Errno Changes(ref WireReader reader, scoped in Caller caller, scoped in ExecutionContext context,
        ref WireWriter body)
    {
        WireReader arguments = reader;
        ulong before = reader.U64();
        if (!BatchedChange.TryCount(reader, out uint count))
        {
            return Errno.EINVAL;
        }
        bool isLate = before >= (caller.Has(Rule.LateChanges) ? FileLimits.Late : FileLimits.AnyTurn);
        if (!isLate && !((caller.Turn is not null || delegation.IsInTurn(before, caller))
            && delegation.Covers(arguments, caller)))
        {
            return Errno.EAGAIN;
        }
        long baseNanos = isLate ? (long)(before - FileLimits.Late) : long.MaxValue;
        WireWriter start = body;
        body.U64(0);
        for (int i = 0; BatchedChange.TryRead(ref reader, out BatchedChange change); i++)
        {
            BfsAssert.That(body.Remaining >= MaxChangeBytes);
            Errno status = WriteResult(change, baseNanos, context, ref body);
            // Later changes may rely on this one, as the removal of an original does on its copy.
            if (status != Errno.Ok && caller.Turn is { } turn && (turn.MayFail >> i & 1) == 0)
            {
                count = (uint)i;
                break;
            }
        }
        if (caller.Turn is not null)
        {
            ChangeCounts.Add(volume, caller.Client, count);
        }
        start.I64(delegation.BlocksPromised);
        delegation.CountChanges(count, caller);
        return Errno.Ok;
    }

    private Errno WriteResult(scoped in BatchedChange change, long baseNanos, scoped in ExecutionContext context,
        ref WireWriter body)
    {
        WireWriter head = body;
        body.I32(0);
        body.U16(0);
        int start = body.Length;
        Errno status = ExecuteChange(change, baseNanos, context, ref body);
        if (status != Errno.Ok)
        {
            body = body.Truncated(start);
        }
        head.I32((int)status);
        head.U16((ushort)(body.Length - start));
        return status;
    }

    private Errno ExecuteChange(scoped in BatchedChange change, long baseNanos, scoped in ExecutionContext context,
        ref WireWriter body)
    {
        var reader = new WireReader(change.Operation);
        Errno status = Caller.Read(ref reader, config, volume, context, out FileOp op, out Caller caller);
        if (status != Errno.Ok)
        {
            return status;
        }
        if (router.IsKnownReadOnly(op) || op is FileOp.Changes or FileOp.Return or FileOp.Recall
                or FileOp.ReclaimOrphans or FileOp.KeepOpen or FileOp.SetLocks)
        {
            return Errno.ENOSYS;
        }
        if (change.Reserved != default && op is not (FileOp.Create or FileOp.Mknod or FileOp.Mkdir or FileOp.Symlink))
        {
            return Errno.EINVAL;
        }
        (caller.Reserved, caller.BaseNanos, caller.IsWriteBack) = (change.Reserved, baseNanos, true);
        if (change.TimeNanos > (volume.Own.Exists ? volume.Own.GrantedNanos : volume.Super.LastChangeNanos)
            && change.TimeNanos <= times.NowNanos(caller) + MaxAheadNanos)
        {
            caller.ChangeNanos = change.TimeNanos;
        }
        return Mutate(op, ref reader, caller, context, ref body);
    }
}
