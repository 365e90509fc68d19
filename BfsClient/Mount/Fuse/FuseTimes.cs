namespace BfsClient.Mount.Fuse;

/// <summary>Converts between nanoseconds since 1970 and the kernel's times.</summary>
internal static class FuseTimes
{
    private const long NanosPerSecond = 1_000_000_000;
    private const long MicrosPerSecond = 1_000_000;

    public static ulong TtlSeconds(long micros) => (ulong)(micros / MicrosPerSecond);

    public static uint TtlNanos(long micros) => (uint)(micros % MicrosPerSecond * 1000);

    public static FuseTime TimeOf(long nanos) => new() { Seconds = Seconds(nanos), Nanos = NanosOfSecond(nanos) };

    /// <summary>Whole seconds, rounded down also before 1970.</summary>
    public static ulong Seconds(long nanos) => (ulong)((nanos / NanosPerSecond) - (nanos % NanosPerSecond < 0 ? 1 : 0));

    public static uint NanosOfSecond(long nanos) =>
        (uint)(((nanos % NanosPerSecond) + NanosPerSecond) % NanosPerSecond);

    /// <summary>
    /// Times beyond what 64 bits of nanoseconds hold (years 1678 to 2262) become the last one that fits.
    /// </summary>
    public static long Nanos(ulong seconds, uint nanos)
    {
        const long most = long.MaxValue / NanosPerSecond;
        long whole = (long)seconds;
        return whole switch
        {
            >= most => long.MaxValue,
            <= -most => -most * NanosPerSecond,
            _ => (whole * NanosPerSecond) + Math.Min(nanos, NanosPerSecond - 1),
        };
    }
}
