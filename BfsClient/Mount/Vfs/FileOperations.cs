using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// The replicated file system as a front end sees it. A facade without state: it resolves each caller's credentials and
/// forwards the call. <see cref="MountStack"/> connects the components. Used by the loop's thread only.
/// Names and paths are bytes; arguments passed as spans are copied before the call returns. Errors are Linux's.
/// </summary>
internal sealed class FileOperations(RpcClient rpc, ClientCache cache, LockLeases leases, CredentialSource credentials,
    InodeReader inodeReader, StatfsCache statfs, PendingRemovals removals, Heartbeat heartbeat, LockManager locks,
    AttributeOperations attributes, XattrOperations xattrs, OpenFiles files, OpenOperations opens,
    DataOperations contents, SeekOperations seeks, RangeOperations ranges, QuotaOperations quotas,
    RewriteOperations rewrites, SyncOperations syncs, EncryptionLayer encrypted, FrontEndEvents events)
{
    public FrontEndEvents Events => events;

    /// <summary>For front ends that check their system's caches against the lease.</summary>
    public ClientCache Cache => cache;

    public bool IsDelegated(FileHandle file) => leases.Holds(file);

    /// <summary>Counts this mount's completed unlinks and renames; see <see cref="PinAsync"/>.</summary>
    public long Removals => removals.Ended;

    /// <summary>Whether the caller is in a group, according to the credentials that the replicas get.</summary>
    public bool IsInGroup(in Caller caller, uint group) =>
        group == caller.Gid || credentials.Of(caller).IsInGroup(group);

    /// <summary>Cancels the operations of an interrupted call that were not sent yet.</summary>
    public void Interrupt(CallToken call)
    {
        call.Interrupted = true;
        rpc.CancelQueued(call);
    }

    public ValueTask<Outcome<FileAttributes>> LookupAsync(in Caller caller, FileHandle parent,
        ReadOnlySpan<byte> name) => encrypted.Names.LookupAsync(credentials.Of(caller), parent, name, caller.Call);

    /// <summary>Attributes that cover every write acknowledged here.</summary>
    public ValueTask<Outcome<FileAttributes>> GetAttrAsync(in Caller caller, FileHandle file) =>
        encrypted.Marks.PresentAsync(attributes.GetAsync(credentials.Of(caller), file, caller.Call));

    /// <summary>
    /// The current mode and owner, never from the TTL cache, also for a file that is open or was mutated here.
    /// </summary>
    public ValueTask<Outcome<FileAttributes>> GetCurrentAttrAsync(in Caller caller, FileHandle file) =>
        encrypted.Marks.PresentAsync(
            inodeReader.OpenAsync(credentials.Of(caller), file, withContent: false, caller.Call));

    /// <summary>
    /// The size of a dirty file whose data is cached, without a flush, for callers that need only the size. The other
    /// attributes are those before the unflushed writes.
    /// </summary>
    public bool TryGetDirtySize(OpenFile file, out FileAttributes attributes) =>
        contents.TryGetDirtySize(file, out attributes);

    /// <param name="through">
    /// The open file through which the size is changed; then its opener's credentials apply.
    /// </param>
    public ValueTask<Outcome<FileAttributes>> SetAttrAsync(in Caller caller, FileHandle file, in AttributeChange change,
        OpenFile? through = null) => through is not null && through.ConflictFile != default
            ? SetAttrOfConflictFileAsync(caller, through, change)
            : encrypted.Ranges.SetAttrAsync(through?.Opener ?? credentials.Of(caller), file, change, caller.Call);

    /// <summary>
    /// Changes the conflict file. Returns the original's attributes, because the kernel knows only the original.
    /// </summary>
    private async ValueTask<Outcome<FileAttributes>> SetAttrOfConflictFileAsync(Caller caller, OpenFile file,
        AttributeChange change)
    {
        // This waits for the file's buffered writes.
        Outcome<FileAttributes> original = await GetAttrAsync(caller, file.Handle);
        Outcome<FileAttributes> changed =
            await encrypted.Ranges.SetAttrAsync(file.Opener, file.ConflictFile, change, caller.Call);
        return changed.Failed ? changed : original;
    }

    /// <param name="mask">Read 4, write 2, execute 1.</param>
    public ValueTask<Errno> AccessAsync(in Caller caller, FileHandle file, uint mask) =>
        attributes.AccessAsync(credentials.Of(caller), file, mask, caller.Call);

    /// <summary>Returns the length of the target in bytes.</summary>
    public ValueTask<Outcome<int>> ReadlinkAsync(in Caller caller, FileHandle link, Memory<byte> target) =>
        encrypted.Names.ReadLinkAsync(credentials.Of(caller), link, target, caller.Call);

    public ValueTask<Outcome<DriveStatistics>> StatfsAsync(in Caller caller, FileHandle file) =>
        statfs.GetAsync(credentials.Of(caller), file, caller.Call);

    /// <summary>Returns the length of an extended attribute's value; ENODATA if there is none.</summary>
    public ValueTask<Outcome<int>> GetXattrAsync(in Caller caller, FileHandle file, ReadOnlySpan<byte> name,
        Memory<byte> value) => encrypted.Xattrs.GetAsync(credentials.Of(caller), file, name, value, caller.Call);

    /// <summary>Returns the length of the list of names, each of which ends with a zero byte.</summary>
    public ValueTask<Outcome<int>> ListXattrAsync(in Caller caller, FileHandle file, Memory<byte> names) =>
        encrypted.Xattrs.ListAsync(credentials.Of(caller), file, names, caller.Call);

    public ValueTask<Errno> SetXattrAsync(in Caller caller, FileHandle file, ReadOnlySpan<byte> name,
        ExtendedChange change, ReadOnlySpan<byte> value) =>
        encrypted.Xattrs.SetAsync(credentials.Of(caller), file, name, change, value, caller.Call);

    /// <param name="protection">The file's new flags among <see cref="AttributeFlags.Protection"/>.</param>
    public ValueTask<Outcome<FileAttributes>> ProtectAsync(in Caller caller, FileHandle file,
        AttributeFlags protection) =>
            encrypted.Marks.PresentAsync(xattrs.ProtectAsync(credentials.Of(caller), file, protection, caller.Call));

    /// <summary>Sets the quota of a user, or of a directory tree.</summary>
    /// <param name="file">The directory; for a user, any file on the drive.</param>
    /// <param name="maxBytes">0: no limit; <see cref="FileLimits.SameQuota"/>: unchanged.</param>
    public ValueTask<Errno> SetQuotaAsync(in Caller caller, FileHandle file, QuotaKind kind, uint uid, ulong maxBytes,
        ulong maxFiles) => quotas.SetAsync(credentials.Of(caller), file, kind, uid, maxBytes, maxFiles, caller.Call);

    /// <summary>
    /// Lists quotas from a subject on: the subject at which the list continues, <see cref="ulong.MaxValue"/> at the
    /// end, and then each <see cref="QuotaEntry"/>.
    /// </summary>
    public ValueTask<Outcome<int>> GetQuotasAsync(in Caller caller, FileHandle file, ulong first,
        Memory<byte> destination) => quotas.ListAsync(credentials.Of(caller), file, first, destination, caller.Call);

    /// <summary>A directory's name in its parent.</summary>
    public ValueTask<Outcome<FoundName>> FindNameAsync(Caller caller, FileHandle directory) =>
        encrypted.Names.PresentAsync(credentials.Of(caller),
            quotas.FindNameAsync(credentials.Of(caller), directory, caller.Call), caller.Call);

    /// <param name="mode">
    /// Type and permissions, with <see cref="ModeBits.Withheld"/>, as for the other calls that create.
    /// </param>
    public ValueTask<Outcome<FileAttributes>> MknodAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name,
        uint mode, uint rdev) => encrypted.Names.CreateAsync(
            FileOp.Mknod, credentials.Of(caller), parent, name.ToArray(), mode, rdev, caller.Call);

    public ValueTask<Outcome<FileAttributes>> MkdirAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name,
        uint mode) => encrypted.Names.CreateAsync(
            FileOp.Mkdir, credentials.Of(caller), parent, name.ToArray(), mode, rdev: 0, caller.Call);

    public ValueTask<Outcome<FileAttributes>> SymlinkAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name,
        ReadOnlySpan<byte> target) => target.Length > FileLimits.MaxSymlinkBytes ? new(Errno.ENAMETOOLONG)
        : encrypted.Names.SymlinkAsync(credentials.Of(caller), parent, name.ToArray(), target.ToArray(), caller.Call);

    public ValueTask<Outcome<FileAttributes>> LinkAsync(in Caller caller, FileHandle file, FileHandle parent,
        ReadOnlySpan<byte> name) =>
        encrypted.Names.LinkAsync(credentials.Of(caller), file, parent, name.ToArray(), caller.Call);

    public ValueTask<Errno> UnlinkAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name,
        FileHandle seen = default) =>
        encrypted.Names.RemoveAsync(FileOp.Unlink, credentials.Of(caller), parent, name.ToArray(), seen, caller.Call);

    public ValueTask<Errno> RmdirAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name) =>
        encrypted.Names.RemoveAsync(FileOp.Rmdir, credentials.Of(caller), parent, name.ToArray(), seen: default,
            caller.Call);

    public ValueTask<Errno> RenameAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name,
        FileHandle newParent, ReadOnlySpan<byte> newName, RenameFlags flags, FileHandle seen = default) =>
        encrypted.Names.RenameAsync(credentials.Of(caller), parent, name.ToArray(), newParent, newName.ToArray(), flags,
            seen, caller.Call);

    /// <summary>Opens after revalidating the attributes (close-to-open).</summary>
    public ValueTask<Outcome<OpenFile>> OpenAsync(in Caller caller, FileHandle file, OpenMode mode) =>
        encrypted.Opens.OpenAsync(credentials.Of(caller), file, mode, caller.Call);

    public ValueTask<Outcome<OpenFile>> CreateAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name,
        uint mode, OpenMode openMode) =>
            encrypted.Opens.CreateAsync(caller, credentials.Of(caller), parent, name.ToArray(), mode, openMode);

    /// <summary>O_TMPFILE: creates a file without a name, which its close removes unless it was linked.</summary>
    public ValueTask<Outcome<OpenFile>> CreateTmpFileAsync(in Caller caller, FileHandle parent, uint mode,
        OpenMode openMode) => encrypted.Opens.CreateUnnamedAsync(caller, credentials.Of(caller), parent, mode,
        openMode);

    public ValueTask<Outcome<FileAttributes>> RevalidateAsync(OpenFile file, CallToken? call) =>
        encrypted.Marks.PresentAsync(opens.RevalidateAsync(file, call));

    /// <summary>Files that are looked up after this stay usable for a while when another mount removes them.</summary>
    public ValueTask RetainRemovedFilesAsync() => heartbeat.EnsureAsync();

    public ValueTask<OpenInode?> PinAsync(in Caller caller, FileHandle file, long removalsBefore) =>
        opens.PinAsync(credentials.Of(caller), file, removalsBefore, caller.Call);

    public void Unpin(OpenInode inode) => opens.Unpin(inode);

    /// <summary>The last descriptor is closed; also for directories.</summary>
    public void Release(OpenFile file) => files.Release(file);

    public OpenFile OpenDirectory(in Caller caller, FileHandle directory) =>
        opens.OpenDirectory(credentials.Of(caller), directory);

    /// <summary>Opens a directory; ESTALE if another mount has removed it.</summary>
    public ValueTask<Outcome<OpenFile>> OpenDirectoryAsync(in Caller caller, FileHandle directory) =>
        opens.OpenDirectoryAsync(credentials.Of(caller), directory, caller.Call);

    /// <summary>Fetches the entries from the cookie on for <see cref="TryPeekEntry"/>.</summary>
    /// <param name="wantedBytes">About how much the caller will take.</param>
    public ValueTask<Errno> ReadDirectoryAsync(OpenFile directory, ulong cookie, int wantedBytes, CallToken? call) =>
        encrypted.Listings.ReadAsync(directory, cookie, wantedBytes, call);

    /// <summary>The next fetched entry; false if there is none.</summary>
    public bool TryPeekEntry(OpenFile directory, out DirectoryEntry entry) =>
        encrypted.Listings.TryPeekEntry(directory, out entry);

    /// <summary>Returns the bytes read: fewer than requested at the end of the file.</summary>
    public ValueTask<Outcome<int>> ReadAsync(OpenFile file, ulong offset, Memory<byte> destination, CallToken? call) =>
        file.Mark.Exists ? encrypted.Data.ReadAsync(file, offset, destination, call)
            : contents.ReadAsync(file, offset, destination, call);

    /// <param name="keepSetId">The file keeps its setuid and setgid bits.</param>
    /// <param name="appends">
    /// The data goes to the end of the file at the replicas; without <c>strict</c> only if the file was opened to
    /// append.
    /// </param>
    /// <param name="mayContinue">The next write may be the rest of the same append.</param>
    public ValueTask<Errno> WriteAsync(OpenFile file, ulong offset, ReadOnlySpan<byte> data, bool keepSetId,
        bool appends = false, bool mayContinue = false, CallToken? call = null) =>
        file.Mark.Exists ? encrypted.Data.WriteAsync(file, offset, data, keepSetId, appends, mayContinue, call)
            : contents.WriteAsync(file, offset, data, keepSetId, appends, mayContinue);

    /// <summary>Writes back dirty pages of a memory map. The program's stores have already succeeded.</summary>
    public ValueTask<Errno> WritePagesAsync(OpenFile file, ulong offset, ReadOnlySpan<byte> data, bool keepSetId) =>
        file.Mark.Exists ? encrypted.Data.WritePagesAsync(file, offset, data, keepSetId)
            : contents.WriteAsync(file, offset, data, keepSetId, appends: false, mayContinue: false);

    /// <summary>
    /// A server-side copy. Returns the bytes copied, 0 at the end of the source. After EOPNOTSUPP the caller must read
    /// and write.
    /// </summary>
    public ValueTask<Outcome<uint>> CopyAsync(OpenFile source, ulong sourceOffset, OpenFile target, ulong targetOffset,
        ulong length, CallToken? call) => source.Mark.Exists || target.Mark.Exists ? new(Errno.EOPNOTSUPP)
            : ranges.CopyAsync(source, sourceOffset, target, targetOffset, length, call);

    /// <summary>Allocates a range of a file, or punches a hole.</summary>
    public ValueTask<Errno> AllocateAsync(OpenFile file, ulong offset, ulong length, AllocateChange change,
        CallToken? call) => encrypted.Ranges.AllocateAsync(file, offset, length, change, call);

    /// <summary>The next data or hole from an offset on; ENXIO beyond the end, and if no data follows.</summary>
    public ValueTask<Outcome<ulong>> SeekAsync(OpenFile file, ulong offset, SeekTarget target, CallToken? call) =>
        file.Mark.Exists ? encrypted.Ranges.SeekAsync(file, offset, target, call)
            : seeks.SeekAsync(file, offset, target, call);

    /// <inheritdoc cref="RewriteOperations.BeginAsync"/>
    public ValueTask<Outcome<int>> BeginRewriteAsync(FileHandle file) => rewrites.BeginAsync(file);

    /// <inheritdoc cref="RewriteOperations.StepAsync"/>
    public ValueTask<Outcome<RewriteStep>> RewriteAsync(OpenFile file, ulong offset, CallToken? call) =>
        rewrites.StepAsync(file, offset, call);

    /// <inheritdoc cref="KeyRewriter.StepFileAsync"/>
    public ValueTask<Outcome<RewriteStep>> RewriteKeysAsync(OpenFile file, ulong position, CallToken? call) =>
        FileTypes.IsRegular(file.Attributes) ? encrypted.Rewriter.StepFileAsync(file, position, call)
            : encrypted.Rewriter.StepDirectoryAsync(file, position, call);

    /// <summary>For "bfs encryption", with <see cref="CredentialsOf"/>.</summary>
    public KeyringOperations Keyrings => encrypted.Keyrings;

    public Credentials CredentialsOf(in Caller caller) => credentials.Of(caller);

    /// <summary>A descriptor is closed: flushes the file's dirty data, and reports write errors.</summary>
    /// <param name="lockOwner">Its record locks on the file are released, whichever descriptor took them.</param>
    public ValueTask<Errno> FlushAsync(OpenFile file, ulong lockOwner = 0) => syncs.FlushAsync(file, lockOwner);

    /// <summary>Flushes, and makes all that was done through this mount durable.</summary>
    public ValueTask<Errno> FsyncAsync(OpenFile file) => syncs.FsyncAsync(file);

    /// <summary>An fsync without a file: the error may be that of any write that it has waited for.</summary>
    public ValueTask<Errno> SyncFsAsync() => syncs.SyncFsAsync();

    public ValueTask<Errno> WriteBackAsync() => syncs.WriteBackAsync();

    /// <summary>
    /// Takes, changes or releases a record lock or a whole-file lock. EAGAIN if it conflicts with a lock of another
    /// program, here or on another machine.
    /// </summary>
    /// <param name="waits">Waits until the conflict ends, or the call is interrupted (EINTR).</param>
    public ValueTask<Errno> SetLockAsync(OpenFile file, FileLock wanted, bool waits, CallToken? call) =>
        locks.SetAsync(file, wanted, waits, call);

    /// <summary>A lock that conflicts with the wanted one; null if there is none.</summary>
    public ValueTask<Outcome<FileLock?>> FindLockAsync(OpenFile file, FileLock wanted) => locks.FindAsync(file, wanted);

    /// <inheritdoc cref="LockManager.ReplaceAsync"/>
    public ValueTask<Errno> ReplaceLocksAsync(OpenFile file, ulong owner, IReadOnlyList<FileLock> wanted) =>
        locks.ReplaceAsync(file, owner, wanted);

    /// <inheritdoc cref="LockManager.ListOthersAsync"/>
    public ValueTask<Outcome<List<FileLock>>> ListOtherLocksAsync(in Caller caller, FileHandle file) =>
        locks.ListOthersAsync(credentials.Of(caller), file);

    /// <inheritdoc cref="LockManager.AwaitUnlockAsync"/>
    public ValueTask AwaitUnlockAsync(OpenFile file, int attempts) => locks.AwaitUnlockAsync(file, attempts);

    public ValueTask BeforeUnlockAsync(OpenFile file, ulong owner) => locks.BeforeUnlockAsync(file, owner);
}
