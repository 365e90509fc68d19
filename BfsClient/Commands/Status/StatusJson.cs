using System.Text;
using System.Text.Json;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Hosting.Net;
using BfsCore.Hosting.Recovery;
using BfsCore.Replication;

namespace BfsClient.Commands.Status;

/// <summary>
/// A cluster's status as one JSON object. Unknown values, such as an unreachable replica's, are null.
/// </summary>
internal static class StatusJson
{
    public static string Write(ClusterStatus status)
    {
        using var stream = new MemoryStream();
        using (var json = new Utf8JsonWriter(stream))
        {
            json.WriteStartObject();
            json.WriteNumber("n", status.Config.N);
            json.WriteNumber("f", status.Config.F);
            json.WriteString("tolerates",
                status.Config.Mode == ClusterMode.NoRep ? null : status.Config.Tolerates.Name());
            json.WriteString("caveat", FaultModelText.Caveat(status.Config));
            json.WriteString("durability",
                JsonNamingPolicy.CamelCase.ConvertName(status.Config.Durability.ToString()));
            json.WriteNumber("view", status.View);
            json.WriteNumber("primary", status.Primary.Value);
            json.WriteBoolean("primaryReachable", status.PrimaryAnswers);
            json.WriteBoolean("viewChanging", status.ViewChanging);
            WriteNumber(json, "version", status.Version);
            WriteChecks(json, status);
            WriteUsage(json, status.Usage);
            status.Misbehavior.WriteJson(json);
            WriteClocks(json, status.Clocks);
            json.WriteStartArray("alarms");
            foreach (int id in status.Alarms)
            {
                json.WriteNumberValue(id);
            }
            json.WriteEndArray();
            json.WriteStartArray("replicas");
            foreach (ReplicaInfo replica in status.Config.Replicas)
            {
                WriteReplica(json, status, replica.Id);
            }
            json.WriteEndArray();
            json.WriteEndObject();
        }
        return Encoding.UTF8.GetString(stream.GetBuffer(), 0, (int)stream.Length);
    }

    private static void WriteReplica(Utf8JsonWriter json, ClusterStatus status, ReplicaId id)
    {
        MonitorAnswer? answer = status.Answers[id.Value];
        json.WriteStartObject();
        json.WriteNumber("id", id.Value);
        WriteNumber(json, "pid", answer?.Pid);
        json.WriteBoolean("reachable", answer is not null);
        json.WriteString("is", answer is { } known ? status.Activity(known) : status.Unreachable(id));
        json.WriteBoolean("isPrimary", status.IsPrimary(id));
        json.WriteString("build", status.Builds[id.Value]?.Build);
        WriteNumber(json, "speaksVersion", status.Builds[id.Value]?.Speaks);
        WriteNumber(json, "view", answer?.View);
        WriteNumber(json, "lastExecuted", answer?.LastExecuted);
        WriteNumber(json, "lastCommitted", answer?.LastCommitted);
        WriteNumber(json, "stableCheckpoint", answer?.StableCheckpoint);
        json.WriteString("stableDigest", answer?.StableDigest.ToString());
        json.WriteNumber("requestsPerSecond", Math.Round(status.RequestsPerSecond(id), 1));
        WriteViewChanges(json, answer);
        WriteTransfer(json, answer);
        WriteChecking(json, answer);
        WriteRecovery(json, status, id);
        WriteNumber(json, "diskSpaceLeft", answer?.SpaceLeftBytes);
        json.WriteString("problem", answer is null && status.Monitors.TryGetValue(id.Value, out MonitorLine? monitor)
            ? monitor.Problem : null);
        json.WriteString("recoveryRefused", status.Monitors.GetValueOrDefault(id.Value)?.Refusal);
        json.WriteBoolean("blank", answer is { IsBlank: true });
        WriteSeconds(json, "clockOffsetSeconds", status.Clocks.OffsetSeconds(id));
        WriteLinks(json, status.Links[id.Value]);
        json.WriteEndObject();
    }

    private static void WriteChecks(Utf8JsonWriter json, ClusterStatus status)
    {
        json.WriteNumber("health", status.Health);
        json.WriteNumber("faultsTolerated", status.FaultsTolerated);
        json.WriteStartArray("checks");
        foreach (HealthCheck check in status.Checks)
        {
            json.WriteStartObject();
            json.WriteString("name", check.Name);
            json.WriteString("level", check.LevelName);
            json.WriteString("cause", check.Cause);
            json.WriteString("remedy", check.Remedy);
            json.WriteEndObject();
        }
        json.WriteEndArray();
    }

    private static void WriteUsage(Utf8JsonWriter json, DriveUsage? usage)
    {
        if (usage is null)
        {
            json.WriteNull("usage");
            return;
        }
        json.WriteStartObject("usage");
        json.WriteNumber("sizeBytes", usage.SizeBytes);
        json.WriteNumber("usedBytes", usage.UsedBytes);
        json.WriteNumber("availableBytes", usage.AvailableBytes);
        json.WriteNumber("inodes", usage.Inodes);
        json.WriteNumber("usedInodes", usage.UsedInodes);
        json.WriteEndObject();
    }

    private static void WriteClocks(Utf8JsonWriter json, ClockSkew clocks)
    {
        json.WriteStartObject("clocks");
        WriteSeconds(json, "skewSeconds", clocks.SpreadSeconds);
        WriteSeconds(json, "localAheadSeconds", clocks.LocalAheadSeconds);
        WriteSeconds(json, "agreedAheadSeconds", clocks.AgreedAheadSeconds);
        json.WriteEndObject();
    }

    private static void WriteSeconds(Utf8JsonWriter json, string name, double? value)
    {
        if (value is { } seconds)
        {
            json.WriteNumber(name, Math.Round(seconds, 3));
        }
        else
        {
            json.WriteNull(name);
        }
    }

    /// <summary>The replica's link statistics; null if it sent no report.</summary>
    private static void WriteLinks(Utf8JsonWriter json, LinkReport[]? links)
    {
        if (links is null)
        {
            json.WriteNull("links");
            return;
        }
        json.WriteStartArray("links");
        for (int i = 0; i < links.Length; i++)
        {
            if (links[i].Sent > 0)
            {
                json.WriteStartObject();
                json.WriteNumber("to", i);
                json.WriteNumber("sent", links[i].Sent);
                json.WriteNumber("sentAgain", links[i].SentAgain);
                json.WriteNumber("roundTripMicros", links[i].RoundTripMicros);
                json.WriteEndObject();
            }
        }
        json.WriteEndArray();
    }

    /// <summary>
    /// The recovery for which the replica was started, or null. The monitor's fields are known on its machine only.
    /// </summary>
    private static void WriteRecovery(Utf8JsonWriter json, ClusterStatus status, ReplicaId id)
    {
        if (status.Answers[id.Value] is { Recovery: { Phase: not RecoveryPhase.None } recovery })
        {
            json.WriteStartObject("recovery");
            json.WriteString("phase", JsonNamingPolicy.CamelCase.ConvertName(recovery.Phase.ToString()));
            json.WriteNumber("bound", recovery.Bound.Value);
            json.WriteNumber("requestSeq", recovery.RequestSeq.Value);
            json.WriteNumber("point", recovery.Point.Value);
            json.WriteEndObject();
        }
        else
        {
            json.WriteNull("recovery");
        }
        status.Monitors.TryGetValue(id.Value, out MonitorLine? monitor);
        json.WriteString("nextRecovery", monitor?.NextRecovery is { } next
            ? next.ToString("O", System.Globalization.CultureInfo.InvariantCulture) : null);
    }

    /// <summary>The results of scrubbing since the replica's start (§5.3.3).</summary>
    private static void WriteChecking(Utf8JsonWriter json, MonitorAnswer? answer)
    {
        if (answer is not { } known)
        {
            json.WriteNull("state");
            return;
        }
        json.WriteStartObject("state");
        json.WriteBoolean("filesWereDamaged", known.FilesWereDamaged);
        json.WriteNumber("pagesChecked", known.PagesChecked);
        json.WriteNumber("pagesScrubbed", known.PagesScrubbed);
        json.WriteNumber("pagesDamaged", known.PagesDamaged);
        json.WriteNumber("pagesFetched", known.PagesFetched);
        json.WriteEndObject();
    }

    private static void WriteViewChanges(Utf8JsonWriter json, MonitorAnswer? answer)
    {
        WriteNumber(json, "viewChanges", answer?.ViewChanges);
        if (answer is { } known)
        {
            json.WriteBoolean("viewChanging", known.ViewChanging);
        }
        else
        {
            json.WriteNull("viewChanging");
        }
        if (answer is not { ViewChanges: > 0 } change)
        {
            json.WriteNull("lastViewChange");
            return;
        }
        json.WriteStartObject("lastViewChange");
        json.WriteNumber("from", change.ViewChangeFrom);
        json.WriteNumber("to", change.ViewChangeTo);
        json.WriteString("reason", ClusterStatus.Reason(change.ViewChangeReason));
        json.WriteNumber("secondsAgo", Math.Round(change.ViewChangeAgoMicros / 1e6, 3));
        json.WriteNumber("tookMillis", Math.Round(change.ViewChangeTookMicros / 1e3, 3));
        json.WriteEndObject();
    }

    private static void WriteTransfer(Utf8JsonWriter json, MonitorAnswer? answer)
    {
        if (answer is not { TransferTarget: > 0 } transfer)
        {
            json.WriteNull("transfer");
            return;
        }
        json.WriteStartObject("transfer");
        json.WriteNumber("checkpoint", transfer.TransferTarget);
        json.WriteNumber("pagesFetched", transfer.TransferPages);
        json.WriteNumber("pagesKnownMissing", transfer.TransferMissing);
        WriteNumber(json, "percent", ClusterStatus.TransferPercent(transfer));
        json.WriteEndObject();
    }

    private static void WriteNumber(Utf8JsonWriter json, string name, long? value)
    {
        if (value is { } number)
        {
            json.WriteNumber(name, number);
        }
        else
        {
            json.WriteNull(name);
        }
    }
}
