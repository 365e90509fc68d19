using BfsCore.FileProtocol;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// The file operations that a front end (FUSE, Dokan) turns its system's calls into. Used by the loop's thread only.
/// Names and paths are bytes; arguments passed as spans are copied before the call returns. Errors are Linux's.
/// </summary>
internal interface IVfsOperations
{
    ValueTask<Outcome<FileAttributes>> LookupAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name);

    /// <summary>Attributes that cover every write acknowledged here.</summary>
    ValueTask<Outcome<FileAttributes>> GetAttrAsync(in Caller caller, FileHandle file);

    /// <summary>
    /// The current mode and owner, never from the TTL cache, also for a file that is open or was mutated here.
    /// </summary>
    ValueTask<Outcome<FileAttributes>> GetCurrentAttrAsync(in Caller caller, FileHandle file);

    /// <summary>
    /// The size of a dirty file whose data is cached, without a flush, for callers that need only the size. The other
    /// attributes are those before the unflushed writes.
    /// </summary>
    bool TryGetDirtySize(OpenFile file, out FileAttributes attributes);

    /// <param name="through">
    /// The open file through which the size is changed; then its opener's credentials apply.
    /// </param>
    ValueTask<Outcome<FileAttributes>> SetAttrAsync(in Caller caller, FileHandle file, in AttributeChange change,
        OpenFile? through = null);

    /// <summary>Returns the length of an extended attribute's value; ENODATA if there is none.</summary>
    ValueTask<Outcome<int>> GetXattrAsync(in Caller caller, FileHandle file, ReadOnlySpan<byte> name,
        Memory<byte> value);

    /// <summary>Returns the length of the list of names, each of which ends with a zero byte.</summary>
    ValueTask<Outcome<int>> ListXattrAsync(in Caller caller, FileHandle file, Memory<byte> names);

    ValueTask<Errno> SetXattrAsync(in Caller caller, FileHandle file, ReadOnlySpan<byte> name, ExtendedChange change,
        ReadOnlySpan<byte> value);

    /// <param name="protection">The file's new flags among <see cref="AttributeFlags.Protection"/>.</param>
    ValueTask<Outcome<FileAttributes>> ProtectAsync(in Caller caller, FileHandle file, AttributeFlags protection);

    /// <summary>Sets the quota of a user, or of a directory tree.</summary>
    /// <param name="file">The directory; for a user, any file on the drive.</param>
    /// <param name="maxBytes">0: no limit; <see cref="FileLimits.SameQuota"/>: unchanged.</param>
    ValueTask<Errno> SetQuotaAsync(in Caller caller, FileHandle file, QuotaKind kind, uint uid, ulong maxBytes,
        ulong maxFiles);

    /// <summary>
    /// Lists quotas from a subject on: the subject at which the list continues, <see cref="ulong.MaxValue"/> at the
    /// end, and then each <see cref="QuotaEntry"/>.
    /// </summary>
    ValueTask<Outcome<int>> GetQuotasAsync(in Caller caller, FileHandle file, ulong first, Memory<byte> destination);

    /// <summary>A directory's name in its parent.</summary>
    ValueTask<Outcome<FoundName>> FindNameAsync(Caller caller, FileHandle directory);

    /// <param name="mode">
    /// Type and permissions, with <see cref="ModeBits.Withheld"/>, as for the other calls that create.
    /// </param>
    ValueTask<Outcome<FileAttributes>> MknodAsync(in Caller caller, FileHandle parent,
        ReadOnlySpan<byte> name, uint mode,
        uint rdev);

    ValueTask<Outcome<FileAttributes>> MkdirAsync(in Caller caller, FileHandle parent,
        ReadOnlySpan<byte> name, uint mode);

    ValueTask<Outcome<FileAttributes>> SymlinkAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name,
        ReadOnlySpan<byte> target);

    ValueTask<Outcome<FileAttributes>> LinkAsync(in Caller caller, FileHandle file, FileHandle parent,
        ReadOnlySpan<byte> name);

    ValueTask<Errno> UnlinkAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name);

    ValueTask<Errno> RmdirAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name);

    ValueTask<Errno> RenameAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name, FileHandle newParent,
        ReadOnlySpan<byte> newName, RenameFlags flags);

    /// <summary>Length of the target, bytes.</summary>
    ValueTask<Outcome<int>> ReadlinkAsync(in Caller caller, FileHandle link, Memory<byte> target);

    /// <summary>Opens after revalidating the attributes (close-to-open).</summary>
    ValueTask<Outcome<OpenFile>> OpenAsync(in Caller caller, FileHandle file, OpenMode mode);

    ValueTask<Outcome<OpenFile>> CreateAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name, uint mode,
        OpenMode openMode);

    /// <summary>O_TMPFILE: creates a file without a name, which its close removes unless it was linked.</summary>
    ValueTask<Outcome<OpenFile>> CreateTmpFileAsync(in Caller caller, FileHandle parent, uint mode, OpenMode openMode);

    /// <summary>Returns the bytes read: fewer than requested at the end of the file.</summary>
    ValueTask<Outcome<int>> ReadAsync(OpenFile file, ulong offset, Memory<byte> destination, CallToken? call);

    /// <param name="keepSetId">The file keeps its setuid and setgid bits.</param>
    /// <param name="appends">
    /// The data goes to the end of the file at the replicas; without <c>strict</c> only if the file was opened to
    /// append.
    /// </param>
    /// <param name="mayContinue">The next write may be the rest of the same append.</param>
    ValueTask<Errno> WriteAsync(OpenFile file, ulong offset, ReadOnlySpan<byte> data, bool keepSetId,
        bool appends = false, bool mayContinue = false);

    /// <summary>
    /// Takes dirty pages of a memory map. The program's stores have succeeded, and it may have closed the file, so a
    /// mount that a loss has made read-only does not refuse them, but counts them as lost.
    /// </summary>
    ValueTask<Errno> WritePagesAsync(OpenFile file, ulong offset, ReadOnlySpan<byte> data, bool keepSetId);

    /// <summary>A descriptor is closed: flushes the file's dirty data, and reports write errors.</summary>
    /// <param name="lockOwner">Its record locks on the file are released, whichever descriptor took them.</param>
    ValueTask<Errno> FlushAsync(OpenFile file, ulong lockOwner = 0);

    /// <summary>Flushes, and makes all that was done through this mount durable.</summary>
    ValueTask<Errno> FsyncAsync(OpenFile file);

    /// <summary>An fsync without a file: the error may be that of any write that it has waited for.</summary>
    ValueTask<Errno> SyncFsAsync();

    /// <summary>
    /// Takes, changes or releases a record lock or a whole-file lock. EAGAIN if it conflicts with a lock of another
    /// program, here or on another machine.
    /// </summary>
    /// <param name="waits">Waits until the conflict ends, or the call is interrupted (EINTR).</param>
    ValueTask<Errno> SetLockAsync(OpenFile file, FileLock wanted, bool waits, CallToken? call);

    /// <summary>A lock that conflicts with the wanted one; null if there is none.</summary>
    ValueTask<Outcome<FileLock?>> FindLockAsync(OpenFile file, FileLock wanted);

    /// <summary>
    /// A server-side copy. Returns the bytes copied, 0 at the end of the source. After EOPNOTSUPP the caller must read
    /// and write.
    /// </summary>
    ValueTask<Outcome<uint>> CopyAsync(OpenFile source, ulong sourceOffset, OpenFile target, ulong targetOffset,
        ulong length, CallToken? call);

    /// <summary>The next data or hole from an offset on; ENXIO beyond the end, and if no data follows.</summary>
    ValueTask<Outcome<ulong>> SeekAsync(OpenFile file, ulong offset, SeekTarget target, CallToken? call);

    /// <summary>Allocates a range of a file, or punches a hole.</summary>
    ValueTask<Errno> AllocateAsync(OpenFile file, ulong offset, ulong length, AllocateChange change, CallToken? call);

    /// <summary>The last descriptor is closed; also for directories.</summary>
    void Release(OpenFile file);

    /// <summary>Opens a directory; ESTALE if another mount has removed it.</summary>
    ValueTask<Outcome<OpenFile>> OpenDirectoryAsync(in Caller caller, FileHandle directory);

    /// <summary>Fetches the entries from the cookie on for <see cref="TryPeekEntry"/>.</summary>
    /// <param name="wantedBytes">About how much the caller will take.</param>
    ValueTask<Errno> ReadDirectoryAsync(OpenFile directory, ulong cookie, int wantedBytes, CallToken? call);

    /// <summary>The next fetched entry; false if there is none.</summary>
    bool TryPeekEntry(OpenFile directory, out DirectoryEntry entry);

    /// <summary>Steps over the entry that was peeked.</summary>
    void NextEntry(OpenFile directory);

    ValueTask<Outcome<DriveStatistics>> StatfsAsync(in Caller caller, FileHandle file);

    /// <param name="mask">Read 4, write 2, execute 1.</param>
    ValueTask<Errno> AccessAsync(in Caller caller, FileHandle file, uint mask);

    /// <summary>By the credentials that the replicas get.</summary>
    bool IsInGroup(in Caller caller, uint group);

    /// <summary>Cancels the operations of an interrupted call that were not sent yet.</summary>
    void Interrupt(CallToken call);
}
