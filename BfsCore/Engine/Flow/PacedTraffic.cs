using BfsCore.Engine.Core;
using BfsCore.Model;

namespace BfsCore.Engine.Flow;

/// <summary>
/// A running total of the bytes of paced requests, by sequence number. Each replica has its own origin, so only
/// differences mean something. A batch that a view change replaces keeps its first size, which affects only pacing.
/// </summary>
internal sealed class PacedTraffic(ClusterConfig config)
{
    private readonly long[] _totals = new long[2 * config.LogSize];

    /// <summary>The last batch that was proposed or executed here.</summary>
    public SeqNum Last { get; private set; }

    /// <summary>The total through <see cref="Last"/>.</summary>
    public long Total { get; private set; }

    public static bool IsPaced(StoredRequest request) => request.OperationBytes >= FlowLimits.PacedBytes;

    public static long BytesOf(LogEntry entry)
    {
        long bytes = 0;
        foreach (ref BatchItem item in entry.Items)
        {
            int size = item.InlineBytes > 0 ? item.InlineBytes : item.Body?.OperationBytes ?? 0;
            bytes += size >= FlowLimits.PacedBytes ? size : 0;
        }
        return bytes;
    }

    /// <summary>The total through a number, or through the nearest one that is remembered.</summary>
    public long Through(SeqNum seq) => Before(Last - seq);

    /// <summary>The total without so many of the last batches.</summary>
    public long Before(long batches) =>
        _totals[(Last.Value - Math.Clamp(batches, 0, Math.Min(Last.Value, _totals.Length - 1))) % _totals.Length];

    /// <summary>Adds a batch, unless its number was added before.</summary>
    public void Add(SeqNum seq, long bytes)
    {
        if (Math.Abs(seq - Last) >= _totals.Length)
        {
            // Another state was installed.
            Array.Fill(_totals, Total);
            Last = seq - 1;
        }
        while (Last < seq)
        {
            Last = Last.Next;
            Total += Last == seq ? bytes : 0;
            _totals[Last.Value % _totals.Length] = Total;
        }
    }
}
