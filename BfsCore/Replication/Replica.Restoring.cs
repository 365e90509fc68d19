using BfsCore.Messages;

namespace BfsCore.Replication;

/// <summary>
/// Taking up the vote log at a start. What it says committed is executed again from the saved image on, which ends in
/// the same state because execution is deterministic; what it says of votes holds as if the process had never ended.
/// Where the power may have taken the log's end, others may have lost more: what follows the last stable checkpoint is
/// only kept, for the case that they want it (<see cref="KeptBatches"/>).
/// </summary>
public sealed partial class Replica
{
    /// <summary>
    /// The last stable checkpoint that the log speaks of. When the state lies below it, votes up to it are forgotten,
    /// so that this replica takes no part there and names it as its h (§3.2.4) until a transfer brings the state.
    /// </summary>
    private SeqNum _floor;

    /// <summary>h of §2.3.4: nothing at or below it is voted for.</summary>
    internal SeqNum LowWaterMark => Last(_stable, _floor);

    /// <summary>What it voted for at a number, and what proves that it prepared (BFT-PK).</summary>
    private readonly record struct Voted(Digest Digest, bool Prepared, byte[] Certificate);

    /// <summary>What is being read from the log.</summary>
    private sealed class Restored
    {
        public KeptBatches Committed { get; } = new();

        /// <summary>What others may have lost.</summary>
        public KeptBatches Kept { get; } = new();
        public SortedDictionary<long, Voted> Entries { get; } = [];
        public SortedSet<long> NullAnew { get; } = [];
    }

    /// <summary>
    /// Takes up the log, before <see cref="Start"/>. The state is the image of a checkpoint, or blank.
    /// </summary>
    /// <returns>What is wrong with the log, or null. Records that make no sense are passed over and counted.</returns>
    public string? RestoreLog()
    {
        (bool forgotten, bool blank) = (IsSilent, IsBlank);
        SeqNum image = _stable;
        var restored = new Restored();
        int bad = 0, records = 0;
        _outbox.Log.IsRestoring = true;
        _votes.Read(record =>
        {
            records++;
            bad += VoteRecord.TryParse(record, out VoteRecord parsed) && Take(parsed, restored) ? 0 : 1;
        });
        // A checkpoint is logged as stable before it is saved: a log that lacks the image's is an old copy.
        if (forgotten || (records > 0 && _floor < image))
        {
            // Whatever the log says of an earlier silence.
            RejoinSilently();
            IsBlank |= blank || records == 0;
        }
        if (IsSilent)
        {
            restored.Kept.Take(restored.Committed);
            _adopted = default;
        }
        else
        {
            ExecuteKept(restored.Committed, restored.Committed.Last);
        }
        _kept = restored.Kept;
        _kept.DropThrough(LastCommitted);
        // The log may have lost the record that lowered the mark, and earlier builds wrote none.
        _assuredInLog = First(_assuredInLog, Last(_kept.Last, Last(LastCommitted, LowWaterMark)));
        RestoreEntries(restored);
        // A new primary may have ended before it had proposed all that its view decided on.
        _lastIssued = Last(Last(_lastIssued, _newViewLast), Last(LastExecuted, LowWaterMark));
        while (ExecuteNext())
        {
        }
        if (_store.LoadView() is { } remembered && remembered > _view)
        {
            // The log has lost its end: this replica had left for a higher view. If the power failed everywhere, what
            // it still has may be all that is left.
            KeepVotesOfView();
            (_view, _viewActive, _newView) = (remembered, false, null);
            RejoinSilently();
        }
        _outbox.Log.IsRestoring = false;
        _outbox.WithholdsReplies = IsAdopting;
        if (IsSilent)
        {
            LogSilence();
        }
        ProposeFromNewView();
        return bad > 0 ? $"{bad} of {records} records of the vote log make no sense" : null;
    }

    private bool Take(in VoteRecord record, Restored restored)
    {
        long seq = record.Seq.Value;
        if (record.Kind is VoteRecordKind.Base or VoteRecordKind.Prepared or VoteRecordKind.Committed
            or VoteRecordKind.Stable)
        {
            _execution.ReadOnlyFrom(record.Seq);
        }
        switch (record.Kind)
        {
            case VoteRecordKind.Base:
                // Another view than the first is entered by a record of its own.
                (_view, _lastEntered, _viewActive) = (record.View, record.View, record.View.Value == 0);
                _floor = Last(_floor, record.Seq);
                TakeStableCertificate(record);
                CompareWithBase(record.Seq, record.Digest);
                return true;
            case VoteRecordKind.PrePrepared:
                if (restored.Entries.TryGetValue(seq, out Voted first) && first.Digest != record.Digest)
                {
                    // As primary it proposed anew: both belong to Q.
                    _sets.AddPrePrepared(new ViewChangeEntry(record.Seq, first.Digest, record.View));
                    _abandoned.Add((record.Seq, first.Digest));
                }
                restored.Entries[seq] = new Voted(record.Digest, false, []);
                NoteNullAnew(record, restored);
                return record.Digest.IsZero || _oldBatches.TryKeep(record.Seq, record.Digest, record.Parts);
            case VoteRecordKind.OldBatch:
                if (_format.Signed)
                {
                    _sets.AddPrePrepared(new ViewChangeEntry(record.Seq, record.Digest, record.View));
                }
                return _oldBatches.TryKeep(record.Seq, record.Digest, record.Parts);
            case VoteRecordKind.Prepared:
                restored.Entries[seq] =
                    new Voted(record.Digest, true, TakeCertificate(record, Certificate.PreparedBytes(_format)));
                return true;
            case VoteRecordKind.Committed:
                restored.Committed.Add(new ViewChangeEntry(record.Seq, record.Digest, record.View));
                return true;
            case VoteRecordKind.Checkpoint:
                (restored.Committed.TryFind(record.Seq, out _) ? restored.Committed : restored.Kept)
                    .AddCheckpoint(record.Seq, record.Digest);
                return true;
            case VoteRecordKind.Assured:
                (_assuredInLog, _assuredInView) = (record.Seq, record.View);
                return true;
            case VoteRecordKind.Member:
                return TakeChange(record);
            case VoteRecordKind.Blank:
                RejoinAsBlank();
                return true;
            case VoteRecordKind.Stable:
                TakeStableCertificate(record);
                TakeStable(record.Seq, record.Digest, restored);
                return true;
            case VoteRecordKind.Silent:
                restored.Kept.Take(restored.Committed);
                _outbox.FallSilent(record.Seq);
                return true;
            case VoteRecordKind.SilentThrough:
                _outbox.FallSilent(record.Seq);
                return true;
            case VoteRecordKind.LastEntered:
                _lastEntered = record.View;
                return true;
            case VoteRecordKind.Kept:
                restored.Kept.Add(new ViewChangeEntry(record.Seq, record.Digest, record.View));
                return true;
            case VoteRecordKind.SpokenWithOthers:
                Speak();
                _forgotWithOthers = true;
                return true;
            case VoteRecordKind.Spoken:
                Speak();
                _forgotWithOthers = false;
                return true;
            case VoteRecordKind.Adopted:
                _adopted = record.Seq;
                return true;
            case VoteRecordKind.Undone:
                restored.Committed.DropAbove(record.Seq);
                return true;
            case VoteRecordKind.Retreated:
                restored.Entries.Clear();
                restored.NullAnew.Clear();
                _abandoned.Clear();
                TakeView(record.View);
                return true;
            case VoteRecordKind.Left or VoteRecordKind.HeldBack:
                return TakeLeft(record, restored);
            default:
                return TakeEntered(record, restored);
        }
    }

    /// <summary>The log tells what the image should be when it begins with the same checkpoint.</summary>
    private void CompareWithBase(SeqNum seq, Digest digest)
    {
        if (seq == _stable && seq == LastExecuted && seq.Value > 0)
        {
            _execution.Diverged |= !digest.IsZero && digest != StableDigest;
        }
        else if (Diverged && seq.Value == 0)
        {
            // The log has everything since the beginning, which is known: all zeros.
            _pages.Blank();
            _execution.BecomeWhole();
        }
    }

    /// <summary>A null batch is not kept; that a primary proposed it because it had nothing left must be.</summary>
    private void NoteNullAnew(in VoteRecord record, Restored restored)
    {
        ReadOnlySpan<byte> parts = record.Parts;
        bool anew = record.Digest.IsZero && BatchMessage.TryTake(ref parts, out ReadOnlySpan<byte> message)
            && PrePrepare.TryParse(message, _format, out PrePrepare prePrepare)
            && (prePrepare.Flags & PrePrepareFlags.Anew) != 0;
        _ = anew ? restored.NullAnew.Add(record.Seq.Value) : restored.NullAnew.Remove(record.Seq.Value);
    }

    /// <summary>Executes what is known to have committed, as far as it is here without a gap.</summary>
    private void ExecuteKept(KeptBatches kept, SeqNum through)
    {
        while (LastExecuted < through && _execution.IsReady && kept.TryFind(LastExecuted.Next, out Digest digest)
            && _oldBatches.Has(LastExecuted.Next, digest))
        {
            ExecuteLearned(LastExecuted.Next, digest);
            _executedFromLog = LastExecuted;
        }
        kept.DropThrough(LastCommitted);
    }

    /// <summary>
    /// Executes a batch that is known to have committed, though in the present view it may not even have pre-prepared
    /// here: it is not in the log.
    /// </summary>
    private void ExecuteLearned(SeqNum seq, in Digest digest)
    {
        _learned.Reset(seq, _view, _pool);
        RestoreBatch(_learned, digest);
        Execute(_learned, tentative: false);
        if (_pages.IsDamaged)
        {
            OnDamagedPages();
        }
        else
        {
            OnBatchCommitted(_learned);
        }
        _learned.ReleaseBodies(_pool);
    }

    private void RestoreBatch(LogEntry entry, in Digest digest)
    {
        if (entry.HasPrePrepare && entry.Digest == digest)
        {
            return;
        }
        entry.DropPrePrepare(_pool);
        if (digest.IsZero)
        {
            entry.SetPrePrepare(0, default, 0);
        }
        else
        {
            OldBatch batch = _oldBatches.Find(entry.Seq, digest)!;
            TakeOver(entry, batch);
            // What the new view decided on is never proposed anew; the header may be made up by whoever sent the batch.
            entry.Anew = entry.Seq > _newViewLast
                && PrePrepare.TryParse(batch.PrePrepare, _format, out PrePrepare prePrepare)
                && prePrepare.View == _view && (prePrepare.Flags & PrePrepareFlags.Anew) != 0;
        }
    }

    private void TakeStable(SeqNum seq, in Digest digest, Restored restored)
    {
        _floor = Last(_floor, seq);
        ExecuteKept(restored.Committed, seq);
        restored.Committed.DropThrough(seq);
        restored.Kept.DropThrough(seq);
        DropThrough(restored.Entries, seq.Value);
        _oldBatches.DiscardThrough(seq);
        if (seq > _stable && seq <= LastCommitted && _pages.HasCheckpoint(seq))
        {
            if (_pages.CheckpointDigest(seq) == digest)
            {
                MakeStable(seq);
            }
            else
            {
                _execution.Diverged = true;
            }
        }
    }

    private static void DropThrough<T>(SortedDictionary<long, T> entries, long through)
    {
        while (entries.Count > 0 && entries.First().Key <= through)
        {
            entries.Remove(entries.First().Key);
        }
    }

    private bool TakeLeft(in VoteRecord record, Restored restored)
    {
        ReadOnlySpan<byte> parts = record.Parts;
        if (!BatchMessage.TryTake(ref parts, out ReadOnlySpan<byte> message)
            || !ViewChange.TryParse(message, _config, out ViewChange own) || own.Replica != Id
            || own.View != record.View)
        {
            return false;
        }
        _view = record.View;
        _floor = Last(_floor, own.StableCheckpoint);
        _viewActive = false;
        _newView = null;
        _sets.Replace(ViewChangeFacts.From(own));
        for (int i = 0; i < own.PreparedCount; i++)
        {
            // The log may begin here, and no longer tell of it by itself.
            _execution.ReadOnlyFrom(own.Prepared(i).Seq);
        }
        TakeCertificates(own, restored);
        restored.Entries.Clear();
        restored.NullAnew.Clear();
        _abandoned.Clear();
        if (record.Kind == VoteRecordKind.Left)
        {
            Leaving leaving = _leaving[Id.Value];
            leaving.Message = message.ToArray();
            (leaving.View, leaving.Identity, leaving.Authentic, leaving.Facts) =
                (own.View, own.Identity, true, ViewChangeFacts.From(own));
        }
        return true;
    }

    private bool TakeEntered(in VoteRecord record, Restored restored)
    {
        ReadOnlySpan<byte> parts = record.Parts;
        if (record.View < _view || !BatchMessage.TryTake(ref parts, out ReadOnlySpan<byte> message)
            || !NewView.TryParse(message, _config, out NewView newView) || newView.View != record.View)
        {
            return false;
        }
        if (record.View > _view)
        {
            // It was silent when it left the view before, and made no VIEW-CHANGE of its own.
            _view = record.View;
            restored.Entries.Clear();
            restored.NullAnew.Clear();
            _abandoned.Clear();
        }
        restored.Kept.HoldTo(newView);
        _sets.HoldTo(newView);
        _newView = message.ToArray();
        _newViewLast = newView.Checkpoint + newView.BatchCount;
        _execution.ExpectNothingAbove(_newViewLast);
        (_viewActive, _lastEntered) = (true, _view);
        while (BatchMessage.TryTake(ref parts, out ReadOnlySpan<byte> other)
            && ViewChange.TryParse(other, _config, out ViewChange viewChange))
        {
            Leaving leaving = _leaving[viewChange.Replica.Value];
            leaving.Message = other.ToArray();
            (leaving.View, leaving.Identity, leaving.Authentic) = (viewChange.View, viewChange.Identity, true);
            leaving.Facts = ViewChangeFacts.From(viewChange);
        }
        return true;
    }

    /// <summary>The batches of the present view, with this replica's own votes.</summary>
    private void RestoreEntries(Restored restored)
    {
        if (!_viewActive)
        {
            return;
        }
        foreach ((long number, (Digest digest, bool prepared, byte[] certificate)) in restored.Entries)
        {
            var seq = new SeqNum(number);
            if (seq <= LowWaterMark || seq > HighWaterMark || !_oldBatches.Has(seq, digest))
            {
                continue;
            }
            LogEntry entry = _log.GetOrAdd(seq, _view);
            RestoreBatch(entry, digest);
            entry.Anew |= digest.IsZero && restored.NullAnew.Contains(number);
            entry.PrePrepared = true;
            entry.Prepared |= prepared;
            entry.Certificate = certificate;
            if (!IsPrimary)
            {
                entry.Prepares.Add(Id, digest);
            }
            if (entry.Prepared)
            {
                entry.Commits.Add(Id, digest);
            }
            _lastIssued = Last(_lastIssued, seq);
        }
        _oldBatches.KeepOnly(_sets, Last(LastCommitted, _kept.Last));
    }

    private static SeqNum Last(SeqNum a, SeqNum b) => a > b ? a : b;
}
