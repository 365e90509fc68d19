using BfsDrive.Protocol;

namespace BfsClient.Mount.Windows;

/// <summary>NTSTATUS values ([MS-ERREF] section 2.3.1).</summary>
internal enum NtStatus : uint
{
    Success = 0,
    InvalidHandle = 0xC0000008,
    InvalidParameter = 0xC000000D,
    NoSuchDevice = 0xC000000E,
    InvalidDeviceRequest = 0xC0000010,
    AccessDenied = 0xC0000022,
    ObjectNameInvalid = 0xC0000033,
    ObjectNameNotFound = 0xC0000034,
    ObjectNameCollision = 0xC0000035,
    ObjectPathNotFound = 0xC000003A,
    SharingViolation = 0xC0000043,
    FileLockConflict = 0xC0000054,
    LockNotGranted = 0xC0000055,
    RangeNotLocked = 0xC000007E,
    DiskFull = 0xC000007F,
    FileInvalid = 0xC0000098,
    InsufficientResources = 0xC000009A,
    MediaWriteProtected = 0xC00000A2,
    IoTimeout = 0xC00000B5,
    FileIsADirectory = 0xC00000BA,
    NotSupported = 0xC00000BB,
    UnexpectedNetworkError = 0xC00000C4,
    NotSameDevice = 0xC00000D4,
    InternalError = 0xC00000E5,
    DirectoryNotEmpty = 0xC0000101,
    NotADirectory = 0xC0000103,
    NameTooLong = 0xC0000106,
    Cancelled = 0xC0000120,
    CannotDelete = 0xC0000121,
    IoDeviceError = 0xC0000185,
    InvalidLockRange = 0xC00001A1,
    NotFound = 0xC0000225,
    TooManyLinks = 0xC0000265,
    ReparsePointNotResolved = 0xC0000280,
    DiskQuotaExceeded = 0xC0000802,
    FileTooLarge = 0xC0000904,
}

/// <summary>Maps the file protocol's errors to NTSTATUS values.</summary>
internal static class NtStatuses
{
    public static NtStatus Of(Errno error) => error switch
    {
        Errno.Ok => NtStatus.Success,
        Errno.EPERM or Errno.EACCES or Errno.ENOKEY => NtStatus.AccessDenied,
        Errno.ENOENT => NtStatus.ObjectNameNotFound,
        Errno.EINTR => NtStatus.Cancelled,
        Errno.EIO or Errno.ECANCELED => NtStatus.IoDeviceError,
        Errno.ENXIO or Errno.ENODEV => NtStatus.NoSuchDevice,
        Errno.EBADF => NtStatus.InvalidHandle,
        Errno.EAGAIN or Errno.EBUSY => NtStatus.SharingViolation,
        Errno.ENOMEM or Errno.ENOLCK => NtStatus.InsufficientResources,
        Errno.EEXIST => NtStatus.ObjectNameCollision,
        Errno.EXDEV => NtStatus.NotSameDevice,
        Errno.ENOTDIR => NtStatus.NotADirectory,
        Errno.EISDIR => NtStatus.FileIsADirectory,
        Errno.EINVAL or Errno.ERANGE or Errno.EOVERFLOW => NtStatus.InvalidParameter,
        Errno.ENOTTY => NtStatus.InvalidDeviceRequest,
        Errno.EFBIG => NtStatus.FileTooLarge,
        Errno.ENOSPC => NtStatus.DiskFull,
        Errno.EROFS => NtStatus.MediaWriteProtected,
        Errno.EMLINK => NtStatus.TooManyLinks,
        Errno.ENAMETOOLONG => NtStatus.NameTooLong,
        Errno.ENOSYS or Errno.EOPNOTSUPP or Errno.EREMOTE => NtStatus.NotSupported,
        Errno.ENOTEMPTY => NtStatus.DirectoryNotEmpty,
        Errno.ELOOP => NtStatus.ReparsePointNotResolved,
        Errno.ENODATA => NtStatus.NotFound,
        Errno.EPROTO => NtStatus.UnexpectedNetworkError,
        Errno.ETIMEDOUT => NtStatus.IoTimeout,
        // Another client has removed the file.
        Errno.ESTALE => NtStatus.FileInvalid,
        Errno.EDQUOT => NtStatus.DiskQuotaExceeded,
        _ => NtStatus.InternalError,
    };
}
