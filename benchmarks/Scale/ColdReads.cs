using System.Diagnostics;
using Microsoft.Win32.SafeHandles;

namespace BfsBench;

/// <summary>Random reads of 4 KB that no cache can serve: no two are in the same 256 KB.</summary>
internal sealed class ColdReads
{
    private const int SeveralReaders = 8;
    private const int BlockBytes = 4096;
    private const int ApartBytes = 256 << 10;

    /// <summary>A warm-up and three measurements share the positions.</summary>
    private const int Rounds = 4;

    private readonly DriveData _data;
    private readonly SafeFileHandle[] _files;
    private readonly long[] _positions;
    private int _taken;

    private ColdReads(DriveData data, SafeFileHandle[] files)
    {
        (_data, _files) = (data, files);
        _positions = [.. Enumerable.Range(0, data.Megabytes * ((1 << 20) / ApartBytes))
            .Select(i => (long)i * ApartBytes)];
        new Random(1).Shuffle(_positions);
        Array.ForEach(files, file => Posix.ExpectRandomAccess((int)file.DangerousGetHandle()));
    }

    public static void Run(ScaleDrive drive, DriveData data, TimeSpan interval, ScaleColumn column)
    {
        drive.StartCold();
        (string first, string second) = (drive.Mount(0), drive.Mount(1));
        data.WithFiles(first, Posix.ReadOnly, files =>
        {
            var reads = new ColdReads(data, files);
            reads.Measure(SeveralReaders, interval / 4);
            column.Add("cold-reads-1-reader", "reads/s", reads.Measure(1, interval));
            column.Add($"cold-reads-{SeveralReaders}-readers", "reads/s", reads.Measure(SeveralReaders, interval));
            using var small = BackgroundClient.SmallWrites(second);
            double before = small.SteadyRate(interval), during = 0;
            reads.Measure(SeveralReaders, interval, work => during = small.RateDuring(work));
            column.Add("cold-small-writes-before", "operations/s", before);
            column.Add("cold-small-writes-during-over-before", "times", during / before);
            small.Stop();
        });
    }

    /// <summary>Reads until the time is over, or the round's positions are used up.</summary>
    /// <param name="around">Runs the reading, to measure something else meanwhile.</param>
    /// <returns>Reads per second.</returns>
    private double Measure(int readers, TimeSpan interval, Action<Action>? around = null)
    {
        around ??= work => work();
        int end = _taken + (_positions.Length / Rounds), done = 0;
        var watch = Stopwatch.StartNew();
        double seconds = Watchdog.Run("reads", () => around(() => SeveralMounts.Together(readers, 1, TimeSpan.Zero, _ =>
        {
            byte[] block = new byte[BlockBytes];
            while (watch.Elapsed < interval && Interlocked.Increment(ref _taken) is var next && next <= end)
            {
                Read(_positions[next - 1], block);
                Interlocked.Increment(ref done);
            }
        })), () => Volatile.Read(ref done));
        _taken = Math.Min(_taken, end);
        return done / seconds;
    }

    private void Read(long position, byte[] block)
    {
        (int file, long offset) = _data.Locate(position);
        if (RandomAccess.Read(_files[file], block, offset) != block.Length)
        {
            throw new BenchException($"{_data.Files[file].Name} ends before {offset}");
        }
    }
}
