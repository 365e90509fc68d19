using BfsCore.Messages;

namespace BfsCore.Replication;

/// <summary>View changes (§2.3.5, §3.2.4): leaving a view, and what is told of that.</summary>
public sealed partial class Replica
{
    /// <summary>The last VIEW-CHANGE of a replica, and who acknowledged which one.</summary>
    private sealed class Leaving(int n)
    {
        public byte[] Message = [];
        public View View;
        public Digest Identity;
        public bool Authentic;
        public ViewChangeFacts? Facts;
        public VoteSet Acks { get; } = new(n);
    }

    private readonly Leaving[] _leaving;
    private readonly ViewChangeSets _sets;
    private readonly OldBatches _oldBatches;
    private bool _viewActive = true;
    private (View View, ViewChangeReason Reason)? _departure;

    /// <summary>False while a view change is under way.</summary>
    public bool ViewActive => _viewActive;

    /// <summary>
    /// Leaves the present view, as every replica may at any time; for measurements (§8.5). Nothing when it has left
    /// already.
    /// </summary>
    public void LeaveView()
    {
        if (_viewActive && !IsRestoring)
        {
            Leave(_view.Next, ViewChangeReason.Regular);
            Settle();
        }
    }

    /// <summary>Leaves for a view as soon as the present input is dealt with.</summary>
    private void Leave(View view, ViewChangeReason reason) =>
        _departure = _departure is null || view > _departure.Value.View ? (view, reason) : _departure;

    /// <summary>Stops taking part in the present view and tells the others (Figure 3-2).</summary>
    private void LeaveNow()
    {
        (View view, ViewChangeReason reason) = _departure!.Value;
        _departure = null;
        if (view <= _view)
        {
            return;
        }
        Counters.ViewChanges++;
        NoteLeft(view, reason);
        SendDeferredCommits();
        KeepVotesOfView();
        bool doubtsVotes = _doubtsVotes;
        if (doubtsVotes)
        {
            DoubtVotes();
        }
        NameExecutedBatches();
        _disk.LeaveView();
        _view = view;
        _viewActive = false;
        _newView = null;
        _wanted.Clear();
        _askedFor = 0;
        _incompleteBatches = 0;
        _clock.Leave();
        for (int j = 0; j < _n; j++)
        {
            _leaving[j].Acks.Clear();
        }
        AnnounceLeaving();
        if (doubtsVotes)
        {
            // Its VIEW-CHANGE is in the log, and with it what it kept.
            LogMark(VoteRecordKind.SpokenWithOthers, _stable, default);
        }
        for (int j = 0; j < _n; j++)
        {
            Acknowledge(_leaving[j], new ReplicaId(j));
        }
        ResetStatusTimer();
        _reconsider = true;
    }

    /// <summary>P and Q get what this replica voted for in the present view (Figure 3-2).</summary>
    private void KeepVotesOfView()
    {
        for (SeqNum seq = LowWaterMark.Next; seq <= HighWaterMark; seq = seq.Next)
        {
            if (_log.Find(seq) is { PrePrepared: true } entry && entry.View == _view && _viewActive
                && IsVotedFor(entry))
            {
                _sets.Add(entry);
                _oldBatches.Keep(entry);
            }
        }
        _oldBatches.KeepOnly(_sets, Last(LastCommitted, _kept.Last));
        _abandoned.Clear();
    }

    /// <summary>
    /// In silence a replica votes for nothing, and as primary proposes nothing: what it has voted for is of an earlier
    /// life.
    /// </summary>
    private bool IsVotedFor(LogEntry entry) => !IsSilent || IsPrimary || entry.Prepares.Has(Id);

    /// <summary>The view is remembered before anybody hears of it, over a power failure too.</summary>
    private void AnnounceLeaving()
    {
        if (IsSilent || !CanProveStable)
        {
            return;
        }
        MakeOwnViewChange();
        LogLeft(_leaving[Id.Value].Message);
        _store.SaveView(_view);
        SendOwnViewChange();
    }

    /// <summary>The VIEW-CHANGE for the present view, without its authenticator.</summary>
    private byte[] WriteOwnViewChange()
    {
        _sets.DiscardThrough(LowWaterMark);
        IReadOnlyList<ViewChangeEntry> prepared = _sets.Prepared, prePrepared = _format.Signed ? [] : _sets.PrePrepared;
        (List<ViewChangeEntry> checkpoints, byte[] certificates) = _format.Signed
            ? ProvenFacts(prepared) : (ClaimedCheckpoints(), []);
        byte[] message = new byte[ViewChange.SizeFor(checkpoints.Count, prepared.Count, prePrepared.Count, _format)];
        ViewChange.Write(message, _format, _view, LowWaterMark, Id, checkpoints, prepared, prePrepared, certificates);
        return message;
    }

    private void MakeOwnViewChange()
    {
        Leaving own = _leaving[Id.Value];
        own.Message = WriteOwnViewChange();
        BfsAssert.That(ViewChange.TryParse(own.Message, _config, out ViewChange message));
        (own.View, own.Identity, own.Authentic, own.Facts) =
            (_view, message.Identity, true, ViewChangeFacts.From(message));
    }

    /// <summary>Those that it announced, or could: what a view begins with must be on disks.</summary>
    private List<ViewChangeEntry> ClaimedCheckpoints()
    {
        var checkpoints = new List<ViewChangeEntry>();
        SeqNum last = First(LastCommitted, Last(_disk.Own, LowWaterMark));
        for (int i = 0; i < _pages.CheckpointCount; i++)
        {
            SeqNum seq = _pages.CheckpointAt(i);
            if (seq >= LowWaterMark && seq <= last && !Diverged)
            {
                checkpoints.Add(new ViewChangeEntry(seq, _pages.CheckpointDigest(seq), default));
            }
        }
        checkpoints.AddRange(_kept.Checkpoints.Where(c => c.Seq > LastCommitted && c.Seq >= LowWaterMark
            && c.Seq <= HighWaterMark));
        return checkpoints;
    }

    private void SendOwnViewChange()
    {
        if (IsSilent || _leaving[Id.Value].View != _view)
        {
            return;
        }
        byte[] message = _leaving[Id.Value].Message;
        _outbox.Multicast(message, ViewChange.HeaderBytes);
    }

    private void OnViewChange(ReadOnlySpan<byte> message, SourceAddress source)
    {
        if (!ViewChange.TryParse(message, _config, out ViewChange viewChange))
        {
            Drop(DropReason.Malformed);
            return;
        }
        if (viewChange.Replica == Id)
        {
            KeepUnproven(viewChange);
            return;
        }
        Leaving leaving = _leaving[viewChange.Replica.Value];
        if (viewChange.View < _view || viewChange.View < leaving.View)
        {
            Drop(DropReason.WrongView);
            return;
        }
        bool authentic = _keys.VerifyReplica(viewChange.Replica, viewChange.Header, viewChange.Authenticator(_format));
        if (!authentic)
        {
            Drop(DropReason.BadMac);
            _keys.OnKeyTrouble(viewChange.Replica.Value, source, _now.MonotonicMicros);
            KeepUnproven(viewChange);
            return;
        }
        _clock.Heard(viewChange.Replica, _now.MonotonicMicros);
        if (leaving.View == viewChange.View && leaving.Authentic)
        {
            Drop(leaving.Identity == viewChange.Identity ? DropReason.Duplicate : DropReason.Conflicting);
            KeepUnproven(viewChange);
            return;
        }
        if (!ProvesItsFacts(viewChange))
        {
            Drop(DropReason.BadCertificate);
            return;
        }
        LearnCheckpoint(viewChange);
        leaving.Message = message.ToArray();
        (leaving.View, leaving.Identity, leaving.Authentic) = (viewChange.View, viewChange.Identity, true);
        leaving.Facts = ViewChangeFacts.From(viewChange);
        if (_viewActive && viewChange.Replica == _view.Primary(_n) && viewChange.View == _view.Next)
        {
            // A faulty one may say so too: it is always good to replace that (§4.3.2). No timeout was involved (pitfall
            // 39).
            Leave(_view.Next, ViewChangeReason.PrimaryLeft);
        }
        else if (!JoinOthers() && !_viewActive)
        {
            Acknowledge(leaving, viewChange.Replica);
            _reconsider = true;
        }
    }

    /// <summary>
    /// f+1 others have left for higher views: goes to the lowest of theirs, so as not to be late (§2.3.5).
    /// </summary>
    private bool JoinOthers()
    {
        int count = 0;
        View lowest = default;
        for (int j = 0; j < _n; j++)
        {
            if (j != Id.Value && _leaving[j].Authentic && _leaving[j].View > _view)
            {
                lowest = count == 0 || _leaving[j].View < lowest ? _leaving[j].View : lowest;
                count++;
            }
        }
        if (count < _config.WeakQuorum)
        {
            return false;
        }
        Leave(lowest, ViewChangeReason.OthersLeft);
        return true;
    }

    /// <summary>
    /// It may be right again, as it has other keys: that it was in a view far ahead must not keep it out of this one.
    /// </summary>
    private void ForgetFarView(ReplicaId replica)
    {
        if (_leaving[replica.Value].View > new View(_view.Value + _n))
        {
            _leaving[replica.Value] = new Leaving(_n);
        }
    }

    private void Acknowledge(Leaving leaving, ReplicaId subject)
    {
        // A signature is as good for the others as it is here.
        if (subject != Id && leaving.Authentic && leaving.View == _view && !IsSilent && !_format.Signed)
        {
            _outbox.Multicast(WriteAck(leaving, subject), ViewChangeAck.HeaderBytes);
        }
    }

    private Span<byte> WriteAck(Leaving leaving, ReplicaId subject) =>
        _outbox.Buffer.AsSpan(0,
            ViewChangeAck.Write(_outbox.Buffer, _format, _view, Id, subject, leaving.Identity));

    private void OnViewChangeAck(ReadOnlySpan<byte> message, SourceAddress source)
    {
        if (_format.Signed || !ViewChangeAck.TryParse(message, _format, out ViewChangeAck ack)
            || ack.Replica == ack.Subject)
        {
            Drop(DropReason.Malformed);
            return;
        }
        if (ack.View != _view || _viewActive)
        {
            Drop(DropReason.WrongView);
            return;
        }
        if (VerifyReplica(ack.Replica, ack.Header, ack.Authenticator, source))
        {
            _leaving[ack.Subject.Value].Acks.Add(ack.Replica, ack.Identity);
            _reconsider = true;
        }
    }
}
