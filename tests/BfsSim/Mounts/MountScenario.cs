using BfsClient.Mount.Vfs;
using BfsCore.Model.Configuration;
using BfsDrive.Protocol;
using BfsSim.Mounts.Checks;

namespace BfsSim.Mounts;

/// <summary>What a program can do next.</summary>
internal enum Step
{
    Open,
    Close,
    Read,
    Write,
    Sync,
    Stat,
    Lock,
    Visit,
    Create,
    CreateTemporary,
    Replace,
    Link,
    Rename,
    Remove,
    SwapLink,
    SwapLinkedDirectory,
    ExchangeDirectory,
    Search,
}

/// <summary>A phase that is steered to a state which random timing seldom reaches.</summary>
internal enum Episode
{
    /// <summary>All mounts are busy, and one is cut off for seconds in the middle of its calls.</summary>
    Dropout,

    /// <summary>The programs of the other mounts exit, and one keeps the delegation for over a minute.</summary>
    LongDelegation,

    /// <summary>A mount is away for long while it holds the delegation, with or without unsent writes.</summary>
    StalledDelegation,

    /// <summary>A mount is away for seconds while it holds the delegation, with any unsent changes.</summary>
    InterruptedDelegation,

    /// <summary>All replicas lose power while a mount works under the delegation.</summary>
    PowerFailure,
}

/// <summary>
/// Everything that a seed decides before the first event. Each seed leaves out many kinds of steps and faults, so that
/// the others meet often.
/// </summary>
internal sealed record MountScenario
{
    /// <summary>From here on every seed with several mounts has partial delegations.</summary>
    private const long FirstOnlyPartialSeed = 1_000_000;

    /// <summary>From here on round trips are so long that mounts soon waive what they contend for.</summary>
    private const long FirstDistantSeed = 2_000_000;

    /// <summary>From here on the seeds repeat, with snapshots.</summary>
    private const long FirstSnapshotSeed = 3_000_000;

    /// <summary>From here on they repeat again. In every other such range the caches hold only a few files.</summary>
    private const long FirstSmallCacheSeed = 2 * FirstSnapshotSeed;

    /// <summary>And once more. In every other such range files have chunks.</summary>
    private const long FirstChunkSeed = 2 * FirstSmallCacheSeed;

    /// <summary>And again. In every other such range the drive is encrypted.</summary>
    private const long FirstEncryptedSeed = 2 * FirstChunkSeed;

    /// <summary>A sync then takes 250 ms on average.</summary>
    public const long SlowSyncMicros = 500_000;

    private static readonly Step[] s_jobs = [Step.Replace, Step.Replace, Step.Create, Step.Visit, Step.SwapLink,
        Step.SwapLinkedDirectory, Step.ExchangeDirectory];

    private static readonly Step[] s_racedChanges =
        [Step.Replace, Step.SwapLink, Step.SwapLinkedDirectory, Step.ExchangeDirectory];

    public required IReadOnlyList<MountOptions> Mounts { get; init; }
    public required int Processes { get; init; }
    public required int Phases { get; init; }

    /// <summary>For each mount, those that its programs draw from; the more likely ones several times.</summary>
    public required Step[][] Steps { get; init; }

    public required Discipline[] Disciplines { get; init; }

    /// <summary>The names that programs share.</summary>
    public required string[] Names { get; init; }

    public required int RecordBytes { get; init; }

    /// <summary>From one record to the next: with holes between them files get too large to be cached whole.</summary>
    public required int StrideBytes { get; init; }

    public required int MapsPerMille { get; init; }
    public required int TruncationsPerMille { get; init; }
    public required int SignalsPerMille { get; init; }
    public required int LongestThinkMicros { get; init; }

    /// <summary>How often a thread that could run waits for milliseconds.</summary>
    public required int StallsPerMille { get; init; }

    /// <summary>Of the phases, how many have a fault, and how many last longer than every lease.</summary>
    public required int FaultsPerMille { get; init; }
    public required int IdlePerMille { get; init; }

    /// <summary>The replicas and the network.</summary>
    public required SimOptions Cluster { get; init; }

    /// <summary>Those that phases are drawn from; if there are none, phases and faults are independent.</summary>
    public Episode[] Episodes { get; init; } = [];

    /// <summary>The programs of this mount open files for reading only.</summary>
    public int? ReadingMount { get; init; }

    /// <summary>In dropouts the first mount repeats this change, while the others open the path.</summary>
    public Step? RacedChange { get; init; }

    /// <summary>Of the reads, how many are sendfile(2), which goes by the size that the kernel has cached.</summary>
    public int SendfilesPerMille { get; init; }

    /// <summary>The pause after a step that was skipped. Without one, skipping may use up a phase at once.</summary>
    public int BackoffMicros { get; init; }

    /// <summary>The whole drive is delegated with over 32 MB free, and n partial delegations with 32 (n + 1).</summary>
    public long DriveMegabytes { get; init; } = 48;

    /// <summary>The rate of each mount's link; 0 for a fast one. Empty if links have no rates.</summary>
    public int[] LinkMegabits { get; init; } = [];

    /// <summary>If not 0, each mount has a directory, and this many of its programs' steps stay in it.</summary>
    public int AtHomePerMille { get; init; }

    /// <summary>Of the programs' steps, how many follow a snapshot.</summary>
    public int SnapshotsPerMille { get; init; }

    public CacheLimits Caches { get; init; } = new();

    public DataLayout Data { get; init; } = DataLayout.Pages;

    public bool IsEncrypted { get; init; }

    /// <summary>Where the first record is. In a file's second window, 64 KiB make a chunk.</summary>
    public long FirstByte => (Data, IsEncrypted) switch
    {
        (DataLayout.Pages, _) => 0,
        (_, false) => ChunkWire.WindowBytes,
        _ => (long)EncryptedBlocks.PlainSize(ChunkWire.WindowBytes),
    };

    /// <summary>Of the new files, how many begin with one write of all records, which becomes a chunk.</summary>
    public int ChunkedFilesPerMille { get; init; }

    /// <summary>Of the later writes, how many are such.</summary>
    public int LargeWritesPerMille { get; init; }

    /// <summary>
    /// The seed's last digit says which episodes there are, or that there is one mount. The digit before it is odd for
    /// partial delegations.
    /// </summary>
    public static MountScenario Draw(long seed, SimRandom random)
    {
        if (seed / FirstEncryptedSeed % 2 == 1)
        {
            return Draw(seed % FirstEncryptedSeed, random).WithEncryption();
        }
        if (seed / FirstChunkSeed % 2 == 1)
        {
            return Draw(seed % FirstChunkSeed, random).WithChunks(random);
        }
        if (seed / FirstSmallCacheSeed % 2 == 1)
        {
            return Draw(seed % FirstSmallCacheSeed, random) with { Caches = CacheLimits.Draw(random) };
        }
        if (seed >= FirstSnapshotSeed)
        {
            return Draw(seed % FirstSnapshotSeed, random).WithSnapshots(random);
        }
        MountScenario scenario = (seed % 10) switch
        {
            0 or 5 => Draw(random).WithEpisodes(random),
            3 => Draw(random).WithEpisodes(random) with
            {
                Episodes = [Episode.PowerFailure, random.Choose(Episode.PowerFailure, Episode.InterruptedDelegation)],
            },
            1 => Draw(random).WithStalls(random),
            2 => Draw(random).WithOneMount(random),
            9 => Draw(random).WithDropouts(random),
            _ => Draw(random),
        };
        if (seed >= FirstDistantSeed)
        {
            scenario = scenario with
            {
                Cluster = scenario.Cluster with { ShortestDelayMicros = random.Choose(2_000, 5_000, 12_000) },
            };
        }
        if ((seed / 10 % 2 == 1 || seed >= FirstOnlyPartialSeed) && scenario.Mounts.Count > 1)
        {
            scenario = scenario.WithPartialDelegations(random);
        }
        return random.Below(8) switch
        {
            0 or 1 => scenario.WithSlowLinks(random),
            2 => scenario with { Cluster = scenario.Cluster with { SlowestDiskMicros = SlowSyncMicros } },
            _ => scenario,
        };
    }

    /// <summary>A mount's own directory.</summary>
    public static string HomeOf(int mount) => $"h{mount}";

    public override string ToString() =>
        $"{Mounts.Count} mounts ({string.Join("; ", Mounts.Select(Describe))}) with {Processes} processes each, "
        + $"{Phases} phases, steps {string.Join("; ", Steps.Distinct().Select(s => string.Join(' ', s)))}, names "
        + $"{string.Join(' ', Names)}, files "
        + $"{string.Join(' ', Disciplines)}, records of {RecordBytes} bytes every {StrideBytes}, thinking for up to "
        + $"{LongestThinkMicros} us; per mille: maps {MapsPerMille}, truncations {TruncationsPerMille}, signals "
        + $"{SignalsPerMille}, stalls {StallsPerMille}, faults {FaultsPerMille}, idle {IdlePerMille}, loss "
        + $"{Cluster.LossPerMille}; delays of {Cluster.ShortestDelayMicros} + {Cluster.DelaySpreadMicros} us"
        + $"; {DriveMegabytes} MB, at home {AtHomePerMille} and snapshots {SnapshotsPerMille} per mille; {Caches}"
        + (Data == DataLayout.Pages ? "" : $"; data {Data}, chunked files {ChunkedFilesPerMille} and large writes "
            + $"{LargeWritesPerMille} per mille")
        + (IsEncrypted ? "; encrypted" : "")
        + (LinkMegabits.Length == 0 ? "" : $"; links of {string.Join(' ', LinkMegabits)} Mbit/s")
        + $"; syncs of up to {Cluster.SlowestDiskMicros} us"
        + (Episodes.Length == 0 ? "" : $"; episodes {string.Join(' ', Episodes)}, sendfile {SendfilesPerMille} per "
            + $"mille{(ReadingMount is { } reading ? $", mount {reading} only reads, races with {RacedChange}" : "")}");

    private static MountScenario Draw(SimRandom random)
    {
        int mounts = random.Choose(2, 2, 3), recordBytes = random.Choose(64, 1024, 4096);
        int leftOutPerMille = random.Choose(300, 700, 850, 1000);
        Step[] common = [random.Choose(Step.Visit, Step.Lock, Step.Write), random.Choose(Step.Visit, Step.Lock),
            .. Enum.GetValues<Step>().Where(_ => !random.PerMille(leftOutPerMille))
                .SelectMany(step => Enumerable.Repeat(step, random.Choose(1, 1, 4)))];
        return new MountScenario
        {
            Mounts = [.. Enumerable.Range(0, mounts).Select(_ => DrawOptions(random))],
            Processes = random.Between(2, 4),
            Phases = random.Between(3, 8),
            // One mount may have a single job, as a machine that only publishes files.
            Steps = [.. Enumerable.Range(0, mounts).Select(i => i == 0 && random.PerMille(250)
                ? [random.Choose(s_jobs)] : common)],
            Disciplines = [.. Enumerable.Range(0, random.Between(1, 3)).Select(_ =>
                random.Choose(Discipline.Unlocked, Discipline.Flock, Discipline.RecordLocks))],
            Names = random.Choose<string[]>(["a"], ["a", "b"], ["a", "b", "d/c"], ["a", "b", SharedTree.LogName],
                ["a", "b", "d/c", "d/e", "d/g", "d/h"]),
            RecordBytes = recordBytes,
            StrideBytes = random.Choose(recordBytes, recordBytes, 4096, 20_480),
            MapsPerMille = random.Choose(0, 0, 300, 800),
            TruncationsPerMille = random.Choose(0, 0, 150),
            SignalsPerMille = random.Choose(0, 0, 30, 300),
            LongestThinkMicros = random.Choose(20, 500, 5_000, 100_000),
            StallsPerMille = random.Choose(0, 10, 100),
            FaultsPerMille = random.Choose(0, 0, 200, 500),
            IdlePerMille = random.Choose(0, 100, 400),
            Cluster = DrawCluster(random, mounts),
        };
    }

    private MountScenario WithEpisodes(SimRandom random)
    {
        int? reading = random.PerMille(500) ? Mounts.Count - 1 : null;
        return this with
        {
            Episodes = [.. Enumerable.Range(0, random.Choose(1, 1, 3))
                .Select(_ => random.Choose(Enum.GetValues<Episode>()))],
            ReadingMount = reading,
            Steps = [.. Steps.Select<Step[], Step[]>((steps, i) => steps switch
            {
                _ when i == reading => [Step.Visit, Step.Visit, Step.Lock, Step.Open],
                [_] => steps,
                _ => [.. steps, Step.Open, Step.Write, Step.Write],
            })],
            SendfilesPerMille = random.Choose(0, 500),
            BackoffMicros = 20_000,
            RacedChange = reading is null ? null : random.Choose(s_racedChanges),
        };
    }

    private MountScenario WithPartialDelegations(SimRandom random)
    {
        int atHome = random.Choose(0, 500, 900, 980);
        IEnumerable<string> inHomes = Enumerable.Range(0, atHome > 0 ? Mounts.Count : 0)
            .SelectMany(i => (string[])[$"{HomeOf(i)}/a", $"{HomeOf(i)}/b"]);
        return this with
        {
            DriveMegabytes = random.Choose(112, 256, 256, 256),
            AtHomePerMille = atHome,
            Names = [.. Names, .. inHomes],
        };
    }

    private MountScenario WithSlowLinks(SimRandom random) => this with
    {
        LinkMegabits = [.. Mounts.Select((_, i) => i == 0 ? random.Choose(1, 1, 3, 16) : random.Choose(0, 0, 1, 16))],
    };

    private MountScenario WithSnapshots(SimRandom random) => this with
    {
        SnapshotsPerMille = random.Choose(10, 30, 100),
        // A delegation then needs three times the free space.
        DriveMegabytes = 3 * DriveMegabytes,
    };

    private MountScenario WithEncryption() => this with { IsEncrypted = true };

    private MountScenario WithChunks(SimRandom random) => this with
    {
        Data = random.Choose(DataLayout.Copies, DataLayout.Coded),
        ChunkedFilesPerMille = random.Choose(500, 1000),
        LargeWritesPerMille = random.Choose(30, 100, 400),
    };

    /// <summary>Then the replicas keep no removed file for others, which would hide a mount's own races.</summary>
    private MountScenario WithOneMount(SimRandom random) => this with
    {
        Mounts = [random.PerMille(500) ? new MountOptions { Synchronous = true } : Mounts[0]],
        Processes = 4,
        Steps = [[.. random.PerMille(500) ? Steps[^1] : [], Step.Replace, Step.Replace, Step.Visit]],
        StallsPerMille = random.Choose(10, 30, 100),
        BackoffMicros = 1_000,
    };

    /// <summary>Mounts stall while they write, mostly under locks, also to files that they have just made.</summary>
    private MountScenario WithStalls(SimRandom random) => this with
    {
        Episodes = [Episode.StalledDelegation],
        // After a revocation there is no delegation for a while.
        Phases = 1,
        ReadingMount = random.PerMille(500) ? Mounts.Count - 1 : null,
        Steps = [.. Steps.Select<Step[], Step[]>((_, i) => i == Mounts.Count - 1 ? [Step.Visit, Step.Lock]
            : [Step.Replace, Step.Visit, .. Enumerable.Repeat(Step.Write, random.Choose(2, 6))])],
        Disciplines = [random.Choose(Discipline.Flock, Discipline.RecordLocks, Discipline.Unlocked)],
        BackoffMicros = 20_000,
    };

    /// <summary>A dropout stops each process in one call only, so it takes many to stop one at every point.</summary>
    private MountScenario WithDropouts(SimRandom random) => this with
    {
        Episodes = [Episode.Dropout],
        Phases = 2 * Phases,
        Processes = 4,
        ReadingMount = Mounts.Count - 1,
        Steps = [.. Steps.SkipLast(1), [Step.Visit]],
        BackoffMicros = 20_000,
        RacedChange = random.Choose(s_racedChanges),
    };

    private static string Describe(MountOptions options) =>
        options.Synchronous ? "sync" : $"timeouts {options.AttributeMillis} ms";

    private static MountOptions DrawOptions(SimRandom random) => random.Below(12) switch
    {
        0 => new MountOptions { Synchronous = true },
        1 => new MountOptions { AttributeMillis = 0, EntryMillis = 0 },
        _ => new MountOptions(),
    };

    /// <summary>Four correct replicas on a network that delays, reorders, duplicates and now and then loses.</summary>
    public static SimOptions DrawCluster(SimRandom random, int mounts) => SimOptions.Draw(random.Fork()) with
    {
        Replicas = 4,
        Clients = mounts,
        FaultyClients = 0,
        SlotsPerClient = random.Choose(4, 16),
        CheckpointPeriod = 32,
        LogSize = 64,
        WindowSize = 4,
        MaxBatchRequests = 64,
        InlineThresholdBytes = 255,
        DigestReplyThresholdBytes = 32,
        ReadOnlyOptimization = true,
        LossPerMille = random.Choose(0, 0, 0, 5),
        DuplicationPerMille = random.Choose(0, 0, 20),
        CorruptionPerMille = 0,
        ShortestDelayMicros = random.Choose(20, 200),
        DelaySpreadMicros = random.Choose(20, 200, 2_000),
        StragglersPerMille = random.Choose(0, 20),
        ClockSkewMillis = random.Choose(0, 5),
        Intrusions = 0,
        ReplacesMachines = false,
        TellVersions = true,
        ImageSavesPerMille = 0,
        ViewRotationCheckpoints = 0,
        ViewChangeTimeoutMillis = 1000,
        KeyRefreshMillis = 0,
    };
}
