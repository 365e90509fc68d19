using BfsCore.Engine.Core;
using BfsCore.Messages;

namespace BfsCore.Engine.Ordering;

/// <summary>
/// Orders the batches that a NEW-VIEW has decided (§3.2.4), and tracks those that a view change needs and that are not
/// here: to decide the view, or to vote in it.
/// </summary>
internal sealed class DecidedBatches(ReplicaCore core, OldBatches oldBatches, BatchReader batches, Agreement agreement)
{
    private readonly List<(SeqNum Seq, Digest Digest)> _missing = [];

    public IReadOnlyList<(SeqNum Seq, Digest Digest)> Missing => _missing;

    public void Want(SeqNum seq, in Digest digest) => _missing.Add((seq, digest));

    public void WantNothing() => _missing.Clear();

    /// <summary>
    /// Pre-prepares the decided batches inside the water marks. It runs again when the marks move, for a replica that
    /// was behind when the view began (pitfall 24).
    /// </summary>
    public void PrePrepareAll()
    {
        if (!core.View.IsActive || !core.View.TryGetNewView(out NewView newView))
        {
            return;
        }
        for (int i = 0; i < newView.BatchCount; i++)
        {
            SeqNum seq = newView.Checkpoint + 1 + i;
            if (core.Marks.Contain(seq) && core.EntryInView(seq) is not { HasPrePrepare: true } && IndexOf(seq) < 0)
            {
                PrePrepare(seq, newView.BatchAt(i));
            }
        }
    }

    /// <summary>A BATCH message, which only its digest authenticates.</summary>
    public void OnBatch(SeqNum seq, ReadOnlySpan<byte> parts)
    {
        int at = IndexOf(seq);
        Digest digest = at < 0 ? default : _missing[at].Digest;
        if (at < 0 || !(oldBatches.Has(seq, digest) || oldBatches.TryKeep(seq, digest, parts)))
        {
            core.Inbox.Drop(DropReason.BadDigest);
            return;
        }
        _missing.RemoveAt(at);
        if (!core.View.IsActive)
        {
            core.Agenda.PostViewChangeInput();
        }
        else if (core.Marks.Contain(seq) && core.Log.GetOrAdd(seq, core.View.Current) is { PrePrepared: false } entry)
        {
            PrePrepare(seq, digest);
            agreement.Advance(entry);
        }
    }

    private int IndexOf(SeqNum seq) => _missing.FindIndex(m => m.Seq == seq);

    private void PrePrepare(SeqNum seq, in Digest digest)
    {
        if (!batches.Has(seq, digest))
        {
            Want(seq, digest);
            return;
        }
        LogEntry entry = core.Log.GetOrAdd(seq, core.View.Current);
        batches.Restore(entry, digest);
        entry.MarkPrePrepared();
        agreement.CastFirstVote(Ballot.Prepare, entry, piggyback: false);
    }
}
