using BfsCore.Engine.Core;
using BfsCore.Engine.Ordering;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Syncing;
using BfsCore.Messages;
using BfsCore.State;

namespace BfsCore.Engine.Views;

/// <summary>Fills the sets that a VIEW-CHANGE reports. Leaving a view calls the first three methods in order.</summary>
internal interface IVoteHistory
{
    /// <summary>Q.</summary>
    IReadOnlyList<ViewChangeEntry> PrePrepared { get; }

    void AddVotesOfView();

    /// <summary>Only in a cold restart.</summary>
    void WeakenForColdRestart();

    void AddExecutedBatches();

    void DiscardUnnamedBatches();

    /// <summary>Before a VIEW-CHANGE is sent, if it can name a batch that no vote or commit has logged.</summary>
    void LogNamedBatches() { }

    /// <summary>Completes C, which has the checkpoints that are held here.</summary>
    void AddStableCheckpoint(List<ViewChangeEntry> checkpoints);
}

/// <summary>The sets P and Q of §3.2.4, Figure 3-2.</summary>
internal sealed class VoteHistory(ReplicaCore core, PagedState pages, StateMachine machine, ViewChangeSets sets,
    OldBatches oldBatches, RetainedBatches retained, BatchReader batches, Reproposals reproposals, DurabilityMark mark)
    : IVoteHistory
{
    public IReadOnlyList<ViewChangeEntry> PrePrepared => sets.PrePrepared;

    /// <summary>A claim counts only for a checkpoint that its sender holds.</summary>
    public void AddStableCheckpoint(List<ViewChangeEntry> checkpoints)
    {
    }

    /// <summary>Adds what this replica voted for in the current view.</summary>
    public void AddVotesOfView()
    {
        for (SeqNum seq = core.Marks.Low.Next; seq <= core.Marks.High && core.View.IsActive; seq = seq.Next)
        {
            // A non-voting replica's votes are those from before its restart.
            if (core.EntryInView(seq) is { PrePrepared: true } entry
                && (core.Mode.IsVoting || core.View.IsPrimary || entry.Prepares.Has(core.Id)))
            {
                sets.Add(entry);
                oldBatches.Keep(entry);
            }
        }
        DiscardUnnamedBatches();
        reproposals.Clear();
    }

    public void DiscardUnnamedBatches() => oldBatches.KeepOnly(sets, SeqNum.Max(machine.LastCommitted, retained.Last));

    /// <summary>
    /// In a cold restart (docs/internals/durability.md, "After a power failure") a prepared batch binds the new view
    /// only if its votes can be handed back, or it is quorum-durable: otherwise nobody else might vouch for it, and no
    /// view could begin. In BFT-PK P is proven, and stays.
    /// </summary>
    public void WeakenForColdRestart()
    {
        if (core.Format.Signed)
        {
            return;
        }
        sets.Weaken(p => !core.ReceiptEra.Covers(p.Seq));
        sets.Retract(p => !batches.Has(p.Seq, p.Digest)
            || (!p.IsCommitted && Receipts.Of(core.Id, sets.ReceiptsOf(p)) == 0));
    }

    /// <summary>A learned or retained batch is on this disk like any other, and others may count on that.</summary>
    public void AddExecutedBatches()
    {
        // Batches that may be of a history which the last view has discarded keep the rank that they had before it.
        SeqNum after = core.ReceiptEra.HasBegun && !LeadsToViewStart() ? core.View.Start : default;
        for (SeqNum seq = SeqNum.Max(after, core.Marks.Low).Next; seq <= core.Marks.High && !core.Format.Signed;
            seq = seq.Next)
        {
            if (seq <= machine.LastCommitted ? machine.TryFindCommitted(seq, out Digest digest)
                : retained.TryFind(seq, out digest))
            {
                AddCommitted(seq, digest);
            }
        }
    }

    private bool LeadsToViewStart()
    {
        (SeqNum start, Digest digest) = (core.View.Start, core.View.StartDigest);
        bool isHeld = start <= machine.LastCommitted && pages.HasCheckpoint(start);
        return isHeld ? pages.CheckpointDigest(start) == digest : retained.LeadsTo(start, digest);
    }

    /// <summary>
    /// The batch is named with the last view that was entered. Views that were only left for do not count: the others
    /// may have gone on without the batch there.
    /// </summary>
    private void AddCommitted(SeqNum seq, in Digest digest)
    {
        if (!batches.Has(seq, digest))
        {
            return;
        }
        var batch = new ViewChangeEntry(seq, digest, core.View.LastEntered) { IsCommitted = core.ReceiptEra.HasBegun };
        View? durableIn = seq <= mark.Seq ? mark.View : null;
        if (core.ReceiptEra.Covers(seq))
        {
            sets.AddCommittedBeside(batch, durableIn);
        }
        else
        {
            sets.AddCommitted(batch, durableIn);
        }
    }
}
