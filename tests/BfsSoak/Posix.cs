using System.Runtime.InteropServices;

namespace BfsSoak;

/// <summary>A system call failed.</summary>
internal sealed class PosixException(string call, int errno) : IOException($"{NameOf(errno)} {call}")
{
    public const int NoEntry = 2;
    public const int Interrupted = 4;
    public const int NoAddress = 6;
    public const int TryAgain = 11;
    public const int BadAddress = 14;
    public const int Exists = 17;
    public const int NoSpace = 28;
    public const int Stale = 116;

    public int Errno => errno;

    private static string NameOf(int errno) => errno switch
    {
        NoEntry => "ENOENT",
        1 => "EPERM",
        Interrupted => "EINTR",
        5 => "EIO",
        30 => "EROFS",
        TryAgain => "EAGAIN",
        13 => "EACCES",
        BadAddress => "EFAULT",
        Exists => "EEXIST",
        NoSpace => "ENOSPC",
        103 => "ECONNABORTED",
        107 => "ENOTCONN",
        Stale => "ESTALE",
        _ => $"errno-{errno}",
    };
}

/// <summary>
/// System calls, one each and with their errors: FileStream adds locks and drops the result of close.
/// </summary>
internal static unsafe partial class Posix
{
    public const int ReadOnly = 0;
    public const int WriteOnly = 1;
    public const int ReadWrite = 2;
    public const int Create = 0x40;
    public const int Exclusive = 0x80;
    public const int Append = 0x400;

    public const int Kill = 9;
    public const int Continue = 18;
    public const int Stop = 19;

    private const int CloseOnExec = 0x80000;
    private const int FileMode = 0b110_110_110;
    private const int DirectoryMode = 0b111_111_111;
    private const int WorkingDirectory = -100;
    private const int EmptyPath = 0x1000;

    public static uint User => geteuid();

    public static int Open(string path, int flags) => (int)Must(open(path, flags | CloseOnExec, FileMode), "open");

    public static void Close(int file) => Must(close(file), "close");

    /// <summary>Closes a descriptor whose writes are given up.</summary>
    public static void Abandon(int file) => _ = close(file);

    public static void Sync(int file) => Must(fsync(file), "fsync");

    public static void Truncate(int file, long bytes) => Must(ftruncate(file, bytes), "ftruncate");

    /// <summary>Copies up to the source's end, as cp does.</summary>
    public static void Copy(int source, int target)
    {
        long copied;
        do
        {
            copied = Must(copy_file_range(source, null, target, null, int.MaxValue, flags: 0), "copy_file_range");
        }
        while (copied > 0);
    }

    public static void Rename(string from, string to) => Must(rename(from, to), "rename");

    /// <summary>Swaps two names atomically.</summary>
    public static void Exchange(string one, string other) =>
        Must(renameat2(WorkingDirectory, one, WorkingDirectory, other, flags: 2), "renameat2");

    public static void RenameIfPresent(string from, string to) =>
        Unless(PosixException.NoEntry, rename(from, to), "rename");

    public static void Link(string from, string to) => Must(link(from, to), "link");

    public static void LinkIfPresent(string from, string to) => Unless(PosixException.NoEntry, link(from, to), "link");

    public static void Symlink(string target, string path) => Must(symlink(target, path), "symlink");

    /// <summary>Lets all users use what this process creates.</summary>
    public static void ClearUmask() => _ = umask(0);

    /// <summary>Asks the kernel to drop the file's clean pages.</summary>
    public static void DropPages(int file) => _ = posix_fadvise(file, 0, 0, advice: 4);

    public static void Seek(int file, long offset) => Must(lseek(file, offset, 0), "lseek");

    /// <summary>Where the next data of a sparse file begins; null if there is none.</summary>
    public static long? NextData(int file, long from)
    {
        long offset = lseek(file, from, whence: 3);
        return offset < 0 && Marshal.GetLastPInvokeError() == PosixException.NoAddress ? null : Must(offset, "lseek");
    }

    /// <summary>Makes a hole, and keeps the size.</summary>
    public static void Punch(int file, long offset, long bytes) =>
        Must(fallocate(file, mode: 3, offset, bytes), "fallocate");

    public static void RemoveIfPresent(string path) => Unless(PosixException.NoEntry, unlink(path), "unlink");

    public static void EnsureDirectory(string path) =>
        Unless(PosixException.Exists, mkdir(path, DirectoryMode), "mkdir");

    /// <summary>A process that has exited meanwhile is no error.</summary>
    public static void Signal(int pid, int signal) => _ = kill(pid, signal);

    public static void Write(int file, ReadOnlySpan<byte> data)
    {
        data = PageAligned(data);
        while (!data.IsEmpty)
        {
            data = data[(int)Must(write(file, data, data.Length), "write")..];
        }
    }

    public static void WriteAt(int file, ReadOnlySpan<byte> data, long offset) =>
        WriteUncopied(file, PageAligned(data), offset);

    /// <summary>Only the kernel touches the data.</summary>
    public static void WriteUncopied(int file, ReadOnlySpan<byte> data, long offset)
    {
        for (int done = 0; done < data.Length;)
        {
            done += (int)Must(pwrite(file, data[done..], data.Length - done, offset + done), "pwrite");
        }
    }

    /// <summary>
    /// The kernel may split a write where a page of its buffer ends, and others may then see only the first part. In
    /// this copy, that is between two blocks.
    /// </summary>
    private static ReadOnlySpan<byte> PageAligned(ReadOnlySpan<byte> data)
    {
        int page = Environment.SystemPageSize;
        byte[] room = GC.AllocateUninitializedArray<byte>(data.Length + page, pinned: true);
        int start = page - (int)(Marshal.UnsafeAddrOfPinnedArrayElement(room, 0) % page);
        Span<byte> copy = room.AsSpan(start, data.Length);
        data.CopyTo(copy);
        return copy;
    }

    /// <summary>Fills the buffer, or as much of it as the file has.</summary>
    public static void ReadAt(int file, Span<byte> buffer, long offset)
    {
        while (!buffer.IsEmpty && Must(pread(file, buffer, buffer.Length, offset), "pread") is var count and > 0)
        {
            buffer = buffer[(int)count..];
            offset += count;
        }
    }

    public static long SizeOf(int file) => SizeOf(file, "", EmptyPath);

    public static long SizeOf(string path) => SizeOf(WorkingDirectory, path, 0);

    public static byte[] ReadToEnd(int file)
    {
        using var content = new MemoryStream();
        Span<byte> buffer = stackalloc byte[1 << 16];
        while (Must(read(file, buffer, buffer.Length), "read") is var count and > 0)
        {
            content.Write(buffer[..(int)count]);
        }
        return content.ToArray();
    }

    /// <summary>The owner, and the mtime in seconds since 1970 (linux/stat.h, struct statx).</summary>
    public static (uint Owner, long Modified) Stat(int file)
    {
        const int OwnerAndMtime = 0x48, OwnerOffset = 20, MtimeOffset = 112;
        byte* status = stackalloc byte[256];
        Must(statx(file, "", EmptyPath, OwnerAndMtime, status), "statx");
        return (*(uint*)(status + OwnerOffset), *(long*)(status + MtimeOffset));
    }

    /// <summary>Stops an ext4 file system without flushing anything (linux/ext4.h, EXT4_IOC_SHUTDOWN).</summary>
    public static void ShutDown(string mountPoint)
    {
        const nuint Request = 0x8004587D;
        int noLogFlush = 2;
        int directory = Open(mountPoint, ReadOnly);
        try
        {
            Must(ioctl(directory, Request, &noLogFlush), "ioctl");
        }
        finally
        {
            Abandon(directory);
        }
    }

    /// <summary>The result of a call, unless it reports an error.</summary>
    public static long Must(long result, string call) =>
        result >= 0 ? result : throw new PosixException(call, Marshal.GetLastPInvokeError());

    private static long SizeOf(int directory, string path, int flags)
    {
        const int BasicFields = 0x7ff, SizeOffset = 40;
        byte* status = stackalloc byte[256];
        Must(statx(directory, path, flags, BasicFields, status), "statx");
        return *(long*)(status + SizeOffset);
    }

    private static void Unless(int errno, int result, string call) =>
        Must(Marshal.GetLastPInvokeError() == errno ? 0 : result, call);

    [LibraryImport("libc", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int open(string path, int flags, int mode);

    [LibraryImport("libc", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int rename(string from, string to);

    [LibraryImport("libc", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int renameat2(int fromDirectory, string from, int toDirectory, string to, uint flags);

    [LibraryImport("libc", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int link(string from, string to);

    [LibraryImport("libc", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int symlink(string target, string path);

    [LibraryImport("libc", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int unlink(string path);

    [LibraryImport("libc", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int mkdir(string path, int mode);

    [LibraryImport("libc", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int statx(int directory, string path, int flags, uint mask, byte* status);

    [LibraryImport("libc", SetLastError = true)]
    private static partial nint read(int file, Span<byte> buffer, nint count);

    [LibraryImport("libc", SetLastError = true)]
    private static partial nint write(int file, ReadOnlySpan<byte> data, nint count);

    [LibraryImport("libc", SetLastError = true)]
    private static partial nint pread(int file, Span<byte> buffer, nint count, long offset);

    [LibraryImport("libc", SetLastError = true)]
    private static partial nint pwrite(int file, ReadOnlySpan<byte> data, nint count, long offset);

    [LibraryImport("libc", SetLastError = true)]
    private static partial long lseek(int file, long offset, int whence);

    [LibraryImport("libc", SetLastError = true)]
    private static partial int fsync(int file);

    [LibraryImport("libc", SetLastError = true)]
    private static partial int fallocate(int file, int mode, long offset, long length);

    [LibraryImport("libc", SetLastError = true)]
    private static partial int ftruncate(int file, long length);

    [LibraryImport("libc", SetLastError = true)]
    private static partial nint copy_file_range(int source, long* from, int target, long* to, nint count, uint flags);

    [LibraryImport("libc", SetLastError = true)]
    private static partial int close(int file);

    [LibraryImport("libc", SetLastError = true)]
    private static partial int ioctl(int file, nuint request, int* argument);

    [LibraryImport("libc")]
    private static partial int posix_fadvise(int file, long offset, long length, int advice);

    [LibraryImport("libc")]
    private static partial uint umask(uint mask);

    [LibraryImport("libc")]
    private static partial int kill(int pid, int signal);

    [LibraryImport("libc")]
    private static partial uint geteuid();
}
