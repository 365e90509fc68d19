using BfsCore.Engine.Core;
using BfsCore.Messages;

namespace BfsCore.Engine.Syncing;

/// <summary>
/// Sends ON-DISK, which says through which batch this replica has synced, when somebody waits for that.
/// </summary>
internal sealed class DiskReports(ReplicaCore core, HistoryDigests histories, DiskProgress disk)
{
    private SeqNum _reported;

    /// <summary>The highest number that another replica waits to see on the disks.</summary>
    private SeqNum _requested;

    /// <summary>
    /// An ON-DISK counts only within its view. The receiver relies on this disk having that view, and the checkpoint at
    /// which the view began.
    /// </summary>
    private bool MayReport => core.View.IsActive && core.Mode.IsVoting && disk.HasView
        && (disk.Own >= core.View.Start || !core.ReceiptEra.HasBegun);

    /// <summary>Syncs for another replica that waits for the disks, even if nothing waits here.</summary>
    public void NoteRequested(SeqNum seq) => disk.Want(_requested = SeqNum.Max(_requested, seq));

    /// <param name="everything">
    /// Also report batches that nobody has asked about. That in turn asks the others to sync and report them.
    /// </param>
    public void Send(bool everything)
    {
        SeqNum through = everything ? disk.Own : SeqNum.Min(disk.Own, _requested);
        if (MayReport && through > _reported)
        {
            _reported = through;
            core.Outbox.Forward(
                core.Outbox.WriteVote(MessageTag.OnDisk, core.View.Current, through, histories.Through(through)));
        }
    }

    public void Resend(ReplicaId to)
    {
        if (_reported.Value > 0 && MayReport)
        {
            core.Outbox.ResendVote(to, MessageTag.OnDisk, core.View.Current, _reported, histories.Through(_reported));
        }
    }

    /// <summary>Reports of earlier views do not count.</summary>
    public void EnterView() => _reported = SeqNum.Min(_reported, SeqNum.Min(core.Marks.Stable, disk.Own));

    public void ForgetAbove(SeqNum seq) =>
        (_reported, _requested) = (SeqNum.Min(_reported, seq), SeqNum.Min(_requested, seq));
}
