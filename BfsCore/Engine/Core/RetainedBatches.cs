using BfsCore.Messages;

namespace BfsCore.Engine.Core;

/// <summary>
/// Batches that the vote log records as committed, but that were not re-executed: after a power failure the other
/// replicas may have lost them, and a new view may then drop them (docs/internals/durability.md, "After a power
/// failure").
/// </summary>
internal sealed class RetainedBatches
{
    private readonly SortedDictionary<long, ViewChangeEntry> _batches = [];
    private readonly SortedDictionary<long, Digest> _checkpoints = [];

    /// <summary>The highest sequence number; zero if there is none.</summary>
    public SeqNum Last => _batches.Count > 0 ? new(_batches.Last().Key) : default;

    /// <summary>In sequence order, each with the view in which this replica learned of it.</summary>
    public IEnumerable<ViewChangeEntry> Batches => _batches.Values;

    /// <summary>The checkpoints that these batches produce, in sequence order.</summary>
    public IEnumerable<ViewChangeEntry> Checkpoints =>
        _checkpoints.Select(c => new ViewChangeEntry(new SeqNum(c.Key), c.Value, default));

    /// <summary>Moves all entries of another instance into this one.</summary>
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
    /// Discards the batches from the first number at which a new view has a different batch, or none.
    /// </summary>
    public void ReconcileWith(in NewView newView)
    {
        SeqNum start = newView.Checkpoint;
        if (_checkpoints.TryGetValue(start.Value, out Digest state) && state != newView.CheckpointDigest)
        {
            _batches.Clear();
            _checkpoints.Clear();
            return;
        }
        foreach (ViewChangeEntry batch in Batches)
        {
            if (batch.Seq > start && !newView.Decides(batch.Seq, batch.Digest))
            {
                DropAbove(batch.Seq - 1);
                return;
            }
        }
    }

    public void DropAbove(SeqNum seq)
    {
        _batches.RemoveAbove(seq.Value);
        _checkpoints.RemoveAbove(seq.Value);
    }

    public void DropThrough(SeqNum seq)
    {
        _batches.RemoveThrough(seq.Value);
        _checkpoints.RemoveThrough(seq.Value);
    }
}
