using BfsCore.FileProtocol;

namespace BfsClient.FileSystem;

// Locks of programs. Here they are kept apart from each other; LockLeases has the replicas keep machines apart.
public sealed partial class RemoteFileSystem
{
    /// <summary>Renewals in flight: one by one, thousands would outlast their leases on a slow network.</summary>
    private const int MaxRenewals = 16;

    private static readonly TimeSpan s_shortestWait = TimeSpan.FromMilliseconds(1);
    private static readonly TimeSpan s_longestWait = TimeSpan.FromMilliseconds(100);

    /// <summary>
    /// How long a lock that was granted under the delegation stays unknown to the replicas. It ends with the
    /// delegation, which a mount that stalls loses far sooner than a lease.
    /// </summary>
    private static readonly TimeSpan s_longestAhead = TimeSpan.FromSeconds(1);

    private readonly LockLeases _leases;
    private bool _willSendAhead;
    private bool _isRenewing;

    /// <summary>
    /// Told of a file whose locks were lost: another mount got them, as the replicas did not hear from this one for
    /// long, or forgot them in a power failure.
    /// </summary>
    public Action<FileHandle>? LocksLost { get; set; }

    public Func<ValueTask> EarlierCallsArrived { get; set; } = () => default;

    public async ValueTask<Errno> SetLockAsync(OpenFile file, FileLock wanted, bool waits, CallToken? call)
    {
        if (call is { Interrupted: true })
        {
            return Errno.EINTR;
        }
        OpenInode node = file.Inode;
        // Nobody else can have locked what was made here since this mount has the drive to itself.
        LockedFile locked = node.Locked ??= new LockedFile
        {
            IsDelegated = node.CreatedInEpoch is { } made && SharingsIfAlone() == made,
            CtimeNanos = node.Cached.Last.CtimeNanos,
        };
        locked.User = file;
        // Programs use alarms to end waits. A release cannot be undone, so no signal ends it.
        call?.EndsWithSignal = waits && !locked.Locks.IsWeakenedBy(wanted);
        if (wanted.Kind == LockKind.None)
        {
            return await UnlockAsync(node, wanted);
        }
        await AwaitReleasesAsync(file);
        locked.NoteOwner(file, wanted.Owner);
        for (TimeSpan pause = s_shortestWait; ; pause = pause < s_longestWait ? 2 * pause : pause)
        {
            Errno status = await TryLockAsync(node, wanted, call);
            if (status == Errno.ENOLCK)
            {
                await ConfirmLocksAsync(l => l.IsUnsent && l.SentCount > l.Locks.Held.Count);
                status = await TryLockAsync(node, wanted, call);
            }
            bool holds = locked.Locks.HasOwner(wanted.Owner, wanted.OfWhole);
            if (holds && wanted.OfWhole && (status == Errno.ELOCKLOST || (status == Errno.EAGAIN && waits)))
            {
                // flock(2) converts by unlocking first; else two that upgrade would wait for each other.
                await UnlockAsync(node, wanted with { Kind = LockKind.None });
                continue;
            }
            // A program that extends a lost record lock would act on what it read under it.
            status = status != Errno.ELOCKLOST ? status : holds ? Errno.EIO : Errno.EAGAIN;
            if (status != Errno.EAGAIN || !waits)
            {
                return status;
            }
            // A signal ends the wait but not an attempt: under frequent signals none would ever succeed.
            if (call is { Signalled: true })
            {
                return Errno.EINTR;
            }
            await locked.WaitForReleaseAsync(pause, _after);
        }
    }

    /// <summary>A lock that would keep a program from having the wanted one; null if there is none.</summary>
    public async ValueTask<Outcome<FileLock?>> FindLockAsync(OpenFile file, FileLock wanted)
    {
        await AwaitReleasesAsync(file);
        LockedFile? locked = file.Inode.Locked;
        if (locked?.Locks.FindConflict(wanted) is { } own)
        {
            return (FileLock?)own;
        }
        if (locked is not null && _leases.AreLocal(locked))
        {
            return (FileLock?)null;
        }
        OpBuffer buffer = _drive.Rent();
        WireWriter writer = buffer.Begin(FileOp.GetLocks, file.Opener, file.Handle);
        byte[] locks = new byte[BfsCore.Limits.MaxResultBytes];
        InvokeResult result = await _drive.AskAsync(buffer.Written(writer), locks, call: null);
        FileLock? found = FirstThatExcludes(wanted, new WireReader(locks.AsSpan(0, result.BodyBytes)));
        return result.Status is Errno.Ok or Errno.ENOSYS ? found : result.Status;
    }

    private static FileLock? FirstThatExcludes(in FileLock wanted, WireReader locks)
    {
        while (locks.Remaining >= FileLimits.LockBytes)
        {
            // Process numbers mean nothing on other machines.
            var other = new FileLock((LockKind)locks.U8(), locks.U8() != 0, Owner: 0, locks.U64(), locks.U64());
            if (wanted.ConflictsWith(other))
            {
                return other;
            }
        }
        return null;
    }

    /// <summary>Programs do not wait until the last closing of a file has arrived, which frees its locks.</summary>
    private async ValueTask AwaitReleasesAsync(OpenFile file)
    {
        if (file.Inode.Locked is { } locked && locked.MayBeReleasedBeside(file))
        {
            await EarlierCallsArrived();
            await locked.Requests.EnterAsync();
            locked.Requests.Exit();
        }
    }

    private async ValueTask<Errno> FlushThenUnlockAsync(OpenFile file, ulong owner)
    {
        LockedFile locked = file.Inode.Locked!;
        bool hasLost = file.HasLostLocks;
        locked.NoteClosing(file, owner);
        Errno status = await FlushDataAsync(file);
        if (locked.Locks.HasOwner(owner, ofWhole: false))
        {
            int losses = locked.Losses;
            await ReleaseAsync(file.Inode, new FileLock(LockKind.None, OfWhole: false, owner, 0, ulong.MaxValue));
            hasLost |= locked.Losses != losses;
        }
        return hasLost ? Errno.EIO : status;
    }

    /// <summary>The last descriptor of an opening is gone, and with it all locks that were taken through it.</summary>
    private async ValueTask ReleaseAllLocksAsync(OpenFile file)
    {
        LockedFile locked = file.Inode.Locked!;
        locked.NoteRelease(file);
        await locked.Requests.EnterAsync();
        ProgramLocks next = new([.. locked.Locks.Held.Where(l => !file.LockOwners.Contains(l.Owner))]);
        if (next.Held.Count < locked.Locks.Held.Count)
        {
            await ReduceLocksAsync(file.Inode, next);
        }
        locked.Requests.Exit();
        locked.WakeWaiters();
        CloseOpening(file);
    }

    private async ValueTask<Errno> UnlockAsync(OpenInode node, FileLock released)
    {
        if (node.Locked!.IsLost)
        {
            // Dirty pages of a memory map must be written, and refused, while the file is still fenced.
            await InvalidateCaches([node.Handle]);
        }
        return await ReleaseAsync(node, released);
    }

    private async ValueTask<Errno> ReleaseAsync(OpenInode node, FileLock released)
    {
        LockedFile locked = node.Locked!;
        await locked.Requests.EnterAsync();
        try
        {
            return await ReduceLocksAsync(node, locked.Locks.With(released));
        }
        finally
        {
            locked.Requests.Exit();
            locked.WakeWaiters();
        }
    }

    private async ValueTask<Errno> ReduceLocksAsync(OpenInode node, ProgramLocks next)
    {
        // The next holder is to see what was written. Under the delegation too: returning that waits for no writes.
        await _writes.FlushAsync(node);
        bool wasLost = node.Locked!.IsLost;
        Errno status = await _leases.ReleaseAsync(node, next);
        if (wasLost && !node.Locked.IsLost)
        {
            InvalidateFenced(node);
        }
        return status;
    }

    private async ValueTask<Errno> TryLockAsync(OpenInode node, FileLock wanted, CallToken? call)
    {
        LockedFile locked = node.Locked!;
        Errno status;
        await locked.Requests.EnterAsync();
        try
        {
            status = call is { Interrupted: true } ? Errno.EINTR
                : locked.IsLost ? Errno.ELOCKLOST
                : locked.Locks.FindConflict(wanted) is not null ? Errno.EAGAIN
                : await AcquireAsync(node, wanted, call);
        }
        finally
        {
            locked.Requests.Exit();
        }
        if (status == Errno.Ok && wanted.Kind == LockKind.Shared)
        {
            locked.WakeWaiters();
        }
        return status;
    }

    private async ValueTask<Errno> AcquireAsync(OpenInode node, FileLock wanted, CallToken? call)
    {
        LockedFile locked = node.Locked!;
        ProgramLocks before = locked.Locks;
        bool weakens = before.IsWeakenedBy(wanted);
        if (locked.DirtyPagesCtimeNanos != 0 && !_leases.AreLocal(locked))
        {
            // A new lock would make their token valid again, whoever has locked the file in between.
            await WriteBackPages(node.Handle);
        }
        if (weakens || !_leases.AreLocal(locked))
        {
            await _writes.FlushAsync(node);
        }
        Errno status = await _leases.AcquireAsync(node, before.With(wanted));
        if (status != Errno.Ok)
        {
            return status;
        }
        if (call is { Interrupted: true } && !weakens)
        {
            // The program got EINTR. Undone before the next request, which may be this call restarted.
            await _leases.ReleaseAsync(node, before);
            return Errno.EINTR;
        }
        call?.EndsWithSignal = false;
        // The holder is to see what others wrote.
        node.Cached.Revalidate();
        if (locked.IsUnsent && !_willSendAhead)
        {
            _willSendAhead = true;
            _after(s_longestAhead, SendLocksAhead);
        }
        return Errno.Ok;
    }

    private void SendLocksAhead()
    {
        _willSendAhead = false;
        _work.Start(ConfirmLocksAsync(l => l.IsUnsent && l.Locks.Held.Count > 0));
    }

    /// <summary>Has a change made; one of a locked file's content only while the locks are valid.</summary>
    private ValueTask<Errno> ChangeFencedAsync(Mutation change, CallToken? call) =>
        change.Reshapes && _nodes.TryGetValue(change.File.Packed, out OpenInode? node)
            ? _leases.MutateAsync(node, change, call) : _drive.ChangeAsync(change, call);

    private void OnLocksLost(OpenInode node)
    {
        FailOpenings(node);
        InvalidateFenced(node);
        LocksLost?.Invoke(node.Handle);
    }

    /// <summary>The caches may hold writes that were refused.</summary>
    private void InvalidateFenced(OpenInode node)
    {
        _drive.ForgetContent(node.Cached);
        node.Cached.Revalidate();
        _work.Start(InvalidateCaches([node.Handle]));
    }

    private long? SharingsIfAlone() => _leases.DelegationEpoch();

    /// <summary>
    /// Others may use the drive from now on: the replicas are told of locks that were only known here.
    /// </summary>
    public async ValueTask ShareLocksAsync()
    {
        _leases.NoteDelegationReturn();
        foreach (OpenInode node in _nodes.Values)
        {
            node.Locked?.IsDelegated = false;
        }
        await FlushUnlockedAsync();
        foreach (OpenInode node in _nodes.Values)
        {
            node.Locked?.DirtyPagesCtimeNanos = 0;
        }
        await ConfirmLocksAsync(l => l.IsUnsent);
    }

    /// <summary>With each heartbeat, unless the last renewals still wait for the replicas.</summary>
    private async ValueTask RenewLocksAsync()
    {
        if (!_isRenewing)
        {
            _isRenewing = true;
            await ConfirmLocksAsync(l => l.Locks.Held.Count > 0);
            _isRenewing = false;
        }
    }

    /// <summary>Tells the replicas of the locks on some files.</summary>
    private async ValueTask ConfirmLocksAsync(Func<LockedFile, bool> which)
    {
        Queue<Task> inFlight = new();
        foreach (OpenInode node in _nodes.Values.Where(n => n.Locked is { } locked && which(locked)).ToArray())
        {
            inFlight.Enqueue(ConfirmLocksAsync(node).AsTask());
            if (inFlight.Count == MaxRenewals)
            {
                await inFlight.Dequeue();
            }
        }
        while (inFlight.TryDequeue(out Task? confirming))
        {
            await confirming;
        }
    }

    private async ValueTask ConfirmLocksAsync(OpenInode node)
    {
        await _leases.RenewAsync(node);
        // It may have been dropped meanwhile, and the file opened again.
        if (_nodes.GetValueOrDefault(node.Handle.Packed) == node)
        {
            DropIfUnused(node, Housekeeping);
        }
    }

    /// <summary>
    /// After a rollback the replicas may lack locks that are held here, and have others that were released.
    /// </summary>
    private async ValueTask RestoreLocksAsync(FileHandle file)
    {
        // As an opening, so that it takes its turn with programs that lock the file meanwhile.
        OpenFile open = Use(_options.Housekeeping, file, OpenMode.Read);
        LockedFile locked = open.Inode.Locked ??= new LockedFile();
        locked.User ??= open;
        await _leases.RenewAsync(open.Inode, isRecovery: true);
        Release(open);
    }
}
