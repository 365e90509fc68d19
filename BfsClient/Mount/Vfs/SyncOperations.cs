using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// close, fsync and syncfs: they flush, and report write errors and losses. A sync of any file makes all earlier
/// mutations of this mount durable.
/// </summary>
/// <param name="self">The credentials of operations without a caller.</param>
internal sealed class SyncOperations(MountStackOptions options, Syncer syncer, WriteBuffer writes,
    UnreportedLosses losses, LockManager locks, MountSession session, Credentials self)
{
    /// <inheritdoc cref="FileOperations.FlushAsync"/>
    public ValueTask<Errno> FlushAsync(OpenFile file, ulong lockOwner) =>
        file.Inode.Locked is not null ? FlushThenUnlockAsync(file, lockOwner) : FlushDataAsync(file);

    /// <inheritdoc cref="FileOperations.FsyncAsync"/>
    public async ValueTask<Errno> FsyncAsync(OpenFile file)
    {
        Errno status = await SyncThenTakeErrorAsync(file);
        bool hasLost = losses.TakeForSync(file.Handle) | file.TakeLoss();
        // Most kernels do not send SYNCFS, so the mounted directory stands for the drive.
        hasLost |= file.Handle == session.Root && losses.TakeForDrive();
        return hasLost || file.HasLostLocks ? Errno.EIO : status;
    }

    /// <inheritdoc cref="FileOperations.SyncFsAsync"/>
    public async ValueTask<Errno> SyncFsAsync()
    {
        Errno status = await WriteBackAsync();
        return losses.TakeForDrive() ? Errno.EIO : status;
    }

    /// <summary>
    /// Syncs the drive when no program gets the result, so losses are left for a later sync to report.
    /// </summary>
    public async ValueTask<Errno> WriteBackAsync()
    {
        Errno writeError = await writes.FlushAllAsync(own: null);
        // sync(2) visits all drives: a clean one must not make it wait for unreachable replicas.
        Errno status = syncer.IsClean ? Errno.Ok : await syncer.SyncAsync(self, FileHandle.Root);
        return writeError != Errno.Ok ? writeError : status;
    }

    private ValueTask<Errno> FlushDataAsync(OpenFile file) => file switch
    {
        { IsWritable: false } => new(Errno.Ok),
        _ when options.SyncsOnClose => SyncThenTakeErrorAsync(file),
        { Inode.Writes.IsEmpty: true } => new(file.TakeError()),
        _ => FlushThenTakeErrorAsync(file),
    };

    private async ValueTask<Errno> FlushThenTakeErrorAsync(OpenFile file)
    {
        await writes.FlushAsync(file.Inode);
        return file.TakeError();
    }

    private async ValueTask<Errno> FlushThenUnlockAsync(OpenFile file, ulong owner)
    {
        LockedFile locked = file.Inode.Locked!;
        bool hasLost = file.HasLostLocks;
        locked.NoteClosing(file, owner);
        Errno status = await FlushDataAsync(file);
        if (locked.Locks.HasOwner(owner, ofWhole: false))
        {
            int lossesBefore = locked.Losses;
            await locks.ReleaseAsync(file.Inode, new FileLock(LockKind.None, OfWhole: false, owner, 0, ulong.MaxValue));
            hasLost |= locked.Losses != lossesBefore;
        }
        return hasLost ? Errno.EIO : status;
    }

    private async ValueTask<Errno> SyncThenTakeErrorAsync(OpenFile file)
    {
        // A write that is the durable request itself saves a round of agreement.
        if (await writes.TryFlushDurablyAsync(file.Inode))
        {
            return file.TakeError();
        }
        // Errors of other files go to their own writers.
        _ = await writes.FlushAllAsync(file.Inode);
        Errno status = await syncer.SyncAsync(file.Opener, file.Handle);
        Errno writeError = file.TakeError();
        return writeError != Errno.Ok ? writeError : status;
    }
}
