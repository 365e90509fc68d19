using BfsCore.Net.Calls;

namespace BfsClient.Commands.Status;

/// <summary>Bounds the counts and ages that a replica claims, so that no arithmetic on them overflows.</summary>
internal static class Claimed
{
    /// <summary>35 years in microseconds. As many pages still fit a count of bytes.</summary>
    public const long Max = 1L << 50;

    public static long Count(long claim) => Math.Clamp(claim, 0, Max);

    /// <returns>Null if the replica does not report the figure.</returns>
    public static long? Count(ReplicaFigures? figures, Figure figure) =>
        figures?[figure] is { } claim ? Count(claim) : null;

    /// <summary>Rounded down.</summary>
    /// <param name="whole">Positive.</param>
    public static int Percent(long part, long whole) => (int)(Math.Min(part, whole) * 100 / whole);
}
