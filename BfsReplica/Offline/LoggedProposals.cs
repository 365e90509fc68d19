using BfsCore;
using BfsCore.Messages;

namespace BfsReplica.Offline;

/// <summary>
/// The batches that a replica accepted in the last view that it entered. They may have committed, and been synced, at
/// the other replicas. A later view repeats those of earlier ones that may have.
/// </summary>
internal sealed class LoggedProposals
{
    private readonly Dictionary<SeqNum, Digest> _batches = [];
    private View _view;

    /// <summary>The highest number that has one; zero if there is none.</summary>
    public SeqNum Last => new(_batches.Keys.Select(seq => seq.Value).DefaultIfEmpty().Max());

    public bool TryFind(SeqNum seq, out Digest digest) => _batches.TryGetValue(seq, out digest);

    /// <summary>Each generation of the log names its view again, which discards nothing.</summary>
    public void Enter(View view)
    {
        if (view != _view)
        {
            Clear();
            _view = view;
        }
    }

    public void Add(in ViewChangeEntry batch)
    {
        Enter(batch.View);
        _batches[batch.Seq] = batch.Digest;
    }

    /// <summary>The replica may have ended before it voted for what the view has decided.</summary>
    public void AddFrom(in NewView newView)
    {
        for (int i = 0; i < newView.BatchCount; i++)
        {
            Add(new ViewChangeEntry(newView.Checkpoint + 1 + i, newView.BatchAt(i), newView.View));
        }
    }

    /// <summary>
    /// A generation that begins during a view change has its votes only in P and Q. The last replica of a cluster
    /// cannot end one.
    /// </summary>
    public void AddFrom(in ViewChange own)
    {
        // Q is in the order of the proposals, so a primary's second one counts, and P outranks Q.
        for (int i = 0; i < own.PrePreparedCount + own.PreparedCount; i++)
        {
            ViewChangeEntry batch =
                i < own.PrePreparedCount ? own.PrePrepared(i) : own.Prepared(i - own.PrePreparedCount);
            if (batch.View >= _view)
            {
                Add(batch);
            }
        }
    }

    public void DropAbove(SeqNum seq)
    {
        foreach (SeqNum later in _batches.Keys.Where(other => other > seq))
        {
            _batches.Remove(later);
        }
    }

    public void Clear() => _batches.Clear();
}
