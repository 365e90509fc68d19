using BfsCore.Messages;

namespace BfsCore.Replication;

/// <summary>
/// A replica that may have forgotten votes (its log is lost, or a power failure may have taken the end of it; pitfall
/// 33) follows the others and votes for nothing until a checkpoint is stable above everything it can have voted for.
/// The bound is that of §4.3.2: H_M = c_M + L. It never voted in a view below the one that its store remembers.
/// </summary>
public sealed partial class Replica
{
    private const long QueryMicros = 100_000;

    /// <summary>A question that brought no bound is asked again ever later, as its answers may take longer.</summary>
    private const long LongestQueryMicros = 1_600_000;

    private readonly IStableStore _store;

    private StableEstimate? _estimate;

    /// <summary>It knows through which number it must be silent; it still asks whether all others are silent.</summary>
    private bool _knowsBound;

    private ulong _queryNonce;
    private long _queryIntervalMicros;
    private long _queryDeadlineMicros = long.MaxValue;

    /// <summary>
    /// More than f had forgotten, so it spoke again at once, and has not yet seen a quorum commit anything.
    /// </summary>
    private bool _forgotWithOthers;
    private bool _votesAnyway;

    /// <summary>What the log says committed, and what was not executed again.</summary>
    private KeptBatches _kept = new();

    /// <summary>What it voted for before the power failed binds no new view alone.</summary>
    private bool _doubtsVotes;

    /// <summary>Where it was when it last learned something, and when that was.</summary>
    private (SeqNum Committed, long Micros) _learnedLast;

    /// <summary>How long nothing new may come before a replica that was told to vote anyway does so.</summary>
    private const long ListenMicros = 2_000_000;

    /// <summary>The same for a blank one that has not heard from all: the one with the data may be starting.</summary>
    private const long ListenForAbsentMicros = 60_000_000;

    /// <summary>While it listens: the replicas that have sent their status, and those that are ahead.</summary>
    private (ulong Heard, ulong Ahead) _listenedTo;

    /// <summary>It votes for nothing because it may have forgotten votes.</summary>
    public bool IsSilent => _outbox.IsSilent;

    /// <summary>
    /// It started without a vote log, as after a lost disk, and has not voted since. Unless all replicas are blank, it
    /// never counts towards a cold restart without <see cref="VoteAnyway"/>.
    /// </summary>
    internal bool IsBlank { get; private set; }

    /// <summary>A batch has prepared here, as far as it remembers.</summary>
    internal bool HasHistory => DescribeProgress().Prepared.Value > 0;

    /// <summary>
    /// Votes may be forgotten: to be called before <see cref="RestoreLog"/> or <see cref="RestartLog"/>.
    /// </summary>
    public void RejoinSilently() => _outbox.FallSilent(default);

    /// <summary>As <see cref="RejoinSilently"/>, with a log that may lack any amount of what was durable.</summary>
    internal void RejoinAsBlank()
    {
        IsBlank = true;
        RejoinSilently();
    }

    /// <summary>
    /// What it tells those who ask. Who was silent with others goes on saying so until 2f+1 have voted for a batch to
    /// commit: else those who start last would hear that enough vote without them.
    /// </summary>
    internal bool HasForgotten => IsSilent || _forgotWithOthers;

    /// <summary>
    /// An operator vouches that more than f have forgotten their votes, so that no quorum is left and silence is of no
    /// use. It ends as soon as the others have no more to tell. Until then, and until a quorum is seen to commit
    /// something, a single replica is believed that has gone further: what is left of the last seconds may be with one
    /// alone. To be called before <see cref="Start"/>; without effect on who has forgotten nothing.
    /// </summary>
    public void VoteAnyway() => _votesAnyway = true;

    /// <summary>The last batch that was executed because this replica's own log says that it committed.</summary>
    private SeqNum _executedFromLog;

    /// <summary>
    /// In silence it does not say what committed according to its own log: where the power failed everywhere, the
    /// others may have gone on without the last of it. But if an operator wants all to be believed. What it has learned
    /// since then it says: with a liar among 2f+1, one of them may have nobody else to hear it from (simulator seed
    /// 7000437).
    /// </summary>
    private SeqNum VouchesAbove => IsSilent && !_votesAnyway ? _executedFromLog : default;

    /// <summary>It may also repeat what f+1 others say of a checkpoint, who may lack its word for a quorum.</summary>
    private bool MayVouchFor(SeqNum checkpoint, in Digest state)
    {
        int others = 0;
        for (int j = 0; j < _n; j++)
        {
            others += j != Id.Value && _checkpoints.Announced(new ReplicaId(j), checkpoint, state) ? 1 : 0;
        }
        return !IsSilent || _votesAnyway || others >= _config.WeakQuorum;
    }

    /// <summary>
    /// So many others have to say alike what had committed: one correct one among them, but where an operator said that
    /// all may be believed.
    /// </summary>
    private int Believable => IsListening || (_votesAnyway && _forgotWithOthers) ? 1 : _config.WeakQuorum;

    private bool IsListening => _votesAnyway && IsSilent && !Estimating;

    private void StartRejoining()
    {
        if (IsListening)
        {
            // Whatever it has may be all that is left.
            ExecuteKept(_kept, _kept.Last);
            _learnedLast = (LastCommitted, _now.MonotonicMicros);
        }
        else if (IsSilent)
        {
            StartEstimating();
        }
    }

    private void NoteProgressWhileListening(ReplicaId replica, SeqNum committed)
    {
        if (IsListening)
        {
            ulong bit = 1UL << replica.Value;
            _listenedTo.Heard |= bit;
            _listenedTo.Ahead = committed > LastCommitted ? _listenedTo.Ahead | bit : _listenedTo.Ahead & ~bit;
        }
    }

    /// <summary>A blank replica would outvote whoever is ahead, so it goes on only when it has caught up.</summary>
    private void Listen()
    {
        bool misses = IsBlank && (_listenedTo.Heard | (1UL << Id.Value)) != (1UL << _n) - 1;
        if (LastCommitted != _learnedLast.Committed || !_execution.IsReady || (IsBlank && _listenedTo.Ahead != 0))
        {
            _learnedLast = (LastCommitted, _now.MonotonicMicros);
        }
        else if (_now.MonotonicMicros - _learnedLast.Micros >= (misses ? ListenForAbsentMicros : ListenMicros))
        {
            GoOnWithOthers();
        }
    }

    /// <summary>
    /// More than f have forgotten, and go on with what they have: in another view, as in this one a batch may have
    /// prepared of which even its primary knows nothing any more.
    /// </summary>
    private void GoOnWithOthers()
    {
        _forgotWithOthers = _doubtsVotes = true;
        Speak();
        Leave(_view.Next, ViewChangeReason.Forgotten);
    }

    /// <summary>
    /// What P and Q say when more than f have forgotten (docs/protocol.md, "After a power failure"). That a batch
    /// prepared here binds a new view only if a quorum is known to have it on its disks: else nobody else might vouch
    /// for it, and no view could begin. What committed here is vouched for, though this replica may only have learned
    /// of it.
    /// </summary>
    private void DoubtVotes()
    {
        _doubtsVotes = false;
        if (_format.Signed)
        {
            // P is proven.
            return;
        }
        _sets.WeakenAbove(LowWaterMark);
        foreach (ViewChangeEntry batch in _kept.Batches)
        {
            if (batch.Seq > LastCommitted && batch.Seq <= HighWaterMark)
            {
                NameCommitted(batch.Seq, batch.Digest);
            }
        }
    }

    /// <summary>
    /// A batch that it learned of without voting for it is on its disk like any other, and clients may count on that
    /// when others lose their power.
    /// </summary>
    private void NameExecutedBatches()
    {
        for (SeqNum seq = LowWaterMark.Next; seq <= LastCommitted && !_format.Signed; seq = seq.Next)
        {
            if (_execution.TryFindCommitted(seq, out Digest digest))
            {
                NameCommitted(seq, digest);
            }
        }
    }

    /// <summary>
    /// Replicas that said in a view that they had the batch on their disks remember that they entered that view. Views
    /// that were only left for do not count: the others may have gone on without the batch there.
    /// </summary>
    private void NameCommitted(SeqNum seq, in Digest digest)
    {
        if (HasBatch(seq, digest))
        {
            _sets.AddCommitted(new ViewChangeEntry(seq, digest, _lastEntered),
                assuredIn: seq <= _assuredInLog ? _assuredInView : null);
        }
    }

    private void StartEstimating()
    {
        _estimate = new StableEstimate(_n, _config.F, Id);
        _queryIntervalMicros = QueryMicros;
        _queryDeadlineMicros = _now.MonotonicMicros;
    }

    private void RunRejoining()
    {
        if (IsListening)
        {
            Listen();
            return;
        }
        if (!Estimating)
        {
            EndSilenceIfSafe();
        }
        if (_now.MonotonicMicros < _queryDeadlineMicros)
        {
            return;
        }
        Span<byte> nonce = stackalloc byte[8];
        _entropy.Fill(nonce);
        _queryNonce = BitConverter.ToUInt64(nonce);
        _estimate?.BeginRound();
        // Who knows its bound asks on, seldom, for others to help it there.
        _queryDeadlineMicros = _now.MonotonicMicros + (_knowsBound ? HelpIntervalMicros : _queryIntervalMicros);
        _queryIntervalMicros = Math.Min(_queryIntervalMicros * 2, LongestQueryMicros);
        if (IsSilent && !Estimating && !_knowsBound && _queryIntervalMicros == LongestQueryMicros)
        {
            FindBoundByRequest();
        }
        int size = QueryStable.Write(_outbox.Buffer, _format, _queryNonce, Id, IsSilent);
        _outbox.Multicast(_outbox.Buffer.AsSpan(0, size), QueryStable.HeaderBytes);
    }

    private void OnQueryStable(ReadOnlySpan<byte> message, SourceAddress source)
    {
        if (!QueryStable.TryParse(message, _format, out QueryStable query))
        {
            Drop(DropReason.Malformed);
            return;
        }
        if (!VerifyReplica(query.Replica, query.Header, query.Authenticator, source))
        {
            return;
        }
        (SeqNum checkpoint, SeqNum prepared) = DescribeProgress();
        int size = ReplyStable.Write(_outbox.Buffer, query.Nonce, checkpoint, prepared, _view, Id, HasForgotten,
            IsBlank);
        _outbox.Send(query.Replica, _outbox.Buffer.AsSpan(0, size), ReplyStable.HeaderBytes);
        if (query.Silent && _knowsBound)
        {
            // The others may all have lost their power since.
            _queryDeadlineMicros = Math.Min(_queryDeadlineMicros, _now.MonotonicMicros + LongestQueryMicros);
        }
        if (query.Silent && !HasForgotten && LastExecuted.Value > 0)
        {
            HelpToSpeak(query.Replica);
        }
    }

    /// <summary>The last checkpoint taken of a committed state, and the last number that prepared here.</summary>
    private (SeqNum Checkpoint, SeqNum Prepared) DescribeProgress()
    {
        SeqNum checkpoint = LowWaterMark, prepared = Last(LastExecuted, LowWaterMark);
        for (int i = 0; i < _pages.CheckpointCount; i++)
        {
            checkpoint = _pages.CheckpointAt(i) <= LastCommitted
                ? Last(checkpoint, _pages.CheckpointAt(i)) : checkpoint;
        }
        for (SeqNum seq = prepared.Next; seq <= HighWaterMark; seq = seq.Next)
        {
            prepared = _log.Find(seq) is { Prepared: true } || _sets.HasPrepared(seq) ? seq : prepared;
        }
        prepared = Last(prepared, _kept.Last);
        return (checkpoint, prepared);
    }

    private void OnReplyStable(ReadOnlySpan<byte> message, SourceAddress source)
    {
        if (!ReplyStable.TryParse(message, _n, out ReplyStable reply))
        {
            Drop(DropReason.Malformed);
            return;
        }
        if (!(IsSilent || Estimating) || _estimate is null || _queryDeadlineMicros == long.MaxValue
            || reply.Nonce != _queryNonce || reply.Replica == Id)
        {
            Drop(DropReason.Stale);
            return;
        }
        if (!_keys.VerifyFrom(reply.Replica, reply.Header, reply.Mac))
        {
            Drop(DropReason.BadMac);
            _keys.OnKeyTrouble(reply.Replica.Value, source, _now.MonotonicMicros);
            return;
        }
        _estimate.Add(reply);
        if (IsSilent && IsColdRestart(_estimate))
        {
            RestartCold(_estimate);
        }
        else if (!_knowsBound && (!IsSilent || _estimate.MostRemember) && _estimate.TryFind(out SeqNum checkpoint))
        {
            _queryDeadlineMicros = long.MaxValue;
            if (Estimating)
            {
                OnEstimated(checkpoint);
            }
            if (IsSilent)
            {
                OnBoundFound(Last(checkpoint, LowWaterMark) + _config.LogSize);
            }
        }
    }

    /// <summary>
    /// Whether no quorum is left that could end this replica's silence. Replicas that lost the end of their logs still
    /// have all that was durable, but blank ones do not: they take part only in the first start of a cluster.
    /// </summary>
    private bool IsColdRestart(StableEstimate others)
    {
        return (!IsBlank && others.MostForgot) || (others.NoneHasHistory && !(HasHistory && others.AnyIsBlank));
    }

    private void RestartCold(StableEstimate others)
    {
        bool first = others.AllAreBlank && DescribeProgress().Prepared.Value == 0 && _view.Value == 0;
        if (Estimating)
        {
            OnEstimated(DescribeProgress().Checkpoint);
        }
        if (first)
        {
            _forgotWithOthers = true;
            EndSilence();
        }
        else
        {
            GoOnWithOthers();
        }
    }

    /// <summary>It votes again when a checkpoint is stable here.</summary>
    private void OnBoundFound(SeqNum bound)
    {
        _knowsBound = true;
        _queryDeadlineMicros = _now.MonotonicMicros + HelpIntervalMicros;
        _outbox.FallSilent(bound);
        LogMark(VoteRecordKind.SilentThrough, bound, default);
        EndSilenceIfSafe();
    }

    /// <summary>
    /// A liar that names a far checkpoint can keep the others' answers from ever giving a bound. Then this replica has
    /// a request of its own ordered (§4.3.2) and takes the bound from where that committed: it asked after its start,
    /// so that all that it ever voted for is at most L above the checkpoint before.
    /// </summary>
    private void FindBoundByRequest()
    {
        if (StateIsWhole && _recoveryCounter > 0 && _execution.Replies.LastRecovery(Id) is var own
            && own.Counter == _recoveryCounter && own.Seq <= LastCommitted.Value)
        {
            OnBoundFound(new SeqNum(own.Point));
            return;
        }
        if (_recoveryCounter == 0)
        {
            WriteRecoveryRequest(bound: default);
        }
        SendOwnRequest(_recoveryRequest);
    }

    /// <summary>
    /// Not at once when a checkpoint becomes stable: a replica that speaks again may enter a view, and fetch another
    /// state, before its host begins to save this one (simulator seed 7700221).
    /// </summary>
    private void EndSilenceIfSafe()
    {
        if (IsSilent && _outbox.SilentThrough.Value > 0 && _stable >= _outbox.SilentThrough && StateIsWhole
            && _stable >= ReplacedThrough)
        {
            EndSilence();
        }
    }

    /// <summary>From here on it votes: first for what it has followed in silence, all of it above the bound.</summary>
    private void EndSilence()
    {
        VoteAgain();
        for (SeqNum seq = LowWaterMark.Next; _viewActive && seq <= HighWaterMark; seq = seq.Next)
        {
            if (_log.Find(seq) is { PrePrepared: true } entry && entry.View == _view)
            {
                LogPrePrepared(entry);
                if (!IsPrimary)
                {
                    entry.Prepares.Add(Id, entry.Digest);
                    _outbox.Prepare(entry);
                }
                if (entry.Prepared)
                {
                    LogPrepared(entry);
                    _observer?.OnPrepared(Id, entry.View, entry.Seq, entry.Digest);
                    entry.Commits.Add(Id, entry.Digest);
                    _outbox.Vote(MessageTag.Commit, entry.View, entry.Seq, entry.Digest);
                }
                Advance(entry);
            }
        }
        AnnounceIfHeldBack();
    }

    private void VoteAgain()
    {
        bool wasBlank = IsBlank;
        Speak();
        // It may have followed others here without a word.
        _store.SaveView(_view);
        LogMark(_forgotWithOthers ? VoteRecordKind.SpokenWithOthers : VoteRecordKind.Spoken, _stable, default);
        if (wasBlank)
        {
            // After a power failure it may be needed for a cold restart.
            _votes.RequestSync();
        }
        TellOfDisk(asks: true);
    }

    private void Speak()
    {
        _outbox.Speak();
        IsBlank = _knowsBound = false;
        _estimate = null;
        _queryDeadlineMicros = long.MaxValue;
    }
}
