using System.Security.Cryptography;
using BfsClient.Mount.Async;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Windows;

/// <summary>
/// The share modes and byte-range locks of this mount's handles. The replicas arbitrate both between machines. Between
/// handles here, the driver arbitrates share modes, and this class byte ranges ([MS-FSA] section 2.1.4.10).
/// </summary>
internal sealed class HandleLocks(FileOperations files, Caller caller)
{
    /// <summary>
    /// This mount's byte in each region of <see cref="ShareMode"/>. Two mounts that drew the same byte would exclude
    /// each other; the chance is one in two billion.
    /// </summary>
    private readonly int _ownByte = RandomNumberGenerator.GetInt32(ShareMode.RegionBytes);

    private readonly Dictionary<OpenedFile, Holder> _holders = [];
    private readonly Dictionary<FileHandle, Ranges> _ranges = [];
    private ulong _lastOwner;
    private int _waiters;

    /// <summary>
    /// Each lock that waits occupies a thread of the driver's library, and one must remain for the unlock. Further
    /// locks fail instead of waiting.
    /// </summary>
    public int MaxWaiters { get; set; } = 1;

    /// <summary>Admits a new handle of a regular file, unless a handle on another machine excludes it.</summary>
    public async ValueTask<NtStatus> OpenAsync(OpenedFile file, ShareMode mode)
    {
        ulong owner = ++_lastOwner;
        List<FileLock> locks = mode.ToLocks(owner, _ownByte);
        Errno status = Errno.Ok;
        if (file.Data is not null)
        {
            status = locks.Count == 0 ? Errno.Ok : await files.ReplaceLocksAsync(file.Data, owner, locks);
            _holders[file] = new Holder(owner, status == Errno.Ok ? locks : []);
        }
        // A full drive or lock table must not keep programs from reading. Such a handle only checks for conflicts, and
        // excludes nobody.
        if (status is Errno.ENOSPC or Errno.ENOLCK or Errno.EACCES || (file.Data is null && locks.Count > 0))
        {
            status = await CheckAsync(file.File, locks);
        }
        return status == Errno.ELOCKLOST ? NtStatus.SharingViolation : NtStatuses.Of(status);
    }

    /// <summary>Whether a program on another Windows machine reads or writes the file.</summary>
    public async ValueTask<bool> IsOpenElsewhereAsync(FileHandle file) => await CheckAsync(file,
        new ShareMode(ShareMode.All, FileShare.None).ToLocks(owner: 0, _ownByte)) == Errno.EAGAIN;

    public async ValueTask<NtStatus> LockAsync(OpenedFile file, ulong offset, ulong length, LockOptions options)
    {
        if (length > 0 && length - 1 > ulong.MaxValue - offset)
        {
            return NtStatus.InvalidLockRange;
        }
        Range wanted = new(file, offset, length, options.HasFlag(LockOptions.Exclusive));
        NtStatus status = await TryLockAsync(wanted);
        if (status != NtStatus.LockNotGranted || options.HasFlag(LockOptions.FailImmediately) || _waiters == MaxWaiters)
        {
            return status;
        }
        _waiters++;
        for (int attempts = 0; status == NtStatus.LockNotGranted && _holders.ContainsKey(file); attempts++)
        {
            await files.AwaitUnlockAsync(file.Data!, attempts);
            status = await TryLockAsync(wanted);
        }
        _waiters--;
        return status;
    }

    /// <summary>Releases a lock with exactly this range, preferring an exclusive one.</summary>
    public async ValueTask<NtStatus> UnlockAsync(OpenedFile file, ulong offset, ulong length)
    {
        Ranges ranges = await EnterAsync(file.File);
        NtStatus status = NtStatus.RangeNotLocked;
        if (_holders.TryGetValue(file, out Holder? holder)
            && (ranges.Held.Remove(new Range(file, offset, length, IsExclusive: true))
                || ranges.Held.Remove(new Range(file, offset, length, IsExclusive: false))))
        {
            status = NtStatuses.Of(await SendAsync(file, holder, ranges.Held));
        }
        Exit(file.File, ranges);
        return status;
    }

    /// <summary>Whether a lock on this machine forbids a read or a write.</summary>
    public bool Forbid(OpenedFile file, ulong offset, int bytes, bool writes) =>
        _ranges.TryGetValue(file.File, out Ranges? ranges) && ranges.Forbid(file, offset, (ulong)bytes, writes);

    /// <summary>
    /// The program has closed the handle. Releases its locks, so that other machines can open the file.
    /// </summary>
    public async ValueTask ReleaseAsync(OpenedFile file)
    {
        if (_holders.Remove(file, out Holder? holder))
        {
            Ranges ranges = await EnterAsync(file.File);
            ranges.Held.RemoveAll(held => held.File == file);
            // Locks that cannot be released expire.
            _ = await files.ReplaceLocksAsync(file.Data!, holder.Owner, []);
            Exit(file.File, ranges);
        }
    }

    /// <summary>The handle ends without a cleanup. The release of its open file frees its locks.</summary>
    public void Forget(OpenedFile file)
    {
        if (_holders.Remove(file) && _ranges.TryGetValue(file.File, out Ranges? ranges))
        {
            ranges.Held.RemoveAll(held => held.File == file);
            RemoveIfUnused(file.File, ranges);
        }
    }

    /// <returns>EAGAIN if another machine's locks conflict.</returns>
    private async ValueTask<Errno> CheckAsync(FileHandle file, List<FileLock> wanted)
    {
        Outcome<List<FileLock>> others = await files.ListOtherLocksAsync(caller, file);
        return !others.Failed && others.Value.Exists(held => wanted.Exists(one => one.ConflictsWith(held)))
            ? Errno.EAGAIN : others.Error;
    }

    private async ValueTask<NtStatus> TryLockAsync(Range wanted)
    {
        Ranges ranges = await EnterAsync(wanted.File.File);
        NtStatus status = NtStatus.LockNotGranted;
        if (!_holders.TryGetValue(wanted.File, out Holder? holder))
        {
            status = wanted.File.Data is null ? NtStatus.AccessDenied : NtStatus.Cancelled;
        }
        else if (!ranges.Held.Exists(wanted.IsExcludedBy))
        {
            Errno error = await SendAsync(wanted.File, holder, [.. ranges.Held, wanted]);
            if (error == Errno.Ok)
            {
                ranges.Held.Add(wanted);
            }
            status = error switch
            {
                Errno.EAGAIN => NtStatus.LockNotGranted,
                Errno.ELOCKLOST => NtStatus.IoDeviceError,
                _ => NtStatuses.Of(error),
            };
        }
        Exit(wanted.File.File, ranges);
        return status;
    }

    private ValueTask<Errno> SendAsync(OpenedFile file, Holder holder, List<Range> ranges) =>
        files.ReplaceLocksAsync(file.Data!, holder.Owner,
        [
            .. holder.ShareLocks,
            .. ranges.Where(range => range.File == file && range.Length > 0).Select(range => new FileLock(
                range.IsExclusive ? LockKind.Exclusive : LockKind.Shared, OfWhole: false, holder.Owner, range.Offset,
                range.Offset + range.Length - 1)),
        ]);

    private async ValueTask<Ranges> EnterAsync(FileHandle file)
    {
        if (!_ranges.TryGetValue(file, out Ranges? ranges))
        {
            _ranges[file] = ranges = new Ranges();
        }
        await ranges.Changes.EnterAsync();
        return ranges;
    }

    private void Exit(FileHandle file, Ranges ranges)
    {
        ranges.Changes.Exit();
        RemoveIfUnused(file, ranges);
    }

    private void RemoveIfUnused(FileHandle file, Ranges ranges)
    {
        // The mutex's next holder runs within Exit, and may have removed it.
        if (ranges is { Held.Count: 0, Changes.IsHeld: false } && _ranges.GetValueOrDefault(file) == ranges)
        {
            _ranges.Remove(file);
        }
    }

    /// <summary>A handle that may hold locks.</summary>
    private sealed record Holder(ulong Owner, List<FileLock> ShareLocks);

    /// <summary>A byte-range lock. Unlike those of fcntl(2), they neither merge nor replace each other.</summary>
    private sealed record Range(OpenedFile File, ulong Offset, ulong Length, bool IsExclusive)
    {
        public bool Overlaps(ulong offset, ulong length) => Length > 0 && length > 0
            && (offset >= Offset ? offset - Offset < Length : Offset - offset < length);

        public bool IsExcludedBy(Range held) =>
            held.Overlaps(Offset, Length) && (IsExclusive || (held.IsExclusive && held.File != File));
    }

    /// <summary>The byte-range locks on one file.</summary>
    private sealed class Ranges
    {
        public List<Range> Held { get; } = [];

        /// <summary>Held from the check for conflicts until the replicas have answered.</summary>
        public AsyncMutex Changes { get; } = new();

        /// <summary>A shared lock forbids even its own handle to write.</summary>
        public bool Forbid(OpenedFile file, ulong offset, ulong length, bool writes) =>
            Held.Exists(held => held.Overlaps(offset, length) && (held.IsExclusive ? held.File != file : writes));
    }
}
