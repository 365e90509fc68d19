using BfsCore.FileProtocol;

namespace BfsClient.FileSystem;

// Waiting for the disks. Whichever file is synced, all that was done here before goes with it.
public sealed partial class RemoteFileSystem
{
    // What the count of changes was when all was last brought to the disks.
    private long _syncedAfter;

    public Action? Changed
    {
        get => _drive.Changed;
        set => _drive.Changed = value;
    }

    public async ValueTask<Errno> FsyncAsync(OpenFile file)
    {
        // Who wrote to other files is told of their errors.
        _ = await _writes.DrainAllAsync(file.Node);
        Errno status = await AwaitDisksAsync(file.Opener, file.Handle);
        Errno writeError = TakeError(file);
        return writeError != Errno.Ok ? writeError : status;
    }

    public async ValueTask<Errno> SyncAllAsync()
    {
        Errno writeError = await _writes.DrainAllAsync(own: null);
        // sync(2) asks all drives: one that has nothing new does not make it wait for replicas that are away.
        Errno status =
            _drive.LastChange == _syncedAfter ? Errno.Ok : await AwaitDisksAsync(Housekeeping, FileHandle.Root);
        return writeError != Errno.Ok ? writeError : status;
    }

    private async ValueTask<Errno> AwaitDisksAsync(Asker by, FileHandle file)
    {
        long last = _drive.LastChange;
        Errno status = await _drive.SyncAsync(by, file);
        _syncedAfter = status == Errno.Ok ? Math.Max(last, _syncedAfter) : _syncedAfter;
        return status;
    }
}
