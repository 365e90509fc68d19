namespace BfsSim.Checkers;

/// <summary>
/// An operation as its client saw it. Moments are places in one order of all invocations and responses.
/// </summary>
internal sealed class HistoryEntry
{
    public required int Client { get; init; }
    public required byte[] Operation { get; init; }
    public required long Invoked { get; init; }

    /// <summary>It was to outlast a power failure.</summary>
    public bool Durable { get; init; }

    /// <summary>A power failure may have undone it, even if it completed.</summary>
    public bool MayBeLost { get; set; }

    /// <summary>Null while the operation is outstanding.</summary>
    public byte[]? Result { get; set; }
    public long Returned { get; set; } = long.MaxValue;
}

/// <summary>All invocations and responses of the clients.</summary>
internal sealed class History
{
    private long _moment;

    public List<HistoryEntry> Entries { get; } = [];

    public HistoryEntry Invoke(int client, byte[] operation, bool durable = false)
    {
        var entry = new HistoryEntry
        {
            Client = client,
            Operation = operation,
            Invoked = _moment++,
            Durable = durable,
        };
        Entries.Add(entry);
        return entry;
    }

    public void Return(HistoryEntry entry, ReadOnlySpan<byte> result)
    {
        SimulationException.Require(entry.Result is null, "an operation completed twice");
        if (entry.MayBeLost)
        {
            return;
        }
        entry.Result = result.ToArray();
        entry.Returned = _moment++;
    }

    /// <summary>
    /// Records a total power failure. An operation must survive if it returned before a completed durable operation was
    /// invoked; any other may or may not have taken effect, like one without a response.
    /// </summary>
    public void PowerFailed()
    {
        long left = Entries.Where(e => e.Durable && e.Result is not null).Select(e => e.Invoked)
            .DefaultIfEmpty(-1).Max();
        foreach (HistoryEntry entry in Entries.Where(e => !e.Durable && e.Returned > left))
        {
            (entry.MayBeLost, entry.Result, entry.Returned) = (true, null, long.MaxValue);
        }
    }
}
