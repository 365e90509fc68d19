using System.Runtime.InteropServices;

namespace BfsBench;

/// <summary>
/// Direct system calls, as a C program makes them. .NET's file classes add calls for locks and attributes, which would
/// distort the measurement.
/// </summary>
internal static unsafe partial class Posix
{
    public const int ReadOnly = 0;
    public const int WriteOnly = 1;
    public const int Create = 0x40;
    public const int Exclusive = 0x80;
    public const int Truncate = 0x200;
    public const int Append = 0x400;
    public const int CloseOnExec = 0x80000;

    private const int Detach = 2;
    private const int KillSignal = 9;
    private const int RandomOrder = 1;
    private const int DontNeed = 4;
    private const int ReadAndWrite = 3;
    private const int PrivateMemory = 0x22;
    private const int NoHugePages = 15;
    private const int StatBytes = 256;
    private const int StatBlocksOffset = 64;
    private const int StatBlockBytes = 512;
    private const int OwnProcess = 0;
    private const int ThreadClock = 3;

    /// <exception cref="IOException">With the name of the call and what the system said, as for all below.</exception>
    public static int Open(string path, int flags) => Checked(open(path, flags, 0x1b6), "open", path);

    public static void Close(int file) => Checked(close(file), "close", "");

    /// <summary>Bytes read; 0 at the end.</summary>
    public static int Read(int file, Span<byte> buffer)
    {
        fixed (byte* bytes = buffer)
        {
            return (int)Checked(read(file, bytes, buffer.Length), "read", "");
        }
    }

    public static void Write(int file, ReadOnlySpan<byte> buffer)
    {
        fixed (byte* bytes = buffer)
        {
            for (int done = 0; done < buffer.Length;)
            {
                done += (int)Checked(write(file, bytes + done, buffer.Length - done), "write", "");
            }
        }
    }

    public static void MakeDirectory(string path) => Checked(mkdir(path, 0x1ff), "mkdir", path);

    public static void Unlink(string path) => Checked(unlink(path), "unlink", path);

    /// <summary>Calls stat, and ignores the attributes.</summary>
    public static void Stat(string path)
    {
        byte* attributes = stackalloc byte[StatBytes];
        Checked(lstat(path, attributes), "lstat", path);
    }

    /// <summary>What a file takes on its disk; 0 if it is missing.</summary>
    public static long AllocatedBytes(string path)
    {
        byte* attributes = stackalloc byte[StatBytes];
        return lstat(path, attributes) == 0 ? *(long*)(attributes + StatBlocksOffset) * StatBlockBytes : 0;
    }

    /// <summary>Another descriptor for the same file, which child processes inherit.</summary>
    public static int Duplicate(int file) => Checked(dup(file), "dup", "");

    public static void Sync(int file) => Checked(fsync(file), "fsync", "");

    /// <summary>Returns when all that any program wrote is on the disk.</summary>
    public static void SyncAll() => sync();

    /// <summary>Drops a file's clean pages from the page cache, so that the next read goes to the server.</summary>
    /// <param name="length">Bytes from <paramref name="offset"/>; 0: to the end.</param>
    public static void DropPages(int file, long offset, long length) =>
        _ = posix_fadvise(file, offset, length, DontNeed);

    /// <summary>Turns off the kernel's readahead for a descriptor.</summary>
    public static void ExpectRandomAccess(int file) => _ = posix_fadvise(file, 0, 0, RandomOrder);

    /// <summary>Maps anonymous memory with normal pages, which are faulted in on first touch.</summary>
    public static byte* MapMemory(nint bytes)
    {
        nint memory = Checked(mmap(0, bytes, ReadAndWrite, PrivateMemory, -1, 0), "mmap", "");
        _ = madvise(memory, bytes, NoHugePages);
        return (byte*)memory;
    }

    public static void UnmapMemory(byte* memory, nint bytes) => _ = munmap((nint)memory, bytes);

    public static void UnmountLazily(string path)
    {
        if (umount2(path, Detach) != 0)
        {
            _ = ChildProgram.RunReading(new System.Diagnostics.ProcessStartInfo("fusermount3", ["-u", "-z", path]),
                null, _ => { });
        }
    }

    public static void Kill(int process) => _ = kill(process, KillSignal);

    /// <summary>
    /// A process's CPU time in microseconds, from clock_getcpuclockid(3). /proc, and therefore .NET, counts in ticks of
    /// 10 ms, which is a seventh of what a replica uses in the quarter second that `--quick` measures.
    /// </summary>
    public static double ProcessorMicros(int process)
    {
        int error = clock_getcpuclockid(process, out int clock);
        if (error != 0)
        {
            throw new IOException($"clock_getcpuclockid {process}: {Marshal.GetPInvokeErrorMessage(error)}");
        }
        Checked(clock_gettime(clock, out Time time), "clock_gettime", $"{process}");
        return (time.Seconds * 1e6) + (time.Nanoseconds / 1e3);
    }

    public static double OwnProcessorMicros() => ProcessorMicros(OwnProcess);

    /// <summary>The calling thread's CPU time.</summary>
    public static double ThreadProcessorNanos()
    {
        Checked(clock_gettime(ThreadClock, out Time time), "clock_gettime", "");
        return (time.Seconds * 1e9) + time.Nanoseconds;
    }

    public static uint UserId => geteuid();

    public static bool IsRoot => UserId == 0;

    [LibraryImport("libc", EntryPoint = "getppid")]
    public static partial int ParentProcess();

    private static int Checked(int result, string call, string path) => (int)Checked((nint)result, call, path);

    private static nint Checked(nint result, string call, string path) =>
        result >= 0 ? result : throw new IOException($"{call} {path}: {Marshal.GetLastPInvokeErrorMessage()}");

#pragma warning disable IDE1006, SYSLIB1054 // the names of the C library
    [LibraryImport("libc", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int open(string path, int flags, uint mode);

    [LibraryImport("libc", SetLastError = true)]
    private static partial int close(int file);

    [LibraryImport("libc", SetLastError = true)]
    private static partial int dup(int file);

    [LibraryImport("libc", SetLastError = true)]
    private static partial nint read(int file, byte* buffer, nint count);

    [LibraryImport("libc", SetLastError = true)]
    private static partial nint write(int file, byte* buffer, nint count);

    [LibraryImport("libc", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int mkdir(string path, uint mode);

    [LibraryImport("libc", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int unlink(string path);

    [LibraryImport("libc", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int lstat(string path, byte* attributes);

    [LibraryImport("libc", SetLastError = true)]
    private static partial int fsync(int file);

    [LibraryImport("libc")]
    private static partial void sync();

    [LibraryImport("libc")]
    private static partial int posix_fadvise(int file, long offset, long length, int advice);

    [LibraryImport("libc", SetLastError = true)]
    private static partial nint mmap(nint address, nint length, int protection, int flags, int file, nint offset);

    [LibraryImport("libc")]
    private static partial int madvise(nint address, nint length, int advice);

    [LibraryImport("libc")]
    private static partial int munmap(nint address, nint length);

    [LibraryImport("libc", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int umount2(string path, int flags);

    [LibraryImport("libc")]
    private static partial int kill(int process, int signal);

    [LibraryImport("libc")]
    private static partial int clock_getcpuclockid(int process, out int clock);

    [LibraryImport("libc", SetLastError = true)]
    private static partial int clock_gettime(int clock, out Time time);

    [LibraryImport("libc")]
    private static partial uint geteuid();
#pragma warning restore IDE1006, SYSLIB1054

    private readonly record struct Time(nint Seconds, nint Nanoseconds);
}
