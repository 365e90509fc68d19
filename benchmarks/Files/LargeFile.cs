using System.Buffers.Binary;
using System.Diagnostics;

namespace BfsBench;

/// <summary>A file that is written and read in calls of 1 MiB. No two blocks are equal, in any two writes.</summary>
internal sealed class LargeFile(string path, int megabytes)
{
    private const int CallBytes = 1 << 20, BlockBytes = 4096;
    private const int KeptBytes = 8 << 20;

    private readonly byte[] _buffer = new byte[CallBytes];
    private long _writes;

    public long Bytes => (long)megabytes * CallBytes;

    /// <summary>Creates the file or overwrites it in place, with a final fsync.</summary>
    /// <param name="onWritten">Gets the number of MiB so far.</param>
    /// <returns>Seconds.</returns>
    public double Write(Action<int>? onWritten = null)
    {
        new Random(1).NextBytes(_buffer);
        _writes++;
        long start = Stopwatch.GetTimestamp();
        int file = Posix.Open(path, Posix.WriteOnly | Posix.Create);
        for (int i = 0; i < megabytes; i++)
        {
            for (int at = 0; at < CallBytes; at += BlockBytes)
            {
                BinaryPrimitives.WriteInt64LittleEndian(_buffer.AsSpan(at), StampAt(((long)i * CallBytes) + at));
            }
            Posix.Write(file, _buffer);
            onWritten?.Invoke(i + 1);
        }
        Posix.Sync(file);
        Posix.Close(file);
        return Stopwatch.GetElapsedTime(start).TotalSeconds;
    }

    /// <summary>
    /// Its pages are dropped before the read, so that the file system serves it, and during the read, as with dd
    /// iflag=nocache. Otherwise the time would include the allocation of fresh memory (<see cref="NewMemory"/>).
    /// </summary>
    /// <returns>Seconds.</returns>
    public double Read()
    {
        int file = Posix.Open(path, Posix.ReadOnly);
        Posix.DropPages(file, 0, 0);
        long start = Stopwatch.GetTimestamp();
        (long done, long kept, bool isWhole) = (0, 0, true);
        for (int count; (count = Posix.Read(file, _buffer)) > 0;)
        {
            for (int at = (int)(-done & (BlockBytes - 1)); at + sizeof(long) <= count; at += BlockBytes)
            {
                isWhole &= BinaryPrimitives.ReadInt64LittleEndian(_buffer.AsSpan(at)) == StampAt(done + at);
            }
            done += count;
            if (done - kept >= KeptBytes)
            {
                Posix.DropPages(file, kept, done - kept);
                kept = done;
            }
        }
        double seconds = Stopwatch.GetElapsedTime(start).TotalSeconds;
        Posix.Close(file);
        return isWhole && done == Bytes ? seconds : throw new BenchException($"{path} is not what was written");
    }

    private long StampAt(long offset) => offset + _writes;
}
