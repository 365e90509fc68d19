using BfsClient.Mount.Async;
using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// The locks of fcntl(2), flock(2) and Windows. On Linux it arbitrates between this machine's programs;
/// <see cref="LockLeases"/> has the replicas arbitrate between machines.
/// </summary>
internal sealed class LockManager(OrderedRpc rpc, DataCache data, LockLeases leases, LockRenewer renewer,
    WriteBuffer writes, FrontEndEvents frontEnd, LossLog log, BackgroundWork work, Action<TimeSpan, Action> after)
{
    private const int MaxBackoffDoublings = 7;
    private const int MaxUncontended = 16_384;

    /// <summary>
    /// Files that no other mount can have locked, each with the delegation epoch for which that is true. Entries
    /// outlast the close, because Windows locks a file at every open.
    /// </summary>
    private readonly Dictionary<FileHandle, long> _uncontended = [];

    /// <inheritdoc cref="FileOperations.SetLockAsync"/>
    public async ValueTask<Errno> SetAsync(OpenFile file, FileLock wanted, bool waits, CallToken? call)
    {
        if (call is { Interrupted: true })
        {
            return Errno.EINTR;
        }
        OpenInode inode = file.Inode;
        LockedFile locked = BeginLocking(file);
        // Programs use alarms to end waits. But no signal ends a call that releases a lock, which cannot be undone.
        call?.EndsWithSignal = waits && !locked.Locks.IsWeakenedBy(wanted);
        if (wanted.Kind == LockKind.None)
        {
            return await UnlockAsync(inode, wanted);
        }
        await AwaitReleasesAsync(file);
        locked.NoteOwner(file, wanted.Owner);
        for (int attempts = 0; ; attempts++)
        {
            Errno status = await TryLockAsync(inode, wanted, call);
            if (status == Errno.ENOLCK)
            {
                await renewer.SendAsync(l => l.IsUnsent && l.Sent.Held.Count > l.Locks.Held.Count);
                status = await TryLockAsync(inode, wanted, call);
            }
            bool holds = locked.Locks.HasOwner(wanted.Owner, wanted.OfWhole);
            if (holds && wanted.OfWhole && (status == Errno.ELOCKLOST || (status == Errno.EAGAIN && waits)))
            {
                // flock(2) converts by unlocking first; otherwise two upgraders would deadlock.
                await UnlockAsync(inode, wanted with { Kind = LockKind.None });
                continue;
            }
            if (status == Errno.ELOCKLOST)
            {
                // The owner of a lost record lock gets EIO, or it would act on data that it read under that lock.
                status = holds ? Errno.EIO : Errno.EAGAIN;
            }
            if (status == Errno.Ok)
            {
                inode.NoteLockGranted();
            }
            if (status != Errno.EAGAIN || !waits)
            {
                return status;
            }
            // Signals are checked only between attempts. Otherwise frequent signals would let no attempt succeed.
            if (call is { Signalled: true })
            {
                return Errno.EINTR;
            }
            await AwaitUnlockAsync(file, attempts);
        }
    }

    /// <summary>Waits for an unlock on this mount, or 1 to 128 ms: other mounts do not announce theirs.</summary>
    /// <param name="attempts">How often the caller has waited for this lock before.</param>
    public ValueTask AwaitUnlockAsync(OpenFile file, int attempts) => BeginLocking(file)
        .WaitForReleaseAsync(TimeSpan.FromMilliseconds(1 << Math.Min(attempts, MaxBackoffDoublings)), after);

    /// <summary>
    /// Replaces an owner's locks by a superset or a subset of them, for a front end that arbitrates between its own
    /// programs. The locks end with the open file at the latest.
    /// </summary>
    /// <returns>EAGAIN if another mount's lock conflicts; ELOCKLOST if this mount's locks on the file are
    /// lost.</returns>
    public async ValueTask<Errno> ReplaceAsync(OpenFile file, ulong owner, IReadOnlyList<FileLock> wanted)
    {
        OpenInode inode = file.Inode;
        LockedFile locked = BeginLocking(file);
        locked.NoteOwner(file, owner);
        await locked.Requests.EnterAsync();
        ProgramLocks next =
            new([.. locked.Locks.Held.Where(l => l.Owner != owner).Concat(wanted).OrderBy(l => l.First)]);
        int added = next.Held.Count - locked.Locks.Held.Count;
        Errno status = Errno.Ok;
        try
        {
            if (added != 0)
            {
                status = await (added > 0 ? AcquireAsync(inode, next, weakens: false, call: null)
                    : ReduceAsync(inode, next));
            }
            NoteIfUncontended(inode);
        }
        finally
        {
            EndRequest(inode);
        }
        if (added <= 0)
        {
            locked.WakeWaiters();
        }
        return status;
    }

    /// <summary>The locks that other mounts hold on a file.</summary>
    public async ValueTask<Outcome<List<FileLock>>> ListOthersAsync(Credentials cred, FileHandle file)
    {
        List<FileLock> found = [];
        if (file.IsOfSnapshot() || IsUncontended(file))
        {
            return found;
        }
        OpBuffer buffer = rpc.Rent();
        WireWriter writer = buffer.Begin(FileOp.GetLocks, cred, file);
        byte[] body = new byte[BfsCore.Limits.MaxResultBytes];
        InvokeResult result = await rpc.ReadAsync(buffer.Written(writer), body, call: null);
        for (WireReader locks = new(body.AsSpan(0, result.BodyBytes)); locks.Remaining >= FileLimits.LockBytes;)
        {
            // Process numbers mean nothing on other machines.
            found.Add(new FileLock((LockKind)locks.U8(), locks.U8() != 0, Owner: 0, locks.U64(), locks.U64()));
        }
        return result.Status == Errno.Ok ? found : result.Status;
    }

    /// <inheritdoc cref="FileOperations.FindLockAsync"/>
    public async ValueTask<Outcome<FileLock?>> FindAsync(OpenFile file, FileLock wanted)
    {
        await AwaitReleasesAsync(file);
        LockedFile? locked = file.Inode.Locked;
        if (locked?.Locks.FindConflict(wanted) is { } own)
        {
            return (FileLock?)own;
        }
        if (leases.AreLocal(file.Inode))
        {
            return (FileLock?)null;
        }
        Outcome<List<FileLock>> others = await ListOthersAsync(file.Opener, file.Handle);
        return others.Failed ? others.Error : FirstConflict(wanted, others.Value);
    }

    /// <summary>
    /// To be awaited before a lock is released or downgraded: the next holder must see what was stored through memory
    /// maps. While the locks are local, that holder is on this mount, and shares the pages.
    /// </summary>
    public ValueTask BeforeUnlockAsync(OpenFile file, ulong owner)
    {
        OpenInode inode = file.Inode;
        if (inode.MappableCount == 0 || (inode.Cached.Last.SizeBytes == 0 && inode.Writes.IsEmpty)
            || inode.Locked?.Locks.Held.Any(l => l.Owner == owner && l.Kind == LockKind.Exclusive) != true)
        {
            return default;
        }
        if (!leases.AreLocal(inode))
        {
            return frontEnd.PageWriteBacks.PostAsync(inode.Handle);
        }
        inode.DeferWriteBack();
        return default;
    }

    /// <summary>Applies an unlock.</summary>
    public async ValueTask<Errno> ReleaseAsync(OpenInode inode, FileLock released)
    {
        LockedFile locked = inode.Locked!;
        await locked.Requests.EnterAsync();
        try
        {
            return await ReduceAsync(inode, locked.Locks.With(released));
        }
        finally
        {
            EndRequest(inode);
            locked.WakeWaiters();
        }
    }

    /// <summary>An open file's last descriptor is closed, which ends all locks that were taken through it.</summary>
    public async ValueTask ReleaseAllAsync(OpenFile file)
    {
        LockedFile locked = file.Inode.Locked!;
        locked.NoteRelease(file);
        await locked.Requests.EnterAsync();
        ProgramLocks next = new([.. locked.Locks.Held.Where(l => !file.LockOwners.Contains(l.Owner))]);
        if (next.Held.Count < locked.Locks.Held.Count)
        {
            await ReduceAsync(file.Inode, next);
        }
        locked.Requests.Exit();
        locked.WakeWaiters();
    }

    private static FileLock? FirstConflict(in FileLock wanted, List<FileLock> others)
    {
        foreach (FileLock other in others)
        {
            if (wanted.ConflictsWith(other))
            {
                return other;
            }
        }
        return null;
    }

    private LockedFile BeginLocking(OpenFile file)
    {
        OpenInode inode = file.Inode;
        // No other mount can have locked a file that was created under the current delegation.
        LockedFile locked = inode.Locked ?? inode.BeginLocking(isDelegated: IsUncontended(inode.Handle)
            || (inode.CreatedInEpoch is { } epoch && leases.DelegationEpoch(inode.Handle) == epoch),
            inode.Cached.Last.CtimeNanos);
        locked.User = file;
        return locked;
    }

    private bool IsUncontended(FileHandle file) =>
        _uncontended.TryGetValue(file, out long epoch) && leases.DelegationEpoch(file) == epoch;

    private void NoteIfUncontended(OpenInode inode)
    {
        if (inode.Locked!.IsDelegated && leases.DelegationEpoch(inode.Handle) is { } epoch)
        {
            if (_uncontended.Count == MaxUncontended)
            {
                _uncontended.Clear();
            }
            _uncontended[inode.Handle] = epoch;
        }
    }

    /// <summary>
    /// Waits for the releases of closed files, which free their locks. close(2) returns before they arrive.
    /// </summary>
    private async ValueTask AwaitReleasesAsync(OpenFile file)
    {
        if (file.Inode.Locked is { } locked && locked.MayBeReleasedBeside(file))
        {
            await frontEnd.CallBarriers.PostAsync(default);
            await locked.Requests.EnterAsync();
            locked.Requests.Exit();
        }
    }

    private async ValueTask<Errno> UnlockAsync(OpenInode inode, FileLock released)
    {
        if (inode.Locked!.IsLost)
        {
            // Dirty pages of a memory map must be written, and refused, while the file is still fenced.
            await frontEnd.Invalidations.PostAsync([inode.Handle]);
        }
        return await ReleaseAsync(inode, released);
    }

    private async ValueTask<Errno> ReduceAsync(OpenInode inode, ProgramLocks next)
    {
        // The next holder must see the writes. Flush under the delegation too, as its return does not wait for writes.
        await writes.FlushAsync(inode);
        bool wasLost = inode.Locked!.IsLost;
        Errno status = await leases.ReleaseAsync(inode, next);
        if (wasLost && !inode.Locked.IsLost)
        {
            InvalidateFenced(inode);
        }
        return status;
    }

    private async ValueTask<Errno> TryLockAsync(OpenInode inode, FileLock wanted, CallToken? call)
    {
        LockedFile locked = inode.Locked!;
        Errno status;
        await locked.Requests.EnterAsync();
        try
        {
            status = locked switch
            {
                _ when call is { Interrupted: true } => Errno.EINTR,
                { IsLost: true } => Errno.ELOCKLOST,
                _ when locked.Locks.FindConflict(wanted) is not null => Errno.EAGAIN,
                _ => await AcquireAsync(inode, locked.Locks.With(wanted), locked.Locks.IsWeakenedBy(wanted), call),
            };
        }
        finally
        {
            EndRequest(inode);
        }
        if (status == Errno.Ok && wanted.Kind == LockKind.Shared)
        {
            locked.WakeWaiters();
        }
        return status;
    }

    private async ValueTask<Errno> AcquireAsync(OpenInode inode, ProgramLocks next, bool weakens, CallToken? call)
    {
        LockedFile locked = inode.Locked!;
        ProgramLocks before = locked.Locks;
        if (locked.DirtyPagesCtimeNanos != 0 && !leases.AreLocal(inode))
        {
            // Write dirty pages first. A new lock would make their token valid again, even if another mount has locked
            // the file in between.
            await frontEnd.PageWriteBacks.PostAsync(inode.Handle);
        }
        if (weakens || !leases.AreLocal(inode))
        {
            await writes.FlushAsync(inode);
        }
        Errno status = await leases.AcquireAsync(inode, next);
        if (status != Errno.Ok)
        {
            return status;
        }
        if (call is { Interrupted: true } && !weakens)
        {
            // The program got EINTR, so undo the lock before the next request, which may be the restarted call.
            await leases.ReleaseAsync(inode, before);
            return Errno.EINTR;
        }
        call?.EndsWithSignal = false;
        // The holder must see what others wrote.
        inode.Cached.Revalidate();
        if (locked.IsUnsent)
        {
            renewer.ScheduleSend();
        }
        return Errno.Ok;
    }

    /// <summary>
    /// Ends a request. If a killed process's call has outlasted its open file, this is the inode's last use, so it
    /// sends the locks and drops the inode.
    /// </summary>
    private void EndRequest(OpenInode inode)
    {
        inode.Locked!.Requests.Exit();
        if (inode.OpenCount == 0)
        {
            work.Start(renewer.SendAsync(inode));
        }
    }

    public void OnLocksLost(OpenInode inode)
    {
        inode.NoteLoss();
        InvalidateFenced(inode);
        log.NoteLocksLost(inode.Handle);
        frontEnd.LostLocks.Post(inode.Handle);
    }

    /// <summary>The caches may hold writes that were refused.</summary>
    private void InvalidateFenced(OpenInode inode)
    {
        data.Invalidate(inode.Cached);
        inode.Cached.Revalidate();
        work.Start(frontEnd.Invalidations.PostAsync([inode.Handle]));
    }
}
