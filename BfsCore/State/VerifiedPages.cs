using BfsCore.Platform;

namespace BfsCore.State;

/// <summary>
/// Remembers which pages of a family are verified, and whether they were seen in memory in the current
/// <em>period</em>. A direct-mapped table of bounded size: a family that is displaced is verified again.
/// </summary>
internal sealed unsafe class VerifiedPages : IDisposable
{
    /// <summary>32 MB, in which the families of 512 GB do not collide. Only the entries in use take memory.</summary>
    public const int Capacity = 1 << 21;

    private const long PeriodUnit = 1L << 32;

    private readonly SparseMemory _memory = new(Capacity * 2L * sizeof(long));
    private readonly Entry* _entries;
    private long _period = PeriodUnit;

    public VerifiedPages() => _entries = (Entry*)_memory.Start;

    /// <summary>No family above this one has lost its entry to another; -1 if none has.</summary>
    public long HighestDisplaced { get; private set; } = -1;

    /// <param name="Key">The period in the upper half, and the family in the lower; zero if unused.</param>
    private readonly record struct Entry(long Key, ulong Pages);

    /// <summary>Whether the family's digests and these pages are verified, and were in memory in this period.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public bool AreReady(long family, ulong pages)
    {
        Entry* entry = _entries + (family & (Capacity - 1));
        return entry->Key == _period + family && (entry->Pages & pages) == pages;
    }

    /// <summary>The verified pages of a family, from whichever period.</summary>
    public bool TryGet(long family, out ulong pages)
    {
        Entry entry = _entries[family & (Capacity - 1)];
        bool isFound = entry.Key != 0 && entry.Key % PeriodUnit == family;
        pages = isFound ? entry.Pages : 0;
        return isFound;
    }

    /// <summary>Records the verified pages of a family, which are in memory now.</summary>
    public void Set(long family, ulong pages)
    {
        ref Entry entry = ref _entries[family & (Capacity - 1)];
        if (entry.Key != 0 && entry.Key % PeriodUnit != family)
        {
            HighestDisplaced = Math.Max(HighestDisplaced, entry.Key % PeriodUnit);
        }
        entry = new Entry(_period + family, pages);
    }

    public void Remove(long family, ulong pages)
    {
        if (TryGet(family, out ulong verified))
        {
            ref Entry entry = ref _entries[family & (Capacity - 1)];
            entry = entry with { Pages = verified & ~pages };
        }
    }

    public void Clear() => _memory.Clear();

    public void BeginPeriod() => _period += PeriodUnit;

    public void Dispose() => _memory.Dispose();
}
