using System.Numerics;

namespace BfsCore.Model;

/// <summary>
/// Counts durations in buckets whose upper bounds double from 16 µs to 17 s, and one for all longer ones. One thread
/// records; another may read, and then sees each number as it was at some time.
/// </summary>
internal sealed class LatencyHistogram
{
    /// <summary>The last bucket has no upper bound.</summary>
    public const int Buckets = 22;

    private const int FirstBoundLog2 = 4;

    private readonly long[] _counts = new long[Buckets];

    /// <summary>By bucket; not cumulative.</summary>
    public ReadOnlySpan<long> Counts => _counts;

    public long SumMicros { get; private set; }

    /// <summary>The longest duration that a bucket other than the last one counts.</summary>
    public static long UpperBoundMicros(int bucket) => 1L << (FirstBoundLog2 + bucket);

    public void Record(long micros)
    {
        micros = Math.Max(0, micros);
        int bucket = BitOperations.Log2((ulong)Math.Max(1, micros - 1)) + 1 - FirstBoundLog2;
        _counts[Math.Clamp(bucket, 0, Buckets - 1)]++;
        SumMicros += micros;
    }
}
