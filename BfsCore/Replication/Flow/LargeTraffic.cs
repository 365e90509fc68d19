namespace BfsCore.Replication;

/// <summary>
/// A running total of the bytes of large requests, by sequence number. Each replica has its own origin, so only
/// differences mean something. A batch that a view change replaces keeps its first size, which affects only pacing.
/// </summary>
internal sealed class LargeTraffic(ClusterConfig config)
{
    private readonly long[] _totals = new long[2 * config.LogSize];
    private SeqNum _last;

    /// <summary>Through the last batch that was proposed or executed here.</summary>
    public long Total { get; private set; }

    public static bool IsLarge(StoredRequest request) => request.OperationBytes >= FlowLimits.LargeBytes;

    /// <summary>The bytes of a batch's large requests.</summary>
    public static long BytesOf(LogEntry entry)
    {
        long bytes = 0;
        for (int i = 0; i < entry.ItemCount; i++)
        {
            ref BatchItem item = ref entry.Items[i];
            int size = item.InlineBytes > 0 ? item.InlineBytes : item.Body?.OperationBytes ?? 0;
            bytes += size >= FlowLimits.LargeBytes ? size : 0;
        }
        return bytes;
    }

    /// <summary>The total through a number, or through the nearest one that is remembered.</summary>
    public long Through(SeqNum seq) =>
        _totals[Math.Clamp(seq.Value, Math.Max(0, _last.Value - _totals.Length + 1), _last.Value) % _totals.Length];

    /// <summary>Adds a batch, unless its number was added before.</summary>
    public void Add(SeqNum seq, long bytes)
    {
        if (Math.Abs(seq - _last) >= _totals.Length)
        {
            // Another state was installed.
            Array.Fill(_totals, Total);
            _last = seq - 1;
        }
        while (_last < seq)
        {
            _last = _last.Next;
            _totals[_last.Value % _totals.Length] = Total += _last == seq ? bytes : 0;
        }
    }
}
