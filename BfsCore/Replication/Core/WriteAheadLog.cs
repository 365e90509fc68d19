namespace BfsCore.Replication;

/// <summary>
/// Appends the records that a restart needs, stamped with the current view (pitfall 33). A record outlives the process
/// at once, and a power failure after the next sync.
/// </summary>
internal sealed class WriteAheadLog(ClusterConfig config, IVoteLog log, ViewState view, WaterMarks marks,
    ReplicaMode mode)
{
    // A sync waits for the execution of blocks that were left out, and with SyncVotes execution waits for the sync.
    private readonly VoteWriter _writer = new(log, mayOmitBlocks: !config.SyncVotes);

    /// <param name="proof">A certificate of BFT-PK, or a signed member change.</param>
    public void Mark(VoteRecordKind kind, SeqNum seq, in Digest digest = default, ReadOnlySpan<byte> proof = default) =>
        MarkIn(view.Current, kind, seq, digest, proof);

    /// <summary>For records about another view than the current one.</summary>
    public void MarkIn(View of, VoteRecordKind kind, SeqNum seq, in Digest digest = default,
        ReadOnlySpan<byte> proof = default)
    {
        if (!mode.IsReplaying)
        {
            _writer.Mark(kind, seq, of, digest, proof);
        }
    }

    public void PrePrepared(LogEntry entry) => _writer.Batch(VoteRecordKind.PrePrepared, view.Current, entry);

    public void Prepared(LogEntry entry) => Mark(VoteRecordKind.Prepared, entry.Seq, entry.Digest,
        entry.Receipts.AsSpan().ContainsAnyExcept((byte)0) ? entry.Receipts : entry.Certificate);

    /// <summary>A batch that this replica did not vote for in the current view.</summary>
    public void Batch(LogEntry entry) => _writer.Batch(VoteRecordKind.OldBatch, view.Current, entry);

    public void Batch(OldBatch batch, VoteRecordKind kind = VoteRecordKind.OldBatch) =>
        _writer.Batch(kind, view.Current, batch);

    /// <summary>The messages with which the current view was left for or entered.</summary>
    public void Messages(VoteRecordKind kind, IReadOnlyList<byte[]> messages) =>
        _writer.Messages(kind, marks.Stable, view.Current, messages);

    public void Member(MemberChange change) => Mark(VoteRecordKind.Member, default, change.Digest, change.Bytes.Span);

    /// <summary>That the replica is non-voting, and through which number.</summary>
    public void NonVoting()
    {
        if (mode.IsBlank)
        {
            Mark(VoteRecordKind.Blank, default);
        }
        Mark(VoteRecordKind.NonVoting, mode.NonVotingThrough);
    }
}
