using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Messages;

namespace BfsCore.Engine.Syncing;

/// <summary>
/// Syncs the write-ahead log when a checkpoint, a durable request or another replica waits for it, and follows how far
/// all disks are (docs/internals/durability.md, "What is on the disks"). Everything that waits during one sync shares
/// the next.
/// </summary>
internal sealed class LogSync(ReplicaCore core, StateMachine machine, DiskProgress disk, BoundPrefix bound,
    DurabilityMark mark, DiskReports reports, DiskClaims claims, DurableReplies replies)
{
    /// <summary>The last fetched checkpoint whose image may not be saved yet; zero if there is none.</summary>
    private SeqNum _fetched;

    /// <summary>The last checkpoint that <see cref="TryTakeCheckpoint"/> has given out.</summary>
    public SeqNum Announced { get; private set; }

    /// <summary>
    /// True while a fetched state is not saved. Replaying the log cannot reproduce it, so syncing the log is useless
    /// until then.
    /// </summary>
    public bool ImageNeeded => _fetched.Value > 0;

    /// <summary>All that committed through this number is on this replica's disk.</summary>
    public SeqNum Own => disk.Own;

    /// <summary>
    /// The last checkpoint that may be announced. A view must never begin below a stable checkpoint, so the logs of f+1
    /// correct replicas must bind a checkpoint before it becomes stable.
    /// </summary>
    public SeqNum Announceable => AnnouncesOnlyBound ? SeqNum.Min(bound.Through, Own) : Own;

    private bool AnnouncesOnlyBound =>
        core.ReceiptEra.HasBegun && core.Config.Durability == Durability.Disk && !core.Mode.BelievesAnyOne;

    public void Start()
    {
        disk.Begin(Announced = machine.LastCommitted, mark.InCurrentView);
        bound.Start(mark.Seq);
    }

    /// <summary>Asks for a durability mark that covers a checkpoint, so that the log binds it.</summary>
    public void Bind(SeqNum checkpoint) => replies.AwaitCheckpoint(checkpoint);

    public void NoteFetched(SeqNum checkpoint) => _fetched = checkpoint;

    public void NoteImageSaved(SeqNum checkpoint)
    {
        // Another state may have been fetched meanwhile.
        if (_fetched <= checkpoint)
        {
            _fetched = default;
        }
        disk.Want(checkpoint);
    }

    /// <returns>Whether a sync has ended.</returns>
    public bool TryEnd()
    {
        bool hadView = disk.HasView;
        if (!disk.TryEndSync())
        {
            return false;
        }
        bound.EndSync();
        core.Timeouts.SyncEnded(core.NowMicros);
        mark.NoteCaughtUp(core.Id);
        replies.SendReady();
        replies.Report(urgent: mark.HasLaggards || !hadView);
        return true;
    }

    /// <returns>Whether a sync was due and has begun.</returns>
    public bool TryBegin()
    {
        // A diverged replica may hold batches that the others went on without.
        SeqNum committed = machine.Diverged ? SeqNum.Min(machine.LastCommitted, disk.Own) : machine.LastCommitted;
        if (disk.IsSyncing || !(disk.IsDue(committed) || mark.InCurrentView > disk.Marked
            || (AnnouncesOnlyBound && bound.LacksStable)))
        {
            return false;
        }
        disk.Sync(committed, mark.InCurrentView);
        bound.BeginSync(committed, mark.Seq, mark.InCurrentView);
        core.Timeouts.SyncBegan(core.NowMicros);
        return true;
    }

    /// <summary>
    /// Returns the next checkpoint whose batches are all in the synced log. After a rollback, checkpoints are returned
    /// again.
    /// </summary>
    public bool TryTakeCheckpoint(out SeqNum seq)
    {
        seq = core.Marks.CheckpointAfter(SeqNum.Min(Announced, machine.LastCommitted));
        if (seq > SeqNum.Min(disk.Own, machine.LastCommitted))
        {
            return false;
        }
        Announced = seq;
        return true;
    }

    public void OnOnDisk(ReadOnlySpan<byte> message)
    {
        if (!Vote.TryParse(message, MessageTag.OnDisk, core.Format, out Vote claim))
        {
            core.Inbox.Drop(DropReason.Malformed);
            return;
        }
        if (!core.View.Accepts(claim.View))
        {
            core.Inbox.Drop(DropReason.WrongView, claim.Replica);
            return;
        }
        if (!core.Inbox.Verify(claim.Replica, claim.Header, claim.Authenticator))
        {
            return;
        }
        claims.Add(claim.Replica, claim.Seq, claim.Digest);
        if (claim.Seq >= disk.Own)
        {
            mark.NoteCaughtUp(claim.Replica);
        }
        reports.NoteRequested(SeqNum.Min(claim.Seq, machine.LastCommitted));
        replies.Report(urgent: false);
        replies.SendReady();
    }

    /// <summary>Reports that were ahead of this replica count once it has caught up.</summary>
    public void CheckReports()
    {
        if (claims.CheckCommitted())
        {
            replies.SendReady();
        }
    }

    public void LeaveView()
    {
        claims.Clear();
        disk.LeaveView();
        bound.LeaveView();
    }

    public void EnterView()
    {
        disk.EnterView();
        bound.EnterView(machine.LastCommitted);
        reports.EnterView();
        replies.EnterView();
    }

    /// <summary>The batches that were retained from the log at startup have turned out to be committed.</summary>
    public void ConfirmRetained() => disk.Confirm(machine.LastCommitted);

    /// <summary>This replica's history ends at a number: what its disk holds beyond that is void.</summary>
    public void ForgetAbove(SeqNum seq)
    {
        disk.RollBack(seq);
        bound.ForgetAbove(seq);
        reports.ForgetAbove(seq);
        Announced = SeqNum.Min(Announced, seq);
        replies.ForgetAbove(seq);
        mark.LowerTo(seq);
    }
}
