using System.Diagnostics;
using BfsCore;

namespace BfsBench;

/// <summary>
/// Measures a drive on four hosts from a fifth, under packet loss and delay: writes and reads a large file, creates
/// small files, and counts view changes. It also measures a lossless network without encryption, a large file
/// beside the floor, and one bad network beside other systems.
/// </summary>
internal static class NetworkBenchmark
{
    private const int SmallFiles = 500;
    public const int SmallFileBytes = 4_000;

    private const string Large = "large", Lossy = "lossy", Links = "links";
    private const int LargeMegabytes = 512, LossyMegabytes = 32;

    /// <summary>Time for congestion control to adapt to a change of the network.</summary>
    private static readonly TimeSpan s_settleTime = TimeSpan.FromSeconds(2);

    private static readonly WireQuality[] Qualities =
    [
        new(), new(Loss: 0.002), new(Loss: 0.01), new(RoundTrip: TimeSpan.FromMilliseconds(20)),
        new(0.01, TimeSpan.FromMilliseconds(20)),
    ];

    public static IReadOnlyList<string> PartNames { get; } = [Large, Lossy, Links];

    public static IReadOnlyList<string> Systems { get; } =
        [SystemNames.Bfs, SystemNames.BfsLoopback, SystemNames.BfsEarlier, SystemNames.GlusterFs, SystemNames.CephFs];

    public static IReadOnlyList<Action<BenchmarkSettings, Results>> Parts { get; } =
        [Part(Large, RunLarge), Part(Lossy, RunLossy), Part(Links, RunLinks)];

    private static Action<BenchmarkSettings, Results> Part(string name, Action<BenchmarkSettings, Results> run) =>
        (settings, results) =>
        {
            if (HostNetwork.WhyNot() is { } obstacle)
            {
                results.Note($"network: left out, as {obstacle}");
            }
            else if (settings.Includes(name) && (name == Lossy || settings.Selects(SystemNames.Bfs)))
            {
                run(settings, results);
            }
        };

    private static void RunLarge(BenchmarkSettings settings, Results results) => FileBenchmark.Run(Large,
        [new SequentialFiles("hosts", settings.Megabytes ?? (LargeMegabytes / (settings.Quick ? 4 : 1)), once: false)],
        settings.Runs ?? 1, settings, results,
        [
            new DistantDrive(SystemNames.Bfs, Project.BfsProgram, clients: null, quality: null),
            new BfsDrive(SystemNames.BfsLoopback, [], change: null),
        ]);

    private static void RunLossy(BenchmarkSettings settings, Results results)
    {
        WireQuality quality = Qualities[^1];
        List<IFileSystemUnderTest> systems = [new DistantDrive(SystemNames.Bfs, Project.BfsProgram, null, quality)];
        if (settings.EarlierRoot is { } root)
        {
            systems.Add(new DistantDrive(SystemNames.BfsEarlier, Project.BfsProgramIn(root), null, quality));
        }
        FileBenchmark.Run(Lossy, [new LossyLinks(quality, settings.Megabytes ?? LossyMegabytes)], settings.Runs ?? 1,
            settings, results, [.. systems, new GlusterVolume(quality), new CephVolume(quality)]);
    }

    private static void RunLinks(BenchmarkSettings settings, Results results)
    {
        int megabytes = settings.Megabytes ?? (settings.Quick ? 20 : 100);
        int runs = settings.Runs ?? 1;
        results.Note($"network: {megabytes} MB in one file, {SmallFiles} files of {SmallFileBytes} bytes");
        Output.WithProgress("network", (Qualities.Length + 1) * runs, onDone =>
        {
            using var drive = new DriveOverHosts();
            using var plain = new DriveOverHosts(c => c with { Encryption = Encryption.Never });
            for (int run = 0; run < runs; run++)
            {
                foreach (WireQuality quality in Qualities)
                {
                    drive.Wire.Quality = quality;
                    Thread.Sleep(s_settleTime);
                    Measure(drive, quality.ToString(), megabytes, results);
                    results.Keep();
                    onDone(quality.ToString());
                }
                Measure(plain, "plain", megabytes, results);
                onDone("without encryption");
            }
        });
    }

    private static void Measure(DriveOverHosts drive, string quality, int megabytes, Results results)
    {
        long views = drive.ViewChanges();
        long sent = drive.Wire.Sent.Bytes;
        NetworkLoad.Times times = NetworkLoad.Run(drive.MountPoint, megabytes, SmallFiles, SmallFileBytes);
        results.Add($"network-write-{quality}", "BFS", "s", times.Write);
        results.Add($"network-read-{quality}", "BFS", "s", times.Read);
        results.Add($"network-copy-{quality}", "BFS", "s", times.Copy);
        results.Add($"network-traffic-{quality}", "BFS", "MB", (drive.Wire.Sent.Bytes - sent) / 1e6);
        long changes = drive.ViewChanges() - views;
        results.Add($"network-view-changes-{quality}", "BFS", "views", changes);
        if (changes > 0)
        {
            results.Note($"network, {quality}: " + string.Join("; ", drive.Bfs(DriveOverHosts.ClientHost, "status")
                .Split('\n').Where(line => line.Contains(" left view ", StringComparison.Ordinal))));
        }
    }
}

/// <summary>What the benchmark and the tests do on a drive over a network.</summary>
internal static class NetworkLoad
{
    private const int BlockBytes = 1 << 20;

    /// <summary>Seconds that each part took.</summary>
    public readonly record struct Times(double Write, double Read, double Copy);

    /// <summary>Writes and reads a large file, creates many small ones, and removes them all.</summary>
    /// <exception cref="BenchException">What was read is not what was written.</exception>
    public static Times Run(string drive, int megabytes, int files, int fileBytes)
    {
        string large = Path.Combine(drive, "large");
        byte[] block = new byte[BlockBytes];
        double write = Time(() =>
        {
            int file = Posix.Open(large, Posix.WriteOnly | Posix.Create | Posix.Truncate);
            for (int i = 0; i < megabytes; i++)
            {
                new Random(i).NextBytes(block);
                Posix.Write(file, block);
            }
            Posix.Sync(file);
            Posix.Close(file);
        });
        double read = Time(() => Read(large, megabytes));
        File.Delete(large);
        string tree = Directory.CreateDirectory(Path.Combine(drive, "small")).FullName;
        double copy = Time(() =>
        {
            for (int i = 0; i < files; i++)
            {
                File.WriteAllBytes(Path.Combine(tree, $"file-{i}"), block.AsSpan(0, fileBytes));
            }
            int directory = Posix.Open(tree, Posix.ReadOnly);
            Posix.Sync(directory);
            Posix.Close(directory);
        });
        Directory.Delete(tree, recursive: true);
        return new Times(write, read, copy);
    }

    private static void Read(string path, int megabytes)
    {
        int file = Posix.Open(path, Posix.ReadOnly);
        Posix.DropPages(file, 0, 0);
        byte[] expected = new byte[BlockBytes], found = new byte[BlockBytes];
        for (int i = 0; i < megabytes; i++)
        {
            new Random(i).NextBytes(expected);
            for (int done = 0; done < BlockBytes;)
            {
                int count = Posix.Read(file, found.AsSpan(done));
                done += count > 0 ? count : throw new BenchException($"{path} ends after {i} MB");
            }
            if (!expected.AsSpan().SequenceEqual(found))
            {
                throw new BenchException($"{path} is not what was written, from {i} MB on");
            }
        }
        Posix.Close(file);
    }

    private static double Time(Action work)
    {
        long start = Stopwatch.GetTimestamp();
        work();
        return Stopwatch.GetElapsedTime(start).TotalSeconds;
    }
}
