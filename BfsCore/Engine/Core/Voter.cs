using BfsCore.Messages;
using BfsCore.Model;

namespace BfsCore.Engine.Core;

/// <summary>What a replica can say for a batch (§2.3.3).</summary>
internal enum Ballot
{
    /// <summary>The primary's PRE-PREPARE.</summary>
    Proposal,

    /// <summary>A backup's PREPARE. The primary only logs it: its NEW-VIEW or PRE-PREPARE has said so.</summary>
    Prepare,

    Commit,
}

/// <summary>
/// Casts this replica's votes: each is logged, then sent, so a restart forgets none that others count on (pitfall 33).
///
/// Commits are piggybacked (§5.1.2). With tentative execution nobody needs the commits of a batch until the next one
/// executes, so they travel with its PRE-PREPARE or PREPARE. They go alone when a read, a checkpoint or a disk waits
/// for them, or after a delay.
/// </summary>
internal sealed class Voter(ReplicaId id, ClusterConfig config, ReplicaPorts ports, ReplicaClock clock, ViewState view,
    ReplicaMode mode, WriteAheadLog wal, SyncGate gate, Outbox outbox, DeferredReads reads, Peers peers)
{
    /// <summary>The longest that a commit waits for another message.</summary>
    public const long CommitDelayMicros = 5000;

    // Not log entries: those may be reused before the commit leaves.
    private readonly List<(View View, SeqNum Seq, Digest Digest)> _commits = [];

    /// <summary>A read needed committed state since the last batch prepared; the next one probably will too.</summary>
    private bool _readWaited;

    public long DeadlineMicros { get; private set; } = long.MaxValue;

    /// <summary>Logs a vote, counts it and sends it. A non-voting replica does none of that.</summary>
    /// <param name="piggyback">A commit may wait for the next vote; another vote takes waiting commits along.</param>
    public void Cast(Ballot ballot, LogEntry entry, bool piggyback = true)
    {
        if (!mode.IsVoting)
        {
            return;
        }
        BfsAssert.That(view.Accepts(entry.View) && entry.PrePrepared && !mode.IsReplaying);
        AwaitDisk();
        if (config.SyncVotes)
        {
            // This vote may complete the quorum that commits the batch, and no power failure must undo a commit.
            entry.AwaitedClosing = gate.LastClosing;
        }
        if (ballot == Ballot.Commit)
        {
            BfsAssert.That(entry.Prepared);
            wal.Prepared(entry);
            ports.Observer?.OnPrepared(id, entry.View, entry.Seq, entry.Digest);
            entry.Commits.Add(id, entry.Digest);
            SendCommit(entry, piggyback);
            return;
        }
        wal.PrePrepared(entry);
        if (piggyback)
        {
            FlushCommits();
        }
        if (ballot == Ballot.Proposal)
        {
            outbox.Forward(entry.PrePrepareMessage);
        }
        else if (!view.IsPrimary)
        {
            entry.Prepares.Add(id, entry.Digest);
            outbox.Forward(outbox.WritePrepare(entry));
        }
    }

    /// <summary>The same for a VIEW-CHANGE. The view is also stored, so that it outlives a power failure.</summary>
    /// <param name="receipts">Those of its P.</param>
    public void CastViewChange(byte[] message, byte[] receipts)
    {
        BfsAssert.That(mode.IsVoting && !view.IsActive);
        AwaitDisk();
        wal.Messages(VoteRecordKind.Left, [message, receipts]);
        ports.Store.SaveView(view.Current);
        outbox.Multicast(message, ViewChange.HeaderBytes);
    }

    /// <summary>A read waits for commits, here or at another replica.</summary>
    public void FlushForRead()
    {
        _readWaited = true;
        FlushCommits();
    }

    public void FlushCommits()
    {
        for (int i = 0; i < _commits.Count && mode.IsVoting; i++)
        {
            outbox.Forward(outbox.WriteVote(MessageTag.Commit, _commits[i].View, _commits[i].Seq, _commits[i].Digest));
        }
        _commits.Clear();
        DeadlineMicros = long.MaxValue;
    }

    public void Tick()
    {
        if (clock.Micros >= DeadlineMicros)
        {
            FlushCommits();
        }
    }

    private void AwaitDisk()
    {
        if (config.SyncVotes)
        {
            gate.Close();
        }
    }

    private void SendCommit(LogEntry entry, bool piggyback)
    {
        if (!piggyback)
        {
            outbox.Forward(outbox.WriteVote(MessageTag.Commit, entry.View, entry.Seq, entry.Digest));
            return;
        }
        bool awaited = !config.TentativeExecution || !config.PiggybackCommits || reads.Count > 0 || _readWaited
            || entry.Seq.Value % config.CheckpointPeriod == 0;
        _readWaited = false;
        _commits.Add((entry.View, entry.Seq, entry.Digest));
        if (awaited || _commits.Count >= peers.Applied.WindowSize)
        {
            FlushCommits();
        }
        else if (_commits.Count == 1)
        {
            DeadlineMicros = clock.Micros + CommitDelayMicros;
        }
    }
}
