using System.Numerics;
using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Syncing;
using BfsCore.Messages;
using BfsCore.State;

namespace BfsCore.Engine.Checkpoints;

/// <summary>When a checkpoint is stable, and which one may be fetched.</summary>
internal interface ICheckpointRule
{
    /// <summary>Whether no later view can discard a checkpoint that was fetched.</summary>
    bool FetchesAreFinal { get; }

    bool IsStable(SeqNum seq, in Digest own);

    /// <summary>Whether this replica's state is wrong at a checkpoint.</summary>
    bool IsContradicted(SeqNum seq, in Digest own);

    /// <summary>The highest checkpoint above a number that may be fetched; without one, that number.</summary>
    bool TryFindTarget(SeqNum above, out SeqNum seq, out Digest digest);

    /// <summary>
    /// Whether a target that these others have announced shows that a quorum has stored this replica's stable
    /// checkpoint or a later one without it, so that no view needs its state.
    /// </summary>
    /// <param name="holders">One bit for each.</param>
    bool ShowsThatQuorumIsAhead(SeqNum target, ulong holders);

    /// <summary>Takes a CHECKPOINT message that is no vote, if it is one.</summary>
    /// <param name="seq">The checkpoint that is now known to be stable; zero if the message was dropped.</param>
    bool TryTakeNotice(ReadOnlySpan<byte> message, out SeqNum seq);

    /// <summary>Retransmits what a replica needs beside votes.</summary>
    void Resend(ReplicaId to, SeqNum above) { }

    /// <summary>After each input: sends what is due beside votes.</summary>
    /// <returns>Whether a checkpoint may have become stable without a vote.</returns>
    bool Poll() => false;
}

/// <summary>§3.2.3: a quorum of equal votes makes a checkpoint stable, and f+1 show that it is right.</summary>
internal sealed class VotedCheckpoints(ReplicaCore core, CheckpointVotes votes) : ICheckpointRule
{
    public bool FetchesAreFinal => core.Format.Signed;

    /// <summary>A weak certificate is not enough, because MACs cannot be shown to others.</summary>
    public bool IsStable(SeqNum seq, in Digest own) => votes.Count(seq, own) >= core.Quorums.Quorum;

    public bool IsContradicted(SeqNum seq, in Digest own) =>
        votes.AnotherHasQuorum(seq, own, core.Mode.IsProvisional ? core.Quorums.Weak : core.Quorums.Quorum);

    public bool TryFindTarget(SeqNum above, out SeqNum seq, out Digest digest) =>
        votes.TryFindAhead(above, core.Mode.Believable, out seq, out digest);

    /// <summary>
    /// A silent replica must not force a large transfer into memory. One of f+1 is correct, and its batches have
    /// committed, so a checkpoint at most L below the target was stable. A quorum has announced that from its disks,
    /// and without this replica, whose log leads at most L beyond its state.
    /// </summary>
    public bool ShowsThatQuorumIsAhead(SeqNum target, ulong holders) =>
        BitOperations.PopCount(holders & ~votes.OnlyNaming(target)) >= core.Quorums.Quorum
        || (BitOperations.PopCount(holders) >= core.Quorums.Weak
            && target > core.Marks.Stable + (2 * core.Config.LogSize));

    public bool TryTakeNotice(ReadOnlySpan<byte> message, out SeqNum seq)
    {
        seq = default;
        return false;
    }
}

/// <summary>
/// The checkpoints of a crash-only cluster. One is stable when a quorum has computed the same digest, so that it is not
/// damaged, and has its batches on disk in one view, so that no view discards it. A replica then sends a notice of it.
/// Only a notice is believed from a single replica, which may be the only one left that has the state.
/// </summary>
internal sealed class DurableCheckpoints(ReplicaCore core, PagedState pages, StateMachine machine,
    CheckpointVotes votes, DiskProgress disk, DiskReports reports) : ICheckpointRule
{
    /// <summary>Each replica's last notice. This replica's place has the one that a view starts from.</summary>
    private readonly (SeqNum Seq, Digest Digest)[] _notices = new (SeqNum, Digest)[core.N];

    private SeqNum _notified;

    public bool FetchesAreFinal => true;

    private bool HoldsStable => core.Marks.Stable.Value > 0 && machine.IsWhole;

    public bool IsStable(SeqNum seq, in Digest own) => TryFindNotice(seq, out Digest stable) ? stable == own
        : votes.Count(seq, own) >= core.Quorums.Quorum && seq <= disk.Durable;

    public bool IsContradicted(SeqNum seq, in Digest own) => TryFindNotice(seq, out Digest stable) && stable != own;

    public bool TryFindTarget(SeqNum above, out SeqNum seq, out Digest digest)
    {
        (seq, digest) = (above, default);
        foreach ((SeqNum Seq, Digest Digest) notice in _notices)
        {
            if (notice.Seq > seq)
            {
                (seq, digest) = notice;
            }
        }
        return seq > above;
    }

    /// <summary>Only stable checkpoints are fetched.</summary>
    public bool ShowsThatQuorumIsAhead(SeqNum target, ulong holders) => holders != 0;

    public void NoteViewStart(SeqNum seq, in Digest digest) => _notices[core.Id.Value] = (seq, digest);

    public bool TryTakeNotice(ReadOnlySpan<byte> message, out SeqNum seq)
    {
        seq = default;
        if (!Checkpoint.TryParseNotice(message, core.Format, out Checkpoint notice)
            || !core.Marks.IsCheckpoint(notice.Seq))
        {
            return false;
        }
        if (core.Inbox.Verify(notice.Replica, notice.Header, notice.Authenticator))
        {
            seq = notice.Seq;
            _notices[notice.Replica.Value] = (seq, notice.Digest);
            // Fetches go to the replicas that have announced the checkpoint.
            votes.Add(seq, notice.Replica, notice.Digest, core.Marks.Low);
        }
        return true;
    }

    public void Resend(ReplicaId to, SeqNum above)
    {
        if (HoldsStable && core.Marks.Stable > above)
        {
            core.Outbox.Resend(to, WriteNotice(), Checkpoint.HeaderBytes);
        }
    }

    public bool Poll()
    {
        if (HoldsStable && core.Marks.Stable != _notified)
        {
            _notified = core.Marks.Stable;
            core.Outbox.Multicast(WriteNotice(), Checkpoint.HeaderBytes);
        }
        if (pages.LastCheckpoint <= core.Marks.Stable)
        {
            return false;
        }
        // A CHECKPOINT names no view, so it says nothing that lasts about a disk.
        reports.NoteRequested(SeqNum.Min(pages.LastCheckpoint, machine.LastCommitted));
        reports.Send(everything: false);
        return true;
    }

    public bool TryFindNotice(SeqNum seq, out Digest digest)
    {
        foreach ((SeqNum Seq, Digest Digest) notice in _notices)
        {
            if (notice.Seq == seq)
            {
                digest = notice.Digest;
                return true;
            }
        }
        digest = default;
        return false;
    }

    private Span<byte> WriteNotice() => core.Outbox.Buffer.AsSpan(0, Checkpoint.WriteNotice(core.Outbox.Buffer,
        core.Format, core.Marks.Stable, pages.CheckpointDigest(core.Marks.Stable), core.Id));
}
