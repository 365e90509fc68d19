using BfsCore.Host;
using BfsCore.Net.Calls;
using BfsCore.Platform;

namespace BfsCore.Supervisor;

/// <summary>
/// Decides whether a replica may be stopped for a recovery now, so that at most f are missing (pitfall 40). Monitors
/// that decide at the same moment exclude each other without a clock: each replica first shows as recovering, and
/// its monitor then looks at the others again.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed class RecoveryAdmission(ReplicaId id, IMonitoredReplica replica)
{
    /// <summary>A replica that hangs or is compromised must not postpone its recovery.</summary>
    private static readonly TimeSpan AnnounceTimeout = TimeSpan.FromSeconds(1);

    /// <summary>Replicas of earlier releases never answer.</summary>
    private static readonly TimeSpan FiguresTimeout = TimeSpan.FromMilliseconds(500);

    private volatile TaskCompletionSource? _announced;

    /// <summary>Handles a line from the replica. Thread-safe.</summary>
    public void OnLine(ControlLine line)
    {
        if (line.Kind == ControlLine.Announced)
        {
            _announced?.TrySetResult();
        }
    }

    /// <param name="answers">Of all replicas, a moment ago.</param>
    /// <param name="insists">The recovery is overdue, and waits only if the drive needs the replica.</param>
    /// <returns>Why the recovery must wait; null if it may start at once.</returns>
    public async Task<string?> FirstObstacleAsync(ClusterConfig config, MonitorAnswer?[] answers, bool insists)
    {
        // A replica that is missing already makes nothing worse, but its recovery needs the rest of a quorum to end.
        bool isMissing = !replica.IsRunning || (config.Quorums.Lying > 0 && !OtherReplicas.IsHealthy(answers, id));
        int needed = isMissing ? config.Quorum - 1 : config.Quorum;
        string? obstacle = Judge(answers);
        if (obstacle is not null || !replica.IsRunning)
        {
            return obstacle;
        }
        var announced = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        _announced = announced;
        replica.Send(new ControlLine { Kind = ControlLine.Announce });
        await announced.Task.EndsWithinAsync(AnnounceTimeout).ConfigureAwait(false);
        return Judge(await MonitorClient.AskAllAsync(config, OtherReplicas.AnswerTimeout).ConfigureAwait(false));

        string? Judge(MonitorAnswer?[] seen) =>
            insists && OtherReplicas.CountHealthy(seen, id) >= needed ? null : OtherReplicas.FirstObstacle(seen, id);
    }

    /// <summary>
    /// A recovery keeps fragments that are needed, and only makes readers wait. So an overdue one does not ask this,
    /// and no claim of missing fragments holds it up for long.
    /// </summary>
    /// <param name="answers">Of all replicas, a moment ago.</param>
    /// <returns>Why chunks might be unreadable meanwhile; null if none would be.</returns>
    public async Task<string?> FragmentObstacleAsync(ClusterConfig config, MonitorAnswer?[] answers)
    {
        if (!replica.IsRunning || config.F == 0 || !OtherReplicas.IsHealthy(answers, id)
            || OtherReplicas.FirstObstacle(answers, id) is not null)
        {
            return null;
        }
        ReplicaFigures?[] figures = await Questions.Figures.AskAllAsync(config, FiguresTimeout).ConfigureAwait(false);
        return new ChunkCensus(config, figures).Without(id);
    }

    /// <summary>Call after the recovery, or if there is none after all.</summary>
    public void Withdraw()
    {
        if (_announced is not null)
        {
            _announced = null;
            replica.Send(new ControlLine { Kind = ControlLine.Withdraw });
        }
    }
}
