using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Messages;

namespace BfsCore.Engine.Ordering;

/// <summary>When the votes for a batch commit it.</summary>
internal interface ICommitRule
{
    /// <summary>
    /// Whether backups count a proposal as the primary's last word. It can then never be replaced within its view, and
    /// a NEW-VIEW is sent only when the primary has logged its batches.
    /// </summary>
    bool ProposalIsFinal { get; }

    /// <summary>This replica has proposed or accepted a batch, perhaps before a restart.</summary>
    void NoteAccepted(LogEntry entry) { }

    /// <summary>Completes the certificates that an entry's votes allow.</summary>
    void Advance(LogEntry entry);

    /// <summary>A backup's first PREPARE for an entry names another batch than the entry has.</summary>
    void NoteOtherPrepare(LogEntry entry, ReplicaId voter);
}

/// <summary>PBFT's three phases (§2.3.3): PREPAREs rule out another batch, and COMMITs make that known.</summary>
internal sealed class ThreePhases(ReplicaCore core, StateMachine machine) : ICommitRule
{
    public bool ProposalIsFinal => false;

    public void Advance(LogEntry entry)
    {
        if (entry.PrePrepared && !entry.Prepared && !entry.Unconfirmed
            && entry.Prepares.Count(entry.Digest) >= core.Quorums.Prepares(PrimaryCounts(entry)))
        {
            if (core.Format.Signed)
            {
                entry.KeepCertificate(PreparedCertificates.Make(core, entry));
            }
            else if (core.ReceiptEra.HasBegun)
            {
                Receipts.Set(entry.Receipts, core.Id, ulong.MaxValue);
            }
            entry.MarkPrepared();
            machine.NotePrepared(entry.Seq);
            bool backupsWait = entry.IsRevocable && core.View.IsPrimary;
            core.Voter.Cast(Ballot.Commit, entry, piggyback: !backupsWait);
        }
        if (entry.Prepared && !entry.Committed && entry.Commits.Count(entry.Digest) >= core.Quorums.Quorum)
        {
            entry.MarkCommitted();
            core.Observations.CheckCommits(entry);
        }
    }

    /// <summary>It proves nothing: the primary may have proposed two batches, and the COMMITs are checked.</summary>
    public void NoteOtherPrepare(LogEntry entry, ReplicaId voter)
    {
    }

    /// <summary>A correct primary counts for at most one batch per number: see <see cref="Reproposals"/>.</summary>
    private bool PrimaryCounts(LogEntry entry)
    {
        if (entry.IsRevocable)
        {
            return core.View.IsPrimary || entry.Commits.Has(core.View.Primary, entry.Digest);
        }
        return !entry.IsReproposal;
    }
}

/// <summary>
/// The two phases of Viewstamped Replication. A primary proposes one batch for a number, so that batch has committed
/// once a quorum has accepted it: the primary and f backups. Nothing is tentative.
/// </summary>
internal sealed class TwoPhases(ReplicaCore core, StateMachine machine) : ICommitRule
{
    public bool ProposalIsFinal => true;

    /// <summary>
    /// Another replica may commit the batch on this vote and answer a read from it, so reads here wait for it too.
    /// </summary>
    public void NoteAccepted(LogEntry entry)
    {
        machine.NotePrepared(entry.Seq);
        if (core.Mode.IsVoting && !core.Mode.IsReplaying)
        {
            core.Ports.Observer?.OnPrepared(core.Id, entry.View, entry.Seq, entry.Digest);
        }
    }

    public void Advance(LogEntry entry)
    {
        // A log rotation records the batches that a non-voting replica has followed as if they were its votes.
        ulong uncounted = core.Mode.IsVoting ? 0 : 1UL << core.Id.Value;
        // A COMMIT is only ever a retransmission, from a replica that has seen the quorum.
        if (entry.PrePrepared && !entry.Committed && !entry.Unconfirmed
            && (entry.Prepares.Count(entry.Digest, uncounted) >= core.Quorums.RestOfQuorum
                || entry.Commits.Count(entry.Digest) > 0))
        {
            entry.MarkCommitted();
        }
    }

    /// <summary>Only the primary knows that no other batch was proposed.</summary>
    public void NoteOtherPrepare(LogEntry entry, ReplicaId voter)
    {
        if (core.View.IsPrimary && core.Mode.IsVoting)
        {
            core.Observations.OnEquivocation(voter, MessageTag.Prepare, entry.View, entry.Seq);
        }
    }
}
