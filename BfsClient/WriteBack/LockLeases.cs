using BfsCore.FileProtocol;

namespace BfsClient.FileSystem;

/// <summary>
/// This mount's locks at the replicas, which grant them for as long as they are renewed. Sets and renews them, detects
/// their loss, and fences changes of locked files (docs/client-cache.md, "Locks").
/// </summary>
/// <param name="drive">Sends the operations.</param>
/// <param name="isAlone">Whether this mount holds the delegation.</param>
/// <param name="lost">Told of a file whose locks were lost.</param>
internal sealed class LockLeases(KnownDrive drive, Func<bool> isAlone, Action<OpenInode> lost)
{
    private readonly LockBudget _budget = new();
    private uint _serial;
    private long _returns;
    private int _rollbacks;

    // As the last grant of locks, or of the delegation, has said.
    private bool _replicasFence;

    /// <summary>While it stays the same nobody else has used the drive; null if somebody may do so now.</summary>
    public long? DelegationEpoch() => isAlone() ? _returns : null;

    /// <summary>Whether a file's locks can change without the replicas.</summary>
    public bool AreLocal(LockedFile locked) => locked.IsDelegated && isAlone();

    public void NoteDelegationReturn() => _returns++;

    public void NoteRollback() => _rollbacks++;

    /// <summary>Replaces a file's locks by a set that adds to them.</summary>
    /// <returns>ELOCKLOST if the present ones are lost.</returns>
    public async ValueTask<Errno> AcquireAsync(OpenInode node, ProgramLocks next)
    {
        LockedFile locked = node.Locked!;
        await locked.Exchange.EnterAsync();
        try
        {
            return locked.IsLost ? Errno.ELOCKLOST
                : !_budget.Allows(locked, next.Held.Count) ? Errno.ENOLCK
                : AreLocal(locked) ? SetLocally(node, next)
                : await AcquireAtReplicasAsync(node, next);
        }
        finally
        {
            EndExchange(locked);
        }
    }

    /// <summary>Replaces a file's locks by a set that adds nothing.</summary>
    public async ValueTask<Errno> ReleaseAsync(OpenInode node, ProgramLocks next)
    {
        LockedFile locked = node.Locked!;
        await locked.Exchange.EnterAsync();
        Errno status = Errno.Ok;
        try
        {
            if (!_budget.Allows(locked, next.Held.Count))
            {
                status = Errno.ENOLCK;
            }
            else if (locked.IsLost)
            {
                (locked.Locks, locked.IsLost) = (next, next.Held.Count > 0);
            }
            else if (AreLocal(locked))
            {
                SetLocally(node, next);
            }
            else
            {
                // Released whatever the reply: unrenewed locks expire. Later writes must not carry their token.
                LockFence fence = locked.Fence;
                locked.Locks = next;
                _budget.Reserve(locked, Math.Max(locked.Reserved, next.Held.Count));
                status = await ConfirmAsync(node, fence);
                NoteUnsynced(node);
            }
        }
        finally
        {
            EndExchange(locked);
        }
        return status == Errno.ELOCKLOST ? Errno.Ok : status;
    }

    /// <summary>Tells the replicas of a file's locks as they are, or finds that they are lost.</summary>
    /// <param name="isRecovery">A rollback may have undone their last change.</param>
    public async ValueTask<Errno> RenewAsync(OpenInode node, bool isRecovery = false)
    {
        LockedFile locked = node.Locked!;
        await locked.Exchange.EnterAsync();
        Errno status = locked.IsLost ? Errno.ELOCKLOST : Errno.Ok;
        // A node that was dropped meanwhile has nothing to tell: the file's locks may be those of a new node.
        if (isRecovery || (!locked.IsLost && (locked.IsUnsent || locked.Locks.Held.Count > 0)))
        {
            status = await (locked.IsLost ? ClearAsync(node) : ConfirmAsync(node, locked.Fence));
        }
        if (isRecovery)
        {
            NoteUnsynced(node);
        }
        EndExchange(locked);
        return status;
    }

    /// <summary>
    /// Has a file's content changed, unless locks that this mount holds on it are lost: then the result is EIO.
    /// </summary>
    public ValueTask<Errno> MutateAsync(OpenInode node, Mutation change, CallToken? call) =>
        node.Locked is { Locks.Held.Count: > 0 } or { DirtyPagesCtimeNanos: not 0 }
            ? MutateFencedAsync(node, change, call) : drive.ChangeAsync(change, call);

    private async ValueTask<Errno> MutateFencedAsync(OpenInode node, Mutation change, CallToken? call)
    {
        LockedFile locked = node.Locked!;
        for (int losses = locked.Losses; !locked.IsLost && locked.Losses == losses;)
        {
            change.Fence = _replicasFence ? locked.WriteFence : default;
            Errno status = await drive.ChangeAsync(change, call);
            if (status == Errno.ENOSYS && change.Fence != default)
            {
                _replicasFence = false;
            }
            else if (status != Errno.ELOCKLOST)
            {
                return status;
            }
            // The token may only be out of date: an unlock has overtaken the change, or a rollback undid the lock.
            else if (await RenewAsync(node) != Errno.Ok || locked.WriteFence == change.Fence)
            {
                break;
            }
        }
        drive.ForgetContent(node.Cached);
        return Errno.EIO;
    }

    private Errno SetLocally(OpenInode node, ProgramLocks next)
    {
        LockedFile locked = node.Locked!;
        _replicasFence |= drive.DelegationHasFencing;
        if (node.NeedsWriteBack && locked.DirtyPagesCtimeNanos == 0)
        {
            locked.DirtyPagesCtimeNanos = locked.CtimeNanos;
        }
        (locked.Locks, locked.IsUnsent) = (next, next.Held.Count > 0 || locked.SentCount > 0);
        return Errno.Ok;
    }

    private async ValueTask<Errno> AcquireAtReplicasAsync(OpenInode node, ProgramLocks next)
    {
        LockedFile locked = node.Locked!;
        _budget.Reserve(locked, Math.Max(locked.Reserved, next.Held.Count));
        // EAGAIN does not say whether the conflict is with the new lock, or with one that they did not know.
        bool isInDoubt = locked.IsUnsent && locked.Locks.Held.Count > 0;
        while (true)
        {
            if (isInDoubt && await ConfirmAsync(node, locked.Fence) is not Errno.Ok and var failure)
            {
                return failure;
            }
            // The reply may be older than the delegation: then others may have locked the file between the two.
            long? alone = DelegationEpoch();
            int rollbacks = _rollbacks;
            LockReply reply = await SendAsync(node, next, locked.Fence, isNew: true);
            if (reply.Status == Errno.Ok)
            {
                locked.Locks = next;
                locked.IsDelegated = !reply.HaveOthers && alone is not null && DelegationEpoch() == alone
                    && rollbacks == _rollbacks;
            }
            if (reply.Status != Errno.ELOCKLOST)
            {
                return reply.Status;
            }
            isInDoubt = true;
        }
    }

    /// <summary>Sends locks that programs hold already. If they are refused they are lost: ELOCKLOST.</summary>
    private async ValueTask<Errno> ConfirmAsync(OpenInode node, LockFence fence)
    {
        LockedFile locked = node.Locked!;
        Errno status = (await SendAsync(node, locked.Locks, fence, isNew: locked.IsUnsent)).Status;
        if (status == Errno.ELOCKLOST && locked.Rollbacks == _rollbacks && drive.Unsynced is not null)
        {
            // Only a durable reply is sure to come after the report of a rollback.
            await drive.SyncInBackgroundAsync(locked.User!.Opener);
        }
        if (status == Errno.ELOCKLOST && locked.Rollbacks != _rollbacks)
        {
            // The replicas have forgotten them, which did no harm unless another mount has used the file since.
            status = (await SendAsync(node, locked.Locks, new LockFence(0, locked.CtimeNanos), isNew: true)).Status;
        }
        if (status is not (Errno.ELOCKLOST or Errno.EAGAIN))
        {
            return status;
        }
        (locked.IsLost, locked.IsDelegated, locked.IsUnsent) = (locked.Locks.Held.Count > 0, false, false);
        locked.Losses++;
        lost(node);
        await ClearAsync(node);
        return Errno.ELOCKLOST;
    }

    /// <summary>The replicas may still have an earlier set of locks that were lost.</summary>
    private async ValueTask<Errno> ClearAsync(OpenInode node) =>
        (await SendAsync(node, ProgramLocks.None, fence: default, isNew: false)).Status;

    /// <param name="isNew">The set adds to what the replicas have, so earlier sets must not pass for it.</param>
    private async ValueTask<LockReply> SendAsync(OpenInode node, ProgramLocks locks, LockFence fence, bool isNew)
    {
        LockedFile locked = node.Locked!;
        uint serial = isNew || locked.Serial == 0 ? _serial = Math.Max(1, unchecked(_serial + 1)) : locked.Serial;
        int rollbacks = _rollbacks;
        LockReply reply = await drive.TellOfLocksAsync(Encode(node, locks, serial, fence));
        // Replicas of an earlier version keep no locks: they count on this machine only.
        reply = reply.Status == Errno.ENOSYS ? new LockReply(Errno.Ok, HaveOthers: true, CtimeNanos: null) : reply;
        if (reply.Status == Errno.Ok)
        {
            _replicasFence = reply.CtimeNanos is not null;
            (locked.SentCount, locked.Rollbacks) = (locks.Held.Count, rollbacks);
            locked.Serial = _replicasFence && locks.Held.Count > 0 ? serial : 0;
            // Replicas that do not fence have not noted the lock, and would later take earlier changes for its loss.
            locked.CtimeNanos = reply.CtimeNanos ?? 0;
            if (isNew)
            {
                NoteUnsynced(node);
            }
        }
        // After an error, locks that are held are sent again with the next heartbeat.
        locked.IsUnsent &= reply.Status != Errno.Ok && locked.Locks.Held.Count > 0;
        return reply;
    }

    private OpBuffer Encode(OpenInode node, ProgramLocks locks, uint serial, LockFence fence)
    {
        OpBuffer buffer = drive.Rent();
        WireWriter writer = buffer.Begin(FileOp.SetLocks, node.Locked!.User!.Opener, node.Handle);
        writer.U16((ushort)locks.Held.Count);
        foreach (FileLock held in locks.Held)
        {
            writer.U8((byte)held.Kind);
            writer.U8(held.OfWhole ? (byte)1 : (byte)0);
            writer.U64(held.First);
            writer.U64(held.Last);
        }
        writer.U32(serial);
        fence.Write(ref writer);
        return buffer.Written(writer);
    }

    private void NoteUnsynced(OpenInode node) => drive.Unsynced?.Add(UnsyncedKind.Locks, node.Handle);

    private void EndExchange(LockedFile locked)
    {
        _budget.Reserve(locked, Math.Max(locked.Locks.Held.Count, locked.IsUnsent ? locked.SentCount : 0));
        locked.Exchange.Exit();
    }
}
