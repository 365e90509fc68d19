using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Fuse;

/// <summary>The locks of fcntl(2) and flock(2).</summary>
internal sealed class LockRequests(FileOperations files, RequestTable requests, KernelPages pages, HandleTable handles)
{
    private const uint ReadLock = 0;
    private const uint WriteLock = 1;
    private const uint Unlock = 2;

    public ValueTask SetLock(FuseRequest request, bool waits, ref FuseReader reader)
    {
        FileLock wanted = Read(ref reader, out OpenFile file);
        return reader.Ok ? requests.ReplyStatusAsync(request, SetLockAsync(request, file, wanted, waits)) : default;
    }

    /// <summary>
    /// A lock's holder must see what the previous holder wrote. So pages are written back before a release, and
    /// refreshed after a grant.
    /// </summary>
    private async ValueTask<Errno> SetLockAsync(FuseRequest request, OpenFile file, FileLock wanted, bool waits)
    {
        if (wanted.Kind != LockKind.Exclusive)
        {
            await files.BeforeUnlockAsync(file, wanted.Owner);
        }
        request.WantedLock = wanted.Kind == LockKind.None ? null : wanted;
        Errno status = await files.SetLockAsync(file, wanted, waits, request);
        if (status == Errno.Ok && wanted.Kind != LockKind.None)
        {
            pages.NoteOpenReturned(file);
            await pages.RefreshAsync(file, await files.RevalidateAsync(file, request));
        }
        return status;
    }

    public ValueTask GetLock(FuseRequest request, ref FuseReader reader)
    {
        FileLock wanted = Read(ref reader, out OpenFile file);
        return reader.Ok ? ReplyLockAsync(request, files.FindLockAsync(file, wanted)) : default;
    }

    private FileLock Read(ref FuseReader reader, out OpenFile file)
    {
        FuseLockIn wanted = reader.Take<FuseLockIn>();
        file = handles.Require(wanted.FileHandle, ref reader);
        reader.Require(wanted.Lock.Type <= Unlock && wanted.Lock.Start <= wanted.Lock.End, Errno.EINVAL);
        LockKind kind = wanted.Lock.Type switch
        {
            ReadLock => LockKind.Shared,
            WriteLock => LockKind.Exclusive,
            _ => LockKind.None,
        };
        return new FileLock(kind, (wanted.Flags & FuseConstants.LockIsFlock) != 0, wanted.Owner, wanted.Lock.Start,
            wanted.Lock.End, wanted.Lock.Pid);
    }

    private async ValueTask ReplyLockAsync(FuseRequest request, ValueTask<Outcome<FileLock?>> pending)
    {
        Outcome<FileLock?> found = await pending;
        requests.ReplyStruct(request, found.Value is { } other
            ? new FuseFileLock
            {
                Start = other.First,
                // The kernel's OFFSET_MAX.
                End = Math.Min(other.Last, long.MaxValue),
                Type = other.Kind == LockKind.Exclusive ? WriteLock : ReadLock,
                Pid = other.Pid,
            }
            : new FuseFileLock { Type = Unlock }, found.Error);
    }
}
