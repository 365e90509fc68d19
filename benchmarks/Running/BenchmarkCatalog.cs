namespace BfsBench;

/// <summary>All benchmarks, and the sizes of those that work on file systems.</summary>
internal static class BenchmarkCatalog
{
    public const int LargeAndrewCopies = 500;

    private const int DbenchSeconds = 30;
    private const int FioSeconds = 10;
    private const int QuickFioSeconds = 4;
    private const int MaxSyncedFiles = 1000;
    private const int QuickSyncedFiles = 200;
    private const int QuickDbenchSeconds = 12;
    private const int TreeCopies = 125;
    private const int QuickTreeCopies = 30;

    /// <summary>The size of the per-operation driver relative to PostMark's; enough for stable medians.</summary>
    private const double DriverPart = 0.2;
    private const double QuickDriverPart = 0.1;

    /// <summary>Of the benchmarks that compare builds and ways of keeping large files.</summary>
    private const BenchmarkOptions ByTurns =
        BenchmarkOptions.Systems | BenchmarkOptions.Earlier | BenchmarkOptions.Rounds;

    public static IReadOnlyList<Benchmark> All(Action<BenchmarkSettings, Results>[] protocolParts) =>
    [
        new("overview", "The README's workloads beside NO-REP, GlusterFS and CephFS; takes about 40 minutes",
            BenchmarkOptions.Systems | BenchmarkOptions.Rounds | BenchmarkOptions.Megabytes | BenchmarkOptions.NoQuick,
            [OverviewBenchmark.Run, (_, results) => OverviewReport.AddRatios(results)])
        {
            Print = OverviewReport.Print,
            PartNames = OverviewBenchmark.PartNames,
            Systems = OverviewBenchmark.Systems,
        },
        new("micro", "Latency, throughput and CPU time of the null service, BFS against NO-REP (§8.3)",
            BenchmarkOptions.Clients, [MicroBenchmark.Run]),
        new("model", "The performance model of chapter 7: its parameters, predictions beside measurements, other "
            + "networks", BenchmarkOptions.None, [ModelBenchmark.Run]),
        new("checkpoint", "What a modified page costs in a checkpoint: copy and digest (§8.4.1)", BenchmarkOptions.None,
            [CheckpointBenchmark.Run]),
        new("transfer", "State transfer to a replica that starts empty, idle and under writes (§8.4.2)",
            BenchmarkOptions.None, [TransferBenchmark.Run]),
        new("viewchange", "The time that view changes take, idle and under load, and stalls when the primary is "
            + "killed (§8.5)", BenchmarkOptions.None, [ViewChangeBenchmark.Run]),
        new("growth", "What an operation costs as state, directories, files and clients become more",
            BenchmarkOptions.None, [GrowthBenchmark.Run]),
        new("attacks", "What a faulty client or replica costs the others", BenchmarkOptions.Attacks,
            [AttackBenchmark.Run]),
        new("library", "Callers of InvokeAsync against clients of the engine, 50 of each", BenchmarkOptions.None,
            [LibraryBenchmark.Run]),
        new("network", "A drive over four hosts whose network loses, delays and limits packets",
            ByTurns | BenchmarkOptions.Megabytes | BenchmarkOptions.Brief, NetworkBenchmark.Parts)
        {
            Systems = NetworkBenchmark.Systems,
            PartNames = NetworkBenchmark.PartNames,
        },
        new("andrew", "The modified Andrew benchmark (§8.6.1) on drives and other file systems",
            BenchmarkOptions.Systems | BenchmarkOptions.Copies | BenchmarkOptions.Thesis,
            [(settings, results) => OnFileSystems("andrew", Andrew(settings), settings, results)]),
        new("postmark", "PostMark (§8.6.1), and the time of each of its operations", ByTurns
            | BenchmarkOptions.Scale | BenchmarkOptions.Thesis,
            [(settings, results) => OnFileSystems("postmark", PostMark(settings), settings, results)]),
        new("files", "Trees, files with fsync, a large file beside its floor, fio, dbench, and a sustained write",
            ByTurns | BenchmarkOptions.Megabytes | BenchmarkOptions.Brief,
            [(settings, results) => OnFileSystems("files", Files(settings), settings, results), SustainedWrite.Run,
                (_, results) => PeerRatios.Add(results)])
        {
            PartNames = [.. Files(new BenchmarkSettings()).Select(workload => workload.Name), SustainedWrite.Name],
        },
        new("shared", "1, 2 and 8 mounts of one drive, in their own directories and in a common one, on loopback and "
            + "at 10 ms", BenchmarkOptions.Systems | BenchmarkOptions.RoundTrip | BenchmarkOptions.Earlier,
            [SharedBenchmark.Run])
        {
            Systems = SharedBenchmark.Systems,
            PartNames = SharedParts.All,
        },
        new("quick", "All of these in small form, in about 25 minutes",
            BenchmarkOptions.Systems | BenchmarkOptions.NoQuick,
            [.. Together(settings => settings with { Size = BenchmarkSize.Quick })]),
        new("all", "All of these, each file system once unless --runs says how often; takes about an hour, with "
            + "--thesis many",
            BenchmarkOptions.Systems | BenchmarkOptions.Copies | BenchmarkOptions.Scale | BenchmarkOptions.NoQuick
                | BenchmarkOptions.Thesis,
            [.. Together(settings => settings, fileSystemRuns: 1)]),
        new("tree", "Only the tree of small files: beside NO-REP and the pass-through, unless --systems names others",
            BenchmarkOptions.Systems,
            [(settings, results) => OnFileSystems("tree", Trees(settings), settings with
            {
                Systems = settings.Systems
                    ?? [SystemNames.Bfs, SystemNames.BfsNoRings, SystemNames.NoRep, SystemNames.PassThrough],
            }, results)]),
        new("fsync", "Only the files with fsync, on the disk that has $TMPDIR", BenchmarkOptions.None,
            [(settings, results) => OnFileSystems("fsync", [Synced(settings)],
                settings with { Systems = [SystemNames.Bfs, SystemNames.NoRep, SystemNames.Local] }, results)]),
        new("removal", "How long others wait while a large file is removed; needs 20 GB of disk, with --quick 5",
            BenchmarkOptions.None,
            [(settings, results) => OnFileSystems("removal", [new RemovedFile(settings.Quick ? 200_000 : 1_000_000)],
                settings with { Systems = [SystemNames.Bfs, SystemNames.Local] }, results)]),
        new("snapshots", "What taking, reading, deleting and restoring snapshots costs; takes about five minutes",
            BenchmarkOptions.None, SnapshotBenchmark.Parts),
        new("clients", "What confinement, quotas, idle mounts and many members cost; takes half an hour",
            BenchmarkOptions.None, [ClientsBenchmark.Run]) { PartNames = ClientsBenchmark.PartNames },
        new("scale", "Rebuild, recovery, cold reads, fsck and large directories at two sizes, and a sizing table; "
            + "needs 49 GiB of disk, coded 25", BenchmarkOptions.Megabytes | BenchmarkOptions.DriveSizes,
            [ScaleBenchmark.Run])
        {
            Print = ScaleReport.Print,
            PartNames = ScaleBenchmark.PartNames,
        },
        new("protocols", "What fault tolerance costs: BFT beside a replicated register, Paxos, CASD and Zyzzyva",
            BenchmarkOptions.None, protocolParts) { Print = ProtocolReport.Print },
        new("crashes", "Three crash-only replicas against four Byzantine ones, with and without flushes",
            BenchmarkOptions.Copies | BenchmarkOptions.Scale | BenchmarkOptions.Earlier,
            [CrashOnlyBenchmark.Comparison.NullOperation, CrashOnlyBenchmark.Comparison.Files])
        {
            Print = CrashOnlyBenchmark.Comparison.Print,
            PartNames = CrashOnlyBenchmark.Comparison.PartNames,
        },
        new("votes", "What syncVotes costs, with the disk's own flushes and with slow ones", BenchmarkOptions.Scale,
            [SyncVotesBenchmark.Comparison.NullOperation, SyncVotesBenchmark.Comparison.Files,
                (_, results) => SyncVotesBenchmark.CheckSlowFlushes(results)])
        {
            Print = SyncVotesBenchmark.Comparison.Print,
            PartNames = SyncVotesBenchmark.Comparison.PartNames,
        },
        new("encryption", "An encrypted directory beside a plain one and gocryptfs",
            BenchmarkOptions.Scale | BenchmarkOptions.Systems | BenchmarkOptions.Rounds, [EncryptionBenchmark.Run])
        {
            Print = EncryptionBenchmark.Print,
            PartNames = EncryptionBenchmark.PartNames,
            Systems = SystemNames.Private,
        },
    ];

    public static int Copies(BenchmarkSize size) =>
        size switch { BenchmarkSize.Quick => 2, BenchmarkSize.Thesis => 100, _ => 10 };

    public static double Scale(BenchmarkSize size) =>
        size switch { BenchmarkSize.Quick => 0.05, BenchmarkSize.Thesis => 1, _ => 0.1 };

    private static IEnumerable<Action<BenchmarkSettings, Results>> Together(
        Func<BenchmarkSettings, BenchmarkSettings> sized, int? fileSystemRuns = null) =>
        new Action<BenchmarkSettings, Results>[]
        {
            MicroBenchmark.Run, ModelBenchmark.Run, CheckpointBenchmark.Run, TransferBenchmark.Run,
                ViewChangeBenchmark.Run, GrowthBenchmark.Run, AttackBenchmark.Run, LibraryBenchmark.Run,
            (settings, results) =>
                OnFileSystems("file systems", [.. Andrew(settings), .. PostMark(settings), .. Files(settings)],
                settings with { Runs = settings.Runs ?? fileSystemRuns }, results),
        }.Select(part => (Action<BenchmarkSettings, Results>)((settings, results) => part(sized(settings), results)));

    private static void OnFileSystems(string title, IReadOnlyList<IFileWorkload> workloads, BenchmarkSettings settings,
        Results results) =>
        FileBenchmark.Run(title, workloads, settings.Runs ?? (settings.Quick ? 2 : 3), settings, results);

    /// <summary>Andrew100 and Andrew500 of §8.6.1, or one of another size.</summary>
    public static IReadOnlyList<IFileWorkload> Andrew(BenchmarkSettings settings)
    {
        var usual = new AndrewBenchmark("andrew", settings.Copies
            ?? Copies(settings.Size))
        { ComparedOnly = HasMainSystemsOnly(settings) };
        return settings is { Size: BenchmarkSize.Thesis, Copies: null }
            ? [usual, new AndrewBenchmark("andrew500", LargeAndrewCopies) { Once = true }] : [usual];
    }

    private static IFileWorkload[] PostMark(BenchmarkSettings settings)
    {
        var size = new PostMarkSize(settings.Scale ?? Scale(settings.Size));
        return [new PostMarkProgram(size),
            new PostMarkDriver(size.Fraction(settings.Quick ? QuickDriverPart : DriverPart))];
    }

    private static IFileWorkload[] Files(BenchmarkSettings settings)
    {
        bool once = HasMainSystemsOnly(settings);
        IFileWorkload[] all =
        [
            .. Trees(settings),
            new RealTree(),
            Synced(settings),
            new SequentialFiles("sequential", settings.Megabytes ?? SequentialFiles.UsualMegabytes, once)
            {
                IsBrief = settings.IsBrief,
            },
            new FioJobs(settings.Megabytes ?? FioJobs.UsualMegabytes, settings.Quick ? QuickFioSeconds : FioSeconds),
            new DbenchProgram(settings.Quick ? QuickDbenchSeconds : DbenchSeconds, once),
        ];
        return [.. all.Where(workload => settings.Includes(workload.Name))];
    }

    private static TreeOfFiles[] Trees(BenchmarkSettings settings)
    {
        int copies = settings.Quick ? QuickTreeCopies : TreeCopies;
        return [new TreeOfFiles(copies, cold: true), new TreeOfFiles(copies, cold: false)];
    }

    private static SyncedFiles Synced(BenchmarkSettings settings) =>
        new(settings.Quick ? QuickSyncedFiles : MaxSyncedFiles);

    /// <summary>Quick runs measure slow workloads only on the main systems, unless --systems is given.</summary>
    private static bool HasMainSystemsOnly(BenchmarkSettings settings) => settings is { Quick: true, Systems: null };
}
