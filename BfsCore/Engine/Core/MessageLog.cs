namespace BfsCore.Engine.Core;

/// <summary>
/// The message log. It holds the sequence numbers between the water marks and, until their entries are reused, the L
/// numbers below the low one, for retransmission to replicas that are slightly behind.
/// </summary>
internal sealed class MessageLog(ClusterConfig config, RequestPool pool)
{
    private readonly LogEntry[] _entries =
        [.. Enumerable.Range(0, 2 * config.LogSize).Select(_ => new LogEntry(config.Format))];

    /// <summary>No entry has a higher number.</summary>
    internal SeqNum Highest { get; private set; }

    /// <summary>The entry of a number, or null when the log holds nothing for it.</summary>
    public LogEntry? Find(SeqNum seq)
    {
        if (seq.Value <= 0)
        {
            return null;
        }
        LogEntry entry = _entries[seq.Value % _entries.Length];
        return entry.Seq == seq ? entry : null;
    }

    /// <summary>Clears the entries up to and including a sequence number.</summary>
    public void ForgetThrough(SeqNum last) => Clear(default, last);

    /// <summary>Clears the entries above a sequence number.</summary>
    public void ForgetAbove(SeqNum last) => Clear(last.Next, new SeqNum(long.MaxValue));

    private void Clear(SeqNum first, SeqNum last)
    {
        foreach (LogEntry entry in _entries)
        {
            if (entry.Seq >= first && entry.Seq <= last)
            {
                entry.Reset(default, entry.View, pool);
            }
        }
    }

    /// <summary>The entry of a number between the water marks; reset if it held another number or view.</summary>
    public LogEntry GetOrAdd(SeqNum seq, View view)
    {
        LogEntry entry = _entries[seq.Value % _entries.Length];
        if (entry.Seq != seq || entry.View != view)
        {
            entry.Reset(seq, view, pool);
            Highest = SeqNum.Max(Highest, seq);
        }
        return entry;
    }
}
