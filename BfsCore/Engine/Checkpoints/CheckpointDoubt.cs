using System.Numerics;
using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.State;

namespace BfsCore.Engine.Checkpoints;

/// <summary>
/// After a power failure, a view may leave out the checkpoint that this replica fetched for an earlier view. A state
/// transfer cannot be rolled back, so nothing executes on that state until others confirm it. The replica keeps the
/// state meanwhile: if several replicas have fetched it, the next view must start there.
/// </summary>
internal sealed class CheckpointDoubt(ReplicaCore core, PagedState pages, StateMachine machine, CheckpointVotes votes,
    ICheckpointRule rule)
{
    /// <summary>
    /// The highest checkpoint that was fetched as the start of a view. It need not be the latest: a primary may choose
    /// a lower one while its transfer runs.
    /// </summary>
    private SeqNum _highestFetchedStart;

    /// <summary>The checkpoints that the last view may have left out.</summary>
    private (SeqNum Above, SeqNum Through) _doubtful;

    /// <summary>The checkpoint in doubt according to the replayed log.</summary>
    private (SeqNum Seq, Digest Digest) _replayed;

    public void NoteFetchOfStart(SeqNum checkpoint)
    {
        if (checkpoint > _highestFetchedStart)
        {
            _highestFetchedStart = checkpoint;
            Mark(VoteRecordKind.FetchedStart, checkpoint);
        }
    }

    /// <param name="isHere">This replica has that checkpoint, with the same digest.</param>
    public void OnViewStart(SeqNum start, bool isHere)
    {
        bool wasInDoubt = machine.IsInDoubt;
        _doubtful = (start, _highestFetchedStart);
        // A later start that must first be fetched confirms nothing, because its transfer may be abandoned.
        if (isHere || start <= core.Marks.Stable)
        {
            Judge(core.Marks.Stable);
        }
        // A contradicted state stays in doubt in the log, because a restart forgets that it has diverged.
        if (wasInDoubt && !machine.IsInDoubt && isHere && machine.IsWhole)
        {
            Mark(VoteRecordKind.InDoubt, default);
        }
    }

    /// <param name="checkpoint">The checkpoint on which the state is based from now on.</param>
    public void Judge(SeqNum checkpoint)
    {
        machine.IsInDoubt = checkpoint > _doubtful.Above && checkpoint <= _doubtful.Through && !rule.FetchesAreFinal;
        if (machine.IsInDoubt)
        {
            votes.KeepOnly(core.Id);
            LogDoubt(checkpoint);
        }
    }

    /// <summary>
    /// Ends the doubt, or marks the state as diverged, if the CHECKPOINTs since the doubt began decide it.
    /// </summary>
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
            Mark(VoteRecordKind.InDoubt, default);
        }
        else if (rule.TryFindTarget(stable - 1, out SeqNum seq, out Digest digest) && seq == stable && digest != own)
        {
            // The replacement has the same number, but is of the new history.
            (_doubtful, _highestFetchedStart) = (default, default);
            machine.MarkDiverged();
            core.Events.StateDiverged(stable);
        }
    }

    /// <summary>Logs the doubt again, in a new generation of the log.</summary>
    public void Log()
    {
        if (_highestFetchedStart.Value > 0 && _highestFetchedStart >= core.Marks.Stable)
        {
            Mark(VoteRecordKind.FetchedStart, _highestFetchedStart);
        }
        if (machine.IsInDoubt)
        {
            LogDoubt(core.Marks.Stable);
        }
    }

    public void Replay(in VoteRecord record) => _replayed = (record.Seq, record.Digest);

    /// <summary>
    /// Restores the logged doubt if the image has the digest in doubt. The image may also have been saved after that
    /// state was replaced.
    /// </summary>
    public void EndReplay()
    {
        SeqNum stable = core.Marks.Stable;
        if (stable.Value > 0 && machine.IsWhole && _replayed.Seq == stable
            && _replayed.Digest == pages.CheckpointDigest(stable))
        {
            NoteFetchOfStart(stable);
            machine.IsInDoubt = true;
        }
    }

    private void LogDoubt(SeqNum checkpoint)
    {
        if (pages.HasCheckpoint(checkpoint))
        {
            Mark(VoteRecordKind.InDoubt, checkpoint, pages.CheckpointDigest(checkpoint));
        }
    }

    /// <summary>Before version 9, a release that does not know these records may still read the log.</summary>
    private void Mark(VoteRecordKind kind, SeqNum seq, in Digest digest = default)
    {
        if (core.ReceiptEra.HasBegun && !rule.FetchesAreFinal)
        {
            core.Wal.Mark(kind, seq, digest);
        }
    }
}
