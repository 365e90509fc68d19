using BfsCore.Engine.Core;
using BfsCore.Engine.Ordering;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Status;
using BfsCore.State;

namespace BfsCore.Engine.Checkpoints;

/// <summary>Makes a checkpoint stable: moves the water marks, and discards what lies below (§2.3.4).</summary>
internal sealed class StableCheckpoints(ReplicaCore core, PagedState pages, StateMachine machine, CheckpointVotes votes,
    StableCertificates certificates, ViewChangeSets sets, OldBatches oldBatches, Reproposals reproposals,
    DecidedBatches decided, StatusSender status, ProvisionalCheckpoint provisional, CheckpointPins pins)
{
    public void MakeStable(SeqNum seq)
    {
        if (machine.LastCommitted >= core.Marks.High)
        {
            // The primary could order nothing while the log was full.
            core.Timeouts.LogOpened(core.NowMicros);
        }
        SeqNum previous = core.Marks.Stable;
        Digest digest = pages.CheckpointDigest(seq);
        core.Marks.MakeStable(seq);
        certificates.Certify(seq, digest, votes);
        core.Wal.Mark(VoteRecordKind.Stable, seq, digest, certificates.Find(seq).Certificate);
        Discard(previous, seq);
        core.Ports.Observer?.OnCheckpoint(core.Id, seq, digest, stable: true);
        core.Marks.LiftBoundIfStable();
        core.Agenda.PostMarksMoved();
        if (core.Mode.IsReplaying)
        {
            return;
        }
        core.Host.CheckpointBecameStable?.Invoke(seq);
        if (core.Mode.IsProvisional)
        {
            // The others wait for this.
            status.Send();
            provisional.ConfirmIfStable();
        }
        if (core.View.DecidedThrough > previous + core.Config.LogSize)
        {
            decided.PrePrepareAll();
        }
    }

    private void Discard(SeqNum previous, SeqNum stable)
    {
        pages.DiscardBefore(pins.OldestNeeded(stable));
        sets.DiscardThrough(stable);
        oldBatches.DiscardThrough(stable);
        reproposals.DiscardThrough(stable);
        // Bodies stay for one more period, for replicas that are a little behind.
        for (SeqNum old = new(Math.Max(1, previous.Value - core.Config.CheckpointPeriod + 1)); old <= previous;
            old = old.Next)
        {
            core.Log.Find(old)?.ReleaseBodies(core.Pool);
        }
    }
}
