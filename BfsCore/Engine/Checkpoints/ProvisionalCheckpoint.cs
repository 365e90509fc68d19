using System.Numerics;
using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Syncing;
using BfsCore.Model;

namespace BfsCore.Engine.Checkpoints;

/// <summary>
/// After a power failure of all replicas, a view may begin with a checkpoint that only some had retained. The next
/// view, decided by others, may begin below it. Such a checkpoint is provisional, and clients get no reply from it,
/// until it is stable at a quorum (docs/internals/durability.md, "After a power failure").
/// </summary>
internal sealed class ProvisionalCheckpoint(Quorums quorums, WaterMarks marks, ReplicaMode mode, WriteAheadLog wal,
    StateMachine machine, LogSync sync, ICheckpointRule rule)
{
    /// <summary>The other replicas that report it or a later one stable; one bit each.</summary>
    private ulong _stableAt;

    private SeqNum Seq => mode.Provisional;

    /// <summary>A state that f+1 replicas vouch for is about to become this replica's.</summary>
    public void Adopt(SeqNum checkpoint)
    {
        if (mode.MayHaveLostVotes && checkpoint > Seq && !rule.FetchesAreFinal)
        {
            Set(checkpoint);
        }
    }

    public void NoteStable(ReplicaId replica, SeqNum stable)
    {
        if (mode.IsProvisional && stable >= Seq)
        {
            _stableAt |= 1UL << replica.Value;
            ConfirmIfStable();
        }
    }

    public void ConfirmIfStable()
    {
        if (mode.IsProvisional && marks.Stable >= Seq && !machine.IsInDoubt
            && BitOperations.PopCount(_stableAt) >= quorums.RestOfQuorum)
        {
            Set(default);
        }
    }

    /// <summary>The state is that of an earlier checkpoint again, or is about to be replaced.</summary>
    public void DiscardAbove(SeqNum checkpoint)
    {
        if (checkpoint >= Seq)
        {
            return;
        }
        machine.DiscardCommitted(checkpoint.Next, Seq);
        sync.ForgetAbove(checkpoint);
        Set(checkpoint > marks.Stable ? checkpoint : default);
        wal.Mark(VoteRecordKind.Undone, checkpoint);
    }

    private void Set(SeqNum checkpoint)
    {
        mode.SetProvisional(checkpoint);
        _stableAt = 0;
        wal.Mark(VoteRecordKind.Provisional, checkpoint);
    }
}
