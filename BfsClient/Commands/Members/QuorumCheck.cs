using System.Diagnostics;
using BfsClient.Commands.Status;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Net.Calls;
using BfsCore.Supervisor;

namespace BfsClient.Commands.Members;

/// <summary>
/// Decides from two samples of the replicas' status whether the drive can spare a replica. A replica's word never
/// counts for another one, so a liar cannot hide that another is down or behind.
/// </summary>
internal sealed class QuorumCheck(ClusterConfig members, IReadOnlyList<MonitorAnswer?> earlier,
    IReadOnlyList<MonitorAnswer?> answers)
{
    private static readonly TimeSpan AnswerTimeout = TimeSpan.FromSeconds(1);

    /// <summary>Silence is believed only after this long: a busy machine misses the first timeout.</summary>
    private static readonly TimeSpan RetryTimeout = TimeSpan.FromSeconds(4);
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(300);

    /// <summary>Time for a probe to commit.</summary>
    private static readonly TimeSpan ProbeTime = TimeSpan.FromSeconds(2);

    /// <summary>Time for a restarted replica to catch up, and for a stopped one to be missed.</summary>
    private static readonly TimeSpan SettleTime = TimeSpan.FromSeconds(5);

    /// <summary>
    /// Too few replicas vote, and nothing has committed between the samples. A replica that ignores queries still
    /// counts while the rest of a quorum hears it, or all that answer do: silence alone proves nothing.
    /// </summary>
    public bool HasStopped => Ids.Count(MayVote) < members.Quorum
        && Ids.Count(i => answers[i]?.LastCommitted > earlier[i]?.LastCommitted) < members.WeakQuorum;

    /// <summary>By replica; null if it sent none.</summary>
    public IReadOnlyList<ReplicaFigures?> Figures { get; init; } = new ReplicaFigures?[members.N];

    /// <summary>Why chunks might be unreadable without a replica, and what to do; null if none would be.</summary>
    public string? WithoutFragmentsOf(ReplicaId spared) => new ChunkCensus(members, Figures).Without(spared);

    private IEnumerable<int> Ids => Enumerable.Range(0, members.N);

    /// <summary>A batch that at least one correct replica had committed at the first sample.</summary>
    private long Committed =>
        earlier.Select(a => a?.LastCommitted ?? 0).OrderDescending().ElementAt(members.Quorums.Lying);

    /// <summary>Samples until the drive can spare the replica, or waiting will not help.</summary>
    public static QuorumCheck Ask(ClusterConfig members, ReplicaId spared) => Busy.While("asking the replicas", () =>
    {
        MonitorAnswer?[] first = Sample(AnswerTimeout);
        var check = new QuorumCheck(members, first, first) { Figures = FiguresOf(first) };
        for (var watch = Stopwatch.StartNew(); check.Without(spared) is not null && watch.Elapsed < SettleTime;)
        {
            // An idle drive that works then commits a batch, whichever replica claims not to vote.
            Task.WaitAll([Task.Delay(Interval), .. members.Replicas.Select(replica => Questions.Health.AskAsync(members,
                replica, Interval, new HealthQuery(ProbeAt: first[replica.Id.Value]?.LastCommitted)))]);
            bool hasProbed = watch.Elapsed >= ProbeTime;
            MonitorAnswer?[] next = Sample(RetryTimeout);
            first = [.. first.Zip(next, (before, now) => before ?? now)];
            check = new QuorumCheck(members, first, next) { Figures = FiguresOf(next) };
            bool isNeeded = next[spared.Value] is not null && next.Count(a => a is not null) == members.Quorum;
            if (check.HasStopped ? hasProbed : isNeeded)
            {
                break;
            }
        }
        return check;

        MonitorAnswer?[] Sample(TimeSpan timeout) =>
            MonitorClient.AskAllAsync(members, timeout).GetAwaiter().GetResult();

        ReplicaFigures?[] FiguresOf(MonitorAnswer?[] sample) =>
            StatusSample.AskFiguresAsync(members, sample).GetAwaiter().GetResult();
    });

    /// <summary>Why the drive would not work without a replica, and what to do; null if it would.</summary>
    public string? Without(ReplicaId spared)
    {
        string[] obstacles = Obstacles(spared);
        int left = members.N - 1 - obstacles.Length;
        if (left >= members.Quorum)
        {
            return WithoutFragmentsOf(spared);
        }
        if (answers.All(answer => answer is null))
        {
            return $"no replica answers, so it is unknown whether the drive needs replica {spared.Value}. This machine "
                + "may be overloaded or cut off: see bfs doctor";
        }
        return (HasStopped ? "the drive has stopped" : $"the drive would stop without replica {spared.Value}")
            + $": it needs {members.Quorum} replicas, and "
            + string.Join(", ", obstacles.DefaultIfEmpty("has no other"))
            + ". Repair that first; bfs status --wait 600 returns when all have caught up";
    }

    /// <summary>What is left if the drive can spare a replica, as a sentence.</summary>
    public string Remainder(ReplicaId spared)
    {
        int left = members.N - 1 - Obstacles(spared).Length, spare = left - members.Quorum;
        if (spare >= 0 && WithoutFragmentsOf(spared) is not null)
        {
            return $"the drive goes on with {left} replicas, but large files might be unreadable";
        }
        return spare < 0 ? "the drive does not work without it"
            : $"the drive goes on with {left} replicas, and tolerates "
                + (spare == 0 ? "no further failure" : $"{spare} more failure{(spare == 1 ? "" : "s")}") + " meanwhile";
    }

    private string[] Obstacles(ReplicaId spared)
    {
        int[] others = [.. Ids.Where(i => i != spared.Value)];
        int[] fit = Array.FindAll(others, i => Unfitness(i) is null);
        return [.. others.Select(i => (Unfitness(i) ?? Isolation(i, fit)) is { } why ? $"replica {i} {why}" : null)
            .OfType<string>()];
    }

    private string? Unfitness(int id) => answers[id] switch
    {
        null => "does not answer",
        { } answer when OtherReplicas.IsRecovering(answer) => "is recovering",
        { Activity: ReplicaActivity.Fetching } => "is fetching state",
        { Activity: ReplicaActivity.Diverged } => "is repairing its state",
        { Activity: not ReplicaActivity.Active } or { IsBlank: true } => "does not vote yet",
        { } answer when answer.LastExecuted < Committed => "is behind",
        _ when SaveStatus.Of(Figures[id]) is { HoldsCheckpointsBack: true } save => save.Text,
        _ => null,
    };

    /// <summary>A replica is of use only if it hears a quorum of those that remain.</summary>
    private string? Isolation(int id, int[] fit) => Array.FindAll(fit, peer => peer != id && !Hears(id, peer))
        is [_, ..] unheard && fit.Length - unheard.Length < members.Quorum
            ? $"does not hear replica {string.Join(" or ", unheard)}" : null;

    private bool Hears(int id, int peer) => answers[id] is { } answer && (answer.MissingPeers >> peer & 1) == 0;

    private bool MayVote(int id) => answers[id] is { } answer
        ? answer is { Activity: not ReplicaActivity.Silent, IsBlank: false }
        : Ids.Count(other => Hears(other, id)) >= Math.Min(members.Quorum - 1, answers.Count(a => a is not null));
}
