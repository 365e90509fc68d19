using BfsDrive.Protocol;

namespace BfsClient.Commands.Members;

/// <summary>A <see cref="DriveCommand"/> in plain words, for those who sign it.</summary>
internal static class DriveCommandText
{
    private const long NanosPerSecond = 1_000_000_000;

    public static readonly SnapshotPeriods[] Periods =
        [SnapshotPeriods.Minutely, SnapshotPeriods.Hourly, SnapshotPeriods.Daily, SnapshotPeriods.Weekly];

    public static string Summary(ReadOnlySpan<byte> bytes)
    {
        if (DriveCommand.Read(bytes) is not { } command)
        {
            return $"run a command that this build cannot read: {Convert.ToHexStringLower(bytes)}";
        }
        string?[] parts =
        [
            command.Deleted.Count switch
            {
                0 => null,
                1 => $"delete the snapshot with the id {command.Deleted[0]}",
                int count => $"delete the {count} snapshots with the ids {string.Join(", ", command.Deleted)}",
            },
            command.Schedule is { } schedule ? $"set the schedule of snapshots to: {Of(schedule)}" : null,
        ];
        return parts is [null, null] ? "do nothing" : string.Join(", and ", parts.OfType<string>());
    }

    public static IEnumerable<string> Details(ReadOnlySpan<byte> bytes)
    {
        var command = DriveCommand.Read(bytes);
        string?[] lines =
        [
            command?.Deleted.Count > 0 ? "a deleted snapshot cannot be brought back" : null,
            command?.Schedule is { KeepNanos: > 0 and var nanos }
                ? $"nobody can delete a snapshot that is taken from now on for {Age(nanos)}, even on a full drive"
                : null,
        ];
        return lines.OfType<string>();
    }

    public static string Of(SnapshotSchedule schedule)
    {
        string[] kept = [.. Periods.Where(p => schedule.KeptOf(p) > 0).Select(p => $"{schedule.KeptOf(p)} {Of(p)}")];
        return (kept.Length == 0 ? "off" : "keep " + string.Join(", ", kept))
            + (schedule.KeepNanos == 0 ? "; no minimum age" : $"; minimum age {Age(schedule.KeepNanos)}");
    }

    public static string Of(SnapshotPeriods period) => period.ToString().ToLowerInvariant();

    /// <summary>Rounded up.</summary>
    public static long Seconds(long nanos) => (nanos + NanosPerSecond - 1) / NanosPerSecond;

    /// <summary>Exact, and in days too where a smaller unit would hide how long it is.</summary>
    public static string Age(long nanos)
    {
        long seconds = Seconds(nanos), days = seconds / TimeSpan.SecondsPerDay;
        if (seconds % TimeSpan.SecondsPerDay == 0)
        {
            return days == 1 ? "1 day" : $"{days} days";
        }
        string exact = (seconds % TimeSpan.SecondsPerHour, seconds % TimeSpan.SecondsPerMinute) switch
        {
            (0, _) => $"{seconds / TimeSpan.SecondsPerHour} h",
            (_, 0) => $"{seconds / TimeSpan.SecondsPerMinute} min",
            _ => $"{seconds} s",
        };
        return days < 2 ? exact : $"{exact} (over {days} days)";
    }
}
