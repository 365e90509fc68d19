using BfsClient.Rpc;
using BfsClient.WriteBack;
using BfsCore.FileProtocol;

namespace BfsClient.Vfs;

/// <summary>Who asks, as the replicas check it.</summary>
/// <param name="Pid">The calling thread, whose supplementary groups count; 0 if unknown.</param>
/// <param name="Call">Identifies the call for interruption; null if it cannot be interrupted.</param>
public readonly record struct Caller(uint Uid, uint Gid, uint Pid = 0, CallToken? Call = null)
{
    /// <summary>The kernel has let it do what its user may not: see <see cref="FileLimits.CapableGroup"/>.</summary>
    public bool IsCapable { get; init; }
}

/// <summary>Figures of the whole drive, as Statfs gives them.</summary>
public readonly record struct DriveStatistics(uint BlockBytes, uint NameMax, ulong Blocks, ulong BlocksFree,
    ulong BlocksAvailable, ulong Inodes, ulong InodesFree);

/// <summary>An entry of a listing, valid until the directory is read on.</summary>
/// <param name="NextCookie">Where the listing goes on after this entry.</param>
/// <param name="hasValidAttributes">Whether the attributes count: false while data written here is still on its way.</param>
public readonly ref struct DirectoryEntry(ulong nextCookie, FileAttributes attributes, bool hasValidAttributes,
    ReadOnlySpan<byte> name)
{
    public ulong NextCookie { get; } = nextCookie;
    public FileAttributes Attributes { get; } = attributes;
    public bool HasValidAttributes { get; } = hasValidAttributes;
    public ReadOnlySpan<byte> Name { get; } = name;
}

/// <summary>
/// The file operations that a front end (FUSE, Dokan) turns its system's calls into. Used by the loop's thread only.
/// Names and paths are bytes; arguments passed as spans are copied before the call returns. Errors are Linux's.
/// </summary>
internal interface IFileOperations
{
    ValueTask<Outcome<FileAttributes>> LookupAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name);

    /// <summary>Attributes that cover every write acknowledged here.</summary>
    ValueTask<Outcome<FileAttributes>> GetAttrAsync(in Caller caller, FileHandle file);

    /// <summary>Mode and owner as they are now, also of a file that is open or was changed here.</summary>
    ValueTask<Outcome<FileAttributes>> GetCurrentAttrAsync(in Caller caller, FileHandle file);

    /// <summary>
    /// The size of a file that is open, where all that was written through this opening is known here and not all of it
    /// is at the replicas: for who needs the size alone. The other attributes are those before what is on its way.
    /// </summary>
    bool TryGetDirtySize(OpenFile file, out FileAttributes attributes);

    /// <param name="through">The open file by which the size is changed: then its opener's rights count, as they were
    /// at the opening.</param>
    ValueTask<Outcome<FileAttributes>> SetAttrAsync(in Caller caller, FileHandle file, in AttributeChange change,
        OpenFile? through = null);

    /// <summary>The bytes of an extended attribute's value; ENODATA if there is none.</summary>
    ValueTask<Outcome<int>> GetXattrAsync(in Caller caller, FileHandle file, ReadOnlySpan<byte> name,
        Memory<byte> value);

    /// <summary>The bytes of the names of all, with a zero behind each.</summary>
    ValueTask<Outcome<int>> ListXattrAsync(in Caller caller, FileHandle file, Memory<byte> names);

    ValueTask<Errno> SetXattrAsync(in Caller caller, FileHandle file, ReadOnlySpan<byte> name, ExtendedChange change,
        ReadOnlySpan<byte> value);

    /// <param name="protection">Those of <see cref="AttributeFlags.Protection"/> that the file has from now on.</param>
    ValueTask<Outcome<FileAttributes>> ProtectAsync(in Caller caller, FileHandle file, AttributeFlags protection);

    /// <summary>Limits a user, or a directory with all below it.</summary>
    /// <param name="file">The directory; for a user anything on the drive.</param>
    /// <param name="maxBytes">0: no limit; <see cref="FileLimits.SameQuota"/>: the one that there is.</param>
    ValueTask<Errno> SetQuotaAsync(in Caller caller, FileHandle file, QuotaKind kind, uint uid, ulong maxBytes,
        ulong maxFiles);

    /// <summary>
    /// Limits from a subject on (<see cref="QuotaEntry"/>), after the subject from which there are more:
    /// <see cref="ulong.MaxValue"/> at the end.
    /// </summary>
    ValueTask<Outcome<int>> GetQuotasAsync(in Caller caller, FileHandle file, ulong first, Memory<byte> destination);

    /// <summary>The name of a directory in the one above it.</summary>
    ValueTask<Outcome<FoundName>> FindNameAsync(Caller caller, FileHandle directory);

    /// <param name="mode">Type and permissions, with <see cref="ModeBits.Withheld"/>; also where other things are
    /// made.</param>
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

    /// <summary>Opens after asking the replicas for the attributes (close-to-open).</summary>
    ValueTask<Outcome<OpenFile>> OpenAsync(in Caller caller, FileHandle file, OpenMode mode);

    ValueTask<Outcome<OpenFile>> CreateAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name, uint mode,
        OpenMode openMode);

    /// <summary>Makes a file without a name, which is gone when it is closed unless it was linked.</summary>
    ValueTask<Outcome<OpenFile>> CreateTmpFileAsync(in Caller caller, FileHandle parent, uint mode, OpenMode openMode);

    /// <summary>Bytes read: fewer than asked for at the end of the file.</summary>
    ValueTask<Outcome<int>> ReadAsync(OpenFile file, ulong offset, Memory<byte> destination, CallToken? call);

    /// <param name="keepSetId">The file keeps its setuid and setgid bits.</param>
    /// <param name="appends">
    /// The data goes to the end that the replicas know, wherever that is; without <c>strict</c> only if the file was
    /// opened to append.
    /// </param>
    /// <param name="mayContinue">The next write may be the rest of the same append.</param>
    ValueTask<Errno> WriteAsync(OpenFile file, ulong offset, ReadOnlySpan<byte> data, bool keepSetId,
        bool appends = false, bool mayContinue = false);

    /// <summary>
    /// A descriptor is closed: waits until the file's data is at the replicas, and tells what failed.
    /// </summary>
    /// <param name="lockOwner">Whose locks on parts of the file are gone then, whichever descriptor took them.</param>
    ValueTask<Errno> FlushAsync(OpenFile file, ulong lockOwner = 0);

    /// <summary>Like flush, and the replicas' disks have all that was done through this mount.</summary>
    ValueTask<Errno> FsyncAsync(OpenFile file);

    /// <summary>The same without a file: the error may be that of any write that it has waited for.</summary>
    ValueTask<Errno> SyncFsAsync();

    /// <summary>
    /// Takes, changes or gives up a lock on a part of a file, or on the whole: EAGAIN if another program, here or on
    /// another machine, keeps it from being held.
    /// </summary>
    /// <param name="waits">Until that ends; or the call, with EINTR.</param>
    ValueTask<Errno> SetLockAsync(OpenFile file, FileLock wanted, bool waits, CallToken? call);

    /// <summary>A lock that would keep a program from having the wanted one; null if there is none.</summary>
    ValueTask<Outcome<FileLock?>> FindLockAsync(OpenFile file, FileLock wanted);

    /// <summary>
    /// Copies a part of a file without bringing it here: as many bytes as the result says, 0 at the end of the source.
    /// EOPNOTSUPP: the caller is to read and write.
    /// </summary>
    ValueTask<Outcome<uint>> CopyAsync(OpenFile source, ulong sourceOffset, OpenFile target, ulong targetOffset,
        ulong length, CallToken? call);

    /// <summary>
    /// Where a file's next data or hole is, from an offset on; ENXIO behind the end, and if no data follows.
    /// </summary>
    ValueTask<Outcome<ulong>> SeekAsync(OpenFile file, ulong offset, SeekTarget target, CallToken? call);

    /// <summary>Makes room for a part of a file, or a hole of it.</summary>
    ValueTask<Errno> AllocateAsync(OpenFile file, ulong offset, ulong length, AllocateChange change, CallToken? call);

    /// <summary>The last descriptor is gone; also for directories.</summary>
    void Release(OpenFile file);

    /// <summary>Opens a directory that is still there: ESTALE if another mount has removed it.</summary>
    ValueTask<Outcome<OpenFile>> OpenDirectoryAsync(in Caller caller, FileHandle directory);

    /// <summary>Makes the entries from the cookie on ready for <see cref="TryPeekEntry"/>.</summary>
    /// <param name="wantedBytes">About how much the caller will take.</param>
    ValueTask<Errno> ReadDirectoryAsync(OpenFile directory, ulong cookie, int wantedBytes, CallToken? call);

    /// <summary>The next entry that is ready; false when there is none.</summary>
    bool TryPeekEntry(OpenFile directory, out DirectoryEntry entry);

    /// <summary>Steps over the entry that was peeked.</summary>
    void NextEntry(OpenFile directory);

    ValueTask<Outcome<DriveStatistics>> StatfsAsync(in Caller caller, FileHandle file);

    /// <param name="mask">Read 4, write 2, execute 1.</param>
    ValueTask<Errno> AccessAsync(in Caller caller, FileHandle file, uint mask);

    /// <summary>As the replicas are told.</summary>
    bool IsInGroup(in Caller caller, uint group);

    /// <summary>Ends the operations of an interrupted call that were not sent yet.</summary>
    void Interrupt(CallToken call);
}
