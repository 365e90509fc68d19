using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace BfsClient.Mount.Fuse;

/// <summary>
/// All system calls of this assembly, and their constants on Linux, so that the platform analyzer sees each caller.
/// </summary>
[System.Runtime.Versioning.SupportedOSPlatform("linux")]
internal static unsafe partial class Native
{
    public const int OpenReadWrite = 0x2;
    public const int OpenNonBlocking = 0x800;
    public const int OpenCloseOnExec = 0x80000;
    public const uint MemoryFileCloseOnExec = 1;

    public const int WorkingDirectory = -100;
    public const int AtNoFollow = 0x100;
    public const int AtNoAutomount = 0x800;
    public const uint StatusTypeAndSize = 0x201;

    public const int SetDescriptorFlags = 2;
    public const int DescriptorCloseOnExec = 1;
    public const int DuplicateCloseOnExec = 1030;
    public const int GetStatusFlags = 3;
    public const int SetStatusFlags = 4;

    public const int UnixFamily = 1;
    public const int StreamSocket = 1;
    public const int SocketLevel = 1;
    public const int RightsMessage = 1;

    public const ulong MountReadOnly = 1;
    public const ulong MountNoSuid = 2;
    public const ulong MountNoDevices = 4;
    public const ulong MountNoExecute = 8;
    public const ulong MountAgain = 32;
    public const int UnmountDetach = 2;

    public const int ENOENT = 2;
    public const int EINTR = 4;
    public const int EAGAIN = 11;
    public const int EBUSY = 16;
    public const int ENODEV = 19;
    public const int ETIME = 62;
    public const int ECONNABORTED = 103;
    public const int ENOTCONN = 107;

    public static int OpenNoFollow => RuntimeInformation.ProcessArchitecture == Architecture.Arm64 ? 0x8000 : 0x20000;

    [LibraryImport("libc", EntryPoint = "getcwd")]
    public static partial nint GetWorkingDirectory(Span<byte> buffer, nuint size);

    [LibraryImport("libc", EntryPoint = "open", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    public static partial int Open(string path, int flags);

    /// <param name="name">With its terminating zero.</param>
    [LibraryImport("libc", EntryPoint = "openat", SetLastError = true)]
    public static partial int OpenAt(int directory, ReadOnlySpan<byte> name, int flags);

    /// <inheritdoc cref="OpenAt" path="/param"/>
    [LibraryImport("libc", EntryPoint = "statx", SetLastError = true)]
    public static partial int StatusAt(int directory, ReadOnlySpan<byte> name, int flags, uint mask,
        out FileStatus status);

    /// <summary>The listing owns the descriptor.</summary>
    [LibraryImport("libc", EntryPoint = "fdopendir", SetLastError = true)]
    public static partial nint OpenListing(int descriptor);

    [LibraryImport("libc", EntryPoint = "readdir", SetLastError = true)]
    public static partial byte* ReadListing(nint listing);

    [LibraryImport("libc", EntryPoint = "closedir")]
    public static partial int CloseListing(nint listing);

    [LibraryImport("libc", EntryPoint = "fsync", SetLastError = true)]
    public static partial int Sync(int descriptor);

    [LibraryImport("libc", EntryPoint = "close", SetLastError = true)]
    public static partial int Close(int descriptor);

    [LibraryImport("libc", EntryPoint = "read", SetLastError = true)]
    public static partial nint Read(int descriptor, byte* buffer, nint count);

    [LibraryImport("libc", EntryPoint = "write", SetLastError = true)]
    public static partial nint Write(int descriptor, byte* buffer, nint count);

    [LibraryImport("libc", EntryPoint = "writev", SetLastError = true)]
    public static partial nint WriteParts(int descriptor, nint* parts, int count);

    [LibraryImport("libc", EntryPoint = "poll", SetLastError = true)]
    private static partial int Poll(Waiting* descriptors, nint count, int timeoutMillis);

    /// <summary>Waits for POLLPRI, by which the mount table reports a change.</summary>
    public static void WaitForUrgentData(int descriptor)
    {
        const short urgent = 2;
        Waiting waiting = new() { Descriptor = descriptor, Events = urgent };
        _ = Poll(&waiting, 1, timeoutMillis: -1);
    }

    [LibraryImport("libc", EntryPoint = "fcntl", SetLastError = true)]
    public static partial int Fcntl(int descriptor, int command, nint argument);

    [LibraryImport("libc", EntryPoint = "dup2", SetLastError = true)]
    public static partial int Duplicate(int from, int to);

    [LibraryImport("libc", EntryPoint = "kill", SetLastError = true)]
    public static partial int Signal(int pid, int signal);

    [LibraryImport("libc", EntryPoint = "realpath", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    public static partial byte* RealPath(string path, byte* resolved);

    /// <summary>Whether something like NTP keeps the clock right, as far as the kernel knows.</summary>
    public static bool ClockIsSynchronized()
    {
        const int unsynchronized = 5;
        byte* nothingToSet = stackalloc byte[256];
        new Span<byte>(nothingToSet, 256).Clear();
        return AdjustClock(nothingToSet) != unsynchronized;
    }

    [LibraryImport("libc", EntryPoint = "ioctl", SetLastError = true)]
    public static partial int Control(int descriptor, nuint command, void* argument);

    [LibraryImport("libc", EntryPoint = "getpwnam", StringMarshalling = StringMarshalling.Utf8)]
    public static partial User* UserNamed(string name);

    [LibraryImport("libc", EntryPoint = "getgrnam", StringMarshalling = StringMarshalling.Utf8)]
    public static partial UserGroup* GroupNamed(string name);

    [LibraryImport("libc", EntryPoint = "getpwuid")]
    public static partial User* UserOf(uint number);

    [LibraryImport("libc", EntryPoint = "geteuid")]
    public static partial uint EffectiveUser();

    [LibraryImport("libc", EntryPoint = "getegid")]
    public static partial uint EffectiveGroup();

    [LibraryImport("libc", EntryPoint = "mount", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    public static partial int Mount(string source, string target, string type, ulong flags, string data);

    [LibraryImport("libc", EntryPoint = "umount2", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    public static partial int Unmount(string target, int flags);

    /// <param name="result">A buffer for a struct statfs, which has 120 bytes on 64-bit Linux.</param>
    [LibraryImport("libc", EntryPoint = "statfs", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    public static partial int StatFileSystem(string path, byte* result);

    /// <param name="change">A struct timex, which has 208 bytes on 64-bit Linux.</param>
    [LibraryImport("libc", EntryPoint = "adjtimex", SetLastError = true)]
    private static partial int AdjustClock(byte* change);

    [LibraryImport("libc", EntryPoint = "socketpair", SetLastError = true)]
    public static partial int SocketPair(int domain, int type, int protocol, int* descriptors);

    [LibraryImport("libc", EntryPoint = "recvmsg", SetLastError = true)]
    public static partial nint ReceiveMessage(int socket, MessageHeader* message, int flags);

    [LibraryImport("libc", EntryPoint = "sendmsg", SetLastError = true)]
    public static partial nint SendMessage(int socket, MessageHeader* message, int flags);

    [LibraryImport("libc", EntryPoint = "memfd_create", SetLastError = true,
        StringMarshalling = StringMarshalling.Utf8)]
    public static partial int NewMemoryFile(string name, uint flags);

    [LibraryImport("libc", EntryPoint = "eventfd", SetLastError = true)]
    public static partial int NewEvent(uint count, int flags);

    [LibraryImport("libc", EntryPoint = "mmap", SetLastError = true)]
    public static partial nint Map(nint address, nint bytes, int protection, int flags, int descriptor, nint offset);

    [LibraryImport("libc", EntryPoint = "munmap")]
    public static partial int Unmap(nint address, nint bytes);

    [LibraryImport("libc", EntryPoint = "madvise")]
    public static partial int Advise(nint address, nint bytes, int advice);

    [LibraryImport("libc", EntryPoint = "sched_getaffinity", SetLastError = true)]
    public static partial int GetAffinity(int thread, nint bytes, ulong* processors);

    [LibraryImport("libc", EntryPoint = "sched_setaffinity")]
    public static partial int SetAffinity(int thread, nint bytes, ulong* processors);

    /// <summary>A system call that the C library has no function for.</summary>
    [LibraryImport("libc", EntryPoint = "syscall", SetLastError = true)]
    public static partial nint Call(nint number, nint a, nint b, nint c = 0, nint d = 0, nint e = 0, nint f = 0);

    /// <summary>fsopen, by its number, as the C library has it only since 2022.</summary>
    public static int OpenFileSystem(string type, uint flags) => (int)Call(430, type, flags);

    /// <summary>fsconfig.</summary>
    public static int ConfigureFileSystem(int context, uint command, string? key, string? value) =>
        (int)Call(431, context, command, key, value, 0);

    [LibraryImport("libc", EntryPoint = "syscall", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial nint Call(nint number, string a, nuint b);

    [LibraryImport("libc", EntryPoint = "syscall", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial nint Call(nint number, nint a, nuint b, string? c, string? d, nint e);

    /// <summary>What a call has returned, unless that means failure.</summary>
    /// <exception cref="IOException">It has failed.</exception>
    public static int Check(int result, string what) =>
        result >= 0 ? result : throw new IOException($"{what}: {ErrorText(Marshal.GetLastPInvokeError())}");

    /// <summary>Checks a descriptor, and wraps it in a handle that closes it.</summary>
    public static SafeHandle Own(int descriptor, string what) =>
        new SafeFileHandle(Check(descriptor, what), ownsHandle: true);

    public static int Number(this SafeHandle descriptor) => (int)descriptor.DangerousGetHandle();

    /// <summary>struct pollfd.</summary>
    [StructLayout(LayoutKind.Sequential)]
    private struct Waiting
    {
        public int Descriptor;
        public short Events;
        public short Returned;
    }

    /// <summary>Parts of struct statx.</summary>
    [StructLayout(LayoutKind.Explicit, Size = 256)]
    public struct FileStatus
    {
        [FieldOffset(20)]
        public uint Owner;

        [FieldOffset(28)]
        public ushort Mode;

        [FieldOffset(40)]
        public long SizeBytes;

        /// <summary>The major and minor number of its file system.</summary>
        [FieldOffset(136)]
        public ulong Device;
    }

    /// <summary>The beginning of struct passwd.</summary>
    [StructLayout(LayoutKind.Sequential)]
    public struct User
    {
        public byte* Name;
        public byte* Password;
        public uint Number;
        public uint Group;
        public byte* RealName;
        public byte* Home;
    }

    /// <summary>The beginning of struct group.</summary>
    [StructLayout(LayoutKind.Sequential)]
    public struct UserGroup
    {
        public byte* Name;
        public byte* Password;
        public uint Number;
    }

    /// <summary>struct iovec of 64-bit Linux.</summary>
    [StructLayout(LayoutKind.Sequential)]
    public struct IoVector
    {
        public byte* Base;
        public nint Length;
    }

    /// <summary>struct msghdr of 64-bit Linux.</summary>
    [StructLayout(LayoutKind.Sequential)]
    public struct MessageHeader
    {
        public byte* Name;
        public uint NameLength;
        public IoVector* Vectors;
        public nint VectorCount;
        public byte* Control;
        public nint ControlLength;
        public int Flags;

        /// <summary>Data with one descriptor.</summary>
        public static MessageHeader Of(IoVector* data, RightsControl* rights) =>
            new() { Vectors = data, VectorCount = 1, Control = (byte*)rights, ControlLength = sizeof(RightsControl) };
    }

    /// <summary>struct cmsghdr of 64-bit Linux with one descriptor behind it.</summary>
    [StructLayout(LayoutKind.Sequential)]
    public struct RightsControl
    {
        public nint Length;
        public int Level;
        public int Type;
        public int Descriptor;
        public int Padding;
    }

    public static string ErrorText(int error) => Marshal.GetPInvokeErrorMessage(error);
}
