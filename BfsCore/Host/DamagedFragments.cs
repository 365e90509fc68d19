namespace BfsCore.Host;

/// <summary>Fragments of chunks that a replica has found damaged, and rebuilds.</summary>
/// <param name="Slots">The slots of the first damaged fragments.</param>
internal sealed record DamagedFragments(long Count, IReadOnlyList<uint>? Slots)
{
    private const int MaxSlots = 64;

    /// <summary>Adds two reports. They come from replicas, so any content is tolerated.</summary>
    public static DamagedFragments? Sum(DamagedFragments? first, DamagedFragments? second) => second is null ? first
        : new((first?.Count ?? 0) + second.Count, [.. (first?.Slots ?? []).Union(second.Slots ?? []).Take(MaxSlots)]);
}
