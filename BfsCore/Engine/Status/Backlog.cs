using BfsCore.Engine.Core;
using BfsCore.Engine.Ordering;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Requests;
using BfsCore.State;

namespace BfsCore.Engine.Status;

/// <summary>Tells whether a replica waits for anything that others may have to retransmit.</summary>
internal sealed class Backlog(ViewState view, WaterMarks marks, ReplicaMode mode, MessageLog log, PagedState pages,
    StateMachine machine, PendingRequests pending, Proposer proposer, DecidedBatches decided,
    CheckpointVotes checkpointVotes)
{
    public bool Exists =>
        mode.IsListening || machine.LastCommitted < proposer.NullRequired || pending.Any
        || decided.Missing.Count > 0 || machine.IsTentative || !machine.IsWhole || machine.IsInDoubt
        || checkpointVotes.TryFindAhead(machine.LastCommitted, mode.Believable, out _, out _)
        || (log.Find(machine.LastCommitted.Next) is { } next
            && (next.HasPrePrepare || next.Prepares.Any || next.Commits.Any))
        || proposer.LastProposed > machine.LastCommitted || pages.LastCheckpoint > marks.Stable;

    /// <summary>A batch is in flight: votes for it are due.</summary>
    public bool ExpectsVotes => view.IsActive
        && (machine.IsTentative || proposer.LastProposed > machine.LastCommitted
            || log.Find(machine.LastCommitted.Next) is { HasPrePrepare: true });
}
