using BfsCore.Messages;

namespace BfsCore.Replication;

/// <summary>Retransmission of what a view change needs (§5.2): STATUS-PENDING and its answers.</summary>
public sealed partial class Replica
{
    private void SendStatusPending()
    {
        ulong have = 0;
        for (int j = 0; j < _n; j++)
        {
            have |= HasViewChange(j) ? 1UL << j : 0;
        }
        int size = StatusPending.Write(_outbox.Buffer, _format, _view, StableForOthers, Id, _newView is not null
            || _viewActive, have, _wanted);
        _outbox.Multicast(_outbox.Buffer.AsSpan(0, size), StatusPending.HeaderBytes);
        Counters.StatusSent++;
    }

    private void OnStatusPending(ReadOnlySpan<byte> message, SourceAddress source)
    {
        if (!StatusPending.TryParse(message, _format, out StatusPending status))
        {
            Drop(DropReason.Malformed);
            return;
        }
        if (!VerifyReplica(status.Replica, status.Header, status.Authenticator, source))
        {
            return;
        }
        if (!_outbox.MayAsk(status.Replica))
        {
            Drop(DropReason.OverBudget);
            return;
        }
        SendCheckpointsAgain(status.Replica, status.StableCheckpoint);
        SendWantedBatches(status);
        if (status.View < _view)
        {
            HelpIntoView(status.Replica);
        }
        else if (status.View == _view)
        {
            SendViewChangesAgain(status);
        }
    }

    private void SendWantedBatches(in StatusPending status)
    {
        for (int i = 0; i < status.WantedCount; i++)
        {
            (SeqNum seq, Digest digest) = status.Wanted(i);
            if (HasBatch(seq, digest) && _oldBatches.Find(seq, digest) is { } batch)
            {
                SendBatch(status.Replica, batch);
                Counters.Retransmitted++;
            }
        }
    }

    /// <summary>A replica in an earlier view needs f+1 view-changes to join, and then the decision.</summary>
    private void HelpIntoView(ReplicaId replica)
    {
        Leaving own = _leaving[Id.Value];
        if (own.View != _view || own.Message.Length == 0)
        {
            return;
        }
        _outbox.SendAgain(replica, own.Message, ViewChange.HeaderBytes);
        Counters.Retransmitted++;
    }

    private void SendViewChangesAgain(in StatusPending status)
    {
        ReplicaId to = status.Replica;
        if ((status.ViewChanges & (1UL << Id.Value)) == 0)
        {
            HelpIntoView(to);
        }
        if (status.HasNewView && status.ViewChanges == (1UL << _n) - 1)
        {
            return;
        }
        for (int j = 0; j < _n; j++)
        {
            Leaving leaving = _leaving[j];
            if (j == Id.Value || leaving.View != _view || !leaving.Authentic)
            {
                continue;
            }
            if (!IsSilent && !_format.Signed)
            {
                _outbox.SendAgain(to, WriteAck(leaving, new ReplicaId(j)), ViewChangeAck.HeaderBytes);
            }
            // The new primary passes on what it rests its decision on (§3.2.4).
            if (IsPrimary && _newView is not null)
            {
                _outbox.PassOnAgain(to, leaving.Message);
            }
        }
        if (IsPrimary && _newView is { } newView && !status.HasNewView)
        {
            _outbox.SendAgain(to, newView, NewView.HeaderBytes);
            Counters.Retransmitted++;
        }
    }
}
