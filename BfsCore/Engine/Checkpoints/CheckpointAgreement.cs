using System.Numerics;
using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Syncing;
using BfsCore.Messages;
using BfsCore.State;

namespace BfsCore.Engine.Checkpoints;

/// <summary>Takes and announces checkpoints, and counts the announcements of others (§2.3.4, §3.2.3).</summary>
internal sealed class CheckpointAgreement(ReplicaCore core, PagedState pages, StateMachine machine,
    CheckpointVotes votes, StableCertificates certificates, LogSync sync, StableCheckpoints stable,
    ICheckpointRule rule)
{
    private readonly CheckpointAuditor _auditor = new(core, votes);

    /// <summary>The last checkpoint that is on the disk here, and waits to be bound; zero if none does.</summary>
    private SeqNum _withheld;

    /// <summary>Right after the batch has executed, perhaps tentatively (§5.1.2).</summary>
    public void Take(SeqNum seq)
    {
        pages.TakeCheckpoint(seq);
        core.Ports.Observer?.OnCheckpoint(core.Id, seq, pages.CheckpointDigest(seq), stable: false);
    }

    /// <summary>Announces the checkpoints whose batches have committed and are on this disk.</summary>
    public void AnnounceSynced()
    {
        if (core.Host.HoldsCheckpointsBack())
        {
            return;
        }
        while (sync.TryTakeCheckpoint(out SeqNum seq))
        {
            if (pages.HasCheckpoint(seq))
            {
                Announce(seq);
            }
        }
        AnnounceWithheld();
    }

    private void AnnounceWithheld()
    {
        if (_withheld.Value == 0 || _withheld > SeqNum.Min(sync.Announced, machine.LastCommitted)
            || !pages.HasCheckpoint(_withheld))
        {
            return;
        }
        if (_withheld <= sync.Announceable)
        {
            Announce(_withheld);
        }
        else if (_withheld > core.Marks.Stable)
        {
            sync.Bind(_withheld);
        }
    }

    /// <summary>After each input: checks the checkpoints that wait for more than votes.</summary>
    public void Poll()
    {
        for (int i = rule.Poll() ? pages.CheckpointCount - 1 : -1; i >= 0; i = Math.Min(i, pages.CheckpointCount) - 1)
        {
            CheckStable(pages.CheckpointAt(i));
        }
    }

    /// <summary>During a replay the vote is only counted.</summary>
    public void Announce(SeqNum seq)
    {
        if (machine.Diverged)
        {
            return;
        }
        Digest digest = pages.CheckpointDigest(seq);
        votes.Add(seq, core.Id, digest, core.Marks.Low);
        _withheld = seq > sync.Announceable && core.ReceiptEra.HasBegun ? seq : default;
        if (core.Mode.IsReplaying)
        {
            return;
        }
        if (seq <= sync.Announceable && MayVouchFor(seq, digest))
        {
            core.Outbox.Multicast(Write(seq, digest), Checkpoint.HeaderBytes);
        }
        CheckStable(seq);
    }

    /// <summary>Retransmits the announcements above a replica's stable checkpoint.</summary>
    public void Resend(ReplicaId to, SeqNum above)
    {
        rule.Resend(to, above);
        SeqNum last = SeqNum.Min(SeqNum.Min(sync.Announceable, machine.LastCommitted),
            SeqNum.Max(sync.Announced, core.Marks.Stable));
        for (int i = 0; i < pages.CheckpointCount; i++)
        {
            SeqNum seq = pages.CheckpointAt(i);
            if (seq > above && seq.Value > 0 && seq <= last && !machine.Diverged
                && MayVouchFor(seq, pages.CheckpointDigest(seq)))
            {
                core.Outbox.Resend(to, Write(seq, pages.CheckpointDigest(seq)), Checkpoint.HeaderBytes);
                core.Counters.Retransmitted++;
            }
        }
    }

    /// <summary>Counts the vote in a CHECKPOINT message; <see cref="CheckStable"/> is to follow.</summary>
    /// <param name="proved">It has completed the certificate of the low water mark (BFT-PK).</param>
    /// <returns>False if the message was dropped.</returns>
    public bool TryCount(ReadOnlySpan<byte> message, out SeqNum seq, out bool proved)
    {
        proved = false;
        if (rule.TryTakeNotice(message, out seq))
        {
            return seq.Value > 0;
        }
        if (!Checkpoint.TryParse(message, core.Format, out Checkpoint vote) || !core.Marks.IsCheckpoint(vote.Seq))
        {
            core.Inbox.Drop(DropReason.Malformed);
            return false;
        }
        if (!core.Inbox.Verify(vote.Replica, vote.Header, vote.Authenticator))
        {
            return false;
        }
        core.PeerMonitor.NoteCommitted(vote.Replica, vote.Seq);
        _auditor.OnVote(vote);
        bool isSettled = machine.IsInDoubt ? vote.Seq < core.Marks.Stable : vote.Seq <= core.Marks.Stable;
        if (isSettled && !machine.Diverged && certificates.CanProveLowMark)
        {
            core.Inbox.Drop(DropReason.OutsideWaterMarks, vote.Replica);
            return false;
        }
        votes.Add(vote.Seq, vote.Replica, vote.Digest, core.Marks.Low, vote.Authenticator);
        (seq, proved) = (vote.Seq, TryProveLowMark(vote));
        return true;
    }

    /// <summary>Makes a checkpoint of this replica stable, or its state diverged, if the rule says so.</summary>
    public void CheckStable(SeqNum seq)
    {
        if (seq <= core.Marks.Stable || seq > machine.LastCommitted || !pages.HasCheckpoint(seq))
        {
            return;
        }
        Digest own = pages.CheckpointDigest(seq);
        if (rule.IsStable(seq, own))
        {
            _auditor.OnStable(seq, own);
            stable.MakeStable(seq);
        }
        else if (rule.IsContradicted(seq, own) && !machine.Diverged)
        {
            machine.MarkDiverged();
            core.Events.StateDiverged(seq);
        }
    }

    private bool TryProveLowMark(in Checkpoint vote)
    {
        if (certificates.CanProveLowMark || vote.Seq != core.Marks.Low)
        {
            return false;
        }
        certificates.Certify(vote.Seq, vote.Digest, votes);
        if (certificates.CanProveLowMark)
        {
            core.Wal.Mark(VoteRecordKind.Stable, vote.Seq, vote.Digest, certificates.Find(vote.Seq).Certificate);
        }
        return certificates.CanProveLowMark;
    }

    /// <summary>A non-voting replica may repeat what f+1 others say, who may need it for a quorum.</summary>
    private bool MayVouchFor(SeqNum checkpoint, in Digest digest)
    {
        int others = BitOperations.PopCount(votes.Announcers(checkpoint, digest) & ~(1UL << core.Id.Value));
        return core.Mode.IsVoting || core.Mode.IsForced || others >= core.Quorums.Weak;
    }

    private Span<byte> Write(SeqNum seq, in Digest digest) =>
        core.Outbox.Buffer.AsSpan(0, Checkpoint.Write(core.Outbox.Buffer, core.Format, seq, digest, core.Id));
}
