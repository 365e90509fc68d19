using System.Runtime.InteropServices;

namespace BfsClient.Mount.Fuse;

// The kernel's side of the FUSE protocol: operation codes, flags and structures of linux/fuse.h, version 7.39. Every
// size and offset is frozen by a test. The structures have C#'s default layout, which is sequential, as in C.

/// <summary>The kernel's requests (enum fuse_opcode). Other codes get ENOSYS.</summary>
internal enum FuseOpcode : uint
{
    Lookup = 1,
    Forget = 2,
    GetAttr = 3,
    SetAttr = 4,
    Readlink = 5,
    Symlink = 6,
    Mknod = 8,
    Mkdir = 9,
    Unlink = 10,
    Rmdir = 11,
    Rename = 12,
    Link = 13,
    Open = 14,
    Read = 15,
    Write = 16,
    Statfs = 17,
    Release = 18,
    Fsync = 20,
    SetXattr = 21,
    GetXattr = 22,
    ListXattr = 23,
    RemoveXattr = 24,
    Flush = 25,
    Init = 26,
    OpenDir = 27,
    ReadDir = 28,
    ReleaseDir = 29,
    FsyncDir = 30,
    GetLock = 31,
    SetLock = 32,
    SetLockWait = 33,
    Access = 34,
    Create = 35,
    Interrupt = 36,
    Destroy = 38,
    Ioctl = 39,
    BatchForget = 42,
    Fallocate = 43,
    ReadDirPlus = 44,
    Rename2 = 45,
    Lseek = 46,
    CopyFileRange = 47,
    SyncFs = 50,
    TmpFile = 51,
    Statx = 52,
}

/// <summary>What both sides can do (FUSE_INIT flags); bits from 32 on travel in flags2.</summary>
[Flags]
internal enum FuseInitFlags : ulong
{
    None = 0,
    AsyncRead = 1UL << 0,
    PosixLocks = 1UL << 1,
    AtomicTruncate = 1UL << 3,

    /// <summary>The kernel finds an evicted node again by looking up "." in it.</summary>
    ExportSupport = 1UL << 4,
    BigWrites = 1UL << 5,

    /// <summary>Requests that create carry the umask, which was not applied.</summary>
    DontMask = 1UL << 6,
    FlockLocks = 1UL << 10,
    AutoInvalidateData = 1UL << 12,
    DoReadDirPlus = 1UL << 13,
    AsyncDirectIo = 1UL << 15,
    ParallelDirOps = 1UL << 18,
    PosixAcl = 1UL << 20,
    AbortError = 1UL << 21,
    MaxPages = 1UL << 22,
    HandleKillPrivV2 = 1UL << 28,
    InitExt = 1UL << 30,
    HasExpireOnly = 1UL << 35,
    DirectIoAllowMmap = 1UL << 36,

    /// <summary>Offered since Linux 6.14, if the module's parameter enable_uring is set.</summary>
    OverIoUring = 1UL << 41,

    /// <summary>The kernel ends the connection when a request has no reply for too long.</summary>
    RequestTimeout = 1UL << 42,

    /// <summary>Since 7.47 the kernel passes on sync(2) and syncfs(2), if root has mounted.</summary>
    HasSyncFs = 1UL << 44,
}

/// <summary>fuse_setattr_in.valid.</summary>
[Flags]
internal enum FuseAttrValid : uint
{
    None = 0,
    Mode = 1 << 0,
    Uid = 1 << 1,
    Gid = 1 << 2,
    Size = 1 << 3,
    Atime = 1 << 4,
    Mtime = 1 << 5,
    FileHandle = 1 << 6,
    AtimeNow = 1 << 7,
    MtimeNow = 1 << 8,
}

internal static class FuseConstants
{
    public const uint Major = 7;

    /// <summary>The newest minor version whose meaning this code knows.</summary>
    public const uint Minor = 39;

    public const ulong RootId = 1;

    public const uint GetAttrHasHandle = 1 << 0;
    public const uint OpenDirectIo = 1 << 0;
    public const uint OpenKeepCache = 1 << 1;

    /// <summary>Only a read that bypasses the pages names its owner (fuse_direct_io).</summary>
    public const uint ReadLockOwner = 1 << 1;

    /// <summary>Write-back of a cached page: the offset applies even with O_APPEND.</summary>
    public const uint WriteCache = 1 << 0;
    public const uint WriteKillSuidSgid = 1 << 2;

    public const uint LockIsFlock = 1 << 0;

    /// <summary>fuse_out_header.error of a notification: invalidate cached attributes or pages.</summary>
    public const int NotifyInvalidateInode = 2;

    /// <summary>A notification: store this data in the cached pages.</summary>
    public const int NotifyStore = 4;

    /// <summary>The most data in one READ or WRITE, bytes.</summary>
    public const int MaxTransferBytes = 1 << 20;

    /// <summary>Room for the headers and arguments that precede the data of any message.</summary>
    public const int HeadroomBytes = 4096;

    /// <summary>The buffer for a read of the device must fit the largest WRITE with its headers.</summary>
    public const int ReadBufferBytes = MaxTransferBytes + HeadroomBytes;

    /// <summary>Records of a directory listing start at multiples of eight.</summary>
    public static int Align8(int length) => (length + 7) & ~7;
}

internal struct FuseInHeader
{
    public uint Length;
    public FuseOpcode Opcode;
    public ulong Unique;
    public ulong NodeId;
    public uint Uid;
    public uint Gid;
    public uint Pid;
    public ushort TotalExtLength;
    public ushort Padding;
}

internal struct FuseOutHeader
{
    public uint Length;
    public int Error;
    public ulong Unique;
}

internal struct FuseAttr
{
    public ulong Inode;
    public ulong Size;
    public ulong Blocks;
    public ulong Atime;
    public ulong Mtime;
    public ulong Ctime;
    public uint AtimeNanos;
    public uint MtimeNanos;
    public uint CtimeNanos;
    public uint Mode;
    public uint Nlink;
    public uint Uid;
    public uint Gid;
    public uint Rdev;
    public uint BlockSize;
    public uint Flags;
}

internal struct FuseEntryOut
{
    public ulong NodeId;
    public ulong Generation;
    public ulong EntryValid;
    public ulong AttrValid;
    public uint EntryValidNanos;
    public uint AttrValidNanos;
    public FuseAttr Attr;
}

internal struct FuseAttrOut
{
    public ulong AttrValid;
    public uint AttrValidNanos;
    public uint Dummy;
    public FuseAttr Attr;
}

/// <summary>fuse_statx_in.</summary>
internal struct FuseStatxIn
{
    public FuseGetAttrIn Get;
    public uint Flags;
    public uint Mask;
}

/// <summary>fuse_sx_time.</summary>
internal struct FuseTime
{
    public ulong Seconds;
    public uint Nanos;
    public uint Reserved;
}

/// <summary>fuse_statx_out, with its fuse_statx.</summary>
[StructLayout(LayoutKind.Sequential, Size = 288)]
internal struct FuseStatxOut
{
    public ulong AttrValid;
    public uint AttrValidNanos;
    public uint Flags;
    public ulong Spare0;
    public ulong Spare1;
    public uint Mask;
    public uint BlockSize;
    public ulong Attributes;
    public uint Nlink;
    public uint Uid;
    public uint Gid;
    public uint Mode;
    public ulong Inode;
    public ulong Size;
    public ulong Blocks;
    public ulong AttributesMask;
    public FuseTime Atime;
    public FuseTime Btime;
    public FuseTime Ctime;
    public FuseTime Mtime;
    public uint RdevMajor;
    public uint RdevMinor;
}

internal struct FuseForgetOne
{
    public ulong NodeId;
    public ulong Lookups;
}

internal struct FuseBatchForgetIn
{
    public uint Count;
    public uint Dummy;
}

internal struct FuseGetAttrIn
{
    public uint Flags;
    public uint Dummy;
    public ulong FileHandle;
}

internal struct FuseSetAttrIn
{
    public FuseAttrValid Valid;
    public uint Padding;
    public ulong FileHandle;
    public ulong Size;
    public ulong LockOwner;
    public ulong Atime;
    public ulong Mtime;
    public ulong Ctime;
    public uint AtimeNanos;
    public uint MtimeNanos;
    public uint CtimeNanos;
    public uint Mode;
    public uint Unused4;
    public uint Uid;
    public uint Gid;
    public uint Unused5;
}

internal struct FuseMknodIn
{
    public uint Mode;
    public uint Rdev;
    public uint Umask;
    public uint Padding;
}

internal struct FuseMkdirIn
{
    public uint Mode;
    public uint Umask;
}

internal struct FuseRenameIn
{
    public ulong NewDirectory;
}

internal struct FuseRename2In
{
    public ulong NewDirectory;
    public uint Flags;
    public uint Padding;
}

internal struct FuseLinkIn
{
    public ulong OldNodeId;
}

internal struct FuseOpenIn
{
    public uint Flags;
    public uint OpenFlags;
}

internal struct FuseCreateIn
{
    public uint Flags;
    public uint Mode;
    public uint Umask;
    public uint OpenFlags;
}

internal struct FuseOpenOut
{
    public ulong FileHandle;
    public uint OpenFlags;
    public uint Padding;
}

internal struct FuseReleaseIn
{
    public ulong FileHandle;
    public uint Flags;
    public uint ReleaseFlags;
    public ulong LockOwner;
}

internal struct FuseFlushIn
{
    public ulong FileHandle;
    public uint Unused;
    public uint Padding;
    public ulong LockOwner;
}

internal struct FuseReadIn
{
    public ulong FileHandle;
    public ulong Offset;
    public uint Size;
    public uint ReadFlags;
    public ulong LockOwner;
    public uint Flags;
    public uint Padding;
}

internal struct FuseWriteIn
{
    public ulong FileHandle;
    public ulong Offset;
    public uint Size;
    public uint WriteFlags;
    public ulong LockOwner;
    public uint Flags;
    public uint Padding;
}

internal struct FuseWriteOut
{
    public uint Size;
    public uint Padding;
}

internal struct FuseStatfsOut
{
    public ulong Blocks;
    public ulong BlocksFree;
    public ulong BlocksAvailable;
    public ulong Files;
    public ulong FilesFree;
    public uint BlockSize;
    public uint NameLength;
    public uint FragmentSize;
    public uint Padding;
    public ulong Spare0;
    public ulong Spare1;
    public ulong Spare2;
}

internal struct FuseFallocateIn
{
    public ulong FileHandle;
    public ulong Offset;
    public ulong Length;
    public uint Mode;
    public uint Padding;
}

internal struct FuseLseekIn
{
    public ulong FileHandle;
    public ulong Offset;
    public uint Whence;
    public uint Padding;
}

internal struct FuseLseekOut
{
    public ulong Offset;
}

/// <summary>Precedes the ioctl's input.</summary>
internal struct FuseIoctlIn
{
    public ulong FileHandle;
    public uint Flags;
    public uint Command;
    public ulong Argument;
    public uint InSize;
    public uint OutSize;
}

/// <summary>Precedes the ioctl's output.</summary>
internal struct FuseIoctlOut
{
    public int Result;
    public uint Flags;
    public uint InVectors;
    public uint OutVectors;
}

/// <summary>The request's node is the source.</summary>
internal struct FuseCopyFileRangeIn
{
    public ulong SourceHandle;
    public ulong SourceOffset;
    public ulong TargetNodeId;
    public ulong TargetHandle;
    public ulong TargetOffset;
    public ulong Length;
    public ulong Flags;
}

internal struct FuseFsyncIn
{
    public ulong FileHandle;
    public uint Flags;
    public uint Padding;
}

/// <summary>Before the name and the value.</summary>
internal struct FuseSetXattrIn
{
    public uint Size;
    public uint Flags;
}

/// <summary>
/// For FUSE_GETXATTR and FUSE_LISTXATTR: the buffer's size. If it is zero, the reply is the size needed.
/// </summary>
internal struct FuseGetXattr
{
    public uint Size;
    public uint Padding;
}

/// <summary>Also the reply to FUSE_GETLK.</summary>
internal struct FuseFileLock
{
    public ulong Start;
    public ulong End;
    public uint Type;
    public uint Pid;
}

internal struct FuseLockIn
{
    public ulong FileHandle;
    public ulong Owner;
    public FuseFileLock Lock;
    public uint Flags;
    public uint Padding;
}

internal struct FuseAccessIn
{
    public uint Mask;
    public uint Padding;
}

/// <summary>The part of fuse_init_in that every kernel of version 7 sends; flags2 follows in newer ones.</summary>
internal struct FuseInitIn
{
    public uint Major;
    public uint Minor;
    public uint MaxReadahead;
    public uint Flags;
}

internal struct FuseInitOut
{
    public uint Major;
    public uint Minor;
    public uint MaxReadahead;
    public uint Flags;
    public ushort MaxBackground;
    public ushort CongestionThreshold;
    public uint MaxWrite;
    public uint TimeGranularity;
    public ushort MaxPages;
    public ushort MapAlignment;
    public uint Flags2;
    public uint MaxStackDepth;
    public ushort RequestTimeoutSeconds;
    public ushort Unused1;
    public uint Unused2;
    public uint Unused3;
    public uint Unused4;
    public uint Unused5;
    public uint Unused6;
}

internal struct FuseInterruptIn
{
    public ulong Unique;
}

/// <summary>Before the name of an entry in a listing; FUSE_READDIRPLUS has a fuse_entry_out before it.</summary>
internal struct FuseDirent
{
    public ulong Inode;
    public ulong Offset;
    public uint NameLength;
    public uint Type;
}

internal struct FuseNotifyInvalidateInodeOut
{
    public ulong NodeId;
    public long Offset;
    public long Length;
}

internal struct FuseNotifyStoreOut
{
    public ulong NodeId;
    public ulong Offset;
    public uint Size;
    public uint Padding;
}
