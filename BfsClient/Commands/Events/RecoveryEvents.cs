using BfsClient.Commands.Status;
using BfsClient.Commands.Terminal;
using BfsCore.Supervisor;

namespace BfsClient.Commands.Events;

/// <summary>Recoveries: all that this machine has recorded, and the last one of each other replica.</summary>
internal static class RecoveryEvents
{
    public static IEnumerable<ClusterEvent> Of(IReadOnlyList<RecoveryRecord> recorded, ClusterStatus status)
    {
        foreach (RecoveryRecord record in recorded)
        {
            yield return Of(record);
        }
        foreach (int id in Enumerable.Range(0, status.Config.N).Except(recorded.Select(record => record.Replica)))
        {
            if (status.Misbehavior.LastRecovery(id) is { } time)
            {
                yield return new(time, EventKind.Recovery, HealthLevel.Ok, id, $"replica {id} was recovered");
            }
        }
    }

    /// <summary>It names no file: the status page shows it to people who may not see the drive.</summary>
    private static ClusterEvent Of(RecoveryRecord record)
    {
        string text = record.Outcome switch
        {
            "recovered" => $"replica {record.Replica} was recovered in "
                + $"{TimeText.Of((long)(record.TotalMillis * 1000))} ({record.Cause})",
            "repaired" => $"replica {record.Replica} repaired damage ({record.Cause})",
            RecoveryRecord.Refused => $"the recovery of replica {record.Replica} was refused ({record.Cause})",
            _ => $"the recovery of replica {record.Replica} {record.Outcome} ({record.Cause})",
        };
        string?[] findings =
        [
            record.Error,
            record.PagesCorrupt > 0 ? $"damaged pages: {record.PagesCorrupt}" : null,
            record.DamagedFragments is null ? null : "fragments were damaged",
            record.ProgramFiles.Count > 0 ? $"altered program files: {record.ProgramFiles.Count}" : null,
        ];
        bool isRoutine = record.Outcome == "recovered" && findings.All(finding => finding is null);
        return new ClusterEvent(record.Time.ToUniversalTime(), EventKind.Recovery,
            isRoutine ? HealthLevel.Ok : HealthLevel.Warning, record.Replica,
            string.Join("; ", findings.OfType<string>().Prepend(text)));
    }
}
