using BfsCore.Engine.Core;
using BfsCore.Messages;
using BfsCore.Messages.Misbehavior;

namespace BfsCore.Engine.Checkpoints;

/// <summary>
/// Counts CHECKPOINT messages that contradict the stable checkpoint. They name no view, and after a cold restart one
/// number can have two honest digests. So only checkpoints count that a discarded history cannot have reached.
/// </summary>
internal sealed class CheckpointAuditor(ReplicaCore core, CheckpointVotes votes)
{
    /// <summary>Later announcements may come from machines that have rebooted and executed other batches.</summary>
    private const long LateMicros = 1_000_000;

    private (SeqNum Seq, Digest Digest, long SinceMicros) _stable;

    /// <summary>One bit for each replica that was counted for this checkpoint.</summary>
    private ulong _accused;

    /// <summary>A quorum has announced this replica's own digest.</summary>
    public void OnStable(SeqNum seq, in Digest digest)
    {
        // A cold restart enters a new view. It discards at most one log beyond what was stable, and that is at most one
        // log above the start of the view.
        bool isBeyondDoubt = core.View.IsActive
            && (core.View.Current.Value == 0 || seq > core.View.DecidedThrough + (2 * core.Config.LogSize))
            && core.EntryInView(seq) is { Committed: true };
        _stable = isBeyondDoubt ? (seq, digest, core.NowMicros) : default;
        _accused = isBeyondDoubt ? votes.Dissenters(seq, digest) : 0;
        core.Observations.AddAll(_accused, Offense.WrongCheckpoint);
    }

    /// <summary>An authentic announcement, which may have come after the quorum's.</summary>
    public void OnVote(in Checkpoint vote)
    {
        if (vote.Seq == _stable.Seq && vote.Seq.Value > 0 && vote.Digest != _stable.Digest && core.View.IsActive
            && core.NowMicros - _stable.SinceMicros < LateMicros && (_accused >> vote.Replica.Value & 1) == 0)
        {
            _accused |= 1UL << vote.Replica.Value;
            core.Observations.Add(vote.Replica, Offense.WrongCheckpoint);
        }
    }
}
