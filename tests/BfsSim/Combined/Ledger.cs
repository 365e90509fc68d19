using BfsCore;

namespace BfsSim.Combined;

/// <summary>One ordered execution of an operation, together with everything that was executed before it.</summary>
/// <param name="Id">A hash of the parent, the operation, its context and its result.</param>
/// <param name="Number">Of the operation, among its client's.</param>
internal sealed record LedgerEntry(ulong Id, LedgerEntry? Parent, ClientId Client, int Number, int Version,
    long ClockNanos, long ElapsedNanos)
{
    public int Depth { get; } = Parent is null ? 0 : Parent.Depth + 1;

    /// <summary>The batches in which replicas executed it: one, unless a new view moved it.</summary>
    public HashSet<(SeqNum Seq, Digest Batch)> Batches { get; } = [];

    /// <summary>Whether that execution is this one or preceded it.</summary>
    public bool Includes(LedgerEntry other)
    {
        LedgerEntry entry = this;
        while (entry.Depth > other.Depth)
        {
            entry = entry.Parent!;
        }
        return entry.Id == other.Id;
    }

    public override string ToString() =>
        $"operation {Number} of {Client} (batch {string.Join(" or ", Batches.Select(b => b.Seq))})";
}

/// <summary>
/// All executions of a run, as a tree: a rollback or a power failure starts a new branch. The replicated state names
/// its entry and each result names the entry that it came from (<see cref="LedgerService"/>). So checkers know exactly
/// which history a client saw, whatever the service is.
/// </summary>
internal sealed class Ledger
{
    private readonly Dictionary<ulong, LedgerEntry> _entries;
    private readonly HashSet<(ulong Entry, ClientId Client, int Number, ulong Result)> _results = [];

    public Ledger() => _entries = new() { [Root.Id] = Root };

    /// <summary>The blank state.</summary>
    public LedgerEntry Root { get; } = new(0, null, default, 0, 0, 0, 0);

    public LedgerEntry this[ulong id] => _entries.GetValueOrDefault(id)
        ?? throw new SimulationException($"a state or a result names history {id:x}, which nobody executed");

    public LedgerEntry Append(LedgerEntry parent, in ExecutionContext context, int number,
        ReadOnlySpan<byte> operation, ReadOnlySpan<byte> result)
    {
        var hash = new TraceHash();
        foreach (long word in (ReadOnlySpan<long>)[(long)parent.Id, context.Client.Value, number, context.TimeNanos,
            context.ClockNanos, context.StepBackNanos, context.ElapsedNanos, context.Version, context.SpaceLimit ?? -1,
            context.Rights?.RootSquash == true ? 1 : 0, context.Rights?.AllowedUids.Count ?? 0])
        {
            hash.Add(word);
        }
        hash.Add(operation);
        hash.Add(result);
        if (!_entries.TryGetValue(hash.Value, out LedgerEntry? entry))
        {
            _entries[hash.Value] = entry = new LedgerEntry(hash.Value, parent, context.Client, number, context.Version,
                context.ClockNanos, context.ElapsedNanos);
        }
        return entry;
    }

    public void NoteResult(LedgerEntry entry, ClientId client, int number, ReadOnlySpan<byte> result) =>
        _results.Add((entry.Id, client, number, HashOf(result)));

    /// <summary>Whether some replica computed this result there.</summary>
    public bool HasResult(LedgerEntry entry, ClientId client, int number, ReadOnlySpan<byte> result) =>
        _results.Contains((entry.Id, client, number, HashOf(result)));

    private static ulong HashOf(ReadOnlySpan<byte> bytes)
    {
        var hash = new TraceHash();
        hash.Add(bytes);
        return hash.Value;
    }
}
