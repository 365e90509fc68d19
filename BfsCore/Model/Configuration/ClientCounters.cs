namespace BfsCore.Model.Configuration;

/// <summary>
/// The counters and sessions of a client carry a mark of its <see cref="ClientInfo.Generation"/> in their upper bits.
/// So every request names the holder of the place that has sent it. The clock reaches those bits in 2 000 years.
/// </summary>
internal static class ClientCounters
{
    private const int MarkShift = 52;

    /// <summary>
    /// The marks repeat after this many holders of one place, long after the first one's requests have left all logs.
    /// </summary>
    private const int Marks = 2047;

    /// <summary>Zero only for a place's first holder.</summary>
    public static ulong MarkOf(ulong counter) => counter >> MarkShift;

    public static ulong Marked(ulong counter, int generation)
    {
        ulong mark = generation == 0 ? 0 : 1 + ((ulong)(generation - 1) % Marks);
        return (mark << MarkShift) | (counter & ((1UL << MarkShift) - 1));
    }

    public static bool IsOf(ulong counter, int generation) => Marked(counter, generation) == counter;

    /// <summary>
    /// Whether the counter is of this generation or a later one. Marks wrap around, so half of them count as later.
    /// </summary>
    public static bool IsFrom(ulong counter, int generation) => generation == 0 || (MarkOf(counter) != 0
        && (MarkOf(counter) + Marks - MarkOf(Marked(0, generation))) % Marks < Marks / 2);
}
