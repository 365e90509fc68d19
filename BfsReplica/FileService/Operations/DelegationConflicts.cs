using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Operations;

/// <summary>
/// Keeps operations away from what other clients hold under partial delegations. An ordered operation that is refused
/// recalls what it needs; a read-only one cannot, and its mount sends it again as an ordered one.
/// </summary>
internal sealed class DelegationConflicts(Volume volume, PartialDelegations partial, Footprint footprint,
    InodeReclaimer reclaimer)
{
    private ref readonly DelegationTable Table => ref volume.Super.Delegations;

    /// <summary>Whether any client but the caller has a partial delegation.</summary>
    public bool HaveOthers => Table.Count > (volume.Own.Exists ? 1 : 0);

    /// <summary>Whether taking a megabyte could overdraw the holders' shares of the free space.</summary>
    public bool AreSharesScarce => HaveOthers && partial.IsSpaceShort;

    /// <param name="arguments">A copy of the reader, positioned at the operation's arguments.</param>
    public bool Admits(FileOp op, WireReader arguments, scoped in Caller caller, bool isOrdered, bool isRead)
    {
        if (!HaveOthers)
        {
            return true;
        }
        List<uint> inodes = footprint.Of(op, arguments);
        if (isOrdered && inodes.Count > 0 && !isRead && !AdmitsMutation(op, arguments.Remaining, caller))
        {
            return false;
        }
        foreach (uint number in inodes)
        {
            if (OtherHolderOf(number) >= 0)
            {
                return isOrdered && Recall(footprint.Of(op, arguments, looksAhead: true), caller);
            }
        }
        if (isOrdered && isRead)
        {
            EndPauses(inodes, caller);
        }
        return true;
    }

    /// <summary>Whether the caller holds all that a Changes touches.</summary>
    /// <param name="arguments">A copy of the reader, positioned at the operation's arguments.</param>
    public bool AreHeld(WireReader arguments)
    {
        foreach (uint number in footprint.Of(FileOp.Changes, arguments))
        {
            if (HolderOf(number) != volume.Own.Slot)
            {
                return false;
            }
        }
        return true;
    }

    /// <summary>Recalls the holders whose shares of a quota have refused the request.</summary>
    /// <returns>Whether there are any.</returns>
    public bool RecallShares(scoped in Caller caller)
    {
        partial.RecallAll(volume.Shares.InTheWay, caller);
        return volume.Shares.InTheWay != 0;
    }

    /// <summary>Counts what a holder's request has allocated while space is short.</summary>
    public void Charge(long blocks)
    {
        if (blocks > 0 && volume.Own.Exists && HaveOthers && partial.IsSpaceShort)
        {
            volume.ChangeDelegation(volume.Own.Slot).BlocksTaken += blocks;
        }
    }

    /// <summary>
    /// All holders rely on the quotas as they are, and on free space. While that is short, each may still use its own
    /// share, or two could wait for each other.
    /// </summary>
    private bool AdmitsMutation(FileOp op, int argumentBytes, scoped in Caller caller)
    {
        if (op != FileOp.SetQuota || !caller.IsRoot || caller.Confinement.Applies)
        {
            // A holder's share is for what it has predicted. Bulk writes of all holders would overdraw the shares.
            return !partial.IsSpaceShort || partial.RecallOthers(caller)
                || (partial.HasShareLeft && argumentBytes <= BfsCore.Limits.MaxOperationBytes);
        }
        // Busy holders would begin again before the next attempt.
        partial.PauseAll(RecallDeadline.MaxPollGapNanos, caller);
        return partial.RecallOthers(caller);
    }

    /// <summary>The reader has had its turn, so the writer may have them back.</summary>
    private void EndPauses(List<uint> inodes, scoped in Caller caller)
    {
        foreach (uint number in inodes)
        {
            if (volume.PeekInode(number).Mark.IsPausedForRecall(caller.ElapsedNanos))
            {
                volume.ChangeBookkeeping(number).Mark = default;
            }
        }
    }

    /// <returns>The holder's slot; -1 if no other client holds the inode.</returns>
    private int OtherHolderOf(uint number) => HolderOf(number) is var slot && slot != volume.Own.Slot ? slot : -1;

    /// <returns>The holder's slot; -1 if no client holds the inode.</returns>
    private int HolderOf(uint number)
    {
        ref readonly Inode inode = ref volume.PeekInode(number);
        // A handle can reach another machine before the file's creation has left the queue, as through an NFS client.
        return inode is { IsReserved: true, OrphanOwner: > 0 }
            ? Table.ActiveSlotOf((int)inode.OrphanOwner - 1) : Table.HolderOf(inode.Mark);
    }

    /// <returns>Whether all their holders have lost their delegations.</returns>
    private bool Recall(List<uint> inodes, scoped in Caller caller)
    {
        // While it is noted, no other client gets the whole drive.
        reclaimer.NoteOpener((uint)caller.Client + 1, caller.ElapsedNanos);
        bool areFree = true;
        foreach (uint number in inodes)
        {
            areFree &= OtherHolderOf(number) is var slot && (slot < 0 || partial.Recall(slot, number, caller));
        }
        return areFree;
    }
}
