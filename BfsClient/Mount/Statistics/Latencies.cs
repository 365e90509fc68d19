using System.Numerics;

namespace BfsClient.Mount.Statistics;

/// <summary>
/// A histogram of durations. Its buckets are 1 µs wide up to 8 µs; from there on each doubling has four, so a
/// percentile is at most a quarter too high. The last one has no upper bound.
/// </summary>
/// <param name="Counts">By bucket, not cumulative; trailing zeros may be left out.</param>
internal sealed record Latencies(IReadOnlyList<long> Counts, long SumMicros)
{
    /// <summary>The last bound is 2^32 µs, above an hour.</summary>
    public const int Buckets = (31 * PerDoubling) + 1;

    private const int PerDoubling = 4;

    public static Latencies None { get; } = new([], 0);

    public static int BucketOf(long micros)
    {
        ulong below = (ulong)Math.Max(0, micros - 1);
        int shift = Math.Max(0, BitOperations.Log2(below) - 2);
        return Math.Min((shift * PerDoubling) + (int)(below >> shift), Buckets - 1);
    }

    /// <summary>The longest duration in a bucket.</summary>
    public static long UpperBoundMicros(int bucket)
    {
        int shift = Math.Max(0, (bucket / PerDoubling) - 1);
        return (long)(bucket - (shift * PerDoubling) + 1) << shift;
    }

    /// <summary>How many durations were at most this long; exact for powers of two.</summary>
    public long CountUpTo(long micros) => Counts.Take(BucketOf(micros) + 1).Sum();

    /// <summary>The upper bound of the bucket that holds a percentile; null if nothing was counted.</summary>
    public long? PercentileMicros(double percent)
    {
        long rank = (long)Math.Ceiling(Counts.Sum() * percent / 100);
        for (int bucket = 0; bucket < Counts.Count && rank > 0; bucket++)
        {
            if ((rank -= Counts[bucket]) <= 0)
            {
                return UpperBoundMicros(bucket);
            }
        }
        return null;
    }

    public Latencies Plus(Latencies other) => Combine(other, sign: 1);

    public Latencies Since(Latencies earlier) => Combine(earlier, sign: -1);

    private Latencies Combine(Latencies other, int sign) => new(
        [.. Enumerable.Range(0, Math.Max(Counts.Count, other.Counts.Count))
            .Select(bucket => Counts.ElementAtOrDefault(bucket) + (sign * other.Counts.ElementAtOrDefault(bucket)))],
        SumMicros + (sign * other.SumMicros));
}
