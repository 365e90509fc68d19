using BfsClient.Commands.Terminal;

namespace BfsClient.Commands.Status;

/// <summary>Whether each replica has checked all its pages in time. It passes only if all say so.</summary>
internal static class ScrubCheck
{
    public static HealthCheck Of(ClusterStatus status)
    {
        var found = new Findings(CheckNames.Scrubbing);
        var unknown = new List<(int Id, string Why)>();
        long windowMicros = 0;
        for (int id = 0; id < status.Config.N; id++)
        {
            switch (status.ScrubOf(id))
            {
                case null:
                    unknown.Add((id, "not reported by"));
                    break;
                case { PeriodMicros: null }:
                    unknown.Add((id, "scrubbing is off on"));
                    break;
                case { IsOverdue: true, WaitedMicros: { } waited, PeriodMicros: { } period }:
                    found.Warn($"replica {id} has completed no scrubbing pass for {TimeText.Of(waited)}, though one is "
                        + $"due every {TimeText.Of(period)}", $"test the disk of {status.Config.Replicas[id].Host}, "
                        + $"and run bfs recover {id} there; if the disk is only busy, raise scrubHours");
                    break;
                case { LastBeganAgoMicros: { } began }:
                    windowMicros = Math.Max(windowMicros, began);
                    break;
                case { BeganAgoMicros: null }:
                    // Without a time it could never become overdue.
                    found.Warn($"the record of the scrubbing of replica {id} is in doubt",
                        $"on {status.Config.Replicas[id].Host}, read bfs recoveries, and run bfs recover {id}");
                    break;
                default:
                    unknown.Add((id, "no pass is complete yet on"));
                    break;
            }
        }
        if (unknown.Count == 0)
        {
            return found.Or($"each replica has checked all its pages within the last {TimeText.Of(windowMicros)}");
        }
        return found.OrUnknown(string.Join("; ", unknown.GroupBy(replica => replica.Why, replica => replica.Id)
            .Select(group => $"{group.Key} {Findings.Replicas([.. group])}")));
    }
}
