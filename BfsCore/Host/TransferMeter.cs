using BfsCore.State;

namespace BfsCore.Host;

/// <summary>The engine's counts of a running state transfer.</summary>
/// <param name="Pages">Fetched so far.</param>
/// <param name="Work">Also grows while the transfer only compares or clears pages.</param>
internal readonly record struct TransferCounts(long Pages, long Work);

/// <summary>Measures the rate of a state transfer or a repair, and its pauses, from a sample each second.</summary>
internal sealed class TransferMeter
{
    /// <summary>Long enough to even out the pauses for saves.</summary>
    private const int WindowSamples = 30;

    private readonly Queue<(long Micros, long Pages)> _window = new();
    private TransferCounts? _last;
    private long _advancedMicros;

    /// <summary>Over the last samples; null until there are two.</summary>
    public long? BytesPerSecond { get; private set; }

    /// <summary>Zero if the last sample showed progress; null until there are two, as a start is none.</summary>
    public long? StalledMicros { get; private set; }

    /// <param name="counts">Null if no transfer runs.</param>
    public void Add(TransferCounts? counts, long nowMicros)
    {
        if (counts is not { } now || _last is not { } last || now.Pages < last.Pages)
        {
            _window.Clear();
            (BytesPerSecond, StalledMicros, _advancedMicros) = (null, null, nowMicros);
        }
        else
        {
            if (now.Work > last.Work)
            {
                _advancedMicros = nowMicros;
            }
            StalledMicros = nowMicros - _advancedMicros;
            (long micros, long pages) = _window.Count < WindowSamples ? _window.Peek() : _window.Dequeue();
            BytesPerSecond = (long)((now.Pages - pages) * 1e6 * PagedState.PageBytes / Math.Max(1, nowMicros - micros));
        }
        _window.Enqueue((nowMicros, counts?.Pages ?? 0));
        _last = counts;
    }
}
