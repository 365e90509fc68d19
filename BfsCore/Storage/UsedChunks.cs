using BfsCore.State;

namespace BfsCore.Storage;

/// <summary>
/// Bounds what the kernel spends on the image's mapping. Each chunk that was ever accessed keeps a page table of 4 KB,
/// even if its pages are evicted; and one that was mapped between anonymous neighbours may never merge with them, which
/// counts against vm.max_map_count. Mapping a range again undoes both, so a clock hand sweeps over the chunks in use.
/// </summary>
/// <param name="maxUsed">How many chunks may have page tables.</param>
internal sealed class UsedChunks(long chunks, long maxUsed) : IDisposable
{
    /// <summary>Far below the default vm.max_map_count of 65 530.</summary>
    public const int MaxIsolated = 4096;

    /// <summary>More than one, so that the hand outruns new chunks although it must skip some.</summary>
    private const int StepsPerUse = 4;

    private readonly PageSet _used = new(chunks);
    private readonly PageSet _isolated = new(chunks);
    private long _hand;

    public void NoteIsolated(long chunk)
    {
        _used.Add(chunk);
        _isolated.Add(chunk);
    }

    /// <returns>Whether <see cref="Sweep"/> is due.</returns>
    public bool NoteUsed(long chunk)
    {
        _used.Add(chunk);
        return IsOverLimit;
    }

    /// <param name="tryRemap">Maps a range of chunks again, from first to end, unless that loses data.</param>
    public void Sweep(Func<long, long, bool> tryRemap)
    {
        for (int step = 0; step < StepsPerUse && IsOverLimit; step++)
        {
            long chunk = _used.Next(_hand);
            if (chunk < 0)
            {
                _hand = 0;
                continue;
            }
            // If possible with the unused chunks before it, so that the mapping merges with the previous one.
            if (tryRemap(_hand, chunk + 1) || tryRemap(chunk, chunk + 1))
            {
                _used.Remove(chunk);
                _isolated.Remove(chunk);
            }
            _hand = chunk + 1;
        }
    }

    public void Dispose()
    {
        _used.Dispose();
        _isolated.Dispose();
    }

    private bool IsOverLimit => _used.Count > maxUsed || _isolated.Count > MaxIsolated;
}
