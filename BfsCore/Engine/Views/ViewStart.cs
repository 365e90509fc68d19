using BfsCore.Engine.Checkpoints;
using BfsCore.Engine.Core;
using BfsCore.Engine.Execution;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Syncing;
using BfsCore.Messages;
using BfsCore.State;

namespace BfsCore.Engine.Views;

/// <summary>
/// Brings the replicated state to where a new view starts: by rollback, from the log, or by transfer.
/// </summary>
internal interface IViewStart
{
    /// <summary>Gets as far as this replica can by itself.</summary>
    void Reach(in NewView newView);

    /// <summary>Fetches the view's checkpoint unless it is here.</summary>
    void FetchIfMissing(in NewView newView, List<ViewChangeFacts> s);

    /// <summary>For a new primary, which needs the checkpoint before it can decide.</summary>
    void Fetch(List<ViewChangeFacts> s, SeqNum checkpoint, in Digest digest);

    /// <summary>
    /// Whether the checkpoint may become stable only once a view has begun: it is here and lacks votes, or it is
    /// retained, and then perhaps no replica serves it.
    /// </summary>
    bool MayNeedActiveView(SeqNum checkpoint, in Digest digest) => false;
}

/// <summary>The start of a view whose checkpoint f+1 replicas vouch for, and that need not be stable.</summary>
internal sealed class ViewStart(ReplicaCore core, PagedState pages, StateMachine machine, RetainedBatches retained,
    CheckpointVotes checkpointVotes, LogSync sync, ProvisionalCheckpoint provisional, StateTransfers transfers,
    CatchUp catchUp, ViewChangeStore store, HistoryRollback rollback, CheckpointDoubt doubt) : IViewStart
{
    public void Reach(in NewView newView)
    {
        SeqNum start = newView.Checkpoint;
        if (core.Mode.MayHaveLostVotes)
        {
            DistrustLaterCheckpoints(start, start + newView.BatchCount);
        }
        rollback.UndoTentative(newView);
        bool isRetained = retained.LeadsTo(start, newView.CheckpointDigest);
        bool canReplay = isRetained && !machine.IsInDoubt && retained.TryFind(core.Marks.Stable.Next, out _);
        if (canReplay && machine.IsBeingReplaced && transfers.Target <= start && transfers.MayAbandon)
        {
            // All correct replicas may be fetching what they retain, and then none serves it.
            transfers.Abandon();
        }
        if (isRetained && machine.IsWhole && !machine.IsTentative)
        {
            provisional.Adopt(start);
            catchUp.ExecuteLogged(retained, start);
            sync.ConfirmRetained();
        }
        retained.ReconcileWith(newView);
    }

    public void FetchIfMissing(in NewView newView, List<ViewChangeFacts> s)
    {
        SeqNum start = newView.Checkpoint;
        transfers.ForgetViewStart();
        bool hasOwn = start <= machine.LastCommitted && pages.HasCheckpoint(start);
        bool isHere = hasOwn && pages.CheckpointDigest(start) == newView.CheckpointDigest;
        doubt.OnViewStart(start, isHere);
        if (hasOwn && !isHere && start.Value > 0 && machine.IsWhole)
        {
            // This replica has missed a cold restart, and has caught up on top of batches that were rolled back.
            machine.MarkDiverged();
            core.Events.StateDiverged(start);
        }
        // One that is here is not made stable by the f+1 votes that a view needs (§3.2.4): if this replica discarded
        // what came before, it and the liars among those might be the only ones with the checkpoint.
        if (start > core.Marks.Stable && !isHere)
        {
            Fetch(s, start, newView.CheckpointDigest);
        }
    }

    /// <summary>
    /// The VIEW-CHANGEs tell who holds this checkpoint. Of others they tell nothing: what one replica retained over a
    /// power failure, nobody else may have.
    /// </summary>
    public void Fetch(List<ViewChangeFacts> s, SeqNum checkpoint, in Digest digest)
    {
        var start = new ViewChangeEntry(checkpoint, digest, default);
        transfers.FetchViewStart(checkpoint, digest,
            s.Where(m => m.Checkpoints.Contains(start)).Select(m => m.Replica));
    }

    public bool MayNeedActiveView(SeqNum checkpoint, in Digest digest)
    {
        // A forced replica must not leave out a VIEW-CHANGE: it may be the only survivor's.
        if (checkpoint <= core.Marks.Low || core.Mode.BelievesAnyOne)
        {
            return false;
        }
        bool isHeld = checkpoint <= machine.LastCommitted && machine.IsWhole && pages.HasCheckpoint(checkpoint);
        return isHeld ? pages.CheckpointDigest(checkpoint) == digest : retained.LeadsTo(checkpoint, digest);
    }

    /// <summary>What replicas announced before they lost votes may never come again.</summary>
    private void DistrustLaterCheckpoints(SeqNum start, SeqNum last)
    {
        checkpointVotes.KeepOnly(core.Id);
        SeqNum reported = store.Own is { Facts: { } facts } own && own.View == core.View.Current
            ? facts.StableCheckpoint : core.Marks.Low;
        // Before version 9 no mark binds a stable checkpoint, so a quorum with a liar can leave it out.
        bool isLeftOut = !core.ReceiptEra.HasBegun && last < reported;
        if ((isLeftOut || (core.Mode.IsAfterColdRestart && start < reported)) && !core.Format.Signed)
        {
            // A quorum has lost what was saved here, and may put something else in its place.
            machine.MarkDiverged();
        }
        if (transfers.Target > start && !machine.Diverged)
        {
            transfers.Abandon();
        }
    }
}
