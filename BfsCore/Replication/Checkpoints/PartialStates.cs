using System.Numerics;
using BfsCore.State;

namespace BfsCore.Replication;

/// <summary>
/// Lets the host save a transfer's pages as they arrive (docs/state.md, "Saving a state transfer"). The state before
/// the transfer is lost by that, so it must be of no use, or a quorum of other replicas must have a later one.
/// </summary>
internal sealed class PartialStates(ReplicaCore core, PagedState pages, StateMachine machine)
{
    /// <summary>The state has diverged only because a part of the current transfer was saved.</summary>
    private bool _wasWhole;

    public bool IsRepair => machine.Diverged && !_wasWhole;

    public void OnTransferEnded() => _wasWhole = false;

    /// <param name="holders">A bit for each other replica that has announced the checkpoint being fetched.</param>
    /// <returns>Whether the pages installed so far have become part of the newest checkpoint.</returns>
    public bool TrySave(ulong holders)
    {
        bool isStable = BitOperations.PopCount(holders) >= core.Quorums.Quorum;
        bool isUseless = core.Mode.IsBlank || core.Marks.Floor > core.Marks.Stable || machine.Diverged;
        if (!(isStable || isUseless) || core.Host.PartialSaves is not { } host || !host.IsDue(isStable))
        {
            return false;
        }
        _wasWhole |= !machine.Diverged;
        machine.MarkDiverged();
        pages.KeepInstalled();
        host.Save();
        return true;
    }
}
