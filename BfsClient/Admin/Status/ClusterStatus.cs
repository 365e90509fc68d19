using BfsClient.Admin.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Hosting.Net;
using BfsCore.Hosting.Recovery;
using BfsCore.Replication;
using static System.FormattableString;

namespace BfsClient.Admin.Status;

/// <summary>Two samples of the replicas' status. Each answer is one replica's claim, and may be false.</summary>
internal sealed class ClusterStatus(ClusterConfig config, IReadOnlyList<MonitorAnswer?> earlier,
    IReadOnlyList<MonitorAnswer?> answers)
{
    public ClusterConfig Config => config;

    /// <summary>By replica; null if it did not answer.</summary>
    public IReadOnlyList<MonitorAnswer?> Answers => answers;

    /// <summary>Response times; valid only where there is an answer.</summary>
    public IReadOnlyList<TimeSpan> ResponseTimes { get; init; } = new TimeSpan[config.N];

    /// <summary>The status of this machine's recovery monitors, by replica.</summary>
    public IReadOnlyDictionary<int, MonitorLine> Monitors { get; init; } = new Dictionary<int, MonitorLine>();

    /// <summary>Statistics of the links between replicas, by sender; null if it sent no report.</summary>
    public IReadOnlyList<LinkReport[]?> Links { get; init; } = new LinkReport[]?[config.N];

    /// <summary>Each replica's build; null if it sent no report, as earlier versions do not.</summary>
    public IReadOnlyList<BuildReport?> Builds { get; init; } = new BuildReport?[config.N];

    public ClockSkew Clocks { get; init; } = new(config, new ClockReport?[config.N]);

    /// <summary>What needs attention even if every replica takes part, a sentence each.</summary>
    public IEnumerable<string> Warnings => Monitors.Where(monitor => monitor.Value.Refusal is not null)
        .Select(monitor => $"replica {monitor.Key} is not being recovered: {monitor.Value.Refusal}")
        .Concat(Clocks.Warnings());

    /// <summary>The protocol version in force according to f+1 replicas; null if fewer report one.</summary>
    public int? Version => Builds.Select(b => b?.InForce).OfType<int>().OrderDescending().Cast<int?>()
        .ElementAtOrDefault(config.F);

    /// <summary>The worst value of <see cref="Health"/>.</summary>
    public const int DoesNotWork = 2;

    /// <summary>0: healthy; 1: the drive works but needs attention; 2: it does not work.</summary>
    public int Health => !HasQuorum ? DoesNotWork
        : !ViewChanging && !Alarms.Any() && !Warnings.Any() && answers.All(a => a is { } known && TakesPart(known))
            ? 0 : 1;

    /// <summary>
    /// Replicas whose recovery is overdue, according to themselves, their monitors, or more than f others.
    /// </summary>
    public IEnumerable<int> Alarms => Enumerable.Range(0, config.N).Where(i => answers[i] is { RecoveryAlarm: true }
        || (Monitors.TryGetValue(i, out MonitorLine? monitor) && monitor.Alarm)
        || answers.Count(a => a is { } known && (known.SlowRecoveries >> i & 1) != 0) > config.F);

    /// <summary>The state to show for a replica that does not answer.</summary>
    public string Unreachable(ReplicaId id) =>
        Monitors.TryGetValue(id.Value, out MonitorLine? monitor) && monitor.RecoveringSince is not null
            ? "recovering: restarts" : "unreachable";

    public int Reachable => answers.Count(a => a is not null);

    /// <summary>The number of replicas that answer but do not vote, as they may have lost votes.</summary>
    public int NonVoting => answers.Count(a => a is { Activity: ReplicaActivity.Silent } or { IsBlank: true });

    /// <summary>The non-voting replicas that started without their vote log.</summary>
    public IReadOnlyList<int> Blank => [.. Enumerable.Range(0, config.N).Where(i => answers[i] is { IsBlank: true })];

    /// <summary>All replicas answer and none has a history, so the blank ones will start to vote shortly.</summary>
    public bool IsFirstStart => Blank.Count > 0 && answers.All(a => a is { HasNoHistory: true });

    /// <summary>Enough replicas answer and vote for the drive to work.</summary>
    public bool HasQuorum => Reachable - NonVoting >= config.Quorum;

    /// <summary>
    /// Whether the primary answers. If not, the others replace it as soon as a call waits for it (§2.3.5).
    /// </summary>
    public bool PrimaryAnswers => answers[Primary.Value] is not null;

    /// <summary>More than f replicas have left their view and not entered the next.</summary>
    public bool ViewChanging => answers.Count(a => a is { ViewChanging: true }) > config.F;

    public ReplicaId Primary => new View(View).Primary(config.N);

    /// <summary>A view that f+1 replicas have reached: at least one correct one among them.</summary>
    public long View => ByCorrect(a => a.View);

    /// <summary>A batch that at least one correct replica knows to have committed.</summary>
    public long CommittedByCorrect => ByCorrect(a => a.LastCommitted);

    /// <summary>The replica is neither changing views nor fetching or repairing its state.</summary>
    public static bool TakesPart(MonitorAnswer answer) =>
        answer is { ViewChanging: false, Activity: ReplicaActivity.Active };

    public bool IsPrimary(ReplicaId id) => Primary == id;

    /// <summary>Operations executed per second between the two samples; zero after a restart.</summary>
    public double RequestsPerSecond(ReplicaId id)
    {
        if (earlier[id.Value] is not { } first || answers[id.Value] is not { } second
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
        long quorumStable = ByCorrect(a => a.StableCheckpoint);
        return answer.Activity switch
        {
            _ when OtherReplicas.IsRecovering(answer) => $"recovering: {Phase(answer.Recovery.Phase)}",
            ReplicaActivity.Fetching => $"fetching checkpoint {answer.TransferTarget}: {Transfer(answer)}",
            ReplicaActivity.Diverged => "diverged: repairs its state",
            ReplicaActivity.Silent when answer.IsBlank => "blank: does not vote yet",
            ReplicaActivity.Silent => "may have forgotten votes: does not vote yet",
            _ when answer.ViewChanging => $"in a view change to view {answer.View}",
            _ when answer.LastExecuted < quorumStable => "behind",
            _ when cut.Length > 0 => $"cut off from {cut} by a test",
            _ => "active" + (IsPrimary(new ReplicaId(answer.Id)) ? ", primary" : "") + (missing.Length > 0
                ? $", does not hear {missing}" : ""),
        };
    }

    private static string Phase(RecoveryPhase phase) => phase switch
    {
        RecoveryPhase.Estimation => "estimation",
        RecoveryPhase.Request => "request",
        _ => "check and fetch",
    };

    private string Names(ulong replicas) =>
        string.Join(", ", Enumerable.Range(0, config.N).Where(i => (replicas >> i & 1) != 0));

    /// <summary>The progress of a state transfer in percent; null while its size is unknown.</summary>
    public static int? TransferPercent(MonitorAnswer answer) =>
        answer.TransferUnknown == 0 && answer.TransferPages + answer.TransferMissing > 0
            ? (int)(answer.TransferPages * 100 / (answer.TransferPages + answer.TransferMissing))
            : null;

    private static string Transfer(MonitorAnswer answer)
    {
        string counts = $"{answer.TransferPages} pages here, {answer.TransferMissing} known to be missing";
        return TransferPercent(answer) is { } percent ? $"{counts} ({percent} %)" : counts;
    }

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
        ViewChangeReason.OthersLeft => "more than f other replicas had left it",
        ViewChangeReason.BadNewView => "the new primary decided wrongly or too late",
        _ => $"of {reason}",
    };

    /// <summary>The highest value that f+1 replicas claim or exceed; with fewer answers, the lowest.</summary>
    private long ByCorrect(Func<MonitorAnswer, long> value)
    {
        long[] claims = [.. answers.OfType<MonitorAnswer>().Select(value).OrderDescending()];
        return claims.Length > config.F ? claims[config.F] : claims.LastOrDefault();
    }
}
