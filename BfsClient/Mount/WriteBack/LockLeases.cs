using BfsClient.Mount.Async;
using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>
/// This mount's locks at the replicas, which grant them for as long as they are renewed. Sets and renews them, detects
/// their loss, and fences mutations of locked files (docs/internals/client-cache.md, "Locks").
/// </summary>
/// <param name="delegation">Null if the mount never requests it.</param>
/// <param name="standIn">Overrides the delegation in saying whether this mount holds the whole drive; usually
/// null.</param>
internal sealed class LockLeases(OrderedRpc rpc, DataCache data, Mutator mutator, Delegation? delegation,
    Func<bool>? standIn, Func<long> nowMicros)
{
    /// <summary>Two renewal intervals. The replicas keep a lock for three.</summary>
    private const long ValidMicros = 20_000_000;

    private readonly LockBudget _budget = new();
    private uint _serial;
    private long _returns;

    /// <summary>Posts each file whose locks were lost to another mount.</summary>
    public EventQueue<OpenInode> Losses { get; } = new();

    /// <summary>No other mount can change or lock anything now.</summary>
    public bool HoldsDrive => standIn?.Invoke() ?? mutator.HoldsDrive;

    /// <summary>No other mount can see, change or lock this file now.</summary>
    public bool Holds(FileHandle file) => standIn?.Invoke() ?? delegation?.Holds(file) ?? false;

    public bool Covers(FileHandle file) => delegation?.Extent.Covers(file) ?? true;

    /// <summary>
    /// A number that stays the same only while no other mount can use the file; null if the file is not held.
    /// </summary>
    public long? DelegationEpoch(FileHandle file) => Holds(file) ? _returns : null;

    /// <summary>Whether a file's locks can change without the replicas. In a snapshot they protect nothing.</summary>
    public bool AreLocal(OpenInode inode) =>
        inode.Handle.IsOfSnapshot() || (inode.Locked is { IsDelegated: true } && Holds(inode.Handle));

    /// <summary>The renewal of the file's locks is overdue, as after a suspension.</summary>
    public bool MayHaveExpired(OpenInode inode) =>
        inode.Locked is { Serial: not 0 } locked && nowMicros() - locked.SentMicros > ValidMicros;

    /// <summary>
    /// Whether a file's locks must be renewed. Released locks are renewed too, until their release and the writes made
    /// under them have been sent.
    /// </summary>
    public bool NeedsRenewal(OpenInode inode) => inode.Locked switch
    {
        { Locks.Held.Count: > 0 } => true,
        { Sent.Held.Count: > 0 } locked =>
            locked.Exchange.IsHeld || !inode.Writes.IsEmpty || !rpc.IsFlushedFor(inode.Handle),
        _ => false,
    };

    public void NoteDelegationReturn() => _returns++;

    /// <summary>Replaces a file's locks by a set that adds to them.</summary>
    /// <returns>ELOCKLOST if the present ones are lost.</returns>
    public async ValueTask<Errno> AcquireAsync(OpenInode inode, ProgramLocks next)
    {
        LockedFile locked = inode.Locked!;
        await locked.Exchange.EnterAsync();
        try
        {
            if (locked.IsLost || !_budget.Allows(locked, next.Held.Count))
            {
                return locked.IsLost ? Errno.ELOCKLOST : Errno.ENOLCK;
            }
            return AreLocal(inode) ? SetLocally(inode, next) : await AcquireAtReplicasAsync(inode, next);
        }
        finally
        {
            EndExchange(locked);
        }
    }

    /// <summary>Replaces a file's locks by a set that adds nothing.</summary>
    public async ValueTask<Errno> ReleaseAsync(OpenInode inode, ProgramLocks next)
    {
        LockedFile locked = inode.Locked!;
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
            else if (AreLocal(inode))
            {
                SetLocally(inode, next);
            }
            else
            {
                // Released whatever the reply: unrenewed locks expire. Later writes must not carry their token.
                LockFence fence = locked.Fence;
                locked.Locks = next;
                _budget.Reserve(locked, Math.Max(locked.Reserved, next.Held.Count));
                status = await ConfirmAsync(inode, fence);
            }
        }
        finally
        {
            EndExchange(locked);
        }
        return status == Errno.ELOCKLOST ? Errno.Ok : status;
    }

    /// <summary>
    /// Renews the locks that the replicas have. The renewal overtakes the queue and any pending change of the locks,
    /// because those may take longer than the locks last.
    /// </summary>
    /// <returns>False if the replicas may lack the current locks; see <see cref="ResendAsync"/>.</returns>
    public async ValueTask<bool> TryRenewAsync(OpenInode inode)
    {
        LockedFile locked = inode.Locked!;
        await locked.InFlight.EnterAsync();
        try
        {
            if (locked.IsLost || locked.Sent.Held.Count == 0)
            {
                return false;
            }
            LockReply reply = await TransmitAsync(inode, locked.Sent, new LockFence(locked.Serial, 0), isNew: false);
            if (reply.Status == Errno.EAGAIN && !locked.IsUnsent)
            {
                NoteLoss(inode);
            }
            return reply.Status == Errno.Ok && !locked.IsUnsent;
        }
        finally
        {
            locked.InFlight.Exit();
        }
    }

    /// <summary>Sends a file's current locks, or finds that they are lost.</summary>
    public async ValueTask<Errno> ResendAsync(OpenInode inode)
    {
        if (inode.Handle.IsOfSnapshot())
        {
            return Errno.Ok;
        }
        LockedFile locked = inode.Locked!;
        await locked.Exchange.EnterAsync();
        Errno status = locked.IsLost ? Errno.ELOCKLOST : Errno.Ok;
        // An inode that has left the table must send nothing: a newer OpenInode may hold the file's locks by now.
        if (!locked.IsLost && (locked.IsUnsent || locked.Locks.Held.Count > 0))
        {
            status = await ConfirmAsync(inode, locked.Fence);
        }
        EndExchange(locked);
        return status;
    }

    /// <summary>Mutates a file's data, or fails with EIO if this mount's locks on it are lost.</summary>
    public ValueTask<Errno> MutateAsync(OpenInode inode, Mutation mutation, CallToken? call) =>
        inode.Locked is { Locks.Held.Count: > 0 } or { DirtyPagesCtimeNanos: not 0 }
            ? MutateFencedAsync(inode, mutation, call) : mutator.MutateAsync(mutation, call);

    private async ValueTask<Errno> MutateFencedAsync(OpenInode inode, Mutation mutation, CallToken? call)
    {
        LockedFile locked = inode.Locked!;
        for (int losses = locked.Losses; !locked.IsLost && locked.Losses == losses;)
        {
            mutation.Fence = locked.WriteFence;
            Errno status = await mutator.MutateAsync(mutation, call);
            if (status != Errno.ELOCKLOST)
            {
                return status;
            }
            // The token may merely be stale: an unlock has overtaken the mutation.
            if (await ResendAsync(inode) != Errno.Ok || locked.WriteFence == mutation.Fence)
            {
                break;
            }
        }
        data.Invalidate(inode.Cached);
        return Errno.EIO;
    }

    private static Errno SetLocally(OpenInode inode, ProgramLocks next)
    {
        LockedFile locked = inode.Locked!;
        if (inode.NeedsWriteBack && locked.DirtyPagesCtimeNanos == 0)
        {
            locked.DirtyPagesCtimeNanos = locked.CtimeNanos;
        }
        locked.Locks = next;
        locked.IsUnsent = !inode.Handle.IsOfSnapshot() && (next.Held.Count > 0 || locked.Sent.Held.Count > 0);
        return Errno.Ok;
    }

    private async ValueTask<Errno> AcquireAtReplicasAsync(OpenInode inode, ProgramLocks next)
    {
        LockedFile locked = inode.Locked!;
        _budget.Reserve(locked, Math.Max(locked.Reserved, next.Held.Count));
        // EAGAIN does not say whether the conflict is with the new lock, or with an unsent one.
        bool isInDoubt = locked.IsUnsent && locked.Locks.Held.Count > 0;
        while (true)
        {
            if (isInDoubt && await ConfirmAsync(inode, locked.Fence) is not Errno.Ok and var failure)
            {
                return failure;
            }
            // If the delegation began during the request, others may have locked the file after the reply.
            long? epoch = DelegationEpoch(inode.Handle);
            LockReply reply = await SendAsync(inode, next, locked.Fence, isNew: true);
            if (reply.Status == Errno.Ok)
            {
                if (!reply.HaveOthers)
                {
                    delegation?.Extent.Wanted.NoteMiss(inode.Handle);
                }
                locked.Locks = next;
                locked.IsDelegated = !reply.HaveOthers && epoch is not null && DelegationEpoch(inode.Handle) == epoch;
            }
            if (reply.Status != Errno.ELOCKLOST)
            {
                return reply.Status;
            }
            isInDoubt = true;
        }
    }

    /// <summary>Sends locks that programs hold already. If they are refused they are lost: ELOCKLOST.</summary>
    private async ValueTask<Errno> ConfirmAsync(OpenInode inode, LockFence fence)
    {
        LockedFile locked = inode.Locked!;
        Errno status = (await SendAsync(inode, locked.Locks, fence, isNew: locked.IsUnsent)).Status;
        if (status is not (Errno.ELOCKLOST or Errno.EAGAIN))
        {
            return status;
        }
        if (!locked.IsLost)
        {
            NoteLoss(inode);
        }
        await ClearAsync(inode);
        return Errno.ELOCKLOST;
    }

    private void NoteLoss(OpenInode inode)
    {
        LockedFile locked = inode.Locked!;
        (locked.IsLost, locked.IsDelegated, locked.IsUnsent) = (locked.Locks.Held.Count > 0, false, false);
        locked.Sent = ProgramLocks.None;
        locked.Losses++;
        Losses.Post(inode);
    }

    /// <summary>Removes any earlier set of the lost locks that the replicas may still have.</summary>
    private async ValueTask<Errno> ClearAsync(OpenInode inode) =>
        (await SendAsync(inode, ProgramLocks.None, fence: default, isNew: false)).Status;

    /// <summary>Replaces the locks at the replicas, once these have the file's queued mutations.</summary>
    private async ValueTask<LockReply> SendAsync(OpenInode inode, ProgramLocks locks, LockFence fence, bool isNew)
    {
        LockedFile locked = inode.Locked!;
        if (!rpc.IsFlushedFor(inode.Handle))
        {
            await rpc.FlushAsync();
        }
        await locked.InFlight.EnterAsync();
        try
        {
            if (locked.IsLost && locks.Held.Count > 0)
            {
                // A renewal has found the loss meanwhile.
                return new LockReply(Errno.ELOCKLOST, HaveOthers: true, CtimeNanos: 0);
            }
            if (!isNew || locks.Held.Count == 0)
            {
                // Whatever the reply, renewals must not bring back what this set releases.
                locked.Sent = locks;
            }
            LockReply reply = await TransmitAsync(inode, locks, fence, isNew);
            // After an error, locks that are held are sent again with the next heartbeat.
            locked.IsUnsent &= reply.Status != Errno.Ok && locked.Locks.Held.Count > 0;
            return reply;
        }
        finally
        {
            locked.InFlight.Exit();
        }
    }

    /// <param name="isNew">The set adds locks. It gets a new serial number, so that earlier sets are not mistaken for
    /// it.</param>
    private async ValueTask<LockReply> TransmitAsync(OpenInode inode, ProgramLocks locks, LockFence fence, bool isNew)
    {
        LockedFile locked = inode.Locked!;
        uint serial = isNew || locked.Serial == 0 ? _serial = Math.Max(1, unchecked(_serial + 1)) : locked.Serial;
        long sentMicros = nowMicros();
        OpBuffer request = Encode(inode, locks, serial, fence);
        // Locking counts as work that makes the delegation worth having.
        delegation?.Use();
        LockReply reply = await rpc.SetLocksAsync(request);
        if (reply.Status != Errno.Ok)
        {
            return reply;
        }
        (locked.Sent, locked.SentMicros) = (locks, sentMicros);
        locked.Serial = locks.Held.Count > 0 ? serial : 0;
        // A renewal says nothing about unsent locks, which depend on the earlier change time.
        if (isNew || !locked.IsUnsent)
        {
            locked.CtimeNanos = reply.CtimeNanos;
        }
        return reply;
    }

    private OpBuffer Encode(OpenInode inode, ProgramLocks locks, uint serial, LockFence fence)
    {
        OpBuffer buffer = rpc.Rent();
        WireWriter writer = buffer.Begin(FileOp.SetLocks, inode.Locked!.User!.Opener, inode.Handle);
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

    private void EndExchange(LockedFile locked)
    {
        _budget.Reserve(locked, Math.Max(locked.Locks.Held.Count, locked.IsUnsent ? locked.Sent.Held.Count : 0));
        locked.Exchange.Exit();
    }
}
