using System.Runtime.InteropServices;
using BfsCore;

namespace BfsDrive.Protocol;

/// <summary>Operations that the relay sends and snfsd executes. Numbers are frozen; new ones go at the end.</summary>
internal enum FileOp : ushort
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

    /// <summary>The attributes and, if the file is small, its content: all that opening it needs.</summary>
    Open = 21,

    /// <summary>Several writes to one file, in order.</summary>
    WriteParts = 22,

    /// <summary>Several changes by the holder of the delegation, in order, each with its time.</summary>
    Changes = 23,

    /// <summary>
    /// Requests the delegation and reserves inodes for new files. The holder repeats it for more inodes.
    /// </summary>
    Delegate = 24,

    /// <summary>The holder returns the delegation.</summary>
    Return = 25,

    /// <summary>
    /// Another client needs the drive. Fails with <see cref="Errno.EDELEGATED"/> until the delegation is returned or
    /// revoked.
    /// </summary>
    Recall = 26,

    /// <summary>
    /// The client has these files open, and may open others: unlinked files are retained for it for 30 s.
    /// </summary>
    KeepOpen = 27,

    /// <summary>
    /// Replaces all of the client's locks on a file; fails with <see cref="Errno.EAGAIN"/> if another client's
    /// conflict.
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

    /// <summary>Preallocates zeroed blocks, or punches a hole (fallocate(2)).</summary>
    Allocate = 33,

    /// <summary>Where a file's next data or hole is. Since version 1 (<see cref="ProtocolVersion"/>).</summary>
    Seek = 34,

    /// <summary>
    /// Creates an unnamed file (O_TMPFILE), which the client holds open and may link. Since version 1.
    /// </summary>
    CreateUnnamed = 35,

    /// <summary>Copies a range within a file or between files. Since version 1.</summary>
    Copy = 36,

    /// <summary>Sets the immutable and append-only flags (chattr(1)). Since version 1.</summary>
    Protect = 37,

    /// <summary>Sets the quota of a user or of a directory tree. Since version 3.</summary>
    SetQuota = 38,

    /// <summary>Lists quotas with their usage. Since version 3.</summary>
    GetQuotas = 39,

    /// <summary>Changes a file's content only if the client's locks are valid. Since version 8.</summary>
    Fenced = 40,

    /// <summary>Requests a snapshot of the drive. Since version 8.</summary>
    CreateSnapshot = 41,

    /// <summary>Has the replicas make a path equal to its state in a snapshot. Since version 8.</summary>
    RestoreSnapshot = 42,

    /// <summary>Lists the snapshots, their schedule, and the progress of a restore. Since version 8.</summary>
    GetSnapshots = 43,

    /// <summary>Reserves slots in which the client may store chunks. Since version 9, like the next four.</summary>
    Reserve = 44,

    /// <summary>Makes a stored chunk the content of a window of a file.</summary>
    Attach = 45,

    /// <summary>Copies whole windows, whose chunks are shared.</summary>
    Clone = 46,

    /// <summary>The chunks of consecutive windows.</summary>
    MapChunks = 47,

    /// <summary>Reads where pages hide parts of a chunk.</summary>
    ReadMasked = 48,

    /// <summary>Sets a share of a quota aside for the caller's partial delegation.</summary>
    ShareQuota = 49,

    /// <summary>
    /// Replaces blocks of an encrypted file if they are unchanged. Since version 9, like the next two.
    /// </summary>
    WriteBlocks = 50,

    /// <summary>Encrypts an empty directory, or replaces the keyring of an encrypted one.</summary>
    SetKeyring = 51,

    /// <summary>Raises the key under which an encrypted directory takes new names.</summary>
    Rekey = 52,

    /// <summary>How many of the client's counted changes have executed. Since version 10.</summary>
    CountChanges = 53,

    /// <summary>A directory's keyring, and the clients that it names. Since version 10, like the next.</summary>
    GetGrants = 54,

    /// <summary>The encrypted directories that have a grant for a key.</summary>
    FindGrants = 55,
}

/// <summary>The subject of a SetQuota.</summary>
internal enum QuotaKind : byte
{
    User = 0,
    Directory = 1,
}

/// <summary>What Seek looks for.</summary>
internal enum SeekTarget : byte
{
    Data = 0,

    /// <summary>An unallocated range; the end of the file counts as one.</summary>
    Hole = 1,
}

/// <summary>What Allocate does with a range.</summary>
internal enum AllocateChange : byte
{
    /// <summary>Allocates the range, and extends the file to cover it.</summary>
    Extend = 0,

    /// <summary>Allocates the range without changing the file's size.</summary>
    KeepSize = 1,

    /// <summary>Punches a hole, which reads as zeros.</summary>
    Free = 2,
}

/// <summary>What SetExtended does.</summary>
internal enum ExtendedChange : byte
{
    Set = 0,

    /// <summary>The attribute must not exist.</summary>
    Create = 1,

    /// <summary>The attribute must exist.</summary>
    Replace = 2,

    /// <summary>Removes the attribute, which must exist.</summary>
    Remove = 3,
}

[Flags]
internal enum AttributeFlags : uint
{
    None = 0,
    HasExtended = 1,

    /// <summary>The file has an access ACL.</summary>
    HasAccessList = 2,

    /// <summary>The directory has a default ACL.</summary>
    HasDefaultList = 4,

    /// <summary>Neither the file nor its names can be changed.</summary>
    IsImmutable = 8,

    /// <summary>It may only grow: a file at its end, a directory by new names.</summary>
    IsAppendOnly = 16,
    Protection = IsImmutable | IsAppendOnly,

    /// <summary>The file has capabilities, which a write or a change of owner removes.</summary>
    HasCapabilities = 32,

    /// <summary>Parts of the file may be in chunks, which Read does not return.</summary>
    HasChunks = 64,
}

/// <summary>The mode of a lock.</summary>
internal enum LockKind : byte
{
    None = 0,

    /// <summary>Compatible with other shared locks.</summary>
    Shared = 1,
    Exclusive = 2,
}

/// <summary>
/// A file: inode number and generation. An inode that was freed and used again has another generation, so that a stale
/// handle gets ESTALE. Packed into the FUSE node identifier.
/// </summary>
[StructLayout(LayoutKind.Sequential, Pack = 4)]
internal readonly record struct FileHandle(uint Inode, uint Generation)
{
    public const int SizeBytes = 8;

    public static readonly FileHandle Root = new(1, 0);

    public ulong Packed => ((ulong)Generation << 32) | Inode;

    public static FileHandle Unpack(ulong packed) => new((uint)packed, (uint)(packed >> 32));
}

/// <summary>
/// A file's attributes on the wire: fixed layout, little-endian, 96 bytes. Times are nanoseconds since 1970. Ctime
/// strictly increases with each change of the inode, so it also serves as its version (close-to-open).
/// </summary>
[StructLayout(LayoutKind.Sequential, Pack = 8)]
internal struct FileAttributes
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

    /// <summary>Holds <see cref="Flags"/>.</summary>
    public uint Reserved0;
    public ulong Reserved1;
    public ulong Reserved2;

    /// <summary>Stored in <see cref="Reserved0"/>.</summary>
    public AttributeFlags Flags
    {
        readonly get => IsEncrypted ? FlagsOfEncrypted : (AttributeFlags)Reserved0;
        set => SetFlagsAndMark(value, Encryption);
    }

    // An encrypted file's mark takes the upper bits of Reserved0 and Reserved1, and Rdev. Its IsImmutable is always set
    // on the wire, and TrulyImmutable has the real flag. Stored replies have this layout, so it stays.
    private const uint HasKeyring = 1 << 10, TrulyImmutable = 1 << 11;
    private const int KeyShift = 12, FirstKeyShift = 18, HighSaltShift = 24, LowSaltBits = 48;
    private const uint KeyMask = 63;

    internal readonly bool IsEncrypted => ((Reserved0 >> KeyShift) & KeyMask) != 0;

    /// <summary>The default for a plain file.</summary>
    internal EncryptionMark Encryption
    {
        readonly get
        {
            if (!IsEncrypted)
            {
                return default;
            }
            byte first = (byte)((Reserved0 >> FirstKeyShift) & KeyMask);
            ulong salt = ((ulong)(Reserved0 >> HighSaltShift) << LowSaltBits) | (Reserved1 >> (64 - LowSaltBits));
            return new EncryptionMark(Rdev, salt, Math.Max(first, (byte)1), (byte)((Reserved0 >> KeyShift) & KeyMask),
                IsRoot: (Reserved0 & HasKeyring) != 0);
        }

        set => SetFlagsAndMark(Flags, value);
    }

    private readonly AttributeFlags FlagsOfEncrypted =>
        ((AttributeFlags)(Reserved0 & (HasKeyring - 1)) & ~AttributeFlags.IsImmutable)
        | ((Reserved0 & TrulyImmutable) != 0 ? AttributeFlags.IsImmutable : AttributeFlags.None);

    /// <summary>As programs see them: with the size of the plaintext, and without the mark.</summary>
    internal readonly FileAttributes AsPlaintext()
    {
        FileAttributes plain = this;
        if (IsEncrypted)
        {
            plain.Encryption = default;
            plain.SizeBytes = (Mode & ModeBits.TypeMask) switch
            {
                ModeBits.Regular => EncryptedBlocks.PlainSize(SizeBytes),
                ModeBits.Symlink => EncryptedBlocks.PlainLinkSize(SizeBytes),
                _ => SizeBytes,
            };
        }
        return plain;
    }

    private void SetFlagsAndMark(AttributeFlags flags, EncryptionMark mark)
    {
        if (IsEncrypted || mark.Exists)
        {
            (Rdev, Reserved1) = (mark.Keyring, Tree | (mark.Salt << (64 - LowSaltBits)));
        }
        Reserved0 = (uint)flags;
        if (mark.Exists)
        {
            Reserved0 |= (uint)AttributeFlags.IsImmutable | (mark.IsRoot ? HasKeyring : 0)
                | ((uint)mark.Key << KeyShift) | ((uint)mark.FirstKey << FirstKeyShift)
                | ((uint)(mark.Salt >> LowSaltBits) << HighSaltShift)
                | ((flags & AttributeFlags.IsImmutable) != 0 ? TrulyImmutable : 0);
        }
    }

    /// <summary>What each name, also <c>.</c> and <c>..</c>, adds to the size that a directory shows.</summary>
    private const uint BytesPerName = 32;

    /// <summary>
    /// A directory's size and blocks depend only on its number of names, so a mount can predict them.
    /// </summary>
    /// <param name="names">Without <c>.</c> and <c>..</c>.</param>
    public void SetNames(uint names)
    {
        SizeBytes = ((ulong)names + 2) * BytesPerName;
        Blocks512 = (SizeBytes + 511) / 512;
    }

    /// <summary>The quota tree that the file belongs to; 0: none. Stored in <see cref="Reserved1"/>.</summary>
    public ushort Tree
    {
        readonly get => (ushort)Reserved1;
        set => Reserved1 = (Reserved1 & ~(ulong)ushort.MaxValue) | value;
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
internal enum SetAttrMask : uint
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
    /// Since version 7: a file that has never had a name preserves setuid, setgid and capabilities when its owner or
    /// size changes, if the caller could set them again.
    /// </summary>
    KeepPrivileges = 256,

    /// <summary>Since version 7: clears setuid and setgid of the caller's file, as a change of owner does.</summary>
    LosePrivileges = 512,

    /// <summary>The sender knows encrypted files, whose size cannot be changed otherwise.</summary>
    StoredSize = 1024,
}

/// <summary>Flags of Rename: the values of renameat2(2).</summary>
[Flags]
internal enum RenameFlags : uint
{
    None = 0,
    NoReplace = 1,
    Exchange = 2,

    /// <summary>
    /// Leaves a whiteout, the character device 0:0, in place of the old name; used by overlay file systems.
    /// </summary>
    Whiteout = 4,
}

/// <summary>errno values of Linux, part of the agreed result.</summary>
internal enum Errno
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

    /// <summary>The data is in a chunk. The mount then reads it from there.</summary>
    EREMOTE = 66,
    EPROTO = 71,
    EOVERFLOW = 75,
    EOPNOTSUPP = 95,
    ETIMEDOUT = 110,
    ESTALE = 116,
    EDQUOT = 122,

    /// <summary>Internal: the mount has held a late change back, because it could destroy data.</summary>
    ECANCELED = 125,

    /// <summary>The file is encrypted, and the operation lacks its key, or its newest one.</summary>
    ENOKEY = 126,

    /// <summary>
    /// Internal, never shown to a program: another client holds the delegation, which must be recalled first.
    /// </summary>
    EDELEGATED = 600,

    /// <summary>Internal: a late change would undo another client's change. Nothing was done.</summary>
    EOUTDATED = 601,

    /// <summary>Internal: the operation relies on locks that its client has lost. Nothing was done.</summary>
    ELOCKLOST = 602,

    /// <summary>Internal: the administrators have ended the client's session. Nothing was done.</summary>
    EEVICTED = 603,

    /// <summary>Internal: an encrypted file is not as a WriteBlocks expects. Nothing was done.</summary>
    ECHANGED = 604,

    /// <summary>Internal: changes that must precede the operation have not executed. Nothing was done.</summary>
    EOUTOFTURN = 605,
}

internal static class FileLimits
{
    /// <summary>The user and group that root is mapped to for a client with "rootSquash".</summary>
    public const uint Nobody = 65534;

    /// <summary>
    /// The most data in one Read, Write or WriteParts, bytes: 15 pages, so that the request fits one datagram.
    /// </summary>
    public const int MaxTransferBytes = 60 * 1024;

    /// <summary>The most data in a Write that is sent as a bulk request, bytes. Needs version 8.</summary>
    internal const int MaxBulkWriteBytes = 1 << 20;

    /// <summary>The most operations in one Changes.</summary>
    public const int MaxChanges = 64;

    /// <summary>
    /// The newest rules for executing operations. 0: the first build of format 2. 1: the last writer of a file and the
    /// clients with open files are recorded, the pause after a recall grows with the wait, and a full drive accepts a
    /// rename that needs no block. 2: large files are freed incrementally, freed blocks are zeroed, and some blocks are
    /// reserved for names. 3: locks, extended attributes, whiteouts and preallocation.
    /// </summary>
    public const ushort Rules = 3;

    /// <summary>In a Changes, in place of the number of preceding changes: executes in any order.</summary>
    public const ulong AnyTurn = ulong.MaxValue;

    /// <summary>
    /// Marks a late Changes, which executes in any order but must not undo other clients' changes. Added to the time at
    /// which its delegation was granted. <see cref="AnyTurn"/> is the latest possible time, so it never conflicts.
    /// </summary>
    public const ulong Late = 1UL << 63;

    /// <summary>The most inodes that one Delegate reserves.</summary>
    public const int MaxReserved = 64;

    /// <summary>The most parts in one WriteParts.</summary>
    public const int MaxParts = 32;

    /// <summary>Longest name, bytes (NAME_MAX).</summary>
    public const int MaxNameBytes = 255;

    /// <summary>Longest symbolic link, bytes (PATH_MAX without the end).</summary>
    public const int MaxSymlinkBytes = 4095;

    /// <summary>Cookie after the last entry of a directory: nothing comes after it. All others are smaller.</summary>
    public const ulong EndCookie = 1UL << 62;

    /// <summary>The most supplementary groups in a request.</summary>
    public const int MaxGroups = 64;

    /// <summary>
    /// Not a valid group on Linux. Among a caller's groups it states that the kernel has permitted the operation by
    /// capabilities. Ignored before version 7.
    /// </summary>
    public const uint CapableGroup = uint.MaxValue;

    /// <summary>The most open handles named in an Unlink, Rmdir or Rename.</summary>
    public const int MaxHeldHandles = 64;

    /// <summary>
    /// The most locks in a SetLocks. Each takes <see cref="LockBytes"/>: kind u8, flock u8, first and last byte u64.
    /// </summary>
    public const int MaxFileLocks = 1024;

    /// <summary>The most locks of a client on all files; more would slow down other clients' locks.</summary>
    public const int MaxClientLocks = 4096;
    public const int LockBytes = 18;

    /// <summary>The longest range of an Allocate, bytes.</summary>
    public const int MaxAllocateBytes = 512 * 1024;

    /// <summary>The longest range of a Copy, bytes.</summary>
    public const int MaxCopyBytes = MaxAllocateBytes;

    /// <summary>The total size of a file's extended attributes: names, values and 3 bytes for each.</summary>
    public const int MaxExtendedBytes = 4095;

    /// <summary>In a SetQuota: leaves a limit unchanged.</summary>
    public const ulong SameQuota = ulong.MaxValue;

    /// <summary>The subject of a tree is its number plus this, so trees follow all users.</summary>
    public const ulong FirstTree = 1UL << 32;

    /// <summary>The most quotas in the result of one GetQuotas.</summary>
    public const int MaxQuotas = 128;

    /// <summary>
    /// A flag in the free blocks of Delegate's result: the drive has quotas, which the holder must enforce.
    /// </summary>
    public const ulong HasQuotas = 1UL << 63;

    /// <summary>Another flag there: the <see cref="FileAttributes.CtimeShiftNanos"/> of new changes follows.</summary>
    public const ulong HasShift = 1UL << 62;

    /// <summary>Another flag there: the replicas accept a <see cref="LockFence"/>.</summary>
    public const ulong HasFencing = 1UL << 61;

    /// <summary>The most open handles named in a KeepOpen.</summary>
    public const int MaxOpenHandles = 512;
}
