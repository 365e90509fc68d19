using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace BfsCore.Platform;

/// <summary>All of this assembly's libc calls, in one place so that the platform analyzer sees every caller.</summary>
[UnsupportedOSPlatform("windows")]
internal static unsafe partial class LibC
{
    public const int ProtNone = 0;
    public const int ProtRead = 1;
    public const int ProtWrite = 2;
    public const int MapPrivate = 2;
    public const int MapFixed = 0x10;
    public const int MapAnonymous = 0x20;
    public const int MapNoReserve = 0x4000;
    public const int MadvRandom = 1;
    public const int MadvDontNeed = 4;
    public const int MadvFree = 8;
    public const int MadvHugePage = 14;
    public const int MadvPopulateRead = 22;
    public const int FadvRandom = 1;
    public const int FadvDontNeed = 4;
    public const int RemapMayMove = 1;
    public const int RemapFixed = 2;
    public const int RemapDontUnmap = 4;
    public const int FallocKeepSizePunchHole = 3;
    public const uint BeginWriting = 2;
    public const uint AwaitWriting = 7;
    public const int NonBlocking = 0x800;
    public const int GetStatusFlags = 3;
    public const int SetStatusFlags = 4;
    public const int SeekData = 3;
    public const int SeekHole = 4;
    /// <summary>O_RDONLY with O_CLOEXEC: a child that inherited a directory would keep its disk busy.</summary>
    public const int OpenReadOnly = 0x80000;
    public const int OpenReadWrite = 0x80002;
    public const int Enoent = 2;
    public const int Enxio = 6;
    public const int Eacces = 13;
    public const int Einval = 22;
    public const int Enosys = 38;
    public const int Eopnotsupp = 95;
    public static readonly void* MapFailed = (void*)-1;

    [LibraryImport("libc", EntryPoint = "mmap", SetLastError = true)]
    public static partial void* Map(void* address, nuint length, int protection, int flags, SafeFileHandle file,
        long offset);

    [LibraryImport("libc", EntryPoint = "mmap", SetLastError = true)]
    public static partial void* MapAnonymously(void* address, nuint length, int protection, int flags, int noFile,
        long offset);

    [LibraryImport("libc", EntryPoint = "mremap", SetLastError = true)]
    public static partial void* Remap(void* from, nuint length, nuint newLength, int flags, void* to);

    [LibraryImport("libc", EntryPoint = "munmap", SetLastError = true)]
    public static partial int Unmap(void* address, nuint length);

    [LibraryImport("libc", EntryPoint = "madvise", SetLastError = true)]
    public static partial int Advise(void* address, nuint length, int advice);

    [LibraryImport("libc", EntryPoint = "posix_fadvise")]
    public static partial int AdviseFile(SafeFileHandle file, long offset, long length, int advice);

    /// <summary>Sets the low bit of a page's byte if the page is resident.</summary>
    [LibraryImport("libc", EntryPoint = "mincore", SetLastError = true)]
    public static partial int FindResident(void* address, nuint length, byte[] isResident);

    [LibraryImport("libc", EntryPoint = "fallocate", SetLastError = true)]
    public static partial int Allocate(SafeFileHandle file, int mode, long offset, long length);

    [LibraryImport("libc", EntryPoint = "statx", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Status(int directory, string path, int flags, uint mask, byte* status);

    [LibraryImport("libc", EntryPoint = "statfs", StringMarshalling = StringMarshalling.Utf8)]
    private static partial int FileSystemStatus(string path, byte* status);

    [LibraryImport("libc", EntryPoint = "ioctl", SetLastError = true)]
    private static partial int ControlFile(SafeFileHandle file, nuint request, int* argument);

    [LibraryImport("libc", EntryPoint = "lseek", SetLastError = true)]
    public static partial long Seek(SafeFileHandle file, long offset, int whence);

    [LibraryImport("libc", EntryPoint = "open", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    public static partial int Open(string path, int flags);

    [LibraryImport("libc", EntryPoint = "fsync", SetLastError = true)]
    public static partial int Sync(SafeFileHandle file);

    /// <summary>Like fsync, but skips metadata that reading does not need, such as timestamps.</summary>
    [LibraryImport("libc", EntryPoint = "fdatasync", SetLastError = true)]
    public static partial int SyncData(SafeFileHandle file);

    /// <summary>Syncs the whole file system that a file is on.</summary>
    [LibraryImport("libc", EntryPoint = "syncfs", SetLastError = true)]
    public static partial int SyncFileSystem(SafeFileHandle file);

    /// <summary>Starts or awaits writeback of a range, without its metadata.</summary>
    [LibraryImport("libc", EntryPoint = "sync_file_range", SetLastError = true)]
    public static partial int SyncRange(SafeFileHandle file, long offset, long length, uint flags);

    [LibraryImport("libc", EntryPoint = "close", SetLastError = true)]
    public static partial int Close(int file);

    [LibraryImport("libc", EntryPoint = "read", SetLastError = true)]
    public static partial nint Read(int file, void* buffer, nint count);

    [LibraryImport("libc", EntryPoint = "write", SetLastError = true)]
    public static partial nint Write(int file, void* buffer, nint count);

    [LibraryImport("libc", EntryPoint = "fcntl", SetLastError = true)]
    public static partial int Control(int file, int command, int argument);

    [LibraryImport("libc", EntryPoint = "fcntl", SetLastError = true)]
    public static partial int ControlLock(SafeFileHandle file, int command, ref ProcessLock.FileLock request);

    [LibraryImport("libc", EntryPoint = "ppoll", SetLastError = true)]
    public static partial int Poll(WaitSet.PollFd* files, nuint count, LinuxWaiting.TimeSpec* timeout, void* signals);

    [LibraryImport("libc", EntryPoint = "eventfd", SetLastError = true)]
    public static partial int NewEvent(uint initial, int flags);

    /// <summary>Served by the vDSO, in tens of nanoseconds.</summary>
    [SuppressGCTransition]
    [LibraryImport("libc", EntryPoint = "clock_gettime")]
    public static partial int GetTime(int clock, LinuxWaiting.TimeSpec* time);

    [LibraryImport("libc", EntryPoint = "sched_yield")]
    public static partial int Yield();

    [LibraryImport("libc", EntryPoint = "setsockopt", SetLastError = true)]
    public static partial int SetSocketOption(int socket, int level, int option, void* value, uint length);

    /// <param name="messages">An array of struct mmsghdr.</param>
    [LibraryImport("libc", EntryPoint = "recvmmsg", SetLastError = true)]
    public static partial int ReceiveMessages(int socket, void* messages, uint count, int flags, void* timeout);

    /// <param name="messages">An array of struct mmsghdr.</param>
    [LibraryImport("libc", EntryPoint = "sendmmsg", SetLastError = true)]
    public static partial int SendMessages(int socket, void* messages, uint count, int flags);

    [LibraryImport("libc", EntryPoint = "kill", SetLastError = true)]
    public static partial int Signal(int pid, int signal);

    [LibraryImport("libc", EntryPoint = "prctl", SetLastError = true)]
    public static partial int ControlProcess(int option, nuint a, nuint b, nuint c, nuint d);

    /// <summary>Maps private anonymous memory, without reserving swap.</summary>
    /// <param name="address">Replaces the mapping at this address; null lets the kernel choose.</param>
    public static void* MapAnonymousMemory(void* address, long bytes, int protection) =>
        MapAnonymously(address, (nuint)bytes, protection, MapPrivate | MapAnonymous | MapNoReserve | (address == null
            ? 0 : MapFixed), -1, 0);

    /// <exception cref="IOException">It cannot be opened.</exception>
    public static SafeFileHandle OpenDirectory(string path)
    {
        int descriptor = Open(path, OpenReadOnly);
        return descriptor >= 0 ? new SafeFileHandle(descriptor, ownsHandle: true) : throw Error("opening " + path);
    }

    /// <summary>The file system that a path is on; zero if there is no such path.</summary>
    public static ulong DeviceOf(string path)
    {
        const int currentDirectory = -100, deviceAt = 136, statusBytes = 256;
        byte* status = stackalloc byte[statusBytes];
        // Major and minor number.
        return Status(currentDirectory, path, 0, 0, status) == 0 ? *(ulong*)(status + deviceAt) : 0;
    }

    /// <summary>What a file takes of its disk; null if that is unknown.</summary>
    public static long? AllocatedBytes(string path)
    {
        const int currentDirectory = -100, blocksAt = 48, statusBytes = 256, blockBytes = 512;
        const uint wantsBlocks = 0x400;
        byte* status = stackalloc byte[statusBytes];
        bool isKnown = Status(currentDirectory, path, 0, wantsBlocks, status) == 0
            && (*(uint*)status & wantsBlocks) != 0;
        return isKnown ? *(long*)(status + blocksAt) * blockBytes : null;
    }

    /// <summary>The id of the mount that a path is on, as in mountinfo; zero if it is unknown.</summary>
    public static ulong MountOf(string path)
    {
        const int currentDirectory = -100, mountAt = 144, statusBytes = 256;
        const uint wantsMount = 0x1000;
        byte* status = stackalloc byte[statusBytes];
        return Status(currentDirectory, path, 0, wantsMount, status) == 0 ? *(ulong*)(status + mountAt) : 0;
    }

    public static bool IsOnBtrfs(string path) => MagicOf(path) == 0x9123_683E;

    public static bool IsOnZfs(string path) => MagicOf(path) == 0x2FC1_2FC1;

    /// <summary>The type of a path's file system; zero if there is no such path.</summary>
    private static uint MagicOf(string path)
    {
        const int statusBytes = 120;
        byte* status = stackalloc byte[statusBytes];
        return FileSystemStatus(path, status) == 0 ? *(uint*)status : 0;
    }

    /// <summary>The inode flags, as lsattr shows them; zero where they are unsupported.</summary>
    public static int FlagsOf(SafeFileHandle file)
    {
        const nuint getFlags = 0x8008_6601;
        int flags = 0;
        return ControlFile(file, getFlags, &flags) == 0 ? flags : 0;
    }

    /// <summary>Sets the inode flags, as chattr does.</summary>
    /// <exception cref="IOException">The file system refuses.</exception>
    public static void SetFlags(SafeFileHandle file, int flags)
    {
        const nuint setFlags = 0x4008_6602;
        if (ControlFile(file, setFlags, &flags) != 0)
        {
            throw Error("cannot set the attributes of a file");
        }
    }

    /// <summary>Rounds an address up to a multiple of a power of two.</summary>
    public static byte* Align(byte* address, int bytes) =>
        (byte*)(((nuint)address + (nuint)bytes - 1) & ~((nuint)bytes - 1));

    /// <summary>
    /// Like <see cref="Error"/>, for a failed mapping of a state: adds advice if overcommit is disabled.
    /// </summary>
    public static IOException MappingError(string what)
    {
        const string Setting = "/proc/sys/vm/overcommit_memory";
        IOException error = Error(what);
        return File.Exists(Setting) && File.ReadAllText(Setting).Trim() == "2"
            ? new IOException($"{error.Message}: memory overcommit is disabled, and a state is "
                + "mapped as a whole, though most of it takes none; set vm.overcommit_memory to 0", error)
            : error;
    }

    /// <summary>The last call's error as an exception.</summary>
    public static IOException Error(string what) =>
        new($"{what}: {Marshal.GetLastPInvokeErrorMessage()}", Marshal.GetLastPInvokeError());
}
