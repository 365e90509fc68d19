namespace BfsClient.Mount.Windows;

/// <summary>Converts between the file protocol's nanoseconds since 1970 and Windows' 100 ns ticks.</summary>
internal static class FileTime
{
    private const long NanosPerTick = 100;

    public static DateTime FromNanos(long nanos) =>
        DateTime.UnixEpoch.AddTicks((nanos / NanosPerTick) - (nanos % NanosPerTick < 0 ? 1 : 0));

    /// <summary>Times outside the range of 64-bit nanoseconds (years 1678 to 2262) are clamped.</summary>
    public static long ToNanos(DateTime time) => NanosPerTick
        * Math.Clamp((time.ToUniversalTime() - DateTime.UnixEpoch).Ticks, long.MinValue / NanosPerTick,
            long.MaxValue / NanosPerTick);
}
