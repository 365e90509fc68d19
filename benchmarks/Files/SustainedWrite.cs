using System.Text.Json;
using BfsCore.Model.Configuration;

namespace BfsBench;

/// <summary>
/// Writes one very large file to a new drive, while another program makes small synced writes on the same mount. Then
/// it copies the file with cp, unless the drive would have to copy its pages.
/// </summary>
internal static class SustainedWrite
{
    public const string Name = "sustained";

    private const int UsualMegabytes = 10_240, QuickMegabytes = 2048, EarlyMegabytes = 1024, SpareMegabytes = 1024;
    private const int Replicas = 4, CodedCopies = 2;

    private static readonly TimeSpan s_interval = TimeSpan.FromMilliseconds(50);

    public static void Run(BenchmarkSettings settings, Results results)
    {
        if (!settings.Includes(Name) || settings is { Quick: true, Parts: null })
        {
            return;
        }
        for (int run = 0; run < (settings.Runs ?? 1); run++)
        {
            foreach ((string system, DataLayout data) in SystemCatalog.Layouts.Where(one => settings.Selects(one.Name)))
            {
                Run(system, data, settings, results);
            }
        }
    }

    private static void Run(string system, DataLayout data, BenchmarkSettings settings, Results results)
    {
        int megabytes = settings.Megabytes ?? (settings.Quick ? QuickMegabytes : UsualMegabytes);
        long driveBytes = (megabytes + (megabytes / 16L) + SpareMegabytes) << 20;
        using var drive = new BfsMount(system, [], change: null) { SizeBytes = driveBytes, Data = data };
        long diskBytes = (data == DataLayout.Coded ? CodedCopies : Replicas) * driveBytes;
        if ((new DriveInfo(Path.GetTempPath()).AvailableFreeSpace < diskBytes
            ? $"it needs {diskBytes >> 30} GiB in {Path.GetTempPath()}; see --megabytes"
            : drive.WhyNot()) is { } obstacle)
        {
            results.Note($"{Name} was left out: {obstacle}");
            return;
        }
        int early = Math.Min(EarlyMegabytes, (megabytes + 1) / 2);
        results.Note($"{Name}: one file of {megabytes} MiB; the early memory is that at {early} MiB.");
        Output.WithProgress(Name, 1, onDone =>
        {
            Measure(drive, megabytes, early, results);
            onDone(Name);
        });
    }

    private static void Measure(BfsMount drive, int megabytes, int early, Results results)
    {
        string root = drive.Start();
        (string large, string small) = (Path.Combine(root, "large"), Path.Combine(root, "small"));
        var file = new LargeFile(large, megabytes);
        long emptyBytes = drive.DiskBytes!.Value;
        var meter = new ProcessMeter(drive.Processes);
        (long views, int transfers) = (ViewChanges(drive), StateTransfers(drive));
        (long earlyMemory, long memory, int done, double seconds) = (0, 0, 0, 0);
        List<(int AtMegabytes, double Millis)> waits = [];
        SeveralMounts.SaveSynced(small);
        // Memory is the peak so far, because it rises and falls with each checkpoint.
        SeveralMounts.Beside(s_interval,
            _ => waits.Add((Volatile.Read(ref done), 1000 * TreeWorkloads.Time(() => SeveralMounts.SaveSynced(small)))),
            () => seconds = file.Write(written =>
            {
                Volatile.Write(ref done, written);
                if (written % 16 == 0 || written == early)
                {
                    memory = Math.Max(memory, meter.ReplicaMemoryBytes);
                }
                if (written == early)
                {
                    earlyMemory = memory;
                }
            }));
        Add("write", "MB/s", file.Bytes / 1e6 / seconds);
        Add("median-small-write", "ms", Statistics.Median(waits.Select(wait => wait.Millis)));
        Add("p99-small-write", "ms", Statistics.Quantile(waits.Select(wait => wait.Millis), 0.99));
        Add("longest-small-write", "ms", Statistics.Quantile(waits.Select(wait => wait.Millis), 1));
        results.Note($"{Name}: the longest of {waits.Count} small writes took " + string.Join(", ", waits
            .OrderByDescending(wait => wait.Millis).Take(5).Select(w => $"{w.Millis:0} ms at {w.AtMegabytes} MiB")));
        Add("memory-early", "MB", earlyMemory / 1e6);
        Add("memory-end", "MB", memory / 1e6);
        long[] writtenBytes = [.. meter.ReadWhenSettled().Values.Select(usage => usage.WrittenBytes)];
        Add("written", "x", writtenBytes.Max() / (double)file.Bytes);
        Add("written-all", "x", writtenBytes.Sum() / (double)file.Bytes);
        long fullBytes = drive.DiskBytes!.Value;
        Add("disk", "x", (fullBytes - emptyBytes) / (double)file.Bytes);
        Add("view-changes", "views", ViewChanges(drive) - views);
        Add("state-transfers", "transfers", StateTransfers(drive) - transfers);
        if (drive.HasChunks)
        {
            long freeBytes = new DriveInfo(root).TotalFreeSpace;
            Add("cp", "s", Copy(large, Path.Combine(root, "copy")));
            meter.ReadWhenSettled();
            Add("cp-disk", "MB", (drive.DiskBytes!.Value - fullBytes) / 1e6);
            Add("cp-drive-space", "MB", (freeBytes - new DriveInfo(root).TotalFreeSpace) / 1e6);
        }

        void Add(string what, string unit, double value) => results.Add($"{Name}-{what}", drive.Name, unit, value);
    }

    /// <returns>The seconds until the copy is durable.</returns>
    private static double Copy(string source, string target)
    {
        double seconds = TreeWorkloads.Time(() =>
        {
            ChildProgram.Run("cp", source, target);
            ChildProgram.Run("sync", target);
        });
        // Reading all of it would take as long as the write.
        ChildProgram.Run("cmp", $"--ignore-initial={new FileInfo(source).Length - (1 << 20)}", source, target);
        return seconds;
    }

    private static long ViewChanges(BfsMount drive)
    {
        using var status = JsonDocument.Parse(drive.Bfs("status", "--json"));
        return DriveOverHosts.ViewChangesIn(status.RootElement);
    }

    /// <summary>Those that began, from the replicas' logs: the status shows only one in progress.</summary>
    private static int StateTransfers(BfsMount drive) => Directory.GetDirectories(drive.Home, "replica-*")
        .SelectMany(replica => Directory.GetFiles(replica, "*.log")).SelectMany(File.ReadLines)
        .Count(line => line.Contains("state transfer: fetching checkpoint", StringComparison.Ordinal));
}
