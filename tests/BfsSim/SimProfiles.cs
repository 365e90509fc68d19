using BfsCore;
using BfsSim.Attacks;
using BfsSim.Byzantine;
using BfsSim.Checkers;
using BfsSim.Services;

namespace BfsSim;

/// <summary>
/// Narrower choices than <see cref="SimOptions.Draw"/> makes: more of one kind of trouble in a shorter run.
/// </summary>
internal static class SimProfiles
{
    public const string LiarName = "liar", ConspiratorName = "conspirator", LeaverName = "leaver",
        ForgerName = "forger", ReaderName = "reader", ReturningName = "returning", DoubterName = "doubter",
        DividerName = "divider", DeserterName = "deserter", RestartsName = "restarts", FilesName = "files",
        IntruderName = "intruder", SignedName = "pk", LeasesName = "leases", PowerName = "power",
        FarSeerName = "farseer", ClocksName = "clocks",
        BlackoutName = "blackout", GreedyName = "greedy", SlowdownName = "slowdown", SlowPrimaryName = "slow-primary",
        StallingName = "stalling", ProvokerName = "provoker",
        LateMountName = "late-mount", FullName = "full", ReplacedName = "replaced",
        RelabellerName = "relabeller", UndoneName = "undone", HopperName = "hopper", UpgradedName = "upgraded",
        NewerFilesName = "newer-files", LongLogName = "long-log", CombinedName = "combined", MountsName = "mounts",
        SlowLinksName = "slow-links", CrashOnlyName = "crash-only", CrashOnlyMixName = "crash-only-mix",
        CrashOnlyReadsName = "crash-only-reads", CrashOnlyMountsName = "crash-only-mounts", BulkName = "bulk";

    public const string OutagesName = "outages", RevokerName = "revoker", TransfersName = "transfers",
        ChunksName = "chunks", PlacesName = "places", EncryptionName = "encryption";

    /// <summary>Of all profiles: those that adjust the common mix, and the simulations of their own.</summary>
    public static IEnumerable<string> Names =>
        [.. All.Keys, CombinedName, SlowLinksName, MountsName, CrashOnlyName, CrashOnlyMountsName, BulkName,
            OutagesName, TransfersName, ChunksName, PlacesName, EncryptionName];

    /// <param name="profile">One of <see cref="Names"/>; null for the common mix.</param>
    internal static ISimulation Create(long seed, string? profile) => profile switch
    {
        CombinedName => new Combined.CombinedSimulation(seed),
        SlowLinksName => new Combined.CombinedSimulation(seed, slowLinks: true),
        CrashOnlyName => new Combined.CombinedSimulation(seed, tolerates: FaultModel.Crashes),
        BulkName => new Combined.CombinedSimulation(seed, bulk: true,
            tolerates: seed % 5 == 0 ? FaultModel.Crashes : FaultModel.Byzantine),
        OutagesName => new Combined.CombinedSimulation(seed, extended: false, holders: false, snapshots: false,
            bulk: false, outages: true),
        TransfersName => new Combined.CombinedSimulation(seed, extended: seed % 4 == 0, holders: false,
            tolerates: seed % 5 == 0 ? FaultModel.Crashes : FaultModel.Byzantine, transfers: true),
        ChunksName => new Combined.CombinedSimulation(seed, holders: seed % 2 == 0, transfers: seed % 11 == 3,
            tolerates: seed % 5 == 0 ? FaultModel.Crashes : FaultModel.Byzantine, chunks: true),
        PlacesName => new Combined.CombinedSimulation(seed, transfers: seed % 7 == 3, chunks: seed % 4 == 2,
            tolerates: seed % 9 == 0 ? FaultModel.Crashes : FaultModel.Byzantine, places: true),
        EncryptionName => new Combined.CombinedSimulation(seed, transfers: seed % 7 == 3,
            tolerates: seed % 9 == 0 ? FaultModel.Crashes : FaultModel.Byzantine, encryption: true),
        MountsName => new Mounts.MountSimulation(seed),
        CrashOnlyMountsName => new Mounts.MountSimulation(seed, FaultModel.Crashes),
        _ => Simulate(seed, profile is null ? null : All[profile]),
    };

    /// <summary>A simulation of the service that the options select: snfsd or the key-value map.</summary>
    public static Simulation Simulate(long seed, Func<SimOptions, SimOptions>? adjust) =>
        new(seed, adjust, options => options.Files ? new FileSuite() : new KeyValueSuite());

    public static IReadOnlyDictionary<string, Func<SimOptions, SimOptions>> All { get; } =
        new Dictionary<string, Func<SimOptions, SimOptions>>
        {
            [LiarName] = Liar,
            [ConspiratorName] = options => Liar(options) with { Liars = nameof(Conspirator) },
            [LeaverName] = options => Liar(options) with { Liars = nameof(PartialLeaver) },
            [ForgerName] = options => Liar(options) with { Liars = nameof(ViewChangeForger) },
            [ReaderName] = Reader,
            [DoubterName] = Doubter,
            [DividerName] = Divided,
            [DeserterName] = options => Liar(options) with { Liars = nameof(Deserter) },
            [RelabellerName] = options => Liar(options) with { Liars = nameof(Relabeller) },
            [UndoneName] = Undone,
            [RestartsName] = Restarts,
            [FilesName] = options => Liar(options) with { Files = true },
            [IntruderName] = options => options.WithIntrusions(),
            [SignedName] = Signed,
            [LeasesName] = Leased,
            [PowerName] = Powerless,
            [BlackoutName] = BlackedOut,
            [ReturningName] = Returning,
            [FarSeerName] = Misled,
            [ClocksName] = Clocks,
            [GreedyName] = Overasked,
            [SlowdownName] = SlowedDown,
            [HopperName] = options => SlowedDown(options) with
            {
                // No backup is to spare: whoever cannot authenticate a batch holds it up.
                LyingClients = nameof(BadMacs),
                FaultyReplicas = 1,
                Liars = nameof(Mute),
            },
            [RevokerName] = options => Doubter(options) with { TellVersions = true },
            [SlowPrimaryName] = HeldUp,
            [StallingName] = options => Stalled(options, StallPlan.All[options.Operations % StallPlan.All.Count]),
            [ProvokerName] = Provoked,
            [LateMountName] = Outdated,
            [FullName] = Full,
            [LongLogName] = options => BlackedOut(options) with
            {
                ImageSavesPerMille = 1000,
                Restarts = 2,
            },
            [UpgradedName] = options => Restarts(options) with { TellVersions = true, FaultyReplicas = 0 },
            [NewerFilesName] = options => Restarts(options) with
            {
                Files = true,
                TellVersions = true,
                FaultyReplicas = 0,
                // Files get large, and are removed.
                Keys = 3,
                Operations = 300,
            },
            [ReplacedName] = options => options.WithIntrusions() with { ReplacesMachines = true },
            [CrashOnlyMixName] = options => options.CrashOnly(),
            [CrashOnlyReadsName] = options => (options.Operations % 2 == 0 ? Leased(options)
                : Returning(options) with { Replicas = options.Replicas, Operations = 500 }).CrashOnly(),
        };

    /// <summary>Small and fast, always with a liar, and views that change all the time.</summary>
    private static SimOptions Liar(SimOptions options) => Short(options) with
    {
        FaultyReplicas = 1,
        FaultyClients = 0,
        Restarts = 0,
    };

    /// <summary>Much is read while it is written, and a liar answers with what was so before.</summary>
    private static SimOptions Reader(SimOptions options) => Liar(options) with
    {
        Liars = nameof(StaleReader),
        ReadOnlyOptimization = true,
        ReadsPerMille = 600,
        Keys = Math.Min(options.Keys, 2),
        LongestThinkMicros = Math.Min(options.LongestThinkMicros, 2_000),
    };

    /// <summary>
    /// The same with recurring values, disconnected replicas, and a connected one that misses commits: three replicas
    /// may then each have a different reason to return an old value.
    /// </summary>
    private static SimOptions Returning(SimOptions options) => Reader(options) with
    {
        Liars = StrategyLibrary.KeepsCommits,
        ValuesReturn = true,
        Operations = 1_500,
        ReadsPerMille = 700,
        Keys = 1,
        Clients = 2,
        SlotsPerClient = 2,
        Outages = 12,
        ViewRotationCheckpoints = 0,
        ViewChangeTimeoutMillis = 1000,
        TentativeExecution = true,
        HealMicros = 4_000_000,
    };

    /// <summary>
    /// A client whose requests only the primary can authenticate, and a liar that votes for all that is proposed.
    /// </summary>
    private static SimOptions Doubter(SimOptions options) => Liar(options) with
    {
        Liars = nameof(DoubleVoter),
        FaultyClients = 1,
        LyingClients = nameof(NeverSigner),
        ViewRotationCheckpoints = 0,
        ViewChangeTimeoutMillis = 1000,
    };

    /// <summary>Replicas lag repeatedly, and a liar treats advanced and lagging ones differently.</summary>
    private static SimOptions Divided(SimOptions options) => Liar(options) with
    {
        Liars = nameof(Divider),
        Outages = 12,
        CheckpointPeriod = 2,
        LogSize = 6,
        WindowSize = 1,
        InlineThresholdBytes = 2000,
        LargeValuesPerMille = 0,
        LossPerMille = 0,
        DelaySpreadMicros = Math.Min(options.DelaySpreadMicros, 200),
        Operations = 4 * Math.Min(options.Operations, 120),
    };

    /// <summary>
    /// Replicas are disconnected in the middle of batches, and the next view orders other batches at those numbers:
    /// tentative executions are rolled back, and no fetched checkpoint hides what a rollback leaves behind.
    /// </summary>
    private static SimOptions Undone(SimOptions options) => Liar(options) with
    {
        TentativeExecution = true,
        CheckpointPeriod = 16,
        LogSize = 32,
        WindowSize = 1,
        Outages = 30,
        ViewRotationCheckpoints = 0,
        ViewChangeTimeoutMillis = 100,
        LongestThinkMicros = 1_000,
        Operations = 600,
    };

    /// <summary>Processes end and start again all the time, often all at once.</summary>
    private static SimOptions Restarts(SimOptions options) => Short(options) with
    {
        FaultyClients = 0,
        Restarts = Math.Max(options.Restarts, 3) * 2,
        MassRestartsPerMille = 300,
    };

    /// <summary>
    /// Disks repeatedly fill up and get space again. Reads are ordered, since the free space changes whenever a replica
    /// reports its disk's capacity.
    /// </summary>
    private static SimOptions Full(SimOptions options) => Restarts(options) with
    {
        Files = true,
        DisksFill = true,
        FaultyReplicas = 0,
        ReadOnlyOptimization = false,
        MassRestartsPerMille = 0,
    };

    /// <summary>
    /// The power fails again and again, at one replica or everywhere. With a faulty one beside one that has forgotten
    /// its votes there is no quorum.
    /// </summary>
    private static SimOptions Powerless(SimOptions options) => Short(options) with
    {
        FaultyReplicas = 0,
        FaultyClients = 0,
        Restarts = Math.Min(options.Restarts, 1),
        PowerFailures = 4,
    };

    /// <summary>
    /// The power fails everywhere, again and again, and each disk lacks something else; perhaps one replica lies.
    /// </summary>
    private static SimOptions BlackedOut(SimOptions options) => Short(options) with
    {
        Files = false,
        Leases = false,
        FaultyReplicas = Math.Min(options.FaultyReplicas, 1),
        FaultyClients = 0,
        Restarts = 0,
        Recoveries = 0,
        PowerFailures = 4,
        PowerFailsEverywherePerMille = 1000,
        PowerTakesAll = true,
        DurablePerMille = 300,
        SlowestDiskMicros = 20_000,
    };

    /// <summary>
    /// One replica loses power and queries the others' progress, and a liar reports an unreachable checkpoint.
    /// </summary>
    private static SimOptions Misled(SimOptions options) => Powerless(options) with
    {
        FaultyReplicas = 1,
        Liars = nameof(FarSeer),
        Restarts = 0,
        PowerFailures = 2,
        PowerFailsEverywherePerMille = 0,
        AllSpeak = true,
    };

    /// <summary>Clocks differ, views change, and a liar's clock jumps.</summary>
    private static SimOptions Clocks(SimOptions options) => Calm(options) with
    {
        FaultyReplicas = 1,
        Liars = nameof(ClockJumper),
        ClockSkewMillis = options.ClockSkewMillis,
        ViewRotationCheckpoints = 1,
        IsPrompt = true,
    };

    /// <summary>Batches are large, and a liar asks for all of them again and again.</summary>
    private static SimOptions Overasked(SimOptions options) => Calm(options) with
    {
        FaultyReplicas = 1,
        Liars = nameof(Greedy),
        CheckpointPeriod = 32,
        LogSize = 64,
        LargeValuesPerMille = 1000,
        Operations = 200,
        HealMicros = 1_000_000,
    };

    /// <summary>A client does one of the things that would make the others wait.</summary>
    private static SimOptions SlowedDown(SimOptions options) => Calm(options) with
    {
        FaultyClients = 1,
        LyingClients = (options.Operations % 4) switch
        {
            0 => nameof(LargeToPrimary),
            1 => nameof(BadMacs),
            2 => nameof(Forgeries),
            _ => nameof(LateHolder),
        },
        ReadOnlyOptimization = true,
        InlineThresholdBytes = 255,
        SlotsPerClient = 1,
        Operations = 10_000,
        LargeValuesPerMille = 0,
        HealMicros = 8_000_000,
        MaxMeanMicros = 4_000,
    };

    /// <summary>
    /// One replica delays its proposals when it is the primary, after the others have measured the normal throughput.
    /// </summary>
    private static SimOptions HeldUp(SimOptions options) => Calm(options) with
    {
        FaultyReplicas = 1,
        Liars = nameof(SlowPrimary),
        Clients = 2,
        SlotsPerClient = 1,
        Operations = 100_000,
        ReadsPerMille = 0,
        LargeValuesPerMille = 0,
        HealMicros = 13_000_000,
        TicksBeforeInput = true,
        MaxMeanMicros = 2_500,
    };

    /// <summary>
    /// Five minutes under a primary that stalls. The network is slow, so that they take few operations; the log is
    /// short and the disks are slow, so that null batches keep it full.
    /// </summary>
    public static SimOptions Stalled(SimOptions options, StallPlan plan) => Calm(options) with
    {
        Stalling = plan,
        FaultyClients = plan.Cover == Cover.None ? 0 : 1,
        Clients = 2,
        SlotsPerClient = 16,
        Lanes = 1,
        MaxBatchRequests = plan.Cover == Cover.FullBatches ? 1 : 16,
        InlineThresholdBytes = 255,
        TentativeExecution = true,
        CheckpointPeriod = plan.FillsLog ? 4 : 32,
        LogSize = plan.FillsLog ? 8 : 64,
        SlowestDiskMicros = plan.FillsLog ? 300_000 : 0,
        TellVersions = true,
        ImageSavesPerMille = 10,
        ShortestDelayMicros = 20_000,
        Operations = 1_000_000 + options.Operations,
        ReadsPerMille = 0,
        LargeValuesPerMille = 0,
        Keys = 8,
        MaxMeanMicros = 10_000_000,
        HealMicros = ServiceLevelChecker.AttackBeginsMicros + 300_000_000,
    };

    /// <summary>A client tries to depose a correct primary. The others' large requests keep timeouts short.</summary>
    private static SimOptions Provoked(SimOptions options)
    {
        SimOptions provoked = Calm(options) with
        {
            FaultyClients = 1,
            LyingClients = nameof(Provoker),
            KeepsView = true,
            Clients = 1,
            SlotsPerClient = 8,
            Lanes = 1,
            InlineThresholdBytes = 0,
            MaxBatchRequests = 64,
            Operations = 100_000,
            ReadsPerMille = 0,
            LargeValuesPerMille = 0,
            HealMicros = 3_000_000,
        };
        return options.Operations % 3 == 0 ? provoked.CrashOnly() : provoked;
    }

    /// <summary>A client of the drive wants to undo what the others do.</summary>
    private static SimOptions Outdated(SimOptions options) => Calm(options) with
    {
        Files = true,
        FaultyClients = 1,
        LyingClients = nameof(LateMount),
        Operations = options.Operations,
    };

    /// <summary>No faults but a liar, which is therefore the cause of any delay.</summary>
    private static SimOptions Calm(SimOptions options) => options with
    {
        Files = false,
        Replicas = 4,
        FaultyReplicas = 0,
        FaultyClients = 0,
        Leases = false,
        Clients = Math.Min(options.Clients, 2),
        CheckpointPeriod = 32,
        LogSize = 64,
        WindowSize = 4,
        Keys = Math.Min(options.Keys, AttackingClient.Keys),
        Operations = 10 * options.Operations,
        LongestThinkMicros = 1_000,
        LossPerMille = 0,
        DuplicationPerMille = 0,
        CorruptionPerMille = 0,
        StragglersPerMille = 0,
        ShortestDelayMicros = 100,
        DelaySpreadMicros = 100,
        ClockSkewMillis = 0,
        Outages = 0,
        Partitions = 0,
        OneWayCuts = 0,
        Restarts = 0,
        Recoveries = 0,
        Intrusions = 0,
        ViewRotationCheckpoints = 0,
        ViewChangeTimeoutMillis = 1_000,
        KeyRefreshMillis = 0,
        HealMicros = 10_000_000,
    };

    /// <summary>
    /// BFT-PK with everything that the common mix has but recoveries; one seed in three is as short as
    /// <see cref="Liar"/>, where views change all the time.
    /// </summary>
    private static SimOptions Signed(SimOptions options) => (options.Operations % 3 == 0 ? Liar(options) : options) with
    {
        Signed = true,
        KeyRefreshMillis = 0,
        Recoveries = 0,
        Intrusions = 0,
    };

    /// <summary>
    /// Several clients cache reads of few keys while replicas and links fail. In half of the seeds faulty replicas omit
    /// invalidations; in a third faulty clients never acknowledge them.
    /// </summary>
    private static SimOptions Leased(SimOptions options) => options with
    {
        Leases = true,
        Liars = options.Operations % 2 == 0 ? nameof(PromiseBreaker) : null,
        LyingClients = options.Operations % 3 == 0 ? nameof(LeaseHoarder) : null,
        Files = false,
        ReadOnlyOptimization = true,
        Clients = Math.Max(options.Clients, 3),
        SlotsPerClient = Math.Min(options.SlotsPerClient, 2),
        Keys = Math.Min(options.Keys, 3),
        ReadsPerMille = 850,
        Operations = 4 * options.Operations,
        LossPerMille = Math.Min(options.LossPerMille, 50),
        ShortestDelayMicros = Math.Min(options.ShortestDelayMicros, 200),
        DelaySpreadMicros = Math.Min(options.DelaySpreadMicros, 5_000),
        Restarts = Math.Max(options.Restarts, 2),
        Partitions = Math.Max(options.Partitions, 1),
        Intrusions = 0,
        HealMicros = Math.Min(options.HealMicros, 6_000_000),
    };

    private static SimOptions Short(SimOptions options) => options with
    {
        Files = false,
        Replicas = 4,
        FaultyReplicas = Math.Min(options.FaultyReplicas, 1),
        Clients = Math.Min(options.Clients, 2),
        SlotsPerClient = Math.Min(options.SlotsPerClient, 2),
        CheckpointPeriod = Math.Min(options.CheckpointPeriod, 4),
        LogSize = Math.Min(options.CheckpointPeriod, 4) * 2,
        WindowSize = Math.Min(options.WindowSize, Math.Min(options.CheckpointPeriod, 4)),
        MaxBatchRequests = Math.Min(options.MaxBatchRequests, 4),
        Operations = Math.Min(options.Operations, 120),
        LossPerMille = Math.Min(options.LossPerMille, 50),
        CorruptionPerMille = 0,
        KeyRefreshMillis = 0,
        Recoveries = 0,
        Intrusions = 0,
        StragglersPerMille = 0,
        ShortestDelayMicros = Math.Min(options.ShortestDelayMicros, 200),
        DelaySpreadMicros = Math.Min(options.DelaySpreadMicros, 5_000),
        LongestThinkMicros = Math.Min(options.LongestThinkMicros, 20_000),
        ViewRotationCheckpoints = 1,
        ViewChangeTimeoutMillis = 100,
        HealMicros = Math.Min(options.HealMicros, 4_000_000),
    };
}
