using System.Diagnostics;
using Microsoft.Win32.SafeHandles;

namespace BfsBench;

/// <summary>
/// Removes a file of scattered bytes while two other programs write: one waits for the replicas, as when closing a
/// large file, and the other also for their disks. The local directory is on the same disk.
/// </summary>
internal sealed class RemovedFile(int bytes) : IFileWorkload
{
    private const int BlockBytes = 4096;
    private const int ApartBytes = 16 * BlockBytes;

    /// <summary>A lower bound on the rate at which a drive frees blocks.</summary>
    private const double BlocksPerSecond = 16_000;

    private static readonly TimeSpan s_savingTime = TimeSpan.FromSeconds(10);

    public string Name => "removal";

    public string Description => $"removal: the longest that writing 4 KB took, with and without fsync, while a file "
        + $"of {bytes:#,0} scattered bytes was removed, and for as long before.";

    public string? WhyNot() => null;

    public void WarmUp(string directory) => LongestMillis(directory, seconds: 1, syncs: true);

    public void Run(Place place, Results results)
    {
        using Scratch? disk = place.System == SystemNames.Local ? new Scratch("disk") : null;
        string directory = disk?.Path ?? place.Directory, path = Path.Combine(directory, "scattered");
        using (SafeFileHandle file = File.OpenHandle(path, FileMode.CreateNew, FileAccess.Write))
        {
            for (long i = 0; i < bytes; i++)
            {
                RandomAccess.Write(file, [1], i * ApartBytes);
            }
            Posix.Sync((int)file.DangerousGetHandle());
        }
        Thread.Sleep(s_savingTime);
        Watch("-before", () => { });
        Watch("", () => Posix.Unlink(path));

        void Watch(string when, Action work)
        {
            Task<double> writing = Task.Run(() => LongestMillis(directory, bytes / BlocksPerSecond, syncs: false));
            Task<double> syncing = Task.Run(() => LongestMillis(directory, bytes / BlocksPerSecond, syncs: true));
            work();
            results.Add($"removal-write{when}", place.System, "ms", writing.GetAwaiter().GetResult());
            results.Add($"removal-fsync{when}", place.System, "ms", syncing.GetAwaiter().GetResult());
        }
    }

    private static double LongestMillis(string directory, double seconds, bool syncs)
    {
        string path = Path.Combine(directory, syncs ? "synced" : "written");
        // A mount predicts no write to a file of this size.
        File.WriteAllBytes(path, new byte[4 << 20]);
        double longest = 0;
        for (var all = Stopwatch.StartNew(); all.Elapsed.TotalSeconds < seconds; Thread.Sleep(2))
        {
            long start = Stopwatch.GetTimestamp();
            int file = Posix.Open(path, Posix.WriteOnly);
            Posix.Write(file, new byte[BlockBytes]);
            if (syncs)
            {
                Posix.Sync(file);
            }
            Posix.Close(file);
            longest = Math.Max(longest, Stopwatch.GetElapsedTime(start).TotalMilliseconds);
        }
        return longest;
    }
}
