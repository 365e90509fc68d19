using BfsCore.Engine.Core;
using BfsCore.Engine.Execution;
using BfsCore.Engine.Ordering;
using BfsCore.Engine.Views;
using BfsCore.Messages;

namespace BfsCore.Engine.Recovery;

/// <summary>
/// Restores votes that a power failure cut from this replica's log, when other replicas hand them back
/// (docs/internals/durability.md, "Receipts"). The votes join Q, so the next VIEW-CHANGE supports what has prepared
/// elsewhere.
/// </summary>
internal sealed class LostVotes(ReplicaCore core, ViewChangeSets sets, OldBatches oldBatches, BatchReader batches,
    StatusSchedule schedule, BatchExecutor executor, ViewChangeStore store)
{
    /// <summary>Votes whose batch is still to come, by number: a replica must be able to supply what Q names.</summary>
    private readonly SortedDictionary<long, ViewChangeEntry> _awaited = [];

    public void OnReceipt(ReadOnlySpan<byte> message)
    {
        if (!core.ReceiptKey.IsInUse || !Vote.TryParse(message, MessageTag.Receipt, core.Format, out Vote returned))
        {
            core.Inbox.Drop(DropReason.Malformed);
            return;
        }
        if (!core.Inbox.Verify(returned.Replica, returned.Header, returned.Authenticator))
        {
            return;
        }
        // After --vote, believe a single replica without a valid receipt: our receipt key may be lost with the disk.
        bool isBelieved = core.Mode.BelievesAnyOne;
        var vote = new ViewChangeEntry(returned.Seq, returned.Digest, returned.View)
        {
            IsCommitted = isBelieved && core.ReceiptEra.HasBegun,
        };
        ulong receipt = Receipts.Of(returned.Replica, returned.Authenticator);
        if (!IsMissing(vote) || !(isBelieved || core.ReceiptKey.HasIssued(receipt, vote)))
        {
            core.Inbox.Drop(DropReason.Stale, returned.Replica);
            return;
        }
        if (vote.Seq > core.Marks.Low + core.Config.LogSize && !TryRestoreLowMark(vote))
        {
            return;
        }
        if (batches.Has(vote.Seq, vote.Digest))
        {
            Restore(vote);
            return;
        }
        _awaited.RemoveThrough(core.Marks.Low.Value);
        _awaited[vote.Seq.Value] = vote;
    }

    public void OnBatch(SeqNum seq, ReadOnlySpan<byte> parts)
    {
        if (_awaited.TryGetValue(seq.Value, out ViewChangeEntry vote) && IsMissing(vote)
            && oldBatches.TryKeep(seq, vote.Digest, parts))
        {
            _awaited.Remove(seq.Value);
            Restore(vote);
        }
    }

    /// <summary>Before version 9, a batch that has committed here has displaced all others from Q.</summary>
    private bool IsMissing(in ViewChangeEntry vote) => !core.View.IsActive && vote.View < core.View.Current
        && vote.Seq > core.Marks.Low && !sets.SaysPrePrepared(vote)
        && (core.ReceiptEra.Covers(vote.Seq) || !executor.TryFindOwn(vote.Seq, out Digest own) || own == vote.Digest);

    /// <summary>
    /// Raises the low water mark for a vote above the high one. The vote was within the water marks when it was cast,
    /// so the log has lost a stable checkpoint too. If a view was entered since, the vote may belong to a discarded
    /// history, so a quorum must show that the present history has reached that checkpoint.
    /// </summary>
    private bool TryRestoreLowMark(in ViewChangeEntry vote)
    {
        bool checkpointsAreDurable = core.ReceiptEra.HasBegun && core.Config.Durability == Durability.Disk;
        SeqNum lost = core.Marks.CheckpointAfter(vote.Seq - core.Config.LogSize - 1);
        if ((vote.View < core.View.LastEntered && !QuorumHasReached(lost)) || !checkpointsAreDurable)
        {
            return false;
        }
        core.Marks.RaiseFloor(lost);
        return true;
    }

    /// <summary>Whether 2f+1 VIEW-CHANGEs name one and the same checkpoint at or above this number.</summary>
    private bool QuorumHasReached(SeqNum checkpoint) => Enumerable.Range(0, core.N)
        .Where(replica => store[replica].IsFor(core.View.Current))
        .SelectMany(replica => store[replica].Facts!.Checkpoints.Select(c => (c.Seq, c.Digest)).Distinct())
        .Where(named => named.Seq >= checkpoint)
        .CountBy(named => named).Any(named => named.Value >= core.Quorums.Quorum);

    private void Restore(in ViewChangeEntry vote)
    {
        if (oldBatches.Find(vote.Seq, vote.Digest) is { } batch)
        {
            core.Wal.Batch(batch);
        }
        sets.AddPrePrepared(vote);
        core.Counters.VotesRestored++;
        // Send a status soon: each one makes the sender return as many further votes as its budget allows.
        schedule.Reset();
    }
}
