using BfsCore.Engine.Core;
using BfsCore.Engine.Ordering;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Messages;

namespace BfsCore.Engine.Status;

/// <summary>Sends STATUS-ACTIVE: what this replica has, so that others retransmit what it lacks (§5.2).</summary>
internal sealed class StatusSender(ReplicaCore core, StateMachine machine, StableCertificates certificates,
    CheckpointVotes checkpointVotes, MissingBodies bodies, Agreement agreement)
{
    public long SentMicros { get; private set; }

    /// <summary>A batch was learned since the last status. Others send a part at a time, so more may wait.</summary>
    public bool IsCatchingUp { get; private set; }

    /// <summary>A replica that has diverged, or cannot prove its checkpoint, wants to hear of every one.</summary>
    public SeqNum ReportedStable =>
        machine.Diverged || machine.IsInDoubt || !certificates.CanProveLowMark ? default : core.Marks.Stable;

    public void NoteLearned() => IsCatchingUp = true;

    public void Send()
    {
        if (core.Mode.MayHaveLostVotes && !core.Format.Signed)
        {
            // A replica that has discarded a checkpoint after a power failure does not announce it in answer to this.
            checkpointVotes.KeepOnly(core.Id);
        }
        core.Outbox.Multicast(Write(), StatusActive.HeaderBytes);
        (SentMicros, IsCatchingUp) = (core.NowMicros, false);
        core.Counters.StatusSent++;
    }

    /// <summary>
    /// The primary has every request of its batches. If it does not answer, the next status asks all.
    /// </summary>
    public void AskPrimaryForOverdueBodies()
    {
        if (bodies.Tick(agreement.IncompleteBatches > 0))
        {
            core.Outbox.Resend(core.View.Primary, Write(), StatusActive.HeaderBytes);
        }
    }

    private Span<byte> Write()
    {
        var builder = new StatusActive.Builder(core.Outbox.Buffer, core.Config.LogSize, core.Format);
        for (int i = 0; i < core.Config.LogSize; i++)
        {
            if (core.EntryInView(machine.LastCommitted + 1 + i) is not { } entry)
            {
                continue;
            }
            if (entry.Prepared)
            {
                builder.SetPrepared(i);
            }
            if (entry.Committed)
            {
                builder.SetCommitted(i);
            }
            if (entry.HasPrePrepare && !entry.PrePrepared && !bodies.MayStillArrive(entry))
            {
                AddMissing(ref builder, entry);
            }
        }
        // A tentative batch still needs commits, so the status names the last committed one.
        return core.Outbox.Buffer.AsSpan(0,
            builder.Finish(core.View.Current, ReportedStable, machine.LastCommitted, core.Id));
    }

    private void AddMissing(ref StatusActive.Builder builder, LogEntry entry)
    {
        foreach (ref BatchItem item in entry.Items)
        {
            if (!item.Present || !item.Authentic)
            {
                builder.AddMissing(core.Config.RequesterAt(item.ClientIndex), item.Slot, item.Digest,
                    doubted: item.Present);
                if (item.Present)
                {
                    entry.Dispute();
                }
            }
        }
    }
}
