using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsCore.FileProtocol;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// The replicated file system as a front end sees it. A facade without state: it resolves each caller's credentials and
/// forwards the call. <see cref="MountStack"/> connects the components.
/// </summary>
internal sealed class FileOperations(RpcClient rpc, ClientCache cache, LockLeases leases, CredentialSource credentials,
    InodeReader inodeReader, StatfsCache statfs, PendingRemovals removals, Heartbeat heartbeat, LockManager locks,
    ListingOperations listings, AttributeOperations attributes, XattrOperations xattrs, NameOperations names,
    OpenFiles files, OpenOperations opens, DataOperations contents, SeekOperations seeks, RangeOperations ranges,
    QuotaOperations quotas, SyncOperations syncs, FrontEndEvents events) : IVfsOperations
{
    public FrontEndEvents Events => events;

    /// <summary>For front ends that check their system's caches against the lease.</summary>
    public ClientCache Cache => cache;

    /// <inheritdoc cref="LockLeases.Holds"/>
    public bool IsDelegated(FileHandle file) => leases.Holds(file);

    /// <summary>Counts this mount's completed unlinks and renames; see <see cref="PinAsync"/>.</summary>
    public long Removals => removals.Ended;

    public bool IsInGroup(in Caller caller, uint group) =>
        group == caller.Gid || credentials.Of(caller).IsInGroup(group);

    public void Interrupt(CallToken call)
    {
        call.Interrupted = true;
        rpc.CancelQueued(call);
    }

    public ValueTask<Outcome<FileAttributes>> LookupAsync(in Caller caller, FileHandle parent,
        ReadOnlySpan<byte> name) => attributes.LookupAsync(credentials.Of(caller), parent, name, caller.Call);

    public ValueTask<Outcome<FileAttributes>> GetAttrAsync(in Caller caller, FileHandle file) =>
        attributes.GetAsync(credentials.Of(caller), file, caller.Call);

    public ValueTask<Outcome<FileAttributes>> GetCurrentAttrAsync(in Caller caller, FileHandle file) =>
        inodeReader.OpenAsync(credentials.Of(caller), file, withContent: false, caller.Call);

    public bool TryGetDirtySize(OpenFile file, out FileAttributes attributes) =>
        contents.TryGetDirtySize(file, out attributes);

    public ValueTask<Outcome<FileAttributes>> SetAttrAsync(in Caller caller, FileHandle file, in AttributeChange change,
        OpenFile? through = null) =>
        attributes.SetAsync(through?.Opener ?? credentials.Of(caller), file, change, caller.Call);

    public ValueTask<Errno> AccessAsync(in Caller caller, FileHandle file, uint mask) =>
        attributes.AccessAsync(credentials.Of(caller), file, mask, caller.Call);

    public ValueTask<Outcome<int>> ReadlinkAsync(in Caller caller, FileHandle link, Memory<byte> target) =>
        inodeReader.ReadLinkAsync(credentials.Of(caller), link, target, caller.Call);

    public ValueTask<Outcome<DriveStatistics>> StatfsAsync(in Caller caller, FileHandle file) =>
        statfs.GetAsync(credentials.Of(caller), file, caller.Call);

    public ValueTask<Outcome<int>> GetXattrAsync(in Caller caller, FileHandle file, ReadOnlySpan<byte> name,
        Memory<byte> value) => xattrs.GetAsync(credentials.Of(caller), file, name, value, caller.Call);

    public ValueTask<Outcome<int>> ListXattrAsync(in Caller caller, FileHandle file, Memory<byte> names) =>
        xattrs.ListAsync(credentials.Of(caller), file, names, caller.Call);

    public ValueTask<Errno> SetXattrAsync(in Caller caller, FileHandle file, ReadOnlySpan<byte> name,
        ExtendedChange change, ReadOnlySpan<byte> value) =>
        xattrs.SetAsync(credentials.Of(caller), file, name, change, value, caller.Call);

    public ValueTask<Outcome<FileAttributes>> ProtectAsync(in Caller caller, FileHandle file,
        AttributeFlags protection) => xattrs.ProtectAsync(credentials.Of(caller), file, protection, caller.Call);

    public ValueTask<Errno> SetQuotaAsync(in Caller caller, FileHandle file, QuotaKind kind, uint uid, ulong maxBytes,
        ulong maxFiles) => quotas.SetAsync(credentials.Of(caller), file, kind, uid, maxBytes, maxFiles, caller.Call);

    public ValueTask<Outcome<int>> GetQuotasAsync(in Caller caller, FileHandle file, ulong first,
        Memory<byte> destination) => quotas.ListAsync(credentials.Of(caller), file, first, destination, caller.Call);

    public ValueTask<Outcome<FoundName>> FindNameAsync(Caller caller, FileHandle directory) =>
        quotas.FindNameAsync(credentials.Of(caller), directory, caller.Call);

    public ValueTask<Outcome<FileAttributes>> MknodAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name,
        uint mode, uint rdev) => names.CreateAsync(
        new CreateMutation(FileOp.Mknod, credentials.Of(caller), parent, name.ToArray(), mode, rdev), caller.Call);

    public ValueTask<Outcome<FileAttributes>> MkdirAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name,
        uint mode) => names.CreateAsync(
        new CreateMutation(FileOp.Mkdir, credentials.Of(caller), parent, name.ToArray(), mode), caller.Call);

    public ValueTask<Outcome<FileAttributes>> SymlinkAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name,
        ReadOnlySpan<byte> target) => target.Length > FileLimits.MaxSymlinkBytes ? new(Errno.ENAMETOOLONG)
        : names.CreateAsync(new CreateMutation(FileOp.Symlink, credentials.Of(caller), parent, name.ToArray(), mode: 0,
            target: target.ToArray()), caller.Call);

    public ValueTask<Outcome<FileAttributes>> LinkAsync(in Caller caller, FileHandle file, FileHandle parent,
        ReadOnlySpan<byte> name) =>
        names.LinkAsync(new LinkMutation(credentials.Of(caller), file, parent, name.ToArray()), caller.Call);

    public ValueTask<Errno> UnlinkAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name) =>
        UnlinkAsync(caller, parent, name, seen: default);

    /// <inheritdoc cref="NameOperations.RemoveAsync"/>
    public ValueTask<Errno> UnlinkAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name,
        FileHandle seen) => names.RemoveAsync(FileOp.Unlink, credentials.Of(caller), parent, name, seen, caller.Call);

    public ValueTask<Errno> RmdirAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name) =>
        names.RemoveAsync(FileOp.Rmdir, credentials.Of(caller), parent, name, seen: default, caller.Call);

    public ValueTask<Errno> RenameAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name,
        FileHandle newParent, ReadOnlySpan<byte> newName, RenameFlags flags) =>
        RenameAsync(caller, parent, name, newParent, newName, flags, seen: default);

    /// <inheritdoc cref="NameOperations.RenameAsync"/>
    public ValueTask<Errno> RenameAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name,
        FileHandle newParent, ReadOnlySpan<byte> newName, RenameFlags flags, FileHandle seen) =>
        names.RenameAsync(credentials.Of(caller), parent, name, newParent, newName, flags, seen, caller.Call);

    public ValueTask<Outcome<OpenFile>> OpenAsync(in Caller caller, FileHandle file, OpenMode mode) =>
        opens.OpenAsync(credentials.Of(caller), file, mode, caller.Call);

    public ValueTask<Outcome<OpenFile>> CreateAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name,
        uint mode, OpenMode openMode) => opens.CreateAsync(caller, new CreateMutation(FileOp.Create,
            credentials.Of(caller), parent, name.ToArray(), mode, mayExist: (openMode & OpenMode.Exclusive) == 0),
            openMode);

    public ValueTask<Outcome<OpenFile>> CreateTmpFileAsync(in Caller caller, FileHandle parent, uint mode,
        OpenMode openMode) => opens.CreateAsync(caller,
            new OpaqueMutation(FileOp.CreateUnnamed, credentials.Of(caller), parent, BitConverter.GetBytes(mode)),
            openMode);

    /// <inheritdoc cref="OpenOperations.RevalidateAsync"/>
    public ValueTask<Outcome<FileAttributes>> RevalidateAsync(OpenFile file, CallToken? call) =>
        opens.RevalidateAsync(file, call);

    /// <summary>Files that are looked up after this stay usable for a while when another mount removes them.</summary>
    public ValueTask RetainRemovedFilesAsync() => heartbeat.EnsureAsync();

    /// <inheritdoc cref="OpenOperations.PinAsync"/>
    public ValueTask<OpenInode?> PinAsync(in Caller caller, FileHandle file, long removalsBefore) =>
        opens.PinAsync(credentials.Of(caller), file, removalsBefore, caller.Call);

    public void Unpin(OpenInode inode) => opens.Unpin(inode);

    public void Release(OpenFile file) => files.Release(file);

    /// <inheritdoc cref="OpenOperations.OpenDirectory"/>
    public OpenFile OpenDirectory(in Caller caller, FileHandle directory) =>
        opens.OpenDirectory(credentials.Of(caller), directory);

    public ValueTask<Outcome<OpenFile>> OpenDirectoryAsync(in Caller caller, FileHandle directory) =>
        opens.OpenDirectoryAsync(credentials.Of(caller), directory, caller.Call);

    public ValueTask<Errno> ReadDirectoryAsync(OpenFile directory, ulong cookie, int wantedBytes, CallToken? call) =>
        listings.ReadAsync(directory, cookie, wantedBytes, call);

    public bool TryPeekEntry(OpenFile directory, out DirectoryEntry entry) =>
        listings.TryPeekEntry(directory, out entry);

    public void NextEntry(OpenFile directory) => directory.Page!.Step();

    public ValueTask<Outcome<int>> ReadAsync(OpenFile file, ulong offset, Memory<byte> destination, CallToken? call) =>
        contents.ReadAsync(file, offset, destination, call);

    public ValueTask<Errno> WriteAsync(OpenFile file, ulong offset, ReadOnlySpan<byte> data, bool keepSetId,
        bool appends = false, bool mayContinue = false) =>
        contents.WriteAsync(file, offset, data, keepSetId, appends, mayContinue);

    public ValueTask<Errno> WritePagesAsync(OpenFile file, ulong offset, ReadOnlySpan<byte> data, bool keepSetId) =>
        contents.WritePagesAsync(file, offset, data, keepSetId);

    public ValueTask<Outcome<uint>> CopyAsync(OpenFile source, ulong sourceOffset, OpenFile target, ulong targetOffset,
        ulong length, CallToken? call) => ranges.CopyAsync(source, sourceOffset, target, targetOffset, length, call);

    public ValueTask<Errno> AllocateAsync(OpenFile file, ulong offset, ulong length, AllocateChange change,
        CallToken? call) => ranges.AllocateAsync(file, offset, length, change, call);

    public ValueTask<Outcome<ulong>> SeekAsync(OpenFile file, ulong offset, SeekTarget target, CallToken? call) =>
        seeks.SeekAsync(file, offset, target, call);

    public ValueTask<Errno> FlushAsync(OpenFile file, ulong lockOwner = 0) => syncs.FlushAsync(file, lockOwner);

    public ValueTask<Errno> FsyncAsync(OpenFile file) => syncs.FsyncAsync(file);

    public ValueTask<Errno> SyncFsAsync() => syncs.SyncFsAsync();

    /// <inheritdoc cref="SyncOperations.WriteBackAsync"/>
    public ValueTask<Errno> WriteBackAsync() => syncs.WriteBackAsync();

    public ValueTask<Errno> SetLockAsync(OpenFile file, FileLock wanted, bool waits, CallToken? call) =>
        locks.SetAsync(file, wanted, waits, call);

    public ValueTask<Outcome<FileLock?>> FindLockAsync(OpenFile file, FileLock wanted) => locks.FindAsync(file, wanted);

    /// <inheritdoc cref="LockManager.BeforeUnlockAsync"/>
    public ValueTask BeforeUnlockAsync(OpenFile file, ulong owner) => locks.BeforeUnlockAsync(file, owner);
}
