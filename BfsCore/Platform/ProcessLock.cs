using System.Globalization;
using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace BfsCore.Platform;

/// <summary>
/// An exclusive lock on a file, held for at most the life of a process. The kernel releases it when the process exits
/// and reports its holder, so a pid from here is never a recycled one. The file also holds the pid as text: for
/// operators, and for Windows, which does not report who has a file open.
/// </summary>
internal sealed class ProcessLock : IDisposable
{
    /// <summary>The holder has no pid in this namespace. Never send it a signal.</summary>
    internal const int UnknownHolder = 0;

    private const int GetLock = 5;
    private const int SetLock = 6;
    private const short WriteLock = 1;
    private const short Unlocked = 2;
    private const int Access = 13;
    private const int Again = 11;

    /// <summary>ERROR_SHARING_VIOLATION</summary>
    private const int SharingViolation = 32;

    private const int MaxTries = 3;
    private const int BetweenTriesMillis = 10;
    private const int MaxDigits = 16;

    private readonly SafeFileHandle _file;

    private ProcessLock(SafeFileHandle file) => _file = file;

    /// <summary>Takes the lock; null when another process has it.</summary>
    /// <exception cref="IOException">The file cannot be created or locked.</exception>
    public static ProcessLock? TryTake(string path)
    {
        if ((OperatingSystem.IsWindows() ? TryOpenAlone(path) : TryLock(path)) is not { } file)
        {
            return null;
        }
        RandomAccess.SetLength(file, 0);
        try
        {
            RandomAccess.Write(file, System.Text.Encoding.ASCII.GetBytes(
                Environment.ProcessId.ToString(CultureInfo.InvariantCulture) + "\n"), 0);
        }
        catch (IOException)
        {
            // The lock holds without the text, and a full disk must not prevent a start.
        }
        return new ProcessLock(file);
    }

    /// <summary>The same, but waits for another process to release it.</summary>
    internal static ProcessLock? TryTake(string path, TimeSpan timeout)
    {
        var watch = System.Diagnostics.Stopwatch.StartNew();
        ProcessLock? taken;
        while ((taken = TryTake(path)) is null && watch.Elapsed < timeout)
        {
            Thread.Sleep(BetweenTriesMillis);
        }
        return taken;
    }

    /// <summary>
    /// The process that has the lock; null when none has; 0 when it is not visible in this PID namespace, or is on
    /// another machine.
    /// </summary>
    /// <exception cref="IOException">The file is there and cannot be read.</exception>
    public static int? HolderOf(string path)
    {
        if (!File.Exists(path))
        {
            return null;
        }
        return OperatingSystem.IsWindows() ? WriterOf(path) : LockerOf(path);
    }

    public void Dispose() => _file.Dispose();

    [UnsupportedOSPlatform("windows")]
    private static SafeFileHandle? TryLock(string path)
    {
        SafeFileHandle file = Open(path, FileMode.OpenOrCreate, FileAccess.ReadWrite);
        var request = new FileLock { Type = WriteLock };
        if (LibC.ControlLock(file, SetLock, ref request) != 0)
        {
            int error = Marshal.GetLastPInvokeError();
            file.Dispose();
            return error is Access or Again
                ? null : throw new IOException($"cannot lock {path}: {Marshal.GetPInvokeErrorMessage(error)}");
        }
        return file;
    }

    [UnsupportedOSPlatform("windows")]
    private static int? LockerOf(string path)
    {
        using SafeFileHandle file = Open(path, FileMode.Open, FileAccess.Read);
        var request = new FileLock { Type = WriteLock };
        if (LibC.ControlLock(file, GetLock, ref request) != 0)
        {
            throw new IOException($"cannot ask who locks {path}: {Marshal.GetLastPInvokeErrorMessage()}");
        }
        return request.Type == Unlocked ? null : Math.Max(request.Pid, UnknownHolder);
    }

    /// <summary>
    /// On Windows the holder is the only process that has the file open for writing. A probe for the holder opens it
    /// that way briefly too, hence the retries.
    /// </summary>
    private static SafeFileHandle? TryOpenAlone(string path)
    {
        for (int tries = 0; tries < MaxTries; tries++)
        {
            if (TryOpenForWriting(path, FileMode.OpenOrCreate, FileShare.Read) is { } file)
            {
                return file;
            }
            Thread.Sleep(BetweenTriesMillis);
        }
        return null;
    }

    private static int? WriterOf(string path)
    {
        using (SafeFileHandle? free = TryOpenForWriting(path, FileMode.Open, FileShare.ReadWrite | FileShare.Delete))
        {
            if (free is not null)
            {
                return null;
            }
        }
        using SafeFileHandle file = Open(path, FileMode.Open, FileAccess.Read);
        Span<byte> text = stackalloc byte[MaxDigits];
        int length = RandomAccess.Read(file, text, 0);
        return int.TryParse(text[..length].Trim("\r\n "u8), CultureInfo.InvariantCulture, out int pid)
            ? pid : UnknownHolder;
    }

    private static SafeFileHandle? TryOpenForWriting(string path, FileMode mode, FileShare share)
    {
        try
        {
            return File.OpenHandle(path, mode, FileAccess.ReadWrite, share);
        }
        catch (IOException e) when ((e.HResult & 0xFFFF) == SharingViolation)
        {
            return null;
        }
    }

    // .NET would lock the file in its own way, which has nothing to do with this one.
    private static SafeFileHandle Open(string path, FileMode mode, FileAccess access) =>
        File.OpenHandle(path, mode, access, FileShare.ReadWrite | FileShare.Delete);

    [StructLayout(LayoutKind.Sequential)]
    internal struct FileLock
    {
        public short Type;
        public short Whence;
        public long Start;
        public long Length;
        public int Pid;
    }
}
