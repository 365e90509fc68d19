using BfsCore;
using BfsCore.Model.Configuration;

namespace BfsBench;

/// <summary>
/// Measures a drive on four hosts from a fifth, under packet loss and delay: writes and reads a large file, creates
/// small files, and counts view changes. It also measures a lossless network without encryption, a large file
/// beside the floor, one bad network beside other systems, and a mount behind a slow link.
/// </summary>
internal static class NetworkBenchmark
{
    private const int SmallFiles = 500;
    public const int SmallFileBytes = 4_000;

    private const string Large = "large", Lossy = "lossy", Links = "links", Uplink = "uplink";
    private const int LargeMegabytes = 512, LossyMegabytes = 32, UplinkMegabytes = 128;
    private const int LossyFiles = 100, BriefLossyFiles = 4;

    /// <summary>Time for congestion control to adapt to a change of the network.</summary>
    private static readonly TimeSpan s_settleTime = TimeSpan.FromSeconds(2);

    private static readonly WireQuality[] Qualities =
    [
        new(), new(Loss: 0.002), new(Loss: 0.01), new(RoundTrip: TimeSpan.FromMilliseconds(20)),
        new(0.01, TimeSpan.FromMilliseconds(20)),
    ];

    public static IReadOnlyList<string> PartNames { get; } = [Large, Lossy, Links, Uplink];

    public static IReadOnlyList<string> Systems { get; } =
    [
        SystemNames.Bfs, .. SystemNames.OnRequest, SystemNames.BfsLoopback, SystemNames.BfsEarlier,
        SystemNames.GlusterFs, SystemNames.CephFs,
    ];

    public static IReadOnlyList<Action<BenchmarkSettings, Results>> Parts { get; } =
    [
        Part(Large, RunLarge), Part(Lossy, RunLossy), Part(Links, RunLinks), Part(Uplink, RunUplink),
        (_, results) => PeerRatios.Add(results),
    ];

    private static Action<BenchmarkSettings, Results> Part(string name, Action<BenchmarkSettings, Results> run) =>
        (settings, results) =>
        {
            if (HostNetwork.WhyNot() is { } obstacle)
            {
                results.Note($"network: left out, as {obstacle}");
            }
            else if (settings.Includes(name) && (name == Lossy || settings.Selects(SystemNames.Bfs)
                || (name != Links && SystemCatalog.Layouts.Any(layout => settings.Selects(layout.Name)))))
            {
                run(settings, results);
            }
        };

    private static void RunLarge(BenchmarkSettings settings, Results results) => FileBenchmark.Run(Large,
        [
            new SequentialFiles("hosts", settings.Megabytes ?? (LargeMegabytes / (settings.Quick ? 4 : 1)), once: false)
            {
                IsBrief = settings.IsBrief,
            },
        ],
        settings.Runs ?? 1, settings, results,
        [.. Layouts(quality: null), new BfsMount(SystemNames.BfsLoopback, [], change: null)]);

    private static void RunUplink(BenchmarkSettings settings, Results results) => FileBenchmark.Run(Uplink,
        [new SlowUplink(settings.Megabytes ?? (UplinkMegabytes / (settings.Quick ? 4 : 1)))], settings.Runs ?? 1,
        settings, results, Layouts(quality: null));

    private static IEnumerable<DistantDrive> Layouts(WireQuality? quality) => SystemCatalog.Layouts.Select(layout =>
        new DistantDrive(layout.Name, Project.BfsProgram, clients: null, quality) { Data = layout.Data });

    private static void RunLossy(BenchmarkSettings settings, Results results)
    {
        WireQuality quality = Qualities[^1];
        List<IFileSystemUnderTest> systems =
        [
            .. Layouts(quality), OnOneSite(SystemNames.BfsOneSite, DataLayout.Copies),
            OnOneSite(SystemNames.BfsCodedOneSite, DataLayout.Coded),
        ];
        if (settings.EarlierRoot is { } root)
        {
            systems.Add(new DistantDrive(SystemNames.BfsEarlier, Project.BfsProgramIn(root), null, quality));
        }
        var load = new LossyLinks(quality, settings.Megabytes ?? LossyMegabytes,
            settings.IsBrief ? BriefLossyFiles : LossyFiles);
        FileBenchmark.Run(Lossy, [load], settings.Runs ?? 1, settings, results,
            [.. systems, new GlusterVolume(quality), new CephVolume(quality)]);

        DistantDrive OnOneSite(string name, DataLayout data) =>
            new(name, Project.BfsProgram, clients: null, quality) { Data = data, IsOnOneSite = true };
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
    /// <summary>Seconds that each part took.</summary>
    public readonly record struct Times(double Write, double Read, double Copy);

    /// <summary>Writes and reads a large file, creates many small ones, and removes them all.</summary>
    /// <exception cref="BenchException">What was read is not what was written.</exception>
    public static Times Run(string drive, int megabytes, int files, int fileBytes)
    {
        string large = Path.Combine(drive, "large");
        var file = new LargeFile(large, megabytes);
        (double write, double read) = (file.Write(), file.Read());
        File.Delete(large);
        string tree = Directory.CreateDirectory(Path.Combine(drive, "small")).FullName;
        byte[] content = new byte[fileBytes];
        new Random(1).NextBytes(content);
        double copy = TreeWorkloads.Time(() =>
        {
            for (int i = 0; i < files; i++)
            {
                File.WriteAllBytes(Path.Combine(tree, $"file-{i}"), content);
            }
            int directory = Posix.Open(tree, Posix.ReadOnly);
            Posix.Sync(directory);
            Posix.Close(directory);
        });
        Directory.Delete(tree, recursive: true);
        return new Times(write, read, copy);
    }
}
