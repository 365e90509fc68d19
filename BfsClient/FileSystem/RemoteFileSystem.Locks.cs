using BfsCore.FileProtocol;

namespace BfsClient.FileSystem;

// Locks of programs. Here they are kept apart from each other; the replicas keep machines apart, and are told of all
// locks on a file together. While this mount has the drive to itself they are told when that ends.
public sealed partial class RemoteFileSystem
{
    private static readonly TimeSpan s_shortestWait = TimeSpan.FromMilliseconds(1);
    private static readonly TimeSpan s_longestWait = TimeSpan.FromMilliseconds(100);

    private readonly LockRoom _lockRoom = new();

    /// <summary>How often the replicas were told of locks because others were to use the drive.</summary>
    private long _sharings;

    /// <summary>
    /// Told of a file whose locks were lost: another mount got them, as the replicas did not hear from this one for
    /// long, or forgot them in a power failure.
    /// </summary>
    public Action<FileHandle>? LocksLost { get; set; }

    public Func<ValueTask> EarlierCallsArrived { get; set; } = () => default;

    public async ValueTask<Errno> SetLockAsync(OpenFile file, FileLock wanted, bool waits, CallToken? call)
    {
        // Nobody else can have locked what was made here since this mount has the drive to itself.
        LockedFile locked = file.Node.Locked ??= new LockedFile
        {
            IsOurs = file.Node.MadeAlone is { } made && SharingsIfAlone() == made,
        };
        (locked.User, file.SeenLockLosses) = (file, file.Node.LockLosses);
        if (wanted.Kind != LockKind.None)
        {
            await AwaitReleasesAsync(file);
            locked.NoteOwner(file, wanted.Owner);
        }
        bool hadSome = locked.Locks.Held.Any(l => l.Owner == wanted.Owner);
        for (TimeSpan pause = s_shortestWait; ; pause = pause < s_longestWait ? 2 * pause : pause)
        {
            Errno status = call is { Interrupted: true } ? Errno.EINTR : await TrySetLockAsync(file.Node, wanted);
            if (status == Errno.ENOLCK)
            {
                await ConfirmLocksAsync(l => l.IsAhead && l.Told > l.Locks.Held.Count);
                status = await TrySetLockAsync(file.Node, wanted);
            }
            if (status == Errno.Ok && wanted.Kind != LockKind.None && call is { Interrupted: true } && !hadSome)
            {
                // Its program was told that it has nothing.
                await TrySetLockAsync(file.Node, wanted with { Kind = LockKind.None });
                return Errno.EINTR;
            }
            if (status != Errno.EAGAIN || !waits)
            {
                return status;
            }
            await locked.WhenSomeAreFreeAsync(pause, _after);
        }
    }

    /// <summary>A lock that would keep a program from having the wanted one; null if there is none.</summary>
    public async ValueTask<Outcome<FileLock?>> FindLockAsync(OpenFile file, FileLock wanted)
    {
        await AwaitReleasesAsync(file);
        LockedFile? locked = file.Node.Locked;
        if (locked?.Locks.WhatExcludes(wanted) is { } own)
        {
            return (FileLock?)own;
        }
        if (locked is { IsOurs: true } && IsAlone())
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
            if (wanted.IsExcludedBy(other))
            {
                return other;
            }
        }
        return null;
    }

    /// <summary>Programs do not wait until the last closing of a file has arrived, which frees its locks.</summary>
    private async ValueTask AwaitReleasesAsync(OpenFile file)
    {
        if (file.Node.Locked is { } locked && locked.MayBeReleasedBeside(file))
        {
            await EarlierCallsArrived();
            await locked.TakeTurnAsync();
            locked.EndTurn();
        }
    }

    private async ValueTask<Errno> FlushThenUnlockAsync(OpenFile file, ulong owner)
    {
        file.Node.Locked!.NoteClosing(file, owner);
        Errno status = await FlushDataAsync(file);
        if (file.Node.Locked.Locks.Held.Any(l => l.Owner == owner && !l.OfWhole))
        {
            await TrySetLockAsync(file.Node, new FileLock(LockKind.None, OfWhole: false, owner, 0, ulong.MaxValue));
        }
        return status;
    }

    /// <summary>The last descriptor of an opening is gone, and with it all locks that were taken through it.</summary>
    private async ValueTask ReleaseAllLocksAsync(OpenFile file)
    {
        file.Node.Locked!.NoteRelease(file);
        foreach (ulong owner in file.LockOwners)
        {
            foreach (bool ofWhole in (ReadOnlySpan<bool>)[false, true])
            {
                if (file.Node.Locked!.Locks.Held.Any(l => l.Owner == owner && l.OfWhole == ofWhole))
                {
                    _work.Start(ForgetLocksAsync(file.Node, new FileLock(LockKind.None, ofWhole, owner, 0,
                        ulong.MaxValue)));
                }
            }
        }
        // Behind those.
        await file.Node.Locked!.TakeTurnAsync();
        file.Node.Locked.EndTurn();
        CloseOpening(file);
    }

    private async ValueTask ForgetLocksAsync(Node node, FileLock released) => await TrySetLockAsync(node, released);

    private async ValueTask<Errno> TrySetLockAsync(Node node, FileLock wanted)
    {
        LockedFile locked = node.Locked!;
        await locked.TakeTurnAsync();
        Errno status = Errno.EAGAIN;
        if (wanted.Kind == LockKind.None || locked.Locks.WhatExcludes(wanted) is null)
        {
            ProgramLocks next = locked.Locks.With(wanted);
            status = _lockRoom.Allows(locked, next.Held.Count) ? await ChangeLocksAsync(node, next, wanted.Kind)
                : Errno.ENOLCK;
        }
        locked.EndTurn();
        if (status == Errno.Ok && wanted.Kind != LockKind.Exclusive)
        {
            locked.WakeWaiters();
        }
        return status;
    }

    private async ValueTask<Errno> ChangeLocksAsync(Node node, ProgramLocks next, LockKind wanted)
    {
        LockedFile locked = node.Locked!;
        _lockRoom.Give(locked, Math.Max(locked.Room, next.Held.Count));
        Errno status = await AgreeOnLocksAsync(node, next);
        // What was given up stays so: the replicas forget what is not confirmed.
        locked.Locks = status == Errno.Ok || wanted == LockKind.None ? next : locked.Locks;
        SettleRoom(locked);
        if (status == Errno.Ok)
        {
            NoteUnsyncedLocks(node);
        }
        return status;
    }

    private void NoteUnsyncedLocks(Node node)
    {
        if (_drive.Unsynced is { } unsynced)
        {
            LockedFile locked = node.Locked!;
            locked.CtimeNanos = unsynced.Contains(locked.LastEntry) ? locked.CtimeNanos : node.Known.Last.CtimeNanos;
            locked.LastEntry = unsynced.Add(UnsyncedKind.Locks, node.Handle);
        }
    }

    private void SettleRoom(LockedFile locked) =>
        _lockRoom.Give(locked, Math.Max(locked.Locks.Held.Count, locked.IsAhead ? locked.Told : 0));

    private async ValueTask<Errno> AgreeOnLocksAsync(Node node, ProgramLocks next)
    {
        LockedFile locked = node.Locked!;
        if (locked.IsOurs && IsAlone())
        {
            locked.IsAhead = next.Held.Count > 0 || locked.Told > 0;
            return Errno.Ok;
        }
        // Who locks it next is to see what was written, and who has it locked what others wrote.
        await _writes.DrainAsync(node);
        Errno status = await TellOfLocksAsync(node, next);
        node.Known.Revalidate();
        return status;
    }

    /// <summary>
    /// While it stays the same nobody else has used the drive; null if somebody may do so now.
    /// </summary>
    private long? SharingsIfAlone() => IsAlone() ? _sharings : null;

    private async ValueTask<Errno> TellOfLocksAsync(Node node, ProgramLocks locks)
    {
        OpenFile user = node.Locked!.User!;
        OpBuffer buffer = _drive.Rent();
        WireWriter writer = buffer.Begin(FileOp.SetLocks, user.Opener, node.Handle);
        writer.U16((ushort)locks.Held.Count);
        foreach (FileLock held in locks.Held)
        {
            writer.U8((byte)held.Kind);
            writer.U8(held.OfWhole ? (byte)1 : (byte)0);
            writer.U64(held.First);
            writer.U64(held.Last);
        }
        // The answer may be older than the delegation: then others may have locked the file between the two.
        long? alone = SharingsIfAlone();
        (Errno status, bool haveOthers) = await _drive.TellOfLocksAsync(buffer.Written(writer));
        LockedFile locked = node.Locked!;
        locked.IsAhead = false;
        locked.Told = status == Errno.Ok ? locks.Held.Count : locked.Told;
        locked.IsOurs = status == Errno.Ok && !haveOthers && alone is not null && SharingsIfAlone() == alone;
        // Replicas of an earlier version keep no locks: they count on this machine only, as they did.
        return status == Errno.ENOSYS ? Errno.Ok : status;
    }

    /// <summary>
    /// Others may use the drive from now on: the replicas are told of locks that were only known here.
    /// </summary>
    public async ValueTask ShareLocksAsync()
    {
        _sharings++;
        foreach (Node node in _nodes.Values)
        {
            node.Locked?.IsOurs = false;
        }
        await FlushUnlockedAsync();
        await ConfirmLocksAsync(l => l.IsAhead);
    }

    /// <summary>Tells the replicas of the locks on some files, one after the other.</summary>
    /// <param name="which">Asked when it is a file's turn: it may have been closed meanwhile, and its locks then are
    /// those of another node.</param>
    private async ValueTask ConfirmLocksAsync(Func<LockedFile, bool> which)
    {
        Node[] nodes = [.. _nodes.Values.Where(n => n.Locked is not null)];
        foreach (Node node in nodes.Where(n => which(n.Locked!)))
        {
            await ConfirmLocksAsync(node);
        }
    }

    private async ValueTask ConfirmLocksAsync(Node node)
    {
        LockedFile locked = node.Locked!;
        await locked.TakeTurnAsync();
        bool wasAhead = locked.IsAhead;
        if (await TellOfLocksAsync(node, locked.Locks) == Errno.EAGAIN)
        {
            locked.Locks = ProgramLocks.None;
            node.LockLosses++;
            FailOpenings(node);
            LocksLost?.Invoke(node.Handle);
        }
        else if (wasAhead)
        {
            NoteUnsyncedLocks(node);
        }
        SettleRoom(locked);
        locked.EndTurn();
        DropIfUnused(node, Housekeeping);
    }

    /// <summary>
    /// After a rollback the replicas may lack locks that are held here, and have others that were released.
    /// </summary>
    private async ValueTask RestoreLocksAsync(FileHandle file)
    {
        // As an opening, so that it takes its turn with programs that lock the file meanwhile.
        OpenFile open = Use(_options.Housekeeping, file, OpenMode.Read);
        LockedFile locked = open.Node.Locked ??= new LockedFile();
        locked.User ??= open;
        (bool wasHeld, long ctimeNanos) = (locked.Locks.Held.Count > 0, locked.CtimeNanos);
        await ConfirmLocksAsync(open.Node);
        if (wasHeld && locked.Locks.Held.Count > 0)
        {
            Outcome<FileAttributes> now = await _drive.AskForAttributesAsync(locked.User.Opener, file, call: null);
            if (now.Failed || now.Value.CtimeNanos != ctimeNanos)
            {
                // Another mount may have locked, changed and unlocked it in between.
                FailOpenings(open.Node);
            }
            NoteUnsyncedLocks(open.Node);
        }
        Release(open);
    }
}
