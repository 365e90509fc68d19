using BfsCore.Messages;

namespace BfsCore.Replication;

/// <summary>
/// What is on the disks (docs/protocol.md, "What is on the disks"). A CHECKPOINT leaves when the log is there that
/// leads to it, and so does the reply to a durable request. A client that does not have that of all replicas soon gets
/// another one, when no power failure can take the change any more.
/// </summary>
public sealed partial class Replica
{
    /// <summary>
    /// So long the others are not told of this disk, as clients may have replies of all replicas; and so long the last
    /// replicas are waited for, microseconds. With all of them it needs one write to the disk, with 2f+1 two.
    /// </summary>
    private const long LaggardMicros = 3_000;

    /// <summary>Stands for the last member change among the slots that wait for disks.</summary>
    private const int MembersPlace = -1;

    private readonly DiskProgress _disk;

    /// <summary>
    /// Slots whose reply waits for disks: the number that has to be there, and when the client was told that this disk
    /// has it, or 0.
    /// </summary>
    private readonly SortedDictionary<int, (SeqNum Seq, long ToldMicros)> _durable = [];

    /// <summary>
    /// Per slot, the request that is being answered. The state does not say which requests are durable, so a delayed
    /// reply is sent for this one only.
    /// </summary>
    private readonly Dictionary<int, (ulong Session, ulong Timestamp, bool Durable)> _answering = [];

    /// <summary>When others are told of this disk, unless clients are content until then.</summary>
    private long _aloneDeadlineMicros = long.MaxValue;

    /// <summary>The log says that 2f+1 have all through this number on their disks.</summary>
    private SeqNum _assuredInLog;

    /// <summary>The view in which they said so: all of them remember it, or a later one.</summary>
    private View _assuredInView;

    /// <summary>The last checkpoint that was announced.</summary>
    private SeqNum _announced;

    /// <summary>The last thing that others were told of this disk, apart from checkpoints.</summary>
    private SeqNum _toldOfDisk;

    /// <summary>Another replica waits until this much is on disks.</summary>
    private SeqNum _askedOfDisk;

    /// <summary>Who is not waited for, as it was late the last time; one bit for each.</summary>
    private ulong _laggards;

    /// <summary>What the last replicas are waited for, and how long.</summary>
    private SeqNum _awaitedOfAll;
    private long _laggardsDeadlineMicros = long.MaxValue;

    /// <summary>
    /// The mark, if it is of the present view. An earlier one binds new views, but makes no batch safe: in the views
    /// since, a faulty primary may have had another one pre-prepared in its place.
    /// </summary>
    private SeqNum AssuredInView => _viewActive && _assuredInView == _view ? _assuredInLog : default;

    /// <summary>
    /// Whether the host cannot save as much as is executed. Then no checkpoint is announced: once more than f replicas
    /// do so, nothing is ordered beyond the window, and nobody takes anybody for faulty.
    /// </summary>
    public Func<bool> HoldsCheckpointsBack { get; set; } = () => false;

    private void StartDisk() => _disk.Begin(_announced = LastCommitted, AssuredInView);

    /// <summary>
    /// Whether the reply to a request has to wait for disks; then it leaves by itself when they are ready.
    /// </summary>
    private bool MustWaitForDisks(in Request request, int place)
    {
        _answering[place] = (request.Session, request.Timestamp, request.Durable);
        return MustWaitForDisks(place, request.Durable);
    }

    private bool MustWaitForDisks(int place, bool durable)
    {
        _ = _durable.Count > 0 && _durable.Remove(place);
        if (!durable || _execution.ExecutedThrough(place) <= _disk.Assured)
        {
            return false;
        }
        AwaitDurability(place, _execution.ExecutedThrough(place));
        return true;
    }

    /// <summary>A reply has waited for leases. What was safe then need not be in the present view.</summary>
    private void ReplyAfterLeases(int place)
    {
        if (MustWaitForDisks(place, _answering.GetValueOrDefault(place).Durable))
        {
            ReplyDurably();
        }
        else
        {
            SendDelayedReply(place);
        }
    }

    private void SendDelayedReply(int place)
    {
        if (!_answering.TryGetValue(place, out (ulong Session, ulong Timestamp, bool) asked)
            || !StateIsWhole || _leases.IsWaiting(place))
        {
            return;
        }
        int client = place / _config.SlotsPerClient, slot = place % _config.SlotsPerClient;
        if (_execution.Replies.Compare(client, slot, asked.Session, asked.Timestamp) == 0)
        {
            SendLastReply(client, slot, asked.Session, asked.Timestamp);
        }
    }

    /// <summary>Has the disks of all replicas brought up to a number, for a slot that waits.</summary>
    private void AwaitDurability(int place, SeqNum seq)
    {
        // A mark of this view replaces that of an earlier one, so it must reach as far.
        seq = Last(seq, _assuredInLog);
        if (_durable.TryGetValue(place, out (SeqNum Seq, long) waiting) && waiting.Seq == seq)
        {
            return;
        }
        _durable[place] = (seq, 0);
        _disk.Want(seq);
        // The disk waits for the batch to commit.
        SendDeferredCommits();
        if (place == MembersPlace)
        {
            // This disk may have it already, and no client will ask again.
            ReplyDurably();
        }
    }

    /// <summary>Whether a reply speaks for this replica's disk alone.</summary>
    private bool IsOnOwnDiskOnly(int client, int slot) =>
        _durable.Count > 0 && _durable.ContainsKey((client * _config.SlotsPerClient) + slot);

    /// <summary>Takes note of what has reached the disk, and brings there what is wanted.</summary>
    /// <returns>Whether the disk got further.</returns>
    private bool FollowDisk()
    {
        bool moved = false;
        // A state that was fetched is not what the log leads to: its image comes first.
        while (!IsRestoring && !ImageNeeded)
        {
            bool hadView = _disk.HasView;
            if (_disk.TryEndSync())
            {
                moved = true;
                _clock.SyncEnded(_now.MonotonicMicros);
                _laggards &= ~(1UL << Id.Value);
                ReplyDurably();
                TellOfDisk(asks: _laggards != 0 || !hadView);
            }
            AnnounceCheckpoints();
            // A diverged replica may hold batches that the others went on without.
            SeqNum committed = Diverged ? First(LastCommitted, _disk.Own) : LastCommitted;
            if (_disk.IsSyncing || !(_disk.IsDue(committed) || AssuredInView > _disk.Remembered))
            {
                return moved;
            }
            _disk.Sync(committed, AssuredInView);
            _clock.SyncBegan(_now.MonotonicMicros);
        }
        return moved;
    }

    private void AnnounceCheckpoints()
    {
        if (HoldsCheckpointsBack())
        {
            return;
        }
        // Committed batches are executed again after a state transfer that was given up.
        SeqNum last = First(_disk.Own, LastCommitted);
        for (SeqNum seq = NextCheckpoint(First(_announced, LastCommitted)); seq <= last; seq = NextCheckpoint(seq))
        {
            _announced = seq;
            if (_pages.HasCheckpoint(seq))
            {
                AnnounceCheckpoint(seq);
            }
        }
    }

    private SeqNum NextCheckpoint(SeqNum after) =>
        new(((after.Value / _config.CheckpointPeriod) + 1) * _config.CheckpointPeriod);

    /// <summary>
    /// ON-DISK names a number and no batch, so it counts only within a view: between views this replica does not know
    /// yet whether the next one has the same batches. Whoever counts on it also counts on the view being remembered.
    /// </summary>
    private bool MayTellOfDisk => _viewActive && !IsSilent && _disk.HasView;

    /// <summary>Tells others how far this disk is, as far as one of them waits for that.</summary>
    /// <param name="asks">Clients have waited for the others: all of it, which asks them for as much.</param>
    private void TellOfDisk(bool asks)
    {
        SeqNum through = asks && _durable.Count > 0 ? _disk.Own : First(_disk.Own, _askedOfDisk);
        if (MayTellOfDisk && through > _toldOfDisk)
        {
            _toldOfDisk = through;
            _outbox.Vote(MessageTag.OnDisk, _view, through, default);
        }
    }

    private void TellOfDiskAgain(ReplicaId to)
    {
        if (_toldOfDisk.Value > 0 && MayTellOfDisk)
        {
            _outbox.VoteAgain(to, MessageTag.OnDisk, _view, _toldOfDisk, default);
        }
    }

    private void OnOnDisk(ReadOnlySpan<byte> message, SourceAddress source)
    {
        if (!Vote.TryParse(message, MessageTag.OnDisk, _format, out Vote claim))
        {
            Drop(DropReason.Malformed);
            return;
        }
        if (claim.View != _view || !_viewActive)
        {
            Drop(DropReason.WrongView);
            return;
        }
        if (VerifyReplica(claim.Replica, claim.Header, claim.Authenticator, source))
        {
            _disk.Claim(claim.Replica, claim.Seq);
            _laggards &= claim.Seq >= _disk.Own ? ~(1UL << claim.Replica.Value) : ulong.MaxValue;
            // Its sender waits for the others' disks, which this replica may have no reason to.
            _askedOfDisk = Last(_askedOfDisk, First(claim.Seq, LastCommitted));
            _disk.Want(_askedOfDisk);
            TellOfDisk(asks: false);
            ReplyDurably();
        }
    }

    /// <summary>
    /// Others may have begun this view with less than they had: they say anew what is on their disks.
    /// </summary>
    private void EnterViewWithDisk()
    {
        _disk.EnterView();
        _toldOfDisk = First(_toldOfDisk, First(_stable, _disk.Own));
        foreach ((int place, (SeqNum seq, _)) in _durable.ToArray())
        {
            _durable.Remove(place);
            AwaitDurability(place, seq);
        }
    }

    /// <summary>
    /// The batches above a number are not those that this replica had there before a power failure: what it knew of
    /// disks applies to them no more.
    /// </summary>
    private void ForgetDurabilityAbove(SeqNum seq)
    {
        _disk.ForgetAssuredAbove(seq);
        if (_assuredInLog > seq)
        {
            _assuredInLog = seq;
            _outbox.Log.Mark(VoteRecordKind.Assured, _assuredInLog, _assuredInView, default);
        }
    }

    /// <summary>This replica's own history ends at a number: what followed is on its disk in vain.</summary>
    private void ForgetOwnDiskAbove(SeqNum seq)
    {
        _disk.GoBack(seq);
        (_toldOfDisk, _askedOfDisk, _announced) =
            (First(_toldOfDisk, seq), First(_askedOfDisk, seq), First(_announced, seq));
        foreach (int place in _durable.Where(w => w.Value.Seq > seq).Select(w => w.Key).ToArray())
        {
            _durable.Remove(place);
        }
        ForgetDurabilityAbove(seq);
    }

    /// <summary>
    /// Sends the replies that this disk allows, and those that all allow; and sees to it that these need not wait for
    /// long.
    /// </summary>
    private void ReplyDurably()
    {
        if (_durable.Count == 0)
        {
            return;
        }
        foreach ((int place, (SeqNum seq, long toldMicros)) in _durable.ToArray())
        {
            if (seq <= _disk.Assured)
            {
                _durable.Remove(place);
            }
            else if (seq <= _disk.Own && toldMicros == 0)
            {
                _durable[place] = (seq, _now.MonotonicMicros);
                _aloneDeadlineMicros = Math.Min(_aloneDeadlineMicros, _now.MonotonicMicros + LaggardMicros);
            }
            else
            {
                continue;
            }
            SendDelayedReply(place);
        }
        AssureByQuorum();
    }

    /// <summary>
    /// 2f+1 have on their disks what is waited for. After a power failure of all, with one missing, that can only be
    /// known if it is remembered: see docs/protocol.md.
    /// </summary>
    private void AssureByQuorum()
    {
        // Only of batches that are known here can it be told later whether a new view has kept them.
        SeqNum quorum = First(_disk.Quorum, LastCommitted);
        SeqNum next = _durable.Count > 0 ? _durable.Values.Min(w => w.Seq) : quorum.Next;
        if (next != _awaitedOfAll)
        {
            (_awaitedOfAll, _laggardsDeadlineMicros) = (next, long.MaxValue);
        }
        if (next > quorum || quorum < _assuredInLog || AssuredInView >= next || !_viewActive)
        {
            _laggardsDeadlineMicros = long.MaxValue;
            return;
        }
        ulong lacking = _disk.Lacking(next);
        if ((lacking & ~_laggards) != 0 && _now.MonotonicMicros < _laggardsDeadlineMicros)
        {
            _laggardsDeadlineMicros = Math.Min(_laggardsDeadlineMicros, _now.MonotonicMicros + LaggardMicros);
            return;
        }
        _laggards |= lacking;
        _laggardsDeadlineMicros = long.MaxValue;
        (_assuredInLog, _assuredInView) = (quorum, _view);
        _outbox.Log.Mark(VoteRecordKind.Assured, _assuredInLog, _assuredInView, default);
    }

    private void RunDisks()
    {
        if (_now.MonotonicMicros >= _aloneDeadlineMicros)
        {
            TellOfDiskAsClientsWait();
        }
        if (_now.MonotonicMicros >= _laggardsDeadlineMicros)
        {
            AssureByQuorum();
        }
    }

    /// <summary>Clients that have not gone on may lack the reply of a replica: others are told.</summary>
    private void TellOfDiskAsClientsWait()
    {
        _aloneDeadlineMicros = long.MaxValue;
        bool waits = false;
        foreach ((_, long toldMicros) in _durable.Values)
        {
            long deadline = toldMicros + LaggardMicros;
            waits |= toldMicros > 0 && deadline <= _now.MonotonicMicros;
            _aloneDeadlineMicros = toldMicros > 0 && deadline > _now.MonotonicMicros
                ? Math.Min(_aloneDeadlineMicros, deadline) : _aloneDeadlineMicros;
        }
        if (waits)
        {
            TellOfDisk(asks: true);
        }
    }

    private static SeqNum First(SeqNum a, SeqNum b) => a < b ? a : b;
}
