using System.Globalization;
using System.Text.Json;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Model;
using BfsCore.Model.Configuration;
using BfsCore.Net.Calls;
using BfsCore.Net.Channels;
using BfsCore.Supervisor;

namespace BfsClient.Commands.Status;

/// <summary>
/// A cluster's status as one JSON object. Unknown values, such as an unreachable replica's, are null.
/// </summary>
internal static class StatusJson
{
    public static string Write(ClusterStatus status) =>
        JsonSerializer.Serialize(Cluster(status), StatusJsonContext.Default.ClusterJson);

    private static string NameOf(Enum value) => JsonNamingPolicy.CamelCase.ConvertName(value.ToString());

    private static ClusterJson Cluster(ClusterStatus status)
    {
        (ClusterConfig config, ClockSkew clocks) = (status.Config, status.Clocks);
        Redundancy redundancy = status.Redundancy;
        DriveState? drive = status.Drive;
        return new ClusterJson(config.N, config.F, config.Mode == ClusterMode.NoRep ? null : config.Tolerates.Name(),
            FaultModelText.Caveat(config), NameOf(config.Durability), status.View, status.Primary.Value,
            status.PrimaryAnswers, status.ViewChanging, status.Version, status.Health, status.FaultsTolerated,
            [.. status.Checks.Select(check =>
                new CheckJson(check.Name, NameOf(check.Level), check.Cause, check.Remedy, check.IsUnknown))],
            status.Usage is { } u ? new(u.SizeBytes, u.UsedBytes, u.AvailableBytes, u.Inodes, u.UsedInodes) : null,
            status.Misbehavior.ToJson(),
            new(Round(clocks.SpreadSeconds), Round(clocks.LocalAheadSeconds), Round(clocks.AgreedAheadSeconds)),
            [.. status.Alarms], [.. config.Replicas.Select(replica => Replica(status, replica.Id))],
            redundancy.Census.Layout is { } layout ? NameOf(layout) : null, Chunks(redundancy), drive?.IsSealed,
            Snapshots(drive), drive is null ? null : new(drive.Quotas, drive.FullestQuotaPercent),
            ClientCensus.Of(status),
            status.Mounts?.Select(mount => new MountJson(mount.MountPoint, mount.IsAlive)).ToArray(),
            [.. status.Conflicts.Select(conflict => new ConflictJson(conflict.Time, conflict.Text))]);
    }

    private static SnapshotsJson? Snapshots(DriveState? drive) => drive is null ? null : new(drive.Snapshots,
        drive.SnapshotBytes, Seconds(drive.NewestSnapshotAgeMicros), Seconds(drive.SnapshotPeriodMicros),
        drive.IsSnapshotOverdue);

    private static ChunksJson Chunks(Redundancy redundancy) => new(redundancy.Census.Bytes,
        redundancy.Census.DataFragments, redundancy.DegradedBytes, Seconds(redundancy.DegradedMicros),
        redundancy.Census.LostBytes, redundancy.FaultsTolerated);

    private static FragmentsJson? Fragments(Redundancy redundancy, int id)
    {
        (Lack? lack, FragmentReport? report) = (redundancy.LackOf(id), redundancy.Census.Reports[id]);
        return lack is null && report is null ? null : new(lack?.Bytes, Seconds(lack?.Micros), report?.LostBytes,
            report?.RepairedBytes, report?.BytesPerSecond, Seconds(report?.StalledMicros), report?.Damaged);
    }

    private static ReplicaJson Replica(ClusterStatus status, ReplicaId id)
    {
        MonitorAnswer? answer = status.Answers[id.Value];
        BuildReport? build = status.Builds[id.Value];
        // Known on the replica's machine only.
        MonitorLine? monitor = status.Monitors.GetValueOrDefault(id.Value);
        return new ReplicaJson(id.Value, answer?.Pid, Reachable: answer is not null,
            Is: answer is { } known ? status.Activity(known) : status.Unreachable(id), status.IsPrimary(id),
            build?.Build, build?.Speaks, answer?.View, answer?.LastExecuted, answer?.LastCommitted,
            answer?.StableCheckpoint, answer?.StableDigest.ToString(), Math.Round(status.RequestsPerSecond(id), 1),
            answer?.ViewChanges, answer?.ViewChanging, LastViewChange(answer), Transfer(status, id.Value),
            Scrubbing(answer), Recovery(answer), monitor?.NextRecovery?.ToString("O", CultureInfo.InvariantCulture),
            answer?.SpaceLeftBytes, Problem: answer is null ? monitor?.Problem : null, monitor?.Refusal,
            Blank: answer is { IsBlank: true }, Round(status.Clocks.OffsetSeconds(id)), Links(status.Links[id.Value]),
            ScrubPass(status.ScrubOf(id.Value)), Saving(status.SaveOf(id.Value)),
            Fragments(status.Redundancy, id.Value));
    }

    private static ViewChangeJson? LastViewChange(MonitorAnswer? answer) => answer is { ViewChanges: > 0 } a
        ? new(a.ViewChangeFrom, a.ViewChangeTo, ClusterStatus.Reason(a.ViewChangeReason),
            Math.Round(a.ViewChangeAgoMicros / 1e6, 3), Math.Round(a.ViewChangeTookMicros / 1e3, 3))
        : null;

    private static TransferJson? Transfer(ClusterStatus status, int id) =>
        status.Answers[id] is { } a && status.TransferOf(id) is { } t
            ? new(a.TransferTarget, a.TransferPages, a.TransferMissing, t.Percent, t.PagesLeft, t.BytesPerSecond,
                Seconds(t.MicrosLeft), Seconds(t.StalledMicros))
            : null;

    private static ScrubPassJson? ScrubPass(ScrubStatus? scrub) => scrub is { } s
        ? new(Seconds(s.PeriodMicros), s.PagesChecked, s.PagesInPass, s.Percent, Seconds(s.LastBeganAgoMicros),
            Seconds(s.LastEndedAgoMicros), s.IsOverdue)
        : null;

    private static SavingJson? Saving(SaveStatus? save) => save is { } s
        ? new(Seconds(s.FailingMicros), Seconds(s.FetchedMicros), s.IsOverdue) : null;

    private static ScrubbingJson? Scrubbing(MonitorAnswer? answer) => answer is { } a
        ? new(a.FilesWereDamaged, a.PagesChecked, a.PagesScrubbed, a.PagesDamaged, a.PagesFetched) : null;

    private static RecoveryPhaseJson? Recovery(MonitorAnswer? answer) =>
        answer?.Recovery is { Phase: not RecoveryPhase.None } recovery
            ? new(NameOf(recovery.Phase), recovery.Bound.Value, recovery.RequestSeq.Value, recovery.Point.Value) : null;

    private static LinkJson[]? Links(LinkReport[]? links) => links?
        .Select((link, to) => new LinkJson(to, link.Sent, link.SentAgain, link.RoundTripMicros))
        .Where(link => link.Sent > 0).ToArray();

    private static double? Seconds(long? micros) => Round(micros / 1e6);

    private static double? Round(double? seconds) => seconds is { } known ? Math.Round(known, 3) : null;
}
