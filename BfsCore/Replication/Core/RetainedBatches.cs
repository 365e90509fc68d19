using BfsCore.Messages;

namespace BfsCore.Replication;

/// <summary>
/// What the log of a replica says committed, and what it has not executed again: after a power failure the others may
/// have lost it, and then it may never have been (docs/protocol.md, "After a power failure").
/// </summary>
internal sealed class RetainedBatches
{
    private readonly SortedDictionary<long, ViewChangeEntry> _batches = [];
    private readonly SortedDictionary<long, Digest> _checkpoints = [];

    /// <summary>The last number; zero when there is none.</summary>
    public SeqNum Last => _batches.Count > 0 ? new(_batches.Last().Key) : default;

    /// <summary>In order of number, each with the view in which this replica learned of it.</summary>
    public IEnumerable<ViewChangeEntry> Batches => _batches.Values;

    /// <summary>The states after some of them, in order of number.</summary>
    public IEnumerable<ViewChangeEntry> Checkpoints =>
        _checkpoints.Select(c => new ViewChangeEntry(new SeqNum(c.Key), c.Value, default));

    /// <summary>Takes over all that another one has.</summary>
    public void Take(RetainedBatches from)
    {
        foreach (ViewChangeEntry batch in from.Batches)
        {
            Add(batch);
        }
        foreach (ViewChangeEntry checkpoint in from.Checkpoints)
        {
            AddCheckpoint(checkpoint.Seq, checkpoint.Digest);
        }
        from._batches.Clear();
        from._checkpoints.Clear();
    }

    public void Add(in ViewChangeEntry batch) => _batches[batch.Seq.Value] = batch;

    public void AddCheckpoint(SeqNum seq, in Digest state) => _checkpoints[seq.Value] = state;

    public bool TryFind(SeqNum seq, out Digest batch)
    {
        bool found = _batches.TryGetValue(seq.Value, out ViewChangeEntry entry);
        batch = entry.Digest;
        return found;
    }

    public bool LeadsTo(SeqNum checkpoint, in Digest state) =>
        _checkpoints.TryGetValue(checkpoint.Value, out Digest own) && own == state;

    /// <summary>
    /// Lets go of what a new view has decided otherwise: from the first number on at which it has something else, or
    /// nothing.
    /// </summary>
    public void HoldTo(in NewView newView)
    {
        SeqNum start = newView.Checkpoint;
        if (_checkpoints.TryGetValue(start.Value, out Digest state) && state != newView.CheckpointDigest)
        {
            _batches.Clear();
            _checkpoints.Clear();
            return;
        }
        foreach ((long seq, ViewChangeEntry batch) in _batches)
        {
            long index = seq - start.Value - 1;
            if (index >= newView.BatchCount || (index >= 0 && newView.BatchAt((int)index) != batch.Digest))
            {
                DropFrom(_batches, seq);
                DropFrom(_checkpoints, seq);
                return;
            }
        }
    }

    public void DropAbove(SeqNum seq)
    {
        DropFrom(_batches, seq.Value + 1);
        DropFrom(_checkpoints, seq.Value + 1);
    }

    private static void DropFrom<T>(SortedDictionary<long, T> entries, long from)
    {
        while (entries.Count > 0 && entries.Last().Key >= from)
        {
            entries.Remove(entries.Last().Key);
        }
    }

    public void DropThrough(SeqNum seq)
    {
        Drop(_batches, seq.Value);
        Drop(_checkpoints, seq.Value);
    }

    private static void Drop<T>(SortedDictionary<long, T> entries, long through)
    {
        while (entries.Count > 0 && entries.First().Key <= through)
        {
            entries.Remove(entries.First().Key);
        }
    }
}
