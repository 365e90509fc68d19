using System.Diagnostics;

namespace BfsBench;

/// <summary>
/// Writes one large file sequentially with a final fsync, then reads it. Its pages are dropped before the read, so that
/// the file system serves it, and during the read, as with dd iflag=nocache. Otherwise the time would include the
/// allocation of fresh memory (<see cref="NewMemory"/>).
/// </summary>
/// <param name="once">Run once, and only on the main systems.</param>
internal sealed class SequentialFiles(bool once) : IFileWorkload
{
    private const int BlockBytes = 1 << 20;
    private const int KeptBytes = 8 << 20;

    /// <summary>
    /// The fraction of the size that the warm-up writes and reads, so that the servers' files are already allocated.
    /// </summary>
    private const int WarmUpPart = 4;

    private readonly byte[] _buffer = NewBuffer();

    /// <summary>Beside NO-REP also in quick runs: it would save most of a smaller file after the measurement.</summary>
    public long FileBytes { get; init; } = 1L << 30;

    public string Name => "sequential";

    public string Description => $"sequential: one file of {FileBytes >> 20} MiB, in calls of 1 "
        + $"MiB{(once ? $", once on {string.Join(", ", SystemNames.Compared)}" : "")}.";

    public string? WhyNot() => null;

    public int Rounds => 3;

    public bool TakesPart(string system, int run) => !once || (run == 0 && SystemNames.Compared.Contains(system));

    public void WarmUp(string directory)
    {
        Write(Path.Combine(directory, "before"), FileBytes / WarmUpPart);
        Read(Path.Combine(directory, "before"), FileBytes / WarmUpPart);
    }

    public void Run(Place place, Results results)
    {
        string path = Path.Combine(place.Directory, "file");
        results.Add("sequential-write", place.System, "MB/s", FileBytes / 1e6 / Write(path, FileBytes));
        results.Add("sequential-read", place.System, "MB/s", FileBytes / 1e6 / Read(path, FileBytes));
        File.Delete(path);
    }

    /// <summary>Seconds.</summary>
    private double Write(string path, long length)
    {
        long start = Stopwatch.GetTimestamp();
        int file = Posix.Open(path, Posix.WriteOnly | Posix.Create | Posix.Truncate);
        for (long done = 0; done < length; done += BlockBytes)
        {
            Posix.Write(file, _buffer);
        }
        Posix.Sync(file);
        Posix.Close(file);
        return Stopwatch.GetElapsedTime(start).TotalSeconds;
    }

    private double Read(string path, long length)
    {
        int file = Posix.Open(path, Posix.ReadOnly);
        Posix.DropPages(file, 0, 0);
        long start = Stopwatch.GetTimestamp();
        long done = 0;
        long kept = 0;
        for (int count; (count = Posix.Read(file, _buffer)) > 0;)
        {
            done += count;
            if (done - kept >= KeptBytes)
            {
                Posix.DropPages(file, kept, done - kept);
                kept = done;
            }
        }
        double seconds = Stopwatch.GetElapsedTime(start).TotalSeconds;
        Posix.Close(file);
        return done == length ? seconds : throw new BenchException($"{path} has {done} bytes, not {length}");
    }

    private static byte[] NewBuffer()
    {
        byte[] buffer = new byte[BlockBytes];
        new Random(1).NextBytes(buffer);
        return buffer;
    }
}
