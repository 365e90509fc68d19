using System.Numerics;
using BfsCore.Messages;

namespace BfsCore.Replication;

/// <summary>
/// After a power failure of all, a view may begin with a state that only some replicas had kept; the next view, which
/// rests on others, may begin before it. Who has adopted such a state tells nobody what is in it until 2f+1 have a
/// stable checkpoint there: then no view can begin before any more (docs/protocol.md, "After a power failure").
/// </summary>
public sealed partial class Replica
{
    /// <summary>The checkpoint that was adopted and that others may go back behind; zero when there is none.</summary>
    private SeqNum _adopted;

    /// <summary>Who has it or a later one stable, by its own word; one bit for each.</summary>
    private ulong _settledAt;

    /// <summary>What it has executed counts for nothing yet.</summary>
    internal bool IsAdopting => _adopted.Value > 0;

    /// <summary>A state that f+1 vouch for is about to become this replica's.</summary>
    private void Adopt(SeqNum checkpoint)
    {
        if ((_forgotWithOthers || IsSilent) && checkpoint > _adopted && !_format.Signed)
        {
            SetAdopted(checkpoint);
        }
    }

    private void SetAdopted(SeqNum checkpoint)
    {
        (_adopted, _settledAt) = (checkpoint, 0);
        _outbox.WithholdsReplies = IsAdopting;
        LogMark(VoteRecordKind.Adopted, checkpoint, default);
    }

    private void NoteSettled(ReplicaId replica, SeqNum stable)
    {
        if (IsAdopting && stable >= _adopted)
        {
            _settledAt |= 1UL << replica.Value;
            EndAdoptingIfSafe();
        }
    }

    private void EndAdoptingIfSafe()
    {
        if (IsAdopting && _stable >= _adopted && BitOperations.PopCount(_settledAt) >= 2 * _config.F)
        {
            SetAdopted(default);
        }
    }

    /// <summary>
    /// The new view begins before what was adopted: unless it brings the same batches, the others go on without them.
    /// </summary>
    private void GiveUpAdopted(in NewView newView)
    {
        if (newView.Checkpoint >= _adopted || _stable >= _adopted || LeadsToAdopted(newView))
        {
            return;
        }
        bool hasStart = newView.Checkpoint > _stable && _pages.HasCheckpoint(newView.Checkpoint)
            && _pages.CheckpointDigest(newView.Checkpoint) == newView.CheckpointDigest;
        SeqNum left = hasStart ? newView.Checkpoint : _stable;
        if (StateIsWhole)
        {
            _execution.RollBack(left);
        }
        ForgetAdopted(left);
    }

    /// <summary>The state is that of an earlier checkpoint again, or soon another one.</summary>
    private void ForgetAdopted(SeqNum left)
    {
        if (left >= _adopted)
        {
            return;
        }
        _execution.ForgetCommitted(left.Next, _adopted);
        ForgetOwnDiskAbove(left);
        SetAdopted(left > _stable ? left : default);
        LogMark(VoteRecordKind.Undone, left, default);
    }

    /// <summary>
    /// The last number through which a new view has the batches that committed here, or that were kept over a power
    /// failure.
    /// </summary>
    private SeqNum AgreedThrough(in NewView newView)
    {
        SeqNum seq = newView.Checkpoint;
        for (int i = 0; i < newView.BatchCount; i++, seq = seq.Next)
        {
            bool known = TryFindOwnBatch(seq.Next, out Digest own);
            if (known ? own != newView.BatchAt(i) : seq.Next > LowWaterMark)
            {
                break;
            }
        }
        return seq;
    }

    private bool TryFindOwnBatch(SeqNum seq, out Digest digest) =>
        _execution.TryFindCommitted(seq, out digest) || _kept.TryFind(seq, out digest);

    /// <summary>
    /// A replica that kept its power while 2f+1 others lost theirs may have executed batches that they go on without.
    /// None of these was durable; it undoes them.
    /// </summary>
    private void GiveUpUndone(in NewView newView)
    {
        SeqNum agreed = AgreedThrough(newView);
        ForgetDurabilityAbove(agreed);
        SeqNum last = newView.Checkpoint + newView.BatchCount;
        // Only the numbers of the log are remembered.
        SeqNum first = Last(agreed, new SeqNum(LastCommitted.Value - (2 * _config.LogSize))).Next;
        for (SeqNum seq = first; seq <= Last(last, LastCommitted); seq = seq.Next)
        {
            // Beyond the view's own batches, one that it only learned of may have committed in this view or later.
            if (_execution.TryFindCommitted(seq, out Digest own)
                && (seq <= last ? own != newView.BatchAt((int)(seq - newView.Checkpoint) - 1)
                    : _sets.Names(seq, own) && _claims.CountSince(seq, own, _view) < _config.WeakQuorum))
            {
                UndoCommittedAbove(agreed);
                return;
            }
        }
    }

    private void UndoCommittedAbove(SeqNum agreed)
    {
        _execution.ForgetCommitted(agreed.Next, new SeqNum(Limits.MaxNumber));
        _claims.Clear();
        _checkpoints.Clear();
        ForgetOwnDiskAbove(agreed);
        LogMark(VoteRecordKind.Undone, agreed, default);
        if (_stable > agreed)
        {
            _execution.Diverged = true;
        }
        else if (StateIsWhole && LastExecuted > agreed)
        {
            _execution.RollBack(_execution.LastCheckpointThrough(agreed, _stable));
            _leases.EverythingChanges();
            Counters.Rollbacks++;
        }
    }

    private bool LeadsToAdopted(in NewView newView)
    {
        for (SeqNum seq = newView.Checkpoint.Next; seq <= _adopted; seq = seq.Next)
        {
            int index = (int)(seq - newView.Checkpoint) - 1;
            if (index >= newView.BatchCount || !_execution.TryFindCommitted(seq, out Digest committed)
                || newView.BatchAt(index) != committed)
            {
                return false;
            }
        }
        return true;
    }
}
