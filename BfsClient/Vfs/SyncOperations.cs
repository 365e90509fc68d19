using BfsCore.FileProtocol;

namespace BfsClient.FileSystem;

// Waiting for the disks, and reporting what never reached them. Whichever file is synced, all that was done here before
// goes with it.
public sealed partial class RemoteFileSystem
{
    private readonly UnreportedLosses _losses = new();

    // What the count of changes was when all was last brought to the disks.
    private long _syncedAfter;

    // The same after the last change that was lost.
    private long _lostAfter = -1;

    // The end of the recovery from the last rollback; null if there was none.
    private Latch? _recovered;

    public Action? Changed
    {
        get => _drive.Changed;
        set => _drive.Changed = value;
    }

    /// <summary>Has the front end invalidate its caches after a rollback, given the open and damaged files.</summary>
    internal Func<FileHandle[], ValueTask> InvalidateCaches { get; set; } = _ => default;

    public async ValueTask<Errno> FsyncAsync(OpenFile file)
    {
        Errno status = await SyncThenTakeErrorAsync(file);
        bool hasLost = _losses.TakeForSync(file.Handle) | file.SeenLosses != file.Inode.Losses;
        file.SeenLosses = file.Inode.Losses;
        // Most kernels do not pass syncfs on, so the root directory stands for the drive.
        hasLost |= file.Handle == FileHandle.Root && _losses.TakeForDrive();
        return hasLost || file.HasLostLocks ? Errno.EIO : status;
    }

    public async ValueTask<Errno> SyncFsAsync()
    {
        Errno status = await WriteBackAsync();
        return _losses.TakeForDrive() ? Errno.EIO : status;
    }

    /// <summary>A sync of the drive whose result no program gets: losses stay to be reported.</summary>
    internal async ValueTask<Errno> WriteBackAsync()
    {
        Errno writeError = await _writes.FlushAllAsync(own: null);
        // sync(2) asks all drives: one that has nothing new does not make it wait for replicas that are away.
        Errno status =
            _drive.LastChange == _syncedAfter ? Errno.Ok : await AwaitDisksAsync(Housekeeping, FileHandle.Root);
        return writeError != Errno.Ok ? writeError : status;
    }

    private async ValueTask<Errno> SyncThenTakeErrorAsync(OpenFile file)
    {
        // Who wrote to other files is told of their errors.
        _ = await _writes.FlushAllAsync(file.Inode);
        Errno status = await AwaitDisksAsync(file.Opener, file.Handle);
        Errno writeError = TakeError(file);
        return writeError != Errno.Ok ? writeError : status;
    }

    private async ValueTask<Errno> AwaitDisksAsync(Credentials by, FileHandle file)
    {
        long last = _drive.LastChange;
        Errno status = await _drive.SyncAsync(by, file);
        _syncedAfter = status == Errno.Ok ? Math.Max(last, _syncedAfter) : _syncedAfter;
        // Only then is it known which locks are lost.
        await (_recovered?.WaitAsync() ?? default);
        return status;
    }

    /// <summary>
    /// A change that a program was told of was not made, which takes another mount that did not wait for this one. Who
    /// has the file open is told by the next close and fsync; if nobody has, whoever syncs it or opens it to write
    /// next. What is cached of files is invalidated.
    /// </summary>
    /// <param name="lost">
    /// The file, or the directory if it was to change names; nothing if it was made, but what was known of it is wrong.
    /// </param>
    public void LoseChange(FileHandle? lost)
    {
        if (lost is { } file)
        {
            NoteLoss(file);
        }
        if (_lostAfter == _drive.LastChange)
        {
            // Nothing has been learned since the last.
            return;
        }
        _drive.ForgetAll();
        _lostAfter = _drive.LastChange;
        foreach (OpenInode node in _nodes.Values)
        {
            AttributesOutdated?.Invoke(node.Handle);
        }
    }

    private void NoteLoss(FileHandle file)
    {
        _losses.Add(file);
        if (_nodes.TryGetValue(file.Packed, out OpenInode? node) && node.OpenCount > 0)
        {
            _losses.TakeForClose(file);
            FailOpenings(node);
        }
    }

    /// <summary>The next close and the next fsync of each opening give EIO.</summary>
    private static void FailOpenings(OpenInode node)
    {
        node.Writes.Fail(Errno.EIO);
        node.Losses++;
    }

    /// <summary>From now on it is recorded what a power failure of the replicas may undo.</summary>
    internal void TrackUnsynced() =>
        _drive.Unsynced = new UnsyncedLog(() => _drive.SyncInBackgroundAsync(Housekeeping), _after);

    /// <summary>
    /// A power failure of the replicas has undone some of what this mount did since its last durable request; which
    /// part is not known. Needs <see cref="TrackUnsynced"/>.
    /// </summary>
    /// <returns>The paths of the files and directories that may have lost changes.</returns>
    internal IEnumerable<string> NoteRollback()
    {
        ILookup<UnsyncedKind, FileHandle> undone = _drive.Unsynced!.TakeAll();
        foreach (FileHandle file in undone[UnsyncedKind.Change])
        {
            NoteLoss(file);
        }
        foreach (OpenInode node in _nodes.Values)
        {
            node.CreatedInEpoch = null;
            node.Locked?.IsDelegated = false;
        }
        _leases.NoteRollback();
        PathSnapshot paths = _drive.NoteRollback();
        Latch? earlier = _recovered;
        _recovered = new Latch();
        _work.Start(RecoverAsync(undone, earlier, _recovered));
        return undone[UnsyncedKind.Change].Select(file => paths.PathOf(file));
    }

    /// <summary>Tells the replicas again what they may have forgotten of this mount.</summary>
    private async ValueTask RecoverAsync(ILookup<UnsyncedKind, FileHandle> undone, Latch? earlier, Latch recovered)
    {
        ValueTask invalidated =
            InvalidateCaches([.. _nodes.Keys.Select(FileHandle.Unpack).Union(undone[UnsyncedKind.Change])]);
        await (earlier?.WaitAsync() ?? default);
        if (undone.Contains(UnsyncedKind.Mounting))
        {
            await StartAsync();
        }
        // Those that are in use first: other mounts may be asking for them.
        foreach (FileHandle file in undone[UnsyncedKind.Locks].OrderByDescending(f => _nodes.ContainsKey(f.Packed)))
        {
            await RestoreLocksAsync(file);
        }
        await SayWhatIsOpenAsync();
        await invalidated;
        recovered.Set();
    }
}
