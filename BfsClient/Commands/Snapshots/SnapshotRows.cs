using System.Text.Json.Serialization;
using BfsClient.Commands.Members;
using BfsDrive.Protocol;

namespace BfsClient.Commands.Snapshots;

/// <summary>The JSON of "bfs snapshot list".</summary>
internal sealed record SnapshotRows(IReadOnlyList<SnapshotRow> Snapshots, long HeldBytes, bool IsHidden,
    ScheduleRow Schedule, RestoreRow? Restore)
{
    public static SnapshotRows Of(SnapshotList list) => new([.. list.Snapshots.Select(SnapshotRow.Of)],
        list.HeldBlocks * SnapshotQueries.BlockBytes, list.IsHidden, ScheduleRow.Of(list.Schedule),
        list.Restore.Phase == RestorePhase.None ? null : RestoreRow.Of(list));
}

internal sealed record SnapshotRow(string Name, uint Id, DateTimeOffset Time, string Origin,
    IReadOnlyList<string> Periods, string State, long ProtectedSeconds, long ExclusiveBytes, bool IsCounted,
    bool MissesMount)
{
    public static SnapshotRow Of(SnapshotInfo one) => new(one.Name, one.Id, one.Time,
        one.Periods == SnapshotPeriods.None ? "manual" : "schedule", [.. SnapshotText.Periods(one)],
        one switch { { IsDeleted: true } => "deleted", { IsPending: true } => "pending", _ => "ready" },
        DriveCommandText.Seconds(one.ProtectedNanos),
        one.ExclusiveBlocks * SnapshotQueries.BlockBytes, one.IsCounted, one.MissesMount);
}

internal sealed record ScheduleRow(int Minutely, int Hourly, int Daily, int Weekly, long KeepAtLeastSeconds)
{
    public static ScheduleRow Of(SnapshotSchedule schedule) => new(schedule.Minutely, schedule.Hourly, schedule.Daily,
        schedule.Weekly, DriveCommandText.Seconds(schedule.KeepNanos));
}

/// <param name="Source">Null if that snapshot has been deleted; likewise <paramref name="Undo"/>.</param>
internal sealed record RestoreRow(string State, string? Source, string? Undo, string? Error, long Files, long Bytes)
{
    /// <summary>Only in the result of "bfs snapshot restore".</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public PlanRow? Plan { get; init; }

    public static RestoreRow Of(SnapshotList list)
    {
        RestoreStatus restore = list.Restore;
        string state = (restore.Phase, restore.Error) switch
        {
            (RestorePhase.Waiting, _) => "waiting",
            (RestorePhase.Running, Errno.EAGAIN) => "paused",
            (RestorePhase.Running, _) => "running",
            (RestorePhase.None, Errno.Ok) => "planned",
            (_, Errno.Ok) => "done",
            (_, Errno.EINTR) => "cancelled",
            _ => "failed",
        };
        Errno error = restore.IsPaused ? Errno.ENOSPC : restore.Error;
        return new(state, list.Find(restore.Source)?.Name, list.Find(restore.Undo)?.Name,
            error == Errno.Ok ? null : error.ToString(), restore.Files, restore.Bytes)
        {
            Plan = list.Report is { } report ? PlanRow.Of(report) : null,
        };
    }
}

/// <param name="HasBegun">False if the live drive is unchanged.</param>
internal sealed record PlanRow(bool HasBegun, long Moved, long Created, long Changed, long Removed, long NeededBytes,
    long FreeBytes, IReadOnlyList<string> Warnings)
{
    public static PlanRow Of(RestoreReport report) => new(report.Plan.HasBegun, report.Plan.Moved, report.Plan.Created,
        report.Plan.Changed, report.Plan.Removed, report.Plan.NeededBlocks * SnapshotQueries.BlockBytes,
        report.Plan.FreeBlocks * SnapshotQueries.BlockBytes, [.. RestoreText.Notes(report)]);
}

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase)]
[JsonSerializable(typeof(SnapshotRows))]
[JsonSerializable(typeof(List<Difference>))]
internal sealed partial class SnapshotRowsJson : JsonSerializerContext;
