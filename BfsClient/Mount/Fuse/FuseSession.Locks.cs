using BfsCore.FileProtocol;

namespace BfsClient.Mount.Fuse;

// Locks of fcntl(2) and flock(2).
internal sealed partial class FuseSession
{
    private const uint ReadLock = 0;
    private const uint WriteLock = 1;
    private const uint Unlock = 2;

    private ValueTask SetLock(FuseRequest request, bool waits, ref FuseReader reader)
    {
        FuseLockIn wanted = reader.Take<FuseLockIn>();
        if (!reader.Ok)
        {
            return default;
        }
        return _handles.Find(wanted.FileHandle) is not { } file ? Refuse(request, Errno.EBADF)
            : !TryRead(wanted, out FileLock given) ? Refuse(request, Errno.EINVAL)
            : ReplyStatusAsync(request, SetLockAsync(request, file, given, waits));
    }

    /// <summary>A lock passes the file's content from one holder to the next, through both kernels' caches.</summary>
    private async ValueTask<Errno> SetLockAsync(FuseRequest request, OpenFile file, FileLock wanted, bool waits)
    {
        if (wanted.Kind != LockKind.Exclusive)
        {
            await _files.BeforeUnlockAsync(file, wanted.Owner);
        }
        request.WantedLock = wanted.Kind == LockKind.None ? null : wanted;
        Errno status = await _files.SetLockAsync(file, wanted, waits, request);
        if (status == Errno.Ok && wanted.Kind != LockKind.None)
        {
            NoteOpenReturned(file);
            await _pages.RefreshAsync(file, await _files.RevalidateAsync(file, request));
        }
        return status;
    }

    private ValueTask GetLock(FuseRequest request, ref FuseReader reader)
    {
        FuseLockIn wanted = reader.Take<FuseLockIn>();
        return !reader.Ok ? default
            : _handles.Find(wanted.FileHandle) is not { } file ? Refuse(request, Errno.EBADF)
            : !TryRead(wanted, out FileLock given) ? Refuse(request, Errno.EINVAL)
            : ReplyLockAsync(request, _files.FindLockAsync(file, given));
    }

    private static bool TryRead(in FuseLockIn wanted, out FileLock read)
    {
        LockKind kind = wanted.Lock.Type switch
        {
            ReadLock => LockKind.Shared,
            WriteLock => LockKind.Exclusive,
            _ => LockKind.None,
        };
        read = new FileLock(kind, (wanted.Flags & FuseConstants.LockIsFlock) != 0, wanted.Owner, wanted.Lock.Start,
            wanted.Lock.End, wanted.Lock.Pid);
        return wanted.Lock.Type <= Unlock && wanted.Lock.Start <= wanted.Lock.End;
    }

    private async ValueTask ReplyLockAsync(FuseRequest request, ValueTask<Outcome<FileLock?>> pending)
    {
        Outcome<FileLock?> found = await pending;
        if (found.Failed)
        {
            ReplyError(request, found.Error);
            return;
        }
        ReplyStruct(request, found.Value is { } other
            ? new FuseFileLock
            {
                Start = other.First,
                // The kernel's OFFSET_MAX.
                End = Math.Min(other.Last, long.MaxValue),
                Type = other.Kind == LockKind.Exclusive ? WriteLock : ReadLock,
                Pid = other.Pid,
            }
            : new FuseFileLock { Type = Unlock });
    }
}
