using BfsCore.Engine.Checkpoints;
using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Syncing;

namespace BfsCore.Engine.Execution;

/// <summary>
/// Brings a crash-only replica to a stable checkpoint by its retained batches. Its log may be one of the quorum of
/// copies that made the checkpoint stable, and a transfer would give that copy up.
/// </summary>
internal sealed class RetainedCheckpoints(StateMachine machine, RetainedBatches retained,
    DurableCheckpoints checkpoints, LogSync sync, CatchUp catchUp)
{
    /// <summary>Does nothing unless the checkpoint has a notice, and the retained batches lead there.</summary>
    public void ReachIfStable(SeqNum checkpoint)
    {
        if (checkpoints.TryFindNotice(checkpoint, out Digest digest))
        {
            Reach(checkpoint, digest);
        }
    }

    public void Reach(SeqNum checkpoint, in Digest digest)
    {
        // Beyond the checkpoint, the last committed batches may not be on disk yet.
        if (checkpoint > machine.LastCommitted && machine.IsWhole && !machine.IsTentative
            && retained.LeadsTo(checkpoint, digest))
        {
            catchUp.ExecuteLogged(retained, checkpoint);
            sync.ConfirmRetained();
        }
    }
}
