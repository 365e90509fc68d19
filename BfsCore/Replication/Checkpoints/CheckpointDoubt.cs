using System.Numerics;
using BfsCore.State;

namespace BfsCore.Replication;

/// <summary>
/// After a power failure, a view may leave out the checkpoint that this replica has fetched for an earlier view. No
/// rollback undoes a transfer, so nothing executes on that state until others confirm it. The replica keeps it
/// meanwhile: if several have fetched it, the next view must start there.
/// </summary>
internal sealed class CheckpointDoubt(ReplicaCore core, PagedState pages, StateMachine machine, CheckpointVotes votes,
    ICheckpointRule rule)
{
    /// <summary>Not the latest: a primary's choice can fall while its transfer goes on.</summary>
    private SeqNum _highestFetchedStart;

    /// <summary>The checkpoints that the last view may have left out.</summary>
    private (SeqNum Above, SeqNum Through) _doubtful;

    public void NoteFetchOfStart(SeqNum checkpoint) =>
        _highestFetchedStart = SeqNum.Max(_highestFetchedStart, checkpoint);

    /// <param name="isHere">This replica has that checkpoint, with the same digest.</param>
    public void OnViewStart(SeqNum start, bool isHere)
    {
        _doubtful = (start, _highestFetchedStart);
        // A later start that has to be fetched confirms nothing, and its transfer may be abandoned.
        if (isHere || start <= core.Marks.Stable)
        {
            Judge(core.Marks.Stable);
        }
    }

    /// <param name="checkpoint">The state rests on it from now on.</param>
    public void Judge(SeqNum checkpoint)
    {
        machine.IsInDoubt = checkpoint > _doubtful.Above && checkpoint <= _doubtful.Through && !rule.FetchesAreFinal;
        if (machine.IsInDoubt)
        {
            votes.KeepOnly(core.Id);
        }
    }

    /// <summary>Acts on the announcements since the doubt began.</summary>
    public void Review()
    {
        if (!machine.IsInDoubt || !machine.IsWhole)
        {
            return;
        }
        SeqNum stable = core.Marks.Stable;
        Digest own = pages.CheckpointDigest(stable);
        int others = BitOperations.PopCount(votes.Announcers(stable, own) & ~(1UL << core.Id.Value));
        if (others >= core.Quorums.RestOfQuorum)
        {
            machine.IsInDoubt = false;
        }
        else if (rule.TryFindTarget(stable - 1, out SeqNum seq, out Digest digest) && seq == stable && digest != own)
        {
            // The replacement has the same number, but is of the new history.
            (_doubtful, _highestFetchedStart) = (default, default);
            machine.MarkDiverged();
            core.Events.StateDiverged(stable);
        }
    }
}
