using System.Diagnostics;

namespace BfsClient.Mount.Statistics;

/// <summary>The calls of programs, whatever the front end. In lower case, these are the names that users see.</summary>
internal enum CallKind
{
    // The calls up to Statfs only read, so the cache may answer them.
    Lookup,
    GetAttr,
    Access,
    Open,
    Read,
    ReadDir,
    ReadLink,
    GetXattr,
    Statfs,

    Create,
    SetAttr,
    Write,
    Close,
    Sync,
    Remove,
    Rename,
    SetXattr,
    Lock,
    Other,
}

/// <summary>
/// Counts a front end's calls, on the loop's thread. A call costs two readings of the clock, which need no system call,
/// and a few additions.
/// </summary>
internal sealed class CallCounters
{
    private const int Kinds = (int)CallKind.Other + 1;

    private readonly Totals[] _totals = new Totals[Kinds];
    private readonly long[] _buckets = new long[Kinds * Latencies.Buckets];

    /// <summary>The clock of calls: monotonic, and the same on all threads.</summary>
    public static long NowMicros => Stopwatch.Frequency == 1_000_000_000 ? Stopwatch.GetTimestamp() / 1000
        : Stopwatch.GetElapsedTime(0).Ticks / TimeSpan.TicksPerMicrosecond;

    public long BytesRead { get; private set; }

    public long BytesWritten { get; private set; }

    public long CacheHits => Reading.Sum(totals => totals.Immediate);

    public long CacheMisses => Reading.Sum(totals => totals.Calls - totals.Immediate);

    private IEnumerable<Totals> Reading => _totals.Take((int)CallKind.Statfs + 1);

    public static string NameOf(CallKind kind) => kind.ToString().ToLowerInvariant();

    /// <summary>A call has its reply.</summary>
    /// <param name="bytes">How many bytes the call has read or written.</param>
    public void Count(CallKind kind, long startMicros, bool hasWaited, bool hasFailed, int bytes)
    {
        long micros = NowMicros - startMicros;
        ref Totals totals = ref _totals[(int)kind];
        totals.Calls++;
        if (hasFailed)
        {
            totals.Errors++;
        }
        if (!hasWaited)
        {
            totals.Immediate++;
        }
        totals.SumMicros += micros;
        _buckets[((int)kind * Latencies.Buckets) + Latencies.BucketOf(micros)]++;
        if (kind == CallKind.Read)
        {
            BytesRead += bytes;
        }
        else if (kind == CallKind.Write)
        {
            BytesWritten += bytes;
        }
    }

    public IReadOnlyList<OperationTotals> Copy() => [.. _totals.Select((totals, kind) =>
    {
        Span<long> buckets = _buckets.AsSpan(kind * Latencies.Buckets, Latencies.Buckets);
        return new OperationTotals(NameOf((CallKind)kind), totals.Calls, totals.Errors, totals.Immediate,
            new Latencies(buckets[..(buckets.LastIndexOfAnyExcept(0) + 1)].ToArray(), totals.SumMicros));
    })];

    private record struct Totals(long Calls, long Errors, long Immediate, long SumMicros);
}
