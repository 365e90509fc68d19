using BfsCore.Engine.Core;
using BfsCore.Engine.Ordering;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Messages;
using BfsCore.State;

namespace BfsCore.Engine.Views;

/// <summary>
/// What a VIEW-CHANGE reports in a crash-only cluster. P has, for each number, the batch that was last accepted here,
/// by a vote or by learning that it committed. Q has only a fence: the last view that was entered, and the first number
/// that its NEW-VIEW left free. C begins with the stable checkpoint, even if its state is not here.
/// </summary>
internal sealed class AcceptedHistory(ReplicaCore core, PagedState pages, StateMachine machine, ViewChangeSets sets,
    OldBatches oldBatches, RetainedBatches retained, StableCertificates certificates, BatchReader batches)
    : IVoteHistory
{
    public IReadOnlyList<ViewChangeEntry> PrePrepared
    {
        get
        {
            SeqNum free = SeqNum.Max(core.View.DecidedThrough, core.Marks.Low).Next;
            return free <= core.Marks.Low + core.Config.LogSize ? [new(free, default, core.View.LastEntered)] : [];
        }
    }

    public void AddVotesOfView()
    {
        // Between views nothing is accepted, unless an operator has the replica take what others have.
        if (!core.View.IsActive && !core.Mode.IsForced)
        {
            return;
        }
        SeqNum ofView = FirstOfView();
        for (SeqNum seq = core.Marks.Low.Next; seq <= core.Marks.Low + core.Config.LogSize; seq = seq.Next)
        {
            if ((TryFindVote(seq, out Digest digest) || (seq >= ofView && TryFindCommitted(seq, out digest)))
                && batches.Has(seq, digest))
            {
                sets.AddCommitted(new ViewChangeEntry(seq, digest, core.View.LastEntered), binds: true);
            }
        }
        DiscardUnnamedBatches();
    }

    public void DiscardUnnamedBatches() => oldBatches.KeepOnly(sets, SeqNum.Max(machine.LastCommitted, retained.Last));

    /// <summary>Whatever a log still has was accepted, so a cold restart reports the same.</summary>
    public void WeakenForColdRestart()
    {
    }

    /// <summary><see cref="AddVotesOfView"/> has added them.</summary>
    public void AddExecutedBatches()
    {
    }

    /// <summary>
    /// A non-voting replica accepts batches without logging them. P outlives the process, and no view can begin while
    /// it names a batch that nobody has.
    /// </summary>
    public void LogNamedBatches()
    {
        foreach (ViewChangeEntry named in sets.Prepared)
        {
            if (!core.Wal.Logged.Contains(named.Seq, named.Digest)
                && oldBatches.Find(named.Seq, named.Digest) is { } batch)
            {
                core.Wal.Batch(batch);
            }
        }
    }

    public void AddStableCheckpoint(List<ViewChangeEntry> checkpoints)
    {
        SeqNum low = core.Marks.Low;
        if (certificates.Find(low).Digest is { IsZero: false } digest)
        {
            checkpoints.RemoveAll(checkpoint => checkpoint.Seq == low);
            checkpoints.Insert(0, new ViewChangeEntry(low, digest, default));
        }
    }

    /// <summary>
    /// From which number the committed batches are known to belong to the view. Those up to its checkpoint do only if
    /// they lead there: this replica may have missed a cold restart.
    /// </summary>
    private SeqNum FirstOfView()
    {
        if (!core.View.IsActive || !core.View.TryGetNewView(out NewView newView))
        {
            return default;
        }
        SeqNum start = newView.Checkpoint;
        return (pages.HasCheckpoint(start) && pages.CheckpointDigest(start) == newView.CheckpointDigest)
            || retained.LeadsTo(start, newView.CheckpointDigest) ? default : start.Next;
    }

    private bool TryFindVote(SeqNum seq, out Digest digest)
    {
        LogEntry? entry = core.EntryInView(seq);
        digest = entry?.Digest ?? default;
        return entry is { PrePrepared: true };
    }

    private bool TryFindCommitted(SeqNum seq, out Digest digest) =>
        machine.TryFindCommitted(seq, out digest) || retained.TryFind(seq, out digest);
}
