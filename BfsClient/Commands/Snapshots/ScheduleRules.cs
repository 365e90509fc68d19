using System.Text.RegularExpressions;
using BfsClient.Commands.Members;
using BfsClient.Commands.Terminal;
using BfsCore.Model.Configuration;
using BfsDrive.Protocol;

namespace BfsClient.Commands.Snapshots;

/// <summary>Reads a minimum age, and finds what speaks against a new schedule.</summary>
internal static partial class ScheduleRules
{
    private const long NanosPerSecond = 1_000_000_000;

    /// <summary>A longer minimum age may be a typo, and the snapshots that get it can never lose it.</summary>
    private const long UsualKeepNanos = 90 * TimeSpan.SecondsPerDay * NanosPerSecond;

    /// <returns>Nanoseconds.</returns>
    /// <exception cref="CommandException">It is no duration, or too long.</exception>
    public static long ParseAge(string text)
    {
        string word = text.Trim().ToLowerInvariant();
        if (word is "0" or "off" or "none")
        {
            return 0;
        }
        decimal? seconds = Ambiguous().IsMatch(text) ? null : Duration.SecondsIn(text);
        return seconds is >= 0 and <= SnapshotSchedule.MaxKeepNanos / NanosPerSecond
            ? (long)Math.Ceiling(seconds.Value) * NanosPerSecond
            : throw UsageError.Of($"--keep-at-least '{text}' is no duration of at most ten years; write for "
                + "example 30m, 12h, 7d, 4w or 0");
    }

    /// <summary>A sentence each; the change needs --force if there is one.</summary>
    public static IEnumerable<string> Risks(SnapshotList now, SnapshotSchedule next)
    {
        if (next.KeepNanos > Math.Max(UsualKeepNanos, now.Schedule.KeepNanos))
        {
            yield return $"nobody could delete a new snapshot for {DriveCommandText.Age(next.KeepNanos)}, even on a "
                + "full drive, and no later schedule shortens that. Check --keep-at-least";
        }
        if (Protected(next) > Math.Max(SnapshotWire.MaxPerOrigin, Protected(now.Schedule)))
        {
            yield return $"{Protected(next)} scheduled snapshots would be protected at once, but only "
                + $"{SnapshotWire.MaxPerOrigin} fit, so the schedule would pause. Choose a shorter --keep-at-least, or "
                + "longer periods";
        }
        if (Surplus(now, next).Except(Surplus(now, now.Schedule)).ToArray() is [var oldest, ..] lost)
        {
            yield return $"the new schedule would let {lost.Length} of the present snapshots expire, from "
                + $"{oldest.Name} on. To keep them, keep the counts";
        }
    }

    /// <summary>How many snapshots the shortest period takes within the minimum age.</summary>
    private static long Protected(SnapshotSchedule schedule) => schedule.KeepNanos / NanosPerSecond / schedule switch
    {
        { Minutely: > 0 } => TimeSpan.SecondsPerMinute,
        { Hourly: > 0 } => TimeSpan.SecondsPerHour,
        { Daily: > 0 } => TimeSpan.SecondsPerDay,
        _ => 7 * TimeSpan.SecondsPerDay,
    };

    /// <summary>
    /// The scheduled snapshots that are not among the newest of any of their periods. One that is off keeps them all.
    /// </summary>
    private static IEnumerable<SnapshotInfo> Surplus(SnapshotList list, SnapshotSchedule schedule)
    {
        SnapshotInfo[] scheduled = [.. list.Snapshots.Where(s => s.Periods != SnapshotPeriods.None && !s.IsDeleted)];
        return scheduled.Except(DriveCommandText.Periods.SelectMany(period =>
            scheduled.Where(s => (s.Periods & period) != 0)
                .TakeLast(schedule.KeptOf(period) is > 0 and var kept ? kept : scheduled.Length)));
    }

    // "6M" may mean months, and "1.000 d" a thousand days. A misreading would leave snapshots unprotected.
    [GeneratedRegex(@"[0-9]\s*M(?![a-zA-Z])|\.[0-9]{3}")]
    private static partial Regex Ambiguous();
}
