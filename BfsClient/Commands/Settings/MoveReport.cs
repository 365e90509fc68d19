using System.Diagnostics;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Net.Calls;

namespace BfsClient.Commands.Settings;

/// <summary>Waits for a replica that has moved, and says what to do if it does not come back by itself.</summary>
internal static class MoveReport
{
    private static readonly TimeSpan AnswerTimeout = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(100);

    /// <summary>A replica that the others no longer send to learns of its move within about 5 s.</summary>
    private static readonly TimeSpan RestartTimeout = TimeSpan.FromSeconds(15);

    /// <param name="replica">With its new address.</param>
    public static string Of(ClusterConfig members, ReplicaInfo replica)
    {
        int id = replica.Id.Value;
        return $"replica {id} is at {UserText.Of(replica.Host)}, UDP and TCP port {replica.Port} from now on"
            + (Returns(members, replica)
                ? ", and answers there"
                : ", but does not answer there yet. If that is another machine, stop the replica, copy cluster.json "
                    + $"and members/ there, and move replica-{id}/, keys/replica-{id}.key and any keys/"
                    + "administrator.key there (docs/reference/configuration.md, Moving a replica). Then run on "
                    + "that machine: "
                    + $"bfs replica start {id}");
    }

    /// <summary>A process that is older than this one may answer too, on all addresses; it is about to exit.</summary>
    private static bool Returns(ClusterConfig members, ReplicaInfo replica)
    {
        using var self = Process.GetCurrentProcess();
        return Busy.Until($"waiting for replica {replica.Id.Value} at its new address",
            () => MonitorClient.AskAsync(members, replica, AnswerTimeout).GetAwaiter().GetResult()?.UptimeMicros
                < (DateTime.Now - self.StartTime).TotalMicroseconds,
            RestartTimeout, PollInterval);
    }
}
