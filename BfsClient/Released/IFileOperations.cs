using BfsCore.FileProtocol;

namespace BfsClient.FileSystem;

/// <summary>
/// The released form of <see cref="Vfs.FileOperations"/>, which describes the operations. Members that only one release
/// has have a default implementation.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public interface IFileOperations
{
    /// <inheritdoc cref="Vfs.FrontEndEvents.StaleAttributes"/>
    Action<FileHandle>? AttributesOutdated { get; set; }

    /// <inheritdoc cref="Vfs.FrontEndEvents.CallBarriers"/>
    Func<ValueTask> EarlierCallsArrived { get => () => default; set { } }

    /// <inheritdoc cref="Vfs.FrontEndEvents.Updates"/>
    Action? Changed { get => null; set { } }

    ValueTask<Outcome<FileAttributes>> LookupAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name);

    ValueTask<Outcome<FileAttributes>> GetAttrAsync(in Caller caller, FileHandle file);

    ValueTask<Outcome<FileAttributes>> GetCurrentAttrAsync(in Caller caller, FileHandle file) =>
        GetAttrAsync(caller, file);

    bool TryGetOwnSize(OpenFile file, out FileAttributes attributes);

    ValueTask<Outcome<FileAttributes>> SetAttrAsync(in Caller caller, FileHandle file, in AttributeChange change,
        OpenFile? through = null);

    ValueTask<Outcome<int>> GetExtendedAsync(in Caller caller, FileHandle file, ReadOnlySpan<byte> name,
        Memory<byte> value) => new(Errno.EOPNOTSUPP);

    ValueTask<Outcome<int>> ListExtendedAsync(in Caller caller, FileHandle file, Memory<byte> names) =>
        new(Errno.EOPNOTSUPP);

    ValueTask<Errno> SetExtendedAsync(in Caller caller, FileHandle file, ReadOnlySpan<byte> name, ExtendedChange change,
        ReadOnlySpan<byte> value) => new(Errno.EOPNOTSUPP);

    ValueTask<Outcome<FileAttributes>> ProtectAsync(in Caller caller, FileHandle file, AttributeFlags protection) =>
        new(Errno.EOPNOTSUPP);

    ValueTask<Errno> SetQuotaAsync(in Caller caller, FileHandle file, QuotaKind kind, uint uid, ulong mostBytes,
        ulong mostFiles) => new(Errno.EOPNOTSUPP);

    ValueTask<Outcome<int>> GetQuotasAsync(in Caller caller, FileHandle file, ulong first, Memory<byte> destination) =>
        new(Errno.EOPNOTSUPP);

    ValueTask<Outcome<FoundName>> FindNameAsync(Caller caller, FileHandle directory) => new(Errno.EOPNOTSUPP);

    ValueTask<Outcome<FileAttributes>> MknodAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name,
        uint mode, uint rdev);

    ValueTask<Outcome<FileAttributes>> MkdirAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name,
        uint mode);

    ValueTask<Outcome<FileAttributes>> SymlinkAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name,
        ReadOnlySpan<byte> target);

    ValueTask<Outcome<FileAttributes>> LinkAsync(in Caller caller, FileHandle file, FileHandle parent,
        ReadOnlySpan<byte> name);

    ValueTask<Errno> UnlinkAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name);

    ValueTask<Errno> RmdirAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name);

    ValueTask<Errno> RenameAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name, FileHandle newParent,
        ReadOnlySpan<byte> newName, RenameFlags flags);

    ValueTask<Outcome<int>> ReadlinkAsync(in Caller caller, FileHandle link, Memory<byte> target);

    ValueTask<Outcome<OpenFile>> OpenAsync(in Caller caller, FileHandle file, OpenMode mode);

    ValueTask<Outcome<OpenFile>> CreateAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name, uint mode,
        OpenMode openMode);

    ValueTask<Outcome<OpenFile>> CreateUnnamedAsync(in Caller caller, FileHandle parent, uint mode, OpenMode openMode)
        => new(Errno.EOPNOTSUPP);

    ValueTask<Outcome<int>> ReadAsync(OpenFile file, ulong offset, Memory<byte> destination, CallToken? call);

    ValueTask<Errno> WriteAsync(OpenFile file, ulong offset, ReadOnlySpan<byte> data, bool keepSetId,
        bool appends = false);

    ValueTask<Errno> FlushAsync(OpenFile file, ulong lockOwner = 0) => FlushAsync(file);

    ValueTask<Errno> FsyncAsync(OpenFile file);

    ValueTask<Errno> SyncAllAsync() => new(Errno.EOPNOTSUPP);

    ValueTask<Errno> SetLockAsync(OpenFile file, FileLock wanted, bool waits, CallToken? call) => new(Errno.EOPNOTSUPP);

    ValueTask<Outcome<FileLock?>> FindLockAsync(OpenFile file, FileLock wanted) => new(Errno.EOPNOTSUPP);

    ValueTask<Outcome<uint>> CopyAsync(OpenFile source, ulong sourceOffset, OpenFile target, ulong targetOffset,
        ulong length, CallToken? call) => new(Errno.EOPNOTSUPP);

    ValueTask<Outcome<ulong>> SeekAsync(OpenFile file, ulong offset, SeekTarget target, CallToken? call) =>
        new(Errno.EOPNOTSUPP);

    ValueTask<Errno> AllocateAsync(OpenFile file, ulong offset, ulong length, AllocateChange change, CallToken? call) =>
        new(Errno.EOPNOTSUPP);

    void Release(OpenFile file);

    ValueTask<Outcome<OpenFile>> OpenDirectoryAsync(in Caller caller, FileHandle directory) =>
        new(OpenDirectory(caller, directory));

    ValueTask<Errno> ReadDirectoryAsync(OpenFile directory, ulong cookie, int wantedBytes, CallToken? call);

    bool TryPeekEntry(OpenFile directory, out DirectoryEntry entry);

    void NextEntry(OpenFile directory);

    ValueTask<Outcome<DriveStatistics>> StatfsAsync(in Caller caller, FileHandle file);

    ValueTask<Errno> AccessAsync(in Caller caller, FileHandle file, uint mask);

    bool IsInGroup(in Caller caller, uint group) => group == caller.Gid;

    void Interrupt(CallToken call);

    OpenFile OpenDirectory(in Caller caller, FileHandle directory) => throw new NotSupportedException();

    ValueTask<Errno> FlushAsync(OpenFile file) => FlushAsync(file, 0);
}
