using BfsCore.Engine.Core;
using BfsCore.Engine.Ordering;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Status;
using BfsCore.Messages;

namespace BfsCore.Engine.Execution;

/// <summary>
/// Executes batches that have no commit certificate here, and votes for none of them (pitfall 13). A replica that left
/// its view alone, or that a liar starves of commits, believes f+1 COMMITTED claims instead; a restarted one believes
/// its own log.
/// </summary>
internal sealed class CatchUp(ReplicaCore core, StateMachine machine, OldBatches oldBatches, BatchReader batches,
    Proposer proposer, StatusSender status, BatchExecutor executor, IClaimRule rule)
{
    /// <summary>The last batch that was executed because this replica's own log says that it committed.</summary>
    private SeqNum _executedFromLog;

    public CommittedClaims Claims { get; } = new(core.N, core.Config.LogSize);

    /// <summary>When this replica last executed a batch on the word of others.</summary>
    public long LearnedMicros { get; private set; } = long.MinValue / 2;

    /// <summary>A correct replica has committed more than this one.</summary>
    public bool IsBehind => IsClaimed(machine.LastCommitted.Next, out _);

    /// <summary>
    /// A non-voting replica does not vouch for what only its own log says: after a power failure of all, the others may
    /// have gone on without it. It vouches for what it has learned since, which another may hear from nobody else.
    /// </summary>
    public SeqNum VouchesAbove => core.Mode.IsVoting || core.Mode.IsForced ? default : _executedFromLog;

    public void OnCommitted(ReadOnlySpan<byte> message)
    {
        if (!Vote.TryParse(message, MessageTag.Committed, core.Format, out Vote claim))
        {
            core.Inbox.Drop(DropReason.Malformed);
            return;
        }
        if (claim.Seq <= machine.LastCommitted)
        {
            core.Inbox.Drop(DropReason.Stale, claim.Replica);
            return;
        }
        if (core.Inbox.Verify(claim.Replica, claim.Header, claim.Authenticator))
        {
            core.PeerMonitor.NoteCommitted(claim.Replica, claim.Seq);
            Claims.Add(claim.Seq, claim.Replica, claim.Digest, machine.LastCommitted, claim.View);
            ExecuteClaimed();
        }
    }

    public void OnBatch(SeqNum seq, ReadOnlySpan<byte> parts)
    {
        if (IsClaimed(seq, out Digest claimed) && !batches.Has(seq, claimed) && oldBatches.TryKeep(seq, claimed, parts))
        {
            ExecuteClaimed();
        }
    }

    public void ExecuteClaimed()
    {
        while (machine.IsReady && IsClaimed(machine.LastCommitted.Next, out Digest digest)
            && batches.Has(machine.LastCommitted.Next, digest))
        {
            SeqNum seq = machine.LastCommitted.Next;
            if (!machine.IsTentative)
            {
                Learn(seq, digest);
            }
            else if (core.Log.Find(seq) is { } tentative && tentative.Digest == digest)
            {
                executor.Commit(tentative);
            }
            else
            {
                executor.UndoTentative();
            }
        }
        proposer.SkipThrough(machine.LastExecuted);
    }

    /// <summary>Executes batches that the log says committed, as far as they are here without a gap.</summary>
    public void ExecuteLogged(RetainedBatches logged, SeqNum through)
    {
        while (machine.LastExecuted < through && machine.IsReady
            && logged.TryFind(machine.LastExecuted.Next, out Digest digest)
            && oldBatches.Has(machine.LastExecuted.Next, digest))
        {
            executor.ExecuteCommitted(machine.LastExecuted.Next, digest);
            _executedFromLog = machine.LastExecuted;
        }
        logged.DropThrough(machine.LastCommitted);
    }

    private void Learn(SeqNum seq, in Digest digest)
    {
        if (oldBatches.Find(seq, digest) is { } batch)
        {
            core.Wal.Batch(batch);
        }
        executor.ExecuteCommitted(seq, digest);
        core.Counters.Learned++;
        status.NoteLearned();
        LearnedMicros = core.NowMicros;
        core.Timeouts.Watch.CaughtUp();
    }

    private bool IsClaimed(SeqNum seq, out Digest digest) =>
        rule.TryFind(Claims, seq, out digest) && seq > machine.LastCommitted && seq <= core.Marks.High;
}
