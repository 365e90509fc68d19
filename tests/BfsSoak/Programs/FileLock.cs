using System.Runtime.InteropServices;
using BfsSoak.Checking;

namespace BfsSoak.Programs;

/// <summary>The three kinds of lock. Those of fcntl exclude each other, but not those of flock.</summary>
internal enum LockCall
{
    Flock,

    /// <summary>F_SETLK: it belongs to the process.</summary>
    Fcntl,

    /// <summary>F_OFD_SETLK: it belongs to the open file description.</summary>
    Ofd,
}

/// <summary>A lock on some blocks; with flock they must be all that the file can have.</summary>
internal sealed unsafe partial record FileLock(LockCall Call, int First, int Count, bool Exclusive)
{
    private const short ReadLock = 0, WriteLock = 1, NoLock = 2;

    public void Acquire(int file, bool waits) => Set(file, Exclusive ? WriteLock : ReadLock, waits, "lock");

    public void Release(int file) => Set(file, NoLock, waits: Call == LockCall.Flock, "unlock");

    public override string ToString() =>
        $"{First} {Count} {(Exclusive ? LockModel.Exclusive : "shared")} {Call.ToString().ToLowerInvariant()}";

    private void Set(int file, short type, bool waits, string what)
    {
        const int NonBlocking = 4, SetLock = 6, SetOfdLock = 37;
        if (Call == LockCall.Flock)
        {
            int operation = type switch { ReadLock => 1, WriteLock => 2, _ => 8 };
            Posix.Must(flock(file, waits ? operation : operation | NonBlocking), what);
            return;
        }
        var range = new Range { Type = type, Start = (long)First * Blocks.Size, Length = (long)Count * Blocks.Size };
        int command = Call == LockCall.Ofd ? SetOfdLock : SetLock;
        // The command that waits has the next number.
        Posix.Must(fcntl(file, waits ? command + 1 : command, &range), what);
    }

    [LibraryImport("libc", SetLastError = true)]
    private static partial int flock(int file, int operation);

    [LibraryImport("libc", SetLastError = true)]
    private static partial int fcntl(int file, int command, Range* range);

    /// <summary>struct flock.</summary>
    [StructLayout(LayoutKind.Sequential)]
    private struct Range
    {
        public short Type;
        public short Whence;
        public long Start;
        public long Length;
        public int Pid;
    }
}
