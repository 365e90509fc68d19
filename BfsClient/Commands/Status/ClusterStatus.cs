using BfsClient.Commands.Misbehavior;
using BfsClient.Commands.Relays;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Model;
using BfsCore.Model.Configuration;
using BfsCore.Net.Calls;
using BfsCore.Net.Channels;
using BfsCore.Supervisor;
using static System.FormattableString;

namespace BfsClient.Commands.Status;

/// <summary>Two samples of the replicas' status. Each answer is one replica's claim, and may be false.</summary>
/// <param name="Earlier">For rates.</param>
/// <param name="Answers">By replica; null if it did not answer.</param>
internal sealed record ClusterStatus(ClusterConfig Config, IReadOnlyList<MonitorAnswer?> Earlier,
    IReadOnlyList<MonitorAnswer?> Answers)
{
    /// <summary>Response times; valid only where there is an answer.</summary>
    public IReadOnlyList<TimeSpan> ResponseTimes { get; init; } = new TimeSpan[Config.N];

    /// <summary>The status of this machine's recovery monitors, by replica.</summary>
    public IReadOnlyDictionary<int, MonitorLine> Monitors { get; init; } = new Dictionary<int, MonitorLine>();

    /// <summary>Statistics of the links between replicas, by sender; null if it sent no report.</summary>
    public IReadOnlyList<LinkReport[]?> Links { get; init; } = new LinkReport[]?[Config.N];

    /// <summary>Each replica's build; null if it sent no report.</summary>
    public IReadOnlyList<BuildReport?> Builds { get; init; } = new BuildReport?[Config.N];

    public ClockSkew Clocks { get; init; } = new(Config, new ClockReport?[Config.N]);

    /// <summary>By replica; null if it sent no report.</summary>
    public IReadOnlyList<HealthReport?> Reports { get; init; } = new HealthReport?[Config.N];

    /// <summary>By replica; null if it sent none.</summary>
    public IReadOnlyList<ReplicaFigures?> Figures { get; init; } = new ReplicaFigures?[Config.N];

    public MisbehaviorReport Misbehavior { get; init; } = MisbehaviorReport.None(Config);

    /// <summary>Null if the replicas were not watched; then the checks go by <see cref="Answers"/> alone.</summary>
    public Progress? Progress { get; init; }

    /// <summary>The replicas that, while this status was taken, a correct one knew to restart for a recovery.</summary>
    public IReadOnlyList<int> Restarting { get; init; } = [];

    /// <summary>The one whose key is on this machine beside a replica's, while too few must sign a change.</summary>
    public Administrator? LocalAdministrator { get; init; }

    /// <summary>This machine's; null if their relays cannot be examined.</summary>
    public IReadOnlyList<LocalMount>? Mounts { get; init; } = [];

    /// <summary>This machine's clients that have saved changes for their next mount.</summary>
    public IReadOnlyList<ClientId> Unsent { get; init; } = [];

    /// <summary>Of local mounts, the newest first. They name files, so the dashboard leaves them out.</summary>
    public IReadOnlyList<ListedConflict> Conflicts { get; init; } = [];

    /// <summary>One result for each of <see cref="CheckNames.All"/>.</summary>
    public IReadOnlyList<HealthCheck> Checks =>
    [
        AvailabilityChecks.Quorum(this), AvailabilityChecks.Execution(this), ReplicaChecks.Replicas(this),
        AvailabilityChecks.Tolerance(this), ReplicaChecks.Misbehavior(this), SpaceChecks.Space(this),
        SpaceChecks.Inodes(this), SpaceChecks.Disks(this), ReplicaChecks.Clocks(this), ReplicaChecks.Recovery(this),
        SignatureCheck.Of(Config, LocalAdministrator),
        ReplicaChecks.Versions(this), ScrubCheck.Of(this), RedundancyCheck.Of(this), RebuildCheck.Of(this),
        DriveChecks.Snapshots(Drive), DriveChecks.Quotas(Drive), DriveChecks.Encryption(Drive),
        ClientChecks.Clients(this), ClientChecks.Mounts(Mounts, Unsent), DriveChecks.Seal(Drive),
    ];

    public Redundancy Redundancy => new(this);

    /// <summary>Null if too few replicas report it.</summary>
    public DriveState? Drive => DriveState.Of(this);

    /// <summary>According to the replicas that are up to date; null if no correct one is sure to report it.</summary>
    public DriveUsage? Usage => DriveUsage.Of(
        [.. Answering.Where(IsInService).Select(i => Reports[i]?.Usage).OfType<ServiceUsage>()], Liars);

    /// <summary>The protocol version in force according to a correct replica; null if too few report one.</summary>
    public int? Version => Builds.Select(b => b?.InForce).OfType<int>().OrderDescending().Cast<int?>()
        .ElementAtOrDefault(Liars);

    /// <summary>The worst value of <see cref="Health"/>.</summary>
    public const int DoesNotWork = (int)HealthLevel.Critical;

    /// <summary>The worst <see cref="HealthLevel"/> of the checks.</summary>
    public int Health => (int)Checks.Max(check => check.Level);

    /// <summary>How many more replicas may fail while the drive still works.</summary>
    public int FaultsTolerated => Math.Max(0, Enumerable.Range(0, Config.N).Count(this.IsDependable) - Config.Quorum);

    public IReadOnlyList<int> Answering => [.. Enumerable.Range(0, Config.N).Where(i => Answers[i] is not null)];

    /// <summary>
    /// Replicas whose recovery is overdue, according to themselves, their monitors, or a correct other one.
    /// </summary>
    public IEnumerable<int> Alarms => Enumerable.Range(0, Config.N).Where(i => Answers[i] is { RecoveryAlarm: true }
        || (Monitors.TryGetValue(i, out MonitorLine? monitor) && monitor.Alarm)
        || Answers.Count(a => a is { } known && (known.SlowRecoveries >> i & 1) != 0) > Liars);

    /// <summary>The state to show for a replica that does not answer.</summary>
    public string Unreachable(ReplicaId id) => this.IsRecovering(id.Value) ? "recovering: restarts" : "unreachable";

    public int Reachable => Answers.Count(a => a is not null);

    /// <summary>The number of replicas that answer but do not vote, as they may have lost votes.</summary>
    public int NonVoting => Answers.Count(a => a is { Activity: ReplicaActivity.Silent } or { IsBlank: true });

    /// <summary>The non-voting replicas that started without their vote log.</summary>
    public IReadOnlyList<int> Blank => [.. Enumerable.Range(0, Config.N).Where(i => Answers[i] is { IsBlank: true })];

    /// <summary>All replicas answer and none has a history, so the blank ones will start to vote shortly.</summary>
    public bool IsFirstStart => Blank.Count > 0 && Answers.All(a => a is { HasNoHistory: true });

    /// <summary>Enough replicas answer and vote for the drive to work.</summary>
    public bool HasQuorum => Reachable - NonVoting >= Config.Quorum;

    /// <summary>
    /// Whether the primary answers. If not, the others replace it as soon as a call waits for it (§2.3.5).
    /// </summary>
    public bool PrimaryAnswers => Answers[Primary.Value] is not null;

    /// <summary>More than f replicas have left their view and not entered the next.</summary>
    public bool ViewChanging => Answers.Count(a => a is { ViewChanging: true }) > Config.F;

    public ReplicaId Primary => new View(View).Primary(Config.N);

    /// <summary>A view that f+1 replicas have reached. Fewer may lie, or be ahead while the rest works.</summary>
    public long View => Reached(a => a.View, ignored: Config.F);

    /// <summary>A batch that at least one correct replica knows to have committed.</summary>
    public long CommittedByCorrect => Reached(a => a.LastCommitted, ignored: Liars);

    /// <summary>How many answers may be false: f, or none if replicas only crash.</summary>
    public int Liars => Config.Quorums.Lying;

    /// <summary>The replica is neither changing views nor fetching or repairing its state.</summary>
    public static bool TakesPart(MonitorAnswer answer) =>
        answer is { ViewChanging: false, Activity: ReplicaActivity.Active };

    /// <summary>It answers, votes and is up to date.</summary>
    public bool IsInService(int replica) => Answers[replica] is { IsBlank: false } answer
        && !OtherReplicas.IsRecovering(answer) && (Progress is null
            ? TakesPart(answer) && !IsBehind(answer) : (Progress.Lagging >> replica & 1) == 0);

    /// <summary>This status with the outcome of watching the replicas.</summary>
    /// <param name="last">The watch's last sample. It replaces what the watch has shown to be outdated.</param>
    public ClusterStatus After(Progress progress, ClusterStatus last)
    {
        bool IsOutdated(int i) => !HasQuorum || ViewChanging || !progress.HasJustExecuted
            || Answers[i] is not { } answer || !TakesPart(answer) || (progress.Lagging >> i & 1) != 0;
        return Noting(last.Reports) with
        {
            Progress = progress,
            Answers = [.. Answers.Select((answer, i) => IsOutdated(i) ? last.Answers[i] : answer)],
            Reports = [.. Reports.Select((report, i) => last.Reports[i] ?? report)],
            Figures = [.. Figures.Select((figures, i) => last.Figures[i] ?? figures)],
        };
    }

    /// <summary>Adds to <see cref="Restarting"/>: a later report no longer explains an earlier silence.</summary>
    public ClusterStatus Noting(IReadOnlyList<HealthReport?> reports) => this with
    {
        Restarting = [.. Restarting.Union(Enumerable.Range(0, Config.N)
            .Where(i => reports.Count(report => report?.Peers[i].IsRestarting == true) > Liars))],
    };

    public bool IsPrimary(ReplicaId id) => Primary == id;

    /// <summary>Operations executed per second between the two samples; zero after a restart.</summary>
    public double RequestsPerSecond(ReplicaId id)
    {
        if (Earlier[id.Value] is not { } first || Answers[id.Value] is not { } second
            || second.UptimeMicros <= first.UptimeMicros)
        {
            return 0;
        }
        return (second.RequestsExecuted - first.RequestsExecuted) * 1e6 / (second.UptimeMicros - first.UptimeMicros);
    }

    /// <summary>A replica's activity in a few words.</summary>
    public string Activity(MonitorAnswer answer)
    {
        string missing = Names(answer.MissingPeers), cut = Names(answer.CutFrom | answer.CutTo);
        return answer.Activity switch
        {
            _ when OtherReplicas.IsRecovering(answer) => $"recovering: {Phase(answer.Recovery.Phase)}",
            _ when this.IsRestored(answer.Id) => "behind: restored from an old copy",
            ReplicaActivity.Fetching when answer.TransferTarget == 0 => "fetching: waits for a checkpoint",
            ReplicaActivity.Fetching => $"fetching checkpoint {answer.TransferTarget}"
                + (this.TransferOf(answer.Id) is { } transfer ? $": {transfer.Text}" : ""),
            ReplicaActivity.Diverged => "diverged: repairs its state",
            ReplicaActivity.Silent when answer.IsBlank => "blank: does not vote yet",
            ReplicaActivity.Silent => "may have forgotten votes: does not vote yet",
            _ when answer.ViewChanging => $"in a view change to view {answer.View}",
            _ when (Progress is null ? IsBehind(answer) : !IsInService(answer.Id)) => "behind",
            _ when this.SaveOf(answer.Id) is { IsOverdue: true } save => $"unsaved: {save.Text}",
            _ when cut.Length > 0 => $"cut off from {cut} by a test",
            _ => "active" + (IsPrimary(new ReplicaId(answer.Id)) ? ", primary" : "") + (missing.Length > 0
                ? $", does not hear {missing}" : ""),
        };
    }

    /// <summary>It has not executed up to a checkpoint that is stable at a correct replica.</summary>
    public bool IsBehind(MonitorAnswer answer) => answer.LastExecuted < Reached(a => a.StableCheckpoint, Liars);

    private static string Phase(RecoveryPhase phase) => phase switch
    {
        RecoveryPhase.Estimation => "estimation",
        RecoveryPhase.Request => "request",
        _ => "check and fetch",
    };

    private string Names(ulong replicas) =>
        string.Join(", ", Enumerable.Range(0, Config.N).Where(i => (replicas >> i & 1) != 0));

    /// <summary>A replica's last view change in a sentence; null when it has seen none since its start.</summary>
    public static string? LastViewChange(MonitorAnswer answer)
    {
        if (answer.ViewChanges == 0)
        {
            return null;
        }
        string duration = answer.ViewChanging ? $"in progress for {TimeText.Of(answer.ViewChangeTookMicros)}"
            : Invariant($"took {answer.ViewChangeTookMicros / 1000.0:F1} ms");
        return Invariant($"left view {answer.ViewChangeFrom} for view {answer.ViewChangeTo}, ")
            + $"{TimeText.Of(answer.ViewChangeAgoMicros)} ago, because {Reason(answer.ViewChangeReason)} "
            + $"({duration}; {answer.ViewChanges} view change{(answer.ViewChanges == 1 ? "" : "s")} since its start)";
    }

    /// <summary>Why a replica left a view, as the end of a sentence.</summary>
    public static string Reason(ViewChangeReason reason) => reason switch
    {
        ViewChangeReason.None => "of an unknown reason",
        ViewChangeReason.SlowPrimary => "the primary was slower than earlier ones",
        ViewChangeReason.Regular => "the primary changes regularly",
        ViewChangeReason.PrimaryLeft => "the primary handed over",
        ViewChangeReason.Recovery => "it recovered, and the others were in another view",
        ViewChangeReason.AnotherLeft => "another replica had left it alone and was stuck",
        ViewChangeReason.Forgotten => "too many replicas had forgotten their votes",
        ViewChangeReason.Timeout => "a request had waited too long",
        ViewChangeReason.OthersLeft => "other replicas had left it",
        ViewChangeReason.BadNewView => "the new primary decided wrongly or too late",
        _ => $"of {reason}",
    };

    /// <summary>The highest claim after ignoring so many; with too few answers, the lowest.</summary>
    private long Reached(Func<MonitorAnswer, long> value, int ignored)
    {
        long[] claims = [.. Answers.OfType<MonitorAnswer>().Select(value).OrderDescending()];
        return Math.Max(0, claims.Length > ignored ? claims[ignored] : claims.LastOrDefault());
    }
}
