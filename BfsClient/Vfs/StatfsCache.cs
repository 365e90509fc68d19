namespace BfsClient.FileSystem;

/// <summary>
/// The drive's figures while nobody else can change them, so that not every question costs a round trip: .NET asks for
/// them with each file that it opens for writing.
/// </summary>
/// <param name="changes">What the replicas do not know of yet.</param>
/// <param name="nowMicros">A clock that never goes back.</param>
internal sealed class StatfsCache(MutationQueue changes, Func<long> nowMicros)
{
    /// <summary>They also change by themselves: blocks of removed files are freed by and by.</summary>
    private const long TtlMicros = 1_000_000;

    private DriveStatistics _statistics;
    private ulong _available;
    private long _untilMicros = long.MinValue;

    /// <param name="figures">What the replicas have just answered.</param>
    public void Store(in DriveStatistics figures)
    {
        if (changes.KnowsBlocksAvailable)
        {
            (_statistics, _available) = (figures, changes.BlocksAvailable);
            _untilMicros = nowMicros() + TtlMicros;
        }
    }

    /// <summary>As the replicas would answer.</summary>
    public bool TryGet(out DriveStatistics figures)
    {
        ulong freed = changes.BlocksAvailable - _available;
        figures = _statistics with
        {
            BlocksFree = _statistics.BlocksFree + freed,
            BlocksAvailable = _statistics.BlocksAvailable + freed,
        };
        return nowMicros() < _untilMicros && changes.KnowsBlocksAvailable;
    }
}
