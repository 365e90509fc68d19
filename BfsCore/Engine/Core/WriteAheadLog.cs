namespace BfsCore.Engine.Core;

/// <summary>
/// Appends the records that a restart needs, stamped with the current view (pitfall 33). A record outlives the process
/// at once, and a power failure after the next sync.
///
/// Each view change votes for the window's batches again. When the disk is nearly full, such a record only refers to
/// the batch's earlier copy, or a few view changes would fill the log's reserve.
/// </summary>
internal sealed class WriteAheadLog(IVoteLog log, ViewState view, WaterMarks marks, ReplicaMode mode)
{
    private readonly VoteWriter _writer = new(log);

    public LoggedBatches Logged { get; } = new();

    private bool MayRefer => log.IsShortOfSpace;

    /// <param name="proof">A certificate of BFT-PK, or a signed member change.</param>
    public void Mark(VoteRecordKind kind, SeqNum seq, in Digest digest = default, ReadOnlySpan<byte> proof = default) =>
        MarkIn(view.Current, kind, seq, digest, proof);

    /// <summary>For records about another view than the current one.</summary>
    public void MarkIn(View of, VoteRecordKind kind, SeqNum seq, in Digest digest = default,
        ReadOnlySpan<byte> proof = default)
    {
        if (kind == VoteRecordKind.Stable)
        {
            // A replay discards the batches through this checkpoint here, so later records must not refer to them.
            Logged.DiscardThrough(seq);
        }
        if (!mode.IsReplaying)
        {
            _writer.Mark(kind, seq, of, digest, proof);
        }
    }

    public void PrePrepared(LogEntry entry)
    {
        // The header of a PRE-PREPARE matters only for a batch that the NEW-VIEW has not decided.
        bool mayRefer = MayRefer && (entry.Seq <= view.DecidedThrough ? Logged.Contains(entry.Seq, entry.Digest)
            : Logged.Contains(entry.Seq, entry.Digest, entry.PrePrepareMessage));
        Append(VoteRecordKind.PrePrepared, entry, mayRefer);
    }

    public void Prepared(LogEntry entry) => Mark(VoteRecordKind.Prepared, entry.Seq, entry.Digest,
        entry.Receipts.AsSpan().ContainsAnyExcept((byte)0) ? entry.Receipts : entry.Certificate);

    /// <summary>A batch that this replica did not vote for in the current view.</summary>
    public void Batch(LogEntry entry) =>
        Append(VoteRecordKind.OldBatch, entry, MayRefer && Logged.Contains(entry.Seq, entry.Digest));

    public void Batch(OldBatch batch, VoteRecordKind kind = VoteRecordKind.OldBatch)
    {
        if (MayRefer && Logged.Contains(batch.Seq, batch.Digest))
        {
            _writer.Reference(kind, batch.Seq, view.Current, batch.Digest);
            return;
        }
        _writer.Batch(kind, view.Current, batch);
        Logged.Add(batch.Seq, batch.Digest, batch.PrePrepare);
    }

    /// <summary>Logs the messages with which this replica left for the current view, or entered it.</summary>
    public void Messages(VoteRecordKind kind, IReadOnlyList<byte[]> messages) =>
        _writer.Messages(kind, marks.Stable, view.Current, messages);

    public void Member(MemberChange change) => Mark(VoteRecordKind.Member, default, change.Digest, change.Bytes.Span);

    /// <summary>Logs that the replica is non-voting, and through which number.</summary>
    public void NonVoting()
    {
        if (mode.IsBlank)
        {
            Mark(VoteRecordKind.Blank, default);
        }
        Mark(VoteRecordKind.NonVoting, mode.NonVotingThrough);
    }

    private void Append(VoteRecordKind kind, LogEntry entry, bool asReference)
    {
        if (asReference)
        {
            _writer.Reference(kind, entry.Seq, view.Current, entry.Digest);
            return;
        }
        _writer.Batch(kind, view.Current, entry);
        Logged.Add(entry.Seq, entry.Digest);
    }
}
