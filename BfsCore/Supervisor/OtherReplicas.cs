using BfsCore.Model;
using BfsCore.Net.Calls;

namespace BfsCore.Supervisor;

/// <summary>
/// Decides whether a replica may recover now. A recovering replica counts as one of the f faults, so all others
/// must participate (pitfall 40).
/// </summary>
internal static class OtherReplicas
{
    internal static readonly TimeSpan AnswerTimeout = TimeSpan.FromSeconds(1);

    /// <summary>Asks the others.</summary>
    /// <returns>Why the recovery must wait; null if it may start.</returns>
    public static async Task<string?> FirstObstacleAsync(ClusterConfig config, ReplicaId self) =>
        FirstObstacle(await MonitorClient.AskAllAsync(config, AnswerTimeout).ConfigureAwait(false), self);

    /// <param name="answers">One for each replica; null for one that does not answer.</param>
    public static string? FirstObstacle(IReadOnlyList<MonitorAnswer?> answers, ReplicaId self) =>
        Enumerable.Range(0, answers.Count).Where(i => i != self.Value).Select(i => Obstacle(answers[i], i))
            .FirstOrDefault(obstacle => obstacle is not null);

    /// <summary>
    /// Counts the other replicas that vote, have a complete state, and have committed at least this far.
    /// </summary>
    internal static int CountHealthy(IReadOnlyList<MonitorAnswer?> answers, ReplicaId self,
        SeqNum committed = default) =>
        answers.Where((answer, i) => i != self.Value && Obstacle(answer, i) is null
            && answer!.Value.LastCommitted >= committed.Value).Count();

    internal static bool IsHealthy(IReadOnlyList<MonitorAnswer?> answers, ReplicaId id) =>
        Obstacle(answers[id.Value], id.Value) is null;

    /// <summary>Whether a recovery has started and not completed.</summary>
    public static bool IsRecovering(in MonitorAnswer answer) =>
        answer.Recovery.Phase is not (RecoveryPhase.None or RecoveryPhase.Recovered);

    private static string? Obstacle(in MonitorAnswer? answer, int id) => answer switch
    {
        null => $"replica {id} cannot be reached",
        { } known when IsRecovering(known) => $"replica {id} is recovering",
        { Activity: ReplicaActivity.Fetching } => $"replica {id} is fetching state",
        { Activity: ReplicaActivity.Diverged } => $"replica {id} repairs its state",
        { Activity: ReplicaActivity.Silent } => $"replica {id} may have forgotten votes and does not vote yet",
        _ => null,
    };
}
