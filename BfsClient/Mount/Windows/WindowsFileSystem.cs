using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Windows;

/// <summary>A status and, on success, a value.</summary>
internal readonly record struct Answer<T>(NtStatus Status, T Value)
{
    public static implicit operator Answer<T>(NtStatus status) => new(status, default!);

    public static implicit operator Answer<T>(T value) => new(NtStatus.Success, value);
}

/// <summary>The result of an open.</summary>
/// <param name="Existed">The file was there before.</param>
internal readonly record struct Opening(NtStatus Status, OpenedFile? File = null, bool Existed = false);

/// <summary>
/// Windows file system semantics on top of the file protocol. Share modes between handles on this machine, and the
/// timing of a pending deletion, are left to the driver. For the loop's thread only.
/// </summary>
internal sealed partial class WindowsFileSystem
{
    private readonly FileOperations _files;
    private readonly Caller _caller;
    private readonly MountRoot _root;
    private readonly InodeNumbers _inodeNumbers;
    private readonly FoldedNames _folded;
    private readonly PathWalk _walk;
    private readonly Permissions _permissions;
    private readonly PinnedWriteTimes _times;
    private readonly HandleLocks _locks;
    private readonly HashSet<OpenedFile> _open = [];

    /// <param name="caller">The credentials of all users of this machine.</param>
    /// <param name="nowMicros">A monotonic clock, microseconds.</param>
    /// <param name="root">The directory to mount; null: the drive's root.</param>
    public WindowsFileSystem(FileOperations files, Caller caller, Func<long> nowMicros, MountRoot? root = null)
    {
        (_files, _caller, _root) = (files, caller, root ?? new MountRoot(FileHandle.Root));
        _inodeNumbers = new InodeNumbers(_root.Handle);
        _folded = new FoldedNames(files, caller, nowMicros);
        _walk = new PathWalk(files, caller, _folded, _root);
        _permissions = new Permissions(files, caller);
        _times = new PinnedWriteTimes(files, caller);
        _locks = new HandleLocks(files, caller);
    }

    /// <inheritdoc cref="HandleLocks.MaxWaiters"/>
    public int MaxLockWaiters { get => _locks.MaxWaiters; init => _locks.MaxWaiters = value; }

    /// <summary>Reports a path and an error that can no longer be returned to a program.</summary>
    public Action<string, Errno>? Lost { get; init; }

    /// <summary>Files, not directories, that programs have open.</summary>
    public IEnumerable<string> FilesInUse =>
        _open.Where(f => f is { IsCleanedUp: false, Data: not null }).Select(f => f.Place.Name);

    public async ValueTask<Answer<FileDetails>> DetailsAsync(OpenedFile file)
    {
        Outcome<FileAttributes> now = await _files.GetAttrAsync(_caller, file.File);
        return now.Failed ? NtStatuses.Of(now.Error) : DetailsOf(now.Value, file.Place.IsLink);
    }

    /// <summary>Zero leaves the attributes unchanged ([MS-FSCC] section 2.4.7). Only read-only is stored.</summary>
    public async ValueTask<NtStatus> SetAttributesAsync(OpenedFile file, System.IO.FileAttributes attributes)
    {
        Outcome<FileAttributes> now = attributes == 0 || file.IsDirectory ? Errno.Ok
            : await _files.GetAttrAsync(_caller, file.File);
        bool readOnly = (attributes & System.IO.FileAttributes.ReadOnly) != 0;
        if (now.Failed || now.Value.Mode == 0 || FileDetails.IsReadOnly(now.Value) == readOnly)
        {
            return NtStatuses.Of(now.Error);
        }
        return await SetModeAsync(file.File,
            readOnly ? now.Value.Mode & ~FileDetails.AnyWrite : now.Value.Mode | FileDetails.OwnerWrite);
    }

    /// <summary>Null times stay unchanged. The creation time cannot be changed on the drive.</summary>
    /// <param name="keepsWriteTime">
    /// Whether later writes through this handle leave the time alone; setting it implies that.
    /// </param>
    public async ValueTask<NtStatus> SetTimesAsync(OpenedFile file, DateTime? accessed, DateTime? written,
        bool? keepsWriteTime = null)
    {
        file.KeepsWriteTime = keepsWriteTime ?? file.KeepsWriteTime;
        // This is the last call of a file copy, and so the last chance to report a write error.
        Errno error = file.Data is null ? Errno.Ok : await _files.FlushAsync(file.Data);
        SetAttrMask mask = (accessed is null ? 0 : SetAttrMask.Atime) | (written is null ? 0 : SetAttrMask.Mtime);
        if (error != Errno.Ok || mask == 0)
        {
            return NtStatuses.Of(error);
        }
        var change =
            new AttributeChange(mask, 0, 0, 0, 0, FileTime.ToNanos(accessed ?? default),
            FileTime.ToNanos(written ?? default));
        error = (await _files.SetAttrAsync(_caller, file.File, change)).Error;
        if (error == Errno.Ok && written is not null)
        {
            file.KeepsWriteTime = true;
            _times.Discard(file.File);
        }
        return NtStatuses.Of(error);
    }

    public async ValueTask<Answer<string>> SecurityAsync(OpenedFile file, SecurityText text)
    {
        Outcome<FileAttributes> now = await _files.GetAttrAsync(_caller, file.File);
        return now.Failed ? NtStatuses.Of(now.Error) : text.Of(now.Value);
    }

    public async ValueTask<NtStatus> SetSecurityAsync(OpenedFile file, string descriptor, SecurityText text)
    {
        Outcome<FileAttributes> now = await _files.GetAttrAsync(_caller, file.File);
        if (now.Failed)
        {
            return NtStatuses.Of(now.Error);
        }
        if (text.PermissionsOf(descriptor, now.Value) is not { } permissions)
        {
            return NtStatus.NotSupported;
        }
        return (now.Value.Mode & FileDetails.AnyPermission) == permissions ? NtStatus.Success
            : await SetModeAsync(file.File, (now.Value.Mode & ~FileDetails.AnyPermission) | permissions);
    }

    public async ValueTask<Answer<(long Available, long Total, long Free)>> SpaceAsync()
    {
        Outcome<DriveStatistics> now = await _files.StatfsAsync(_caller, _root.Handle);
        DriveStatistics drive = now.Value;
        return now.Failed ? NtStatuses.Of(now.Error)
            : (Bytes(drive.BlocksAvailable), Bytes(drive.Blocks), Bytes(drive.BlocksFree));

        long Bytes(ulong blocks) => (long)(blocks * drive.BlockBytes);
    }

    private FileDetails DetailsOf(in FileAttributes file, bool isLink) =>
        FileDetails.Of(_times.Apply(file), isLink, _inodeNumbers.IndexOf(file.Handle));

    private async ValueTask<NtStatus> SetModeAsync(FileHandle file, uint mode)
    {
        var change = new AttributeChange(SetAttrMask.Mode, mode & ModeBits.Permissions, 0, 0, 0, 0, 0);
        return NtStatuses.Of((await _files.SetAttrAsync(_caller, file, change)).Error);
    }

    /// <summary>Errors in intermediate components are path errors ([MS-FSA] section 2.1.5.1).</summary>
    private static NtStatus StatusOfPath(Errno error) => error switch
    {
        Errno.ENOENT or Errno.ENOTDIR => NtStatus.ObjectPathNotFound,
        Errno.EINVAL => NtStatus.ObjectNameInvalid,
        _ => NtStatuses.Of(error),
    };

    private static NtStatus StatusOfName(Errno error) =>
        error == Errno.EINVAL ? NtStatus.ObjectNameInvalid : NtStatuses.Of(error);
}
