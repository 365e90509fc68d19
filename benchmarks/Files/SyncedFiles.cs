using System.Diagnostics;

namespace BfsBench;

/// <summary>
/// Creates 4 KB files with an fsync after each, as databases, mail servers and editors do: first from one program, then
/// from many, which can use group commit. Unlike in other workloads, the local directory is on the replicas' disk.
/// </summary>
internal sealed class SyncedFiles(int files) : IFileWorkload
{
    public const string LatencyFigure = "synced-file";

    private const int Programs = 20;
    private const int FileBytes = 4096;

    /// <summary>
    /// Not removed until exit: ext4 without a journal takes twice as long where files were recently removed.
    /// </summary>
    private readonly Lazy<Scratch> _disk = new(() => new Scratch("disk"));

    public string Name => "synced";

    public string Description => $"synced: {files} new files of 4 KB, each with fsync, by one program (median, "
        + $"microseconds) and by {Programs} at once (files per second of all).";

    public string? WhyNot() => null;

    public int Rounds => 3;

    public void WarmUp(string directory)
    {
        MakeAll(directory, "warm", files, Programs);
        Make(directory, "alone", files);
    }

    public void Run(Place place, Results results) =>
        Measure(place.System == SystemNames.Local ? place with { Directory = _disk.Value.Path } : place, results);

    private void Measure(Place place, Results results)
    {
        string round = $"{Stopwatch.GetTimestamp()}";
        results.Add(LatencyFigure, place.System, "us", Statistics.Median(Make(place.Directory, round, files)));
        results.Add("synced-files-1", place.System, "/s", MakeAll(place.Directory, $"{round}-one", files, programs: 1));
        results.Add($"synced-files-{Programs}", place.System, "/s",
            MakeAll(place.Directory, $"{round}-all", files, Programs));
    }

    /// <returns>Files per second.</returns>
    private static double MakeAll(string directory, string name, int count, int programs)
    {
        long start = Stopwatch.GetTimestamp();
        Task.WhenAll(Enumerable.Range(0, programs).Select(i => Task.Factory.StartNew(
            () => Make(directory, $"{name}-{i}", count / programs), CancellationToken.None,
            TaskCreationOptions.LongRunning, TaskScheduler.Default))).GetAwaiter().GetResult();
        return count / programs * programs / Stopwatch.GetElapsedTime(start).TotalSeconds;
    }

    /// <returns>Microseconds for each.</returns>
    private static List<double> Make(string directory, string name, int count)
    {
        byte[] content = new byte[FileBytes];
        new Random(1).NextBytes(content);
        var micros = new List<double>();
        for (int i = 0; i < count; i++)
        {
            long start = Stopwatch.GetTimestamp();
            int file = Posix.Open(Path.Combine(directory, $"{name}-{i}"), Posix.WriteOnly | Posix.Create);
            Posix.Write(file, content);
            Posix.Sync(file);
            Posix.Close(file);
            micros.Add(Stopwatch.GetElapsedTime(start).TotalMicroseconds);
        }
        return micros;
    }
}
