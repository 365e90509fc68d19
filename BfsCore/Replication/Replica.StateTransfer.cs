namespace BfsCore.Replication;

/// <summary>What a state transfer did.</summary>
/// <param name="Fetched">Pages fetched, because they differed.</param>
/// <param name="Cleared">Pages that differed and became zeros.</param>
/// <param name="Repaired">What was there before was damaged, not only old.</param>
/// <param name="Micros">How long it took, from the first FETCH on.</param>
public readonly record struct StateTransferReport(SeqNum Checkpoint, long Fetched, long Cleared,
    bool Repaired, long Micros);

/// <summary>State transfer (§5.3.2): fetching what this replica lacks.</summary>
public sealed partial class Replica
{
    private readonly StateFetch _fetch;

    /// <summary>Called when a state transfer has ended.</summary>
    public Action<StateTransferReport>? StateTransferred { get; set; }

    /// <summary>The checkpoint that is being fetched; zero when none is.</summary>
    public SeqNum TransferTarget => _fetch.Checkpoint;

    /// <summary>Whether the state is that of some number: neither being replaced nor in doubt.</summary>
    public bool StateIsWhole => _execution.IsWhole;

    /// <summary>Pages of the running transfer that were fetched so far.</summary>
    public long TransferPages => _fetch.Pages;

    /// <summary>
    /// Starts a transfer when f+1 others name alike a checkpoint that this replica cannot reach through the log: above
    /// the high water mark, or, when it makes no progress, one that they no longer hold the batches before; or when a
    /// new view starts from such a one (§3.2.4).
    /// </summary>
    private void ConsiderStateTransfer(bool stuck)
    {
        bool needed = Diverged || _floor > LastCommitted;
        SeqNum beyond = needed ? new(Math.Max(LowWaterMark.Value - 1, 0)) : stuck ? LastCommitted : HighWaterMark;
        bool found = _checkpoints.TryFindAhead(beyond, Believable, out SeqNum seq, out Digest digest);
        if (_newViewStart.Seq > seq)
        {
            (found, seq, digest) = (true, _newViewStart.Seq, _newViewStart.Digest);
        }
        if (!found || (_execution.IsBeingReplaced && !_fetch.IsOvertakenBy(seq, digest, _now.MonotonicMicros)))
        {
            return;
        }
        if (!_execution.IsBeingReplaced)
        {
            PrepareForTransfer();
        }
        _fetch.Begin(seq, digest, _now.MonotonicMicros);
        FinishStateTransfer();
    }

    /// <summary>
    /// What was executed since the stable checkpoint is undone: the tree must describe the state. If what is in memory
    /// is in doubt, the tree is made to (§5.3.3).
    /// </summary>
    private void PrepareForTransfer()
    {
        _execution.IsBeingReplaced = true;
        _execution.RollBack(_stable);
        ForgetAdopted(_stable);
        if (_pages.IsDamaged)
        {
            OnDamagedPages();
        }
        else if (Diverged && _pages.IsTrusted)
        {
            Counters.PagesDamaged += _pages.RecomputeDigests();
        }
    }

    private void RunStateTransfer()
    {
        // What has come so far is not thrown away because of a network that is down.
        if (_fetch.IsHopeless(_now.MonotonicMicros) && (_forgotWithOthers || _fetch.Pages == 0) && !Diverged
            && _floor <= _stable)
        {
            GoOnWithoutTransfer();
            return;
        }
        if (_fetch.IsStalled(_now.MonotonicMicros))
        {
            ConsiderStateTransfer(stuck: true);
        }
        _fetch.Tick(_now.MonotonicMicros);
        FinishStateTransfer();
    }

    /// <summary>
    /// Whoever had the checkpoint may have given it up after a power failure, and gone on from before (simulator seed
    /// 7001386). If somebody has it all the same, it is announced again.
    /// </summary>
    private void GoOnWithoutTransfer()
    {
        _fetch.GiveUp();
        _execution.RollBack(_stable);
        _execution.BecomeWhole();
        _checkpoints.KeepOnly(Id);
    }

    /// <summary>The state is there: what rested on the old one follows it.</summary>
    private void FinishStateTransfer()
    {
        if (!_fetch.TryFinish(_now.MonotonicMicros, out StateTransferReport report))
        {
            return;
        }
        SeqNum seq = report.Checkpoint;
        _execution.BecomeWhole();
        OnStateFetched();
        _execution.Continue(seq);
        _lastIssued = Last(_lastIssued, seq);
        ForgetExecutedRequests();
        for (int i = 0; i < _n; i++)
        {
            // The state does not tell of every kind whether it was executed. Its sender repeats one that was not.
            ForgetRequestOf(new ReplicaId(i));
        }
        NoteRecoveriesInState();
        _fetched = seq;
        Adopt(seq);
        MakeStable(seq);
        StateTransferred?.Invoke(report);
        CountIncompleteBatches();
    }

    /// <summary>
    /// Requests that were executed, or never will be, by the present state, need not wait any longer.
    /// </summary>
    private void ForgetExecutedRequests()
    {
        foreach (ref StoredRequest? place in _pending.AsSpan())
        {
            if (place is { } waiting
                && _execution.Replies.Compare(waiting.ClientIndex, waiting.Slot, waiting.Session,
                    waiting.Timestamp) <= 0)
            {
                Forget(ref place);
            }
        }
    }

    /// <summary>Batches that were waited for may lie below the new state.</summary>
    private void CountIncompleteBatches()
    {
        _incompleteBatches = 0;
        for (SeqNum seq = LastCommitted.Next; seq <= HighWaterMark; seq = seq.Next)
        {
            _incompleteBatches += _log.Find(seq) is { HasPrePrepare: true, PrePrepared: false } entry
                && entry.View == _view ? 1 : 0;
        }
    }
}
