using BfsCore.Engine.Core;
using BfsCore.Supervisor;

namespace BfsClient.Commands.Status;

/// <summary>What a status says of one replica: by its own word, its monitor's, or that of a correct other.</summary>
internal static class ReplicaConditions
{
    /// <summary>It counts towards the faults that the drive tolerates.</summary>
    public static bool IsDependable(this ClusterStatus status, int replica) =>
        status.IsInService(replica) && !status.Misbehavior.Faulty.Contains(replica)
        && status.SaveOf(replica) is not { IsOverdue: true };

    /// <returns>Null if it fetches nothing, or does not answer.</returns>
    public static TransferStatus? TransferOf(this ClusterStatus status, int replica) =>
        TransferStatus.Of(status.Answers[replica], status.Figures[replica]);

    /// <returns>Null if it does not say.</returns>
    public static SaveStatus? SaveOf(this ClusterStatus status, int replica) =>
        status.Answers[replica] is null ? null : SaveStatus.Of(status.Figures[replica]);

    /// <returns>Null if it does not say.</returns>
    public static ScrubStatus? ScrubOf(this ClusterStatus status, int replica) =>
        status.Answers[replica] is null ? null : ScrubStatus.Of(status.Figures[replica]);

    public static bool IsRestored(this ClusterStatus status, int replica) =>
        ((status.Progress?.Restored & status.Progress?.Lagging) >> replica & 1) == 1;

    /// <summary>It is in a recovery, or being restarted for one.</summary>
    public static bool IsRecovering(this ClusterStatus status, int replica)
    {
        if (status.Answers[replica] is { } answer)
        {
            return OtherReplicas.IsRecovering(answer);
        }
        return status.Monitors.TryGetValue(replica, out MonitorLine? monitor)
            ? monitor.RecoveringSince is not null : status.Restarting.Contains(replica);
    }

    public static bool IsRecoveringOnTime(this ClusterStatus status, int replica) =>
        status.IsRecovering(replica) && !status.Alarms.Contains(replica);

    /// <summary>It has been up long enough for the others to have heard it.</summary>
    public static bool HasRunAWhile(this ClusterStatus status, int replica) =>
        status.Answers[replica]?.UptimeMicros >= PeerMonitor.LostMicros && !status.IsRecovering(replica);

    /// <summary>The replicas that it says it has not heard lately.</summary>
    public static IEnumerable<int> Unheard(this ClusterStatus status, int replica) =>
        Enumerable.Range(0, status.Config.N).Where(i => i != replica && (status.Reports[replica] is { } report
            ? report.Peers[i].SilenceMicros >= PeerMonitor.LostMicros
            : (status.Answers[replica]?.MissingPeers >> i & 1) == 1));

    /// <summary>It says that it takes part, and hears the rest of a quorum.</summary>
    public static bool SeemsAble(this ClusterStatus status, int replica) =>
        status.Answers[replica] is { } answer && ClusterStatus.TakesPart(answer) && !OtherReplicas.IsRecovering(answer)
        && status.Config.N - status.Unheard(replica).Count() >= status.Config.Quorum;
}
