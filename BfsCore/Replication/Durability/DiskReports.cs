using BfsCore.Messages;

namespace BfsCore.Replication;

/// <summary>Sends ON-DISK: how far this replica's disk is, when somebody waits for that.</summary>
internal sealed class DiskReports(ReplicaCore core, HistoryDigests histories, DiskProgress disk)
{
    private SeqNum _reported;

    /// <summary>Another replica waits until this much is on disks.</summary>
    private SeqNum _requested;

    /// <summary>
    /// ON-DISK counts only within a view, and its receiver counts on that view being on this disk, with the
    /// checkpoint that it began from.
    /// </summary>
    private bool MayReport => core.View.IsActive && core.Mode.IsVoting && disk.HasView
        && (disk.Own >= core.View.Start || !core.ReceiptEra.HasBegun);

    /// <summary>Another replica waits for disks, which this one may have no reason to.</summary>
    public void NoteRequested(SeqNum seq) => disk.Want(_requested = SeqNum.Max(_requested, seq));

    /// <param name="everything">Also what nobody has requested, which requests as much of the others.</param>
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
