using BfsClient.Commands.Terminal;
using BfsCore.Net.Calls;

namespace BfsClient.Commands.Status;

/// <summary>Whether each replica has its fragment of every chunk. It passes only if all say so.</summary>
internal static class RedundancyCheck
{
    private const string Wait = "wait for the repair: bfs status --wait 600";

    public static HealthCheck Of(ClusterStatus status)
    {
        var found = new Findings(CheckNames.Redundancy);
        Redundancy redundancy = status.Redundancy;
        ChunkCensus census = redundancy.Census;
        if (!redundancy.HasChunks)
        {
            // Replicas that have no chunk store say nothing.
            bool mayHaveChunks = census.NeededFragments > 0 || census.Reports.Any(report => report is not null);
            return census.Bytes is null && (!status.HasQuorum || mayHaveChunks)
                ? found.OrUnknown("too few replicas have checked their fragments")
                : found.Or("the drive has no chunks");
        }
        AddLost(found, status, census);
        AddDegraded(found, redundancy);
        foreach (int id in redundancy.Lacking)
        {
            AddReplica(found, status, redundancy, id);
        }
        int[] unsure = [.. redundancy.Unknown.Union(Enumerable.Range(0, status.Config.N).Except(status.Answering))];
        return unsure.Length > 0 ? found.OrUnknown($"the fragments of {Findings.Replicas(unsure)} are not known yet")
            : found.Or($"each replica has its fragments of {Findings.Bytes(census.Bytes ?? 0)} of chunks; any "
                + $"{census.DataFragments} of the {status.Config.N} yield them");
    }

    private static void AddLost(Findings found, ClusterStatus status, ChunkCensus census)
    {
        if (census.LostBytes is > 0 and { } lost)
        {
            found.Fail($"too few replicas have fragments of {Findings.Bytes(lost)} of chunks, so reading them fails",
                "bring back the chunks/ of a disk that was taken out; otherwise read all files, as with \"find DIR "
                    + "-type f -exec cat {} + > /dev/null\", and restore or remove those that fail");
            return;
        }
        foreach (int id in status.Answering)
        {
            if (census.Reports[id] is { IsKnown: true, LostBytes: > 0 } report)
            {
                found.Warn($"replica {id} finds too few fragments of {Findings.Bytes(report.LostBytes)} of chunks, "
                    + "which is not confirmed", $"if that lasts, run bfs recover {id} on its machine");
            }
        }
    }

    /// <summary>A replica that lacks fragments and one that falsely says so are equally useless for them.</summary>
    private static void AddDegraded(Findings found, Redundancy redundancy)
    {
        IReadOnlyList<int> lacking = redundancy.Lacking;
        if (lacking.Count == 0)
        {
            return;
        }
        string cause = $"{(lacking.Count > 1 ? "up to " : "")}{Findings.Bytes(redundancy.DegradedBytes ?? 0)} of "
            + $"{Findings.Bytes(redundancy.Census.Bytes ?? 0)} of chunks have less than full redundancy"
            + (redundancy.DegradedMicros is { } micros ? $", for {TimeText.Of(micros)}" : "");
        const string careful = "take no other replica out of service meanwhile";
        if (redundancy.MostSpare <= 0 && lacking.Count > 1)
        {
            found.Fail($"{cause}, and one more fault would lose data", careful);
        }
        else
        {
            found.Warn(redundancy.LeastSpare <= 0 ? $"{cause}, and one more fault might lose data" : cause, careful);
        }
    }

    private static void AddReplica(Findings found, ClusterStatus status, Redundancy redundancy, int id)
    {
        string host = status.Config.Replicas[id].Host;
        if (redundancy.RepairOf(id) is { } repair)
        {
            found.Warn($"replica {id} rebuilds fragments: {repair}", redundancy.IsStalled(id)
                ? $"on {host}, read replica-{id}/replica.log, check the disk's space, and run bfs doctor" : Wait);
        }
        else
        {
            found.Warn($"the fragments of replica {id} cannot be reached", $"start or replace replica {id}");
        }
    }
}
