using BfsCore.Messages;

namespace BfsCore.Replication;

/// <summary>
/// What a replica writes down before it sends it, so that the end of its process makes it forget nothing that others
/// may count on (pitfall 33): every batch that pre-prepared here, what prepared and committed, stable checkpoints, its
/// view and its last VIEW-CHANGE. The host begins the log anew now and then, when it saves a stable checkpoint.
/// </summary>
public sealed partial class Replica
{
    private readonly IVoteLog _votes;

    /// <summary>The log is read at the start: nothing is sent or written then.</summary>
    private bool IsRestoring => _outbox.Log.IsRestoring;

    /// <summary>
    /// The state came from others, and the log does not lead to it: the host must save the image of the last stable
    /// checkpoint. If all forgot what they fetched, nobody might have it. Until it is saved this replica votes for what
    /// follows, as its log remembers that, but says of no checkpoint that it has it.
    /// </summary>
    public bool ImageNeeded => _fetched.Value > 0;

    /// <summary>The last checkpoint that was fetched and may not be on the disk yet; zero if there is none.</summary>
    private SeqNum _fetched;

    /// <summary>Where the log begins that was begun last.</summary>
    private SeqNum _logBegin;

    /// <summary>
    /// The host has saved the image of the stable checkpoint: the log starts from there, with what is still needed.
    /// </summary>
    /// <exception cref="IOException">The disk is full; the log goes on as it was.</exception>
    public void RestartLog()
    {
        BeginLog();
        EndLog(saved: true);
    }

    /// <summary>
    /// The host begins to save the image of the stable checkpoint, which takes a while: a log that starts from there is
    /// kept beside the present one until <see cref="EndLog"/>.
    /// </summary>
    /// <exception cref="IOException">The disk is full; the log goes on as it was, and there is nothing to
    /// end.</exception>
    public void BeginLog()
    {
        _votes.Begin();
        _logBegin = _stable;
        try
        {
            LogEverything();
        }
        catch (IOException)
        {
            _votes.Abandon();
            throw;
        }
        _votes.KeepBoth();
    }

    /// <summary>The save that <see cref="BeginLog"/> was for has ended.</summary>
    /// <exception cref="IOException">The disk was full; the log goes on as it was before.</exception>
    public void EndLog(bool saved)
    {
        if (saved)
        {
            _votes.Switch();
            // Another state may have been fetched meanwhile.
            _fetched = _fetched <= _logBegin ? default : _fetched;
            _disk.Want(_logBegin);
        }
        else
        {
            _votes.Abandon();
        }
    }

    private void LogEverything()
    {
        // Without the state that earlier votes were for, the log begins above them.
        LogMark(VoteRecordKind.Base, LowWaterMark, LowWaterMark == _stable
            ? StableDigest : CertifiedDigest, StableCertificate(LowWaterMark));
        if (!_viewActive)
        {
            _outbox.Log.Mark(VoteRecordKind.LastEntered, default, _lastEntered, default);
        }
        foreach (MemberChange change in _members.Known)
        {
            LogChange(change);
        }
        if (IsSilent)
        {
            LogSilence();
        }
        else if (_forgotWithOthers)
        {
            LogMark(VoteRecordKind.SpokenWithOthers, _stable, default);
        }
        if (IsAdopting)
        {
            LogMark(VoteRecordKind.Adopted, _adopted, default);
        }
        if (_assuredInLog.Value > 0)
        {
            _outbox.Log.Mark(VoteRecordKind.Assured, _assuredInLog, _assuredInView, default);
        }
        LogExecuted();
        Leaving own = _leaving[Id.Value];
        bool isHeldBack = !_viewActive && own.View != _view && CanProveStable;
        if (isHeldBack || (own.View == _view && own.Message.Length > 0))
        {
            // In silence a view is left without a word. What this replica would say must not be lost with the log that
            // it is from.
            if (isHeldBack)
            {
                LogLeft(WriteOwnViewChange(), VoteRecordKind.HeldBack);
            }
            else
            {
                LogLeft(own.Message);
            }
            foreach (OldBatch batch in _oldBatches.All)
            {
                LogOldBatch(batch);
            }
        }
        if (_viewActive && _newView is not null)
        {
            LogEntered();
        }
        // After the view's own record, whose replay drops what was kept and is not in its NEW-VIEW.
        LogKept();
        for (SeqNum seq = LowWaterMark.Next; seq <= HighWaterMark; seq = seq.Next)
        {
            if (_viewActive && _log.Find(seq) is { PrePrepared: true } entry && entry.View == _view)
            {
                LogAbandoned(seq);
                LogPrePrepared(entry);
                if (entry.Prepared)
                {
                    LogPrepared(entry);
                }
            }
        }
    }

    private void LogSilence()
    {
        if (IsBlank)
        {
            LogMark(VoteRecordKind.Blank, default, default);
        }
        LogMark(VoteRecordKind.Silent, _outbox.SilentThrough, default);
    }

    /// <summary>What committed before a power failure and was not executed again: others may ask for it.</summary>
    private void LogKept()
    {
        foreach (ViewChangeEntry kept in _kept.Batches)
        {
            if (_oldBatches.Find(kept.Seq, kept.Digest) is { } batch)
            {
                LogOldBatch(batch);
            }
            _outbox.Log.Mark(VoteRecordKind.Kept, kept.Seq, kept.View, kept.Digest);
        }
        foreach (ViewChangeEntry checkpoint in _kept.Checkpoints)
        {
            LogMark(VoteRecordKind.Checkpoint, checkpoint.Seq, checkpoint.Digest);
        }
    }

    /// <summary>What was executed after the image: checkpoints that were announced rest on it.</summary>
    private void LogExecuted()
    {
        for (SeqNum seq = _stable.Next; seq <= LastCommitted; seq = seq.Next)
        {
            if (!_execution.TryFindCommitted(seq, out Digest digest) || !HasBatch(seq, digest))
            {
                return;
            }
            if (_oldBatches.Find(seq, digest) is { } batch)
            {
                LogOldBatch(batch);
            }
            LogMark(VoteRecordKind.Committed, seq, digest);
            if (seq.Value % _config.CheckpointPeriod == 0 && _pages.HasCheckpoint(seq))
            {
                LogMark(VoteRecordKind.Checkpoint, seq, _pages.CheckpointDigest(seq));
            }
        }
    }

    /// <param name="certificate">What proves it, if it has to be proven to others (BFT-PK).</param>
    private void LogMark(VoteRecordKind kind, SeqNum seq, in Digest digest, ReadOnlySpan<byte> certificate = default) =>
        _outbox.Log.Mark(kind, seq, _view, digest, certificate);

    private void LogPrepared(LogEntry entry) =>
        LogMark(VoteRecordKind.Prepared, entry.Seq, entry.Digest, entry.Certificate);

    /// <summary>The batch whole, and that it pre-prepared here in the present view.</summary>
    private void LogPrePrepared(LogEntry entry) => LogBatch(entry, VoteRecordKind.PrePrepared);

    private void LogBatch(LogEntry entry, VoteRecordKind kind) => _outbox.Log.Batch(kind, _view, entry);

    /// <summary>What this replica proposed first, before the batch that took its place in the present view.</summary>
    private void LogAbandoned(SeqNum seq)
    {
        foreach ((SeqNum at, Digest digest) in _abandoned)
        {
            if (at == seq && _oldBatches.Find(seq, digest) is { } batch)
            {
                LogOldBatch(batch, VoteRecordKind.PrePrepared);
            }
        }
    }

    private void LogOldBatch(OldBatch batch, VoteRecordKind kind = VoteRecordKind.OldBatch) =>
        _outbox.Log.Batch(kind, _view, batch);

    private void LogLeft(byte[] message, VoteRecordKind kind = VoteRecordKind.Left) =>
        _outbox.Log.Messages(kind, _stable, _view, [message]);

    /// <summary>
    /// The decision, with what it rests on: others may have to be helped into the view after a restart.
    /// </summary>
    private void LogEntered() =>
        _outbox.Log.Messages(VoteRecordKind.Entered, _stable, _view, [_newView!, .. _leaving
            .Where((leaving, j) => j != Id.Value && leaving.View == _view && leaving.Authentic)
            .Select(leaving => leaving.Message)]);
}
