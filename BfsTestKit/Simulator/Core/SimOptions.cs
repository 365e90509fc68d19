using BfsCore;
using BfsCore.Model;
using BfsSim.Attacks;

namespace BfsSim;

/// <summary>Everything that a seed decides before the first event. Times are microseconds of virtual time.</summary>
internal sealed record SimOptions
{
    /// <summary>snfsd instead of the key-value map.</summary>
    public required bool Files { get; init; }
    public required int Replicas { get; init; }
    public required int Clients { get; init; }
    public required int SlotsPerClient { get; init; }
    public required int CheckpointPeriod { get; init; }
    public required int LogSize { get; init; }
    public required int WindowSize { get; init; }
    public required int MaxBatchRequests { get; init; }
    public required int InlineThresholdBytes { get; init; }
    public required int DigestReplyThresholdBytes { get; init; }
    public required bool TentativeExecution { get; init; }
    public required bool ReadOnlyOptimization { get; init; }

    /// <summary>
    /// True in three clusters of four. Derived instead of drawn, so that existing seeds keep their options.
    /// </summary>
    public bool PreferredQuorums => Operations % 4 != 0;

    /// <summary>So small in two clusters of three that a few large values exhaust the credit. Derived too.</summary>
    public int CreditUnitBytes => Operations % 3 == 0 ? FlowLimits.UnitBytes : 4096;

    public required bool PiggybackCommits { get; init; }

    /// <summary>Operations of all clients together.</summary>
    public required int Operations { get; init; }

    /// <summary>How many keys, or names in a directory, there are.</summary>
    public required int Keys { get; init; }
    public required int ReadsPerMille { get; init; }
    public required int LargeValuesPerMille { get; init; }
    public required int LongestThinkMicros { get; init; }

    public required int LossPerMille { get; init; }
    public required int DuplicationPerMille { get; init; }

    /// <summary>A flipped bit somewhere in the message.</summary>
    public required int CorruptionPerMille { get; init; }
    public required int ShortestDelayMicros { get; init; }
    public required int DelaySpreadMicros { get; init; }

    /// <summary>Messages that take twenty times as long.</summary>
    public required int StragglersPerMille { get; init; }

    /// <summary>How far wall clocks are apart from true time at most, milliseconds.</summary>
    public required int ClockSkewMillis { get; init; }

    /// <summary>Replicas that stop or turn faulty for good at some time; at most f.</summary>
    public required int FaultyReplicas { get; init; }

    /// <summary>
    /// Faulty replicas lie from the start, all in this way, a name in <see cref="Byzantine.StrategyLibrary"/>; null: as
    /// they like.
    /// </summary>
    public string? Liars { get; init; }

    /// <summary>Faulty clients all lie in this way; null: as they like.</summary>
    public string? LyingClients { get; init; }

    /// <summary>Clients beside the correct ones that break the protocol from the start.</summary>
    public required int FaultyClients { get; init; }

    internal int Nodes => Replicas + Clients + FaultyClients;

    /// <summary>Times when one replica is cut off from everything for a while.</summary>
    public required int Outages { get; init; }

    /// <summary>Times when all nodes are parted into two groups for a while.</summary>
    public required int Partitions { get; init; }

    /// <summary>The number of one-way link failures.</summary>
    public required int OneWayCuts { get; init; }

    /// <summary>The number of crashes after which a replica restarts from its files.</summary>
    public required int Restarts { get; init; }

    /// <summary>The share of restarts that hit all replicas at once.</summary>
    public required int MassRestartsPerMille { get; init; }

    /// <summary>
    /// How often the power fails, at one replica, which then lacks the end of its vote log, or everywhere.
    /// </summary>
    public int PowerFailures { get; init; }

    /// <summary>Of these, how often everywhere.</summary>
    public int PowerFailsEverywherePerMille { get; init; } = 500;

    /// <summary>Each replica then loses its unsynced data, and only durable operations must survive.</summary>
    public bool PowerTakesAll { get; init; }

    /// <summary>How many of the ordered operations are to be durable.</summary>
    public int DurablePerMille { get; init; }

    /// <summary>The longest sync of a log; 0: immediate.</summary>
    public long SlowestDiskMicros { get; init; }

    /// <summary>The free space on the replicas' disks varies over time.</summary>
    public bool DisksFill { get; init; }

    /// <summary>How often a replica finds that part of its image, or of its digests, has left the page cache.</summary>
    public int EvictionsPerMille { get; init; }

    /// <summary>Replicas announce their protocol versions and upgrade.</summary>
    public bool TellVersions { get; init; }

    /// <summary>How many stable checkpoints a replica saves as an image.</summary>
    public required int ImageSavesPerMille { get; init; }

    /// <summary>The view rotation period in checkpoints; zero disables rotation.</summary>
    public required int ViewRotationCheckpoints { get; init; }

    /// <summary>First wait of the view-change timer; short ones make honest primaries suspects.</summary>
    public required int ViewChangeTimeoutMillis { get; init; }

    /// <summary>T_k: how often session keys change (§4.3.1); zero: only at a start.</summary>
    public required int KeyRefreshMillis { get; init; }

    /// <summary>How often a replica is restarted to recover (§4.3.2), one at a time.</summary>
    public required int Recoveries { get; init; }

    /// <summary>How many replicas an attacker owns one after the other, each until it has recovered (§4.3.3).</summary>
    public int Intrusions { get; init; }

    /// <summary>Each compromised replica is replaced by another machine.</summary>
    public bool ReplacesMachines { get; init; }

    /// <summary>BFT-PK: signatures instead of MACs (§2.3).</summary>
    public bool Signed { get; init; }

    public bool SyncVotes { get; init; }

    /// <summary>Clients cache reads under leases.</summary>
    public bool Leases { get; init; }

    /// <summary>Each key alternates between two values, so earlier values recur.</summary>
    public bool ValuesReturn { get; init; }

    /// <summary>Every correct replica must be voting at the end.</summary>
    public bool AllSpeak { get; init; }

    /// <summary>
    /// Batches are executed soon after they are proposed, so that agreed time can be compared with time.
    /// </summary>
    public bool IsPrompt { get; init; }

    /// <summary>
    /// A replica learns the time before it reads messages, as in the real event loop. Otherwise a message has the time
    /// of the previous wake-up, as after a stall. Safety must hold then too, but a backup cannot time its primary.
    /// </summary>
    public bool TicksBeforeInput { get; init; }

    /// <summary>The bound on correct clients' mean latency until the network heals; 0: none.</summary>
    public long MaxMeanMicros { get; init; }

    /// <summary>The operations that a correct client has in flight; null: one in each slot.</summary>
    public int? Lanes { get; init; }

    /// <summary>The first primary follows this plan, and correct clients must keep their service; null: none.</summary>
    public StallPlan? Stalling { get; init; }

    /// <summary>No replica may leave the first view.</summary>
    public bool KeepsView { get; init; }

    /// <summary>The time at which the network heals; all outstanding operations must then complete.</summary>
    public required long HealMicros { get; init; }

    public FaultModel Tolerates { get; init; }

    public Durability Durability { get; init; }

    public ClusterConfig BuildConfig(long stateBytes) => new()
    {
        Mode = Signed ? ClusterMode.BftPk : ClusterMode.Bft,
        // Simulated clusters begin with version 0, so that every version's execution is exercised.
        Generation = 0,
        Tolerates = Tolerates,
        Durability = Durability,
        WatchdogSeconds = 0,
        Administrator = ReplacesMachines ? AdministratorKey.PublicKey : default,
        Replicas = [.. Enumerable.Range(0, Replicas).Select(i =>
            new ReplicaInfo(new ReplicaId(i), "simulated", i, ReadOnlyMemory<byte>.Empty))],
        Clients = [.. Enumerable.Range(0, Clients + FaultyClients).Select(i => new ClientInfo(
            new ClientId(Limits.FirstClientId + i), $"client{i}", ReadOnlyMemory<byte>.Empty, false, []))],
        CheckpointPeriod = CheckpointPeriod,
        LogSize = LogSize,
        WindowSize = WindowSize,
        MaxBatchRequests = MaxBatchRequests,
        InlineThresholdBytes = InlineThresholdBytes,
        DigestReplyThresholdBytes = DigestReplyThresholdBytes,
        TentativeExecution = TentativeExecution,
        ReadOnlyOptimization = ReadOnlyOptimization,
        PreferredQuorums = PreferredQuorums,
        PiggybackCommits = PiggybackCommits,
        SyncVotes = SyncVotes,
        SlotsPerClient = SlotsPerClient,
        ServiceStateBytes = stateBytes,
        ViewChangeTimeoutMillis = ViewChangeTimeoutMillis,
        ViewRotationCheckpoints = ViewRotationCheckpoints,
        KeyRefreshMillis = KeyRefreshMillis,
    };

    /// <summary>These options with the same f on 2f+1 replicas, none of which lies.</summary>
    public SimOptions CrashOnly() => this with
    {
        Tolerates = FaultModel.Crashes,
        Replicas = Replicas - ((Replicas - 1) / 3),
        Liars = null,
        Intrusions = 0,
    };

    /// <summary>These options with replicas that are compromised and recover, one at a time.</summary>
    public SimOptions WithIntrusions() => this with
    {
        FaultyReplicas = 0,
        Restarts = 0,
        Recoveries = 0,
        Outages = 0,
        Partitions = 0,
        OneWayCuts = 0,
        LossPerMille = Math.Min(LossPerMille, 50),
        KeyRefreshMillis = 500,
        Intrusions = 2 + (int)(HealMicros % 5),
        Operations = 2 * Operations,
        HealMicros = 20_000_000,
    };

    /// <summary>The whole cluster of a seed.</summary>
    public static SimOptions Draw(SimRandom random)
    {
        int replicas = random.Choose(4, 4, 4, 7);
        int period = random.Choose(2, 4, 8, 16, 32);
        bool calm = random.PerMille(250);
        int restarts = random.Choose(0, 0, 1, 3, 8);
        var options = new SimOptions
        {
            Files = random.PerMille(300),
            Replicas = replicas,
            Clients = random.Between(1, 5),
            SlotsPerClient = random.Choose(1, 2, 4, 8),
            CheckpointPeriod = period,
            LogSize = period * random.Between(2, 4),
            WindowSize = random.Between(1, Math.Min(8, period)),
            MaxBatchRequests = random.Choose(1, 4, 64),
            InlineThresholdBytes = random.Choose(0, 255, 255, 2000),
            DigestReplyThresholdBytes = random.Choose(0, 32, 32, 1000),
            TentativeExecution = !random.PerMille(250),
            ReadOnlyOptimization = !random.PerMille(250),
            PiggybackCommits = !random.PerMille(250),
            Operations = random.Between(50, 400),
            Keys = random.Between(1, 8),
            ReadsPerMille = random.Choose(0, 300, 700),
            LargeValuesPerMille = random.Choose(0, 100, 300),
            LongestThinkMicros = random.Choose(1, 2_000, 50_000),
            LossPerMille = calm ? 0 : random.Choose(0, 5, 50, 150, 300),
            DuplicationPerMille = calm ? 0 : random.Choose(0, 20, 200),
            CorruptionPerMille = calm ? 0 : random.Choose(0, 0, 10, 50),
            ShortestDelayMicros = random.Choose(20, 200, 5_000),
            DelaySpreadMicros = random.Choose(1, 200, 5_000, 40_000),
            StragglersPerMille = calm ? 0 : random.Choose(0, 10, 50),
            ClockSkewMillis = random.Choose(0, 5, 2_000),
            FaultyReplicas = random.PerMille(700) || (calm && restarts == 0)
                ? random.Between(1, (replicas - 1) / 3) : 0,
            FaultyClients = random.PerMille(250) ? random.Between(1, 2) : 0,
            Outages = calm ? 0 : random.Choose(0, 0, 1, 3, 6),
            Partitions = calm ? 0 : random.Choose(0, 0, 1, 3),
            OneWayCuts = calm ? 0 : random.Choose(0, 0, 2, 8),
            Restarts = restarts,
            MassRestartsPerMille = random.Choose(0, 0, 300),
            ImageSavesPerMille = random.Choose(0, 200, 1000),
            ViewRotationCheckpoints = random.Choose(0, 0, 1, 8),
            ViewChangeTimeoutMillis = random.Choose(100, 300, 300, 1000),
            HealMicros = random.Between(2, 20) * 1_000_000L,
            KeyRefreshMillis = random.Choose(0, 0, 500, 2_000),
            Recoveries = random.Choose(0, 0, 1, 4),
        };
        if (random.PerMille(100))
        {
            options = options.WithIntrusions();
        }
        return options with { Leases = random.PerMille(400) };
    }
}
