using static System.FormattableString;

namespace BfsClient.Commands.Terminal;

/// <summary>Formats a duration for the user: 4.3 s, 12 min, 30 h, 5 days.</summary>
internal static class TimeText
{
    private const double Minute = 60;
    private const double Hour = 60 * Minute;
    private const double Day = 24 * Hour;

    /// <summary>A unit is used up to twice the next one, which bounds the rounding error.</summary>
    public static string Of(long micros)
    {
        // Not a TimeSpan: replicas may lie, and not every number fits into one.
        double seconds = micros / 1e6;
        return seconds switch
        {
            < 2 * Minute => Invariant($"{seconds:F1} s"),
            < 2 * Hour => Invariant($"{seconds / Minute:F0} min"),
            < 2 * Day => Invariant($"{seconds / Hour:F0} h"),
            _ => Invariant($"{seconds / Day:F0} days"),
        };
    }
}
