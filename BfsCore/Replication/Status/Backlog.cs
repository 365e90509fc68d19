using BfsCore.State;

namespace BfsCore.Replication;

/// <summary>Tells whether a replica waits for anything that others may have to retransmit.</summary>
internal sealed class Backlog(ReplicaCore core, PagedState pages, StateMachine machine, PendingRequests pending,
    Proposer proposer, DecidedBatches decided, CheckpointVotes checkpointVotes)
{
    public bool Exists =>
        core.Mode.IsListening || machine.LastCommitted < proposer.NullRequired || pending.Any
        || decided.Missing.Count > 0 || machine.IsTentative || !machine.IsWhole
        || checkpointVotes.TryFindAhead(machine.LastCommitted, core.Mode.Believable, out _, out _)
        || (core.Log.Find(machine.LastCommitted.Next) is { } next
            && (next.HasPrePrepare || next.Prepares.Any || next.Commits.Any))
        || proposer.LastProposed > machine.LastCommitted || pages.LastCheckpoint > core.Marks.Stable;

    /// <summary>A batch is in flight: votes for it are due.</summary>
    public bool ExpectsVotes => core.View.IsActive
        && (machine.IsTentative || proposer.LastProposed > machine.LastCommitted
            || core.Log.Find(machine.LastCommitted.Next) is { HasPrePrepare: true });
}
