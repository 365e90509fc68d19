using System.Runtime.InteropServices;

namespace BfsCore.FileProtocol;

/// <summary>Operations that the relay sends and snfsd executes. Numbers are frozen; new ones go at the end.</summary>
public enum FileOp : ushort
{
    Lookup = 1,
    GetAttr = 2,
    SetAttr = 3,
    Create = 4,
    Mknod = 5,
    Mkdir = 6,
    Symlink = 7,
    Unlink = 8,
    Rmdir = 9,
    Rename = 10,
    Link = 11,
    Readlink = 12,
    Read = 13,
    Write = 14,
    Readdir = 15,
    Statfs = 16,
    Fsync = 17,
    Access = 18,

    /// <summary>The mount closed its last descriptor of an unlinked file.</summary>
    ReleaseOrphan = 19,

    /// <summary>A new session of the client: every orphan that an earlier one held is freed.</summary>
    ReclaimOrphans = 20,

    /// <summary>Attributes, and the content of a small file, in one operation: what opening it takes.</summary>
    Open = 21,

    /// <summary>Several parts of one file, in the order in which they were written: Writes that go together.</summary>
    WriteParts = 22,

    /// <summary>
    /// Several changes of the client that has the delegation, in the order in which it made them, each with its time.
    /// </summary>
    Changes = 23,

    /// <summary>Asks for the delegation and for inodes to make files of; who has it already gets inodes.</summary>
    Delegate = 24,

    /// <summary>Who has the delegation gives it back.</summary>
    Return = 25,

    /// <summary>
    /// Somebody else wants to use the drive: ends with <see cref="Errno.EDELEGATED"/> until the delegation is returned,
    /// or its time is over.
    /// </summary>
    Recall = 26,

    /// <summary>
    /// The client has these files open, and may have others: they stay for it for half a minute if somebody removes
    /// them.
    /// </summary>
    KeepOpen = 27,

    /// <summary>
    /// All locks that programs of the client hold on a file, in place of those that it named before; refused with
    /// <see cref="Errno.EAGAIN"/> if another client's exclude one.
    /// </summary>
    SetLocks = 28,

    /// <summary>The locks that other clients hold on a file.</summary>
    GetLocks = 29,

    /// <summary>An extended attribute's value.</summary>
    GetExtended = 30,

    /// <summary>The names of a file's extended attributes.</summary>
    ListExtended = 31,

    /// <summary>Sets or removes an extended attribute.</summary>
    SetExtended = 32,

    /// <summary>Gives a file blocks of zeros before it is written, or frees some in its midst.</summary>
    Allocate = 33,

    /// <summary>Where a file's next data or hole is. Since version 1 (<see cref="ProtocolVersion"/>).</summary>
    Seek = 34,

    /// <summary>
    /// Makes a file without a name (O_TMPFILE), which the client holds open and may give one. Since version 1.
    /// </summary>
    CreateUnnamed = 35,

    /// <summary>Copies a part of a file into another one, or to elsewhere in it. Since version 1.</summary>
    Copy = 36,

    /// <summary>Says whether a file may be changed at all, or only grow (chattr(1)). Since version 1.</summary>
    Protect = 37,

    /// <summary>
    /// Limits what a user, or a directory with all below it, may take of the drive. Since version 3.
    /// </summary>
    SetQuota = 38,

    /// <summary>Such limits, and what is taken of each. Since version 3.</summary>
    GetQuotas = 39,

    /// <summary>Changes a file's content only if the client's locks are valid. Since version 8.</summary>
    Fenced = 40,
}

/// <summary>Whom SetQuota limits.</summary>
public enum QuotaKind : byte
{
    User = 0,
    Directory = 1,
}

/// <summary>What Seek looks for.</summary>
public enum SeekTarget : byte
{
    Data = 0,

    /// <summary>What takes no room; behind its end a file is one.</summary>
    Hole = 1,
}

/// <summary>What Allocate does with a part of a file.</summary>
public enum AllocateChange : byte
{
    /// <summary>There is room for it; the file ends behind it at least.</summary>
    Extend = 0,

    /// <summary>There is room for it, and the file stays as long as it is.</summary>
    KeepSize = 1,

    /// <summary>It becomes a hole, which is read as zeros.</summary>
    Free = 2,
}

/// <summary>What SetExtended does.</summary>
public enum ExtendedChange : byte
{
    Set = 0,

    /// <summary>The attribute must not be there.</summary>
    Create = 1,

    /// <summary>It must be there.</summary>
    Replace = 2,

    /// <summary>And then it is gone.</summary>
    Remove = 3,
}

/// <summary>What else attributes say of a file.</summary>
[Flags]
public enum AttributeFlags : uint
{
    None = 0,
    HasExtended = 1,

    /// <summary>Its mode alone does not say who may use it: it has an access control list.</summary>
    HasAccessList = 2,

    /// <summary>What is made in this directory gets an access control list.</summary>
    HasDefaultList = 4,

    /// <summary>Nobody may change it, nor its names.</summary>
    IsImmutable = 8,

    /// <summary>It may only grow: a file at its end, a directory by new names.</summary>
    IsAppendOnly = 16,
    Protection = IsImmutable | IsAppendOnly,

    /// <summary>It has capabilities, which it loses when it is written or given away.</summary>
    HasCapabilities = 32,
}

/// <summary>What a lock lets others do.</summary>
public enum LockKind : byte
{
    None = 0,

    /// <summary>Others may lock the same for themselves, but shared.</summary>
    Shared = 1,
    Exclusive = 2,
}

/// <summary>
/// A file: inode number and generation. An inode that was freed and used again has another generation, so that a stale
/// handle gets ESTALE. Packed into the FUSE node identifier.
/// </summary>
[StructLayout(LayoutKind.Sequential, Pack = 4)]
public readonly record struct FileHandle(uint Inode, uint Generation)
{
    public const int SizeBytes = 8;

    /// <summary>The root directory.</summary>
    public static readonly FileHandle Root = new(1, 0);

    public ulong Packed => ((ulong)Generation << 32) | Inode;

    public static FileHandle Unpack(ulong packed) => new((uint)packed, (uint)(packed >> 32));
}

/// <summary>
/// A file's attributes as they travel: fixed layout, little-endian, 96 bytes. Times are nanoseconds since 1970. Ctime
/// is strictly increasing per change of the inode, so it also tells whether anything changed (close-to-open).
/// </summary>
[StructLayout(LayoutKind.Sequential, Pack = 8)]
public struct FileAttributes
{
    public const int WireBytes = 96;

    public FileHandle Handle;
    public ulong SizeBytes;

    /// <summary>Space taken, in units of 512 bytes.</summary>
    public ulong Blocks512;
    public long AtimeNanos;
    public long MtimeNanos;
    public long CtimeNanos;
    public long BtimeNanos;

    /// <summary>Type (S_IFMT) and permissions.</summary>
    public uint Mode;
    public uint Nlink;
    public uint Uid;
    public uint Gid;

    /// <summary>Device number of a device node, as the kernel encodes it (new_encode_dev).</summary>
    public uint Rdev;

    /// <summary>As <see cref="Flags"/> has it.</summary>
    public uint Reserved0;
    public ulong Reserved1;
    public ulong Reserved2;

    /// <summary>What else there is to say.</summary>
    public AttributeFlags Flags
    {
        readonly get => (AttributeFlags)Reserved0;
        set => Reserved0 = (uint)value;
    }

    /// <summary>What each name, also <c>.</c> and <c>..</c>, adds to the size that a directory shows.</summary>
    private const uint BytesPerName = 32;

    /// <summary>
    /// Size and space of a directory follow from how many names it has, not from how they are stored: so whoever adds a
    /// name knows them without asking.
    /// </summary>
    /// <param name="names">Without <c>.</c> and <c>..</c>.</param>
    public void SetNames(uint names)
    {
        SizeBytes = ((ulong)names + 2) * BytesPerName;
        Blocks512 = (SizeBytes + 511) / 512;
    }

    /// <summary>
    /// Which limited directory the file is in, by a number that such directories have; 0: none. Also in
    /// <see cref="Reserved1"/>.
    /// </summary>
    public ushort Tree
    {
        readonly get => (ushort)Reserved1;
        set => Reserved1 = value;
    }

    /// <summary>
    /// By how much <see cref="CtimeNanos"/> is ahead of the date of the change; 0 unless the replicas' clocks were set
    /// back. Also in <see cref="Reserved2"/>.
    /// </summary>
    public long CtimeShiftNanos
    {
        readonly get => (long)Reserved2;
        set => Reserved2 = (ulong)value;
    }

    /// <summary>The change time that programs are shown.</summary>
    public readonly long CtimeDateNanos => CtimeNanos - CtimeShiftNanos;

    /// <summary>Names in a directory, without <c>.</c> and <c>..</c>.</summary>
    public readonly uint Names => (uint)(SizeBytes / BytesPerName) - 2;
}

/// <summary>Which fields SetAttr sets.</summary>
[Flags]
public enum SetAttrMask : uint
{
    None = 0,
    Mode = 1,
    Uid = 2,
    Gid = 4,
    Size = 8,
    Atime = 16,
    Mtime = 32,

    /// <summary>Access time becomes the agreed time.</summary>
    AtimeNow = 64,

    /// <summary>Modification time becomes the agreed time.</summary>
    MtimeNow = 128,

    /// <summary>
    /// Since version 7: a file that has had no name yet keeps setuid, setgid and capabilities with another owner or
    /// size, if the caller could give them back.
    /// </summary>
    KeepPrivileges = 256,

    /// <summary>Since version 7: a file of the caller's loses setuid and setgid as with another owner.</summary>
    LosePrivileges = 512,
}

/// <summary>Flags of Rename: the values of renameat2(2).</summary>
[Flags]
public enum RenameFlags : uint
{
    None = 0,
    NoReplace = 1,
    Exchange = 2,

    /// <summary>
    /// What loses its name leaves a device 0:0 there, by which overlay file systems know what they have removed.
    /// </summary>
    Whiteout = 4,
}

/// <summary>errno values of Linux, part of the agreed result.</summary>
public enum Errno
{
    Ok = 0,
    EPERM = 1,
    ENOENT = 2,
    EINTR = 4,
    EIO = 5,
    ENXIO = 6,
    EBADF = 9,
    EAGAIN = 11,
    ENOMEM = 12,
    EACCES = 13,
    EBUSY = 16,
    EEXIST = 17,
    EXDEV = 18,
    ENODEV = 19,
    ENOTDIR = 20,
    EISDIR = 21,
    EINVAL = 22,
    ENOTTY = 25,
    EFBIG = 27,
    ENOSPC = 28,
    EROFS = 30,
    EMLINK = 31,
    ERANGE = 34,
    ENAMETOOLONG = 36,
    ENOLCK = 37,
    ENOSYS = 38,
    ENOTEMPTY = 39,
    ELOOP = 40,
    ENODATA = 61,
    EPROTO = 71,
    EOVERFLOW = 75,
    EOPNOTSUPP = 95,
    ETIMEDOUT = 110,
    ESTALE = 116,
    EDQUOT = 122,

    /// <summary>
    /// Not one of Linux's, and never shown to a program: another client has the delegation, which must be recalled
    /// first.
    /// </summary>
    EDELEGATED = 600,

    /// <summary>
    /// Nor is this: a change that comes late would undo what others have changed since. Nothing was done.
    /// </summary>
    EOUTDATED = 601,

    /// <summary>Nor this: the operation relies on locks that its client has lost. Nothing was done.</summary>
    ELOCKLOST = 602,
}

/// <summary>Bounds of the file protocol.</summary>
public static class FileLimits
{
    /// <summary>The user and the group that root is taken for where a client has "rootSquash".</summary>
    public const uint Nobody = 65534;

    /// <summary>
    /// Most data in one Read, Write or WriteParts, bytes: 15 pages, so that the request fits one datagram.
    /// </summary>
    public const int MaxTransferBytes = 60 * 1024;

    /// <summary>Most operations in one Changes.</summary>
    public const int MaxChanges = 64;

    /// <summary>
    /// The newest rules that operations can follow. 0: those of the first build of format 2. 1: it is noted who changed
    /// a file last and who may have files open, a recalled delegation is not given again for as long as it was worth
    /// waiting for, and a full drive takes names that need no new block. 2: large files are freed by and by, free
    /// blocks are zeros, and a part of the drive is for names only. 3: files can be locked
    /// and have extended attributes and room for what is not written yet.
    /// </summary>
    public const ushort Rules = 3;

    /// <summary>In a Changes, in place of how many changes come before it: it is executed whenever it comes.</summary>
    public const ulong AnyTurn = ulong.MaxValue;

    /// <summary>
    /// The same, but for what would undo others' changes: added to the time at which the delegation was given under
    /// which the changes were made.
    /// <see cref="AnyTurn"/> stands for the end of all times, after which nobody has changed anything.
    /// </summary>
    public const ulong Late = 1UL << 63;

    /// <summary>Most inodes that one Delegate brings.</summary>
    public const int MaxReserved = 64;

    /// <summary>Most parts in one WriteParts.</summary>
    public const int MaxParts = 32;

    /// <summary>Longest name, bytes (NAME_MAX).</summary>
    public const int MaxNameBytes = 255;

    /// <summary>Longest symbolic link, bytes (PATH_MAX without the end).</summary>
    public const int MaxSymlinkBytes = 4095;

    /// <summary>Cookie after the last entry of a directory: nothing comes after it. All others are smaller.</summary>
    public const ulong EndCookie = 1UL << 62;

    /// <summary>Most supplementary groups in a request.</summary>
    public const int MaxGroups = 64;

    /// <summary>
    /// No group of Linux. Among a caller's it says that its kernel lets it do what the operation does, by capabilities.
    /// Before version 7 it means nothing.
    /// </summary>
    public const uint CapableGroup = uint.MaxValue;

    /// <summary>Most open handles named in an Unlink, Rmdir or Rename.</summary>
    public const int MaxHeldHandles = 64;

    /// <summary>Most locks in a SetLocks, and the bytes of each: kind u8, whether it is of flock u8, first and last
    /// byte u64.</summary>
    public const int MaxFileLocks = 1024;

    /// <summary>Most on all files together; more would make every other client's locks slow.</summary>
    public const int MaxClientLocks = 4096;
    public const int LockBytes = 18;

    /// <summary>Most of a file in one Allocate, bytes.</summary>
    public const int MaxAllocateBytes = 512 * 1024;

    /// <summary>Most that one Copy copies, bytes.</summary>
    public const int MaxCopyBytes = MaxAllocateBytes;

    /// <summary>What the extended attributes of a file take at most: 3 bytes each, names and values.</summary>
    public const int MaxExtendedBytes = 4095;

    /// <summary>In a SetQuota, in place of a limit that stays as it is.</summary>
    public const ulong SameQuota = ulong.MaxValue;

    /// <summary>In a GetQuotas, trees come after all users: the first number has this subject.</summary>
    public const ulong FirstTree = 1UL << 32;

    /// <summary>Most quotas in the result of one GetQuotas.</summary>
    public const int MaxQuotas = 128;

    /// <summary>
    /// Added to the free blocks in the result of a Delegate: there are limits, to which the client has to keep.
    /// </summary>
    public const ulong HasQuotas = 1UL << 63;

    /// <summary>Added to them too: the <see cref="FileAttributes.CtimeShiftNanos"/> of new changes follows.</summary>
    public const ulong HasShift = 1UL << 62;

    /// <summary>Added to them too: the replicas accept a <see cref="LockFence"/>.</summary>
    public const ulong HasFencing = 1UL << 61;

    /// <summary>Most open handles named in a KeepOpen.</summary>
    public const int MaxOpenHandles = 512;
}
