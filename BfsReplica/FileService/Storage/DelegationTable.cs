using System.Runtime.InteropServices;
using BfsDrive.Protocol;

namespace BfsReplica.FileService.Storage;

/// <summary>The slots of partial delegations, at most one for each client. Part of the superblock.</summary>
[StructLayout(LayoutKind.Sequential)]
internal struct DelegationTable
{
    /// <summary>No partial delegation begins before this time.</summary>
    public long PausedUntilNanos;

    /// <summary>How many slots are active.</summary>
    public long Count;

    public DelegationSlots Slots;

    /// <summary>The slot of the delegation that holds an inode; -1 if none does.</summary>
    public readonly int HolderOf(DelegationMark mark) =>
        mark.IsHeld && Slots[mark.Slot] is { IsActive: true } slot && slot.Serial == mark.Serial ? mark.Slot : -1;

    /// <summary>The slot of a client's delegation; -1 if it has none.</summary>
    public readonly int ActiveSlotOf(int client) =>
        Count > 0 && SlotOf(client) is >= 0 and var slot && Slots[slot].IsActive ? slot : -1;

    /// <summary>The slot that a client used last, unless another has taken it since; else -1.</summary>
    public readonly int SlotOf(int client)
    {
        for (int i = 0; i < DelegationMark.Slots; i++)
        {
            if (Slots[i].Client == client + 1)
            {
                return i;
            }
        }
        return -1;
    }
}

[InlineArray(DelegationMark.Slots)]
internal struct DelegationSlots
{
    private DelegationSlot _first;
}

/// <summary>It stays with its client after the delegation has ended, until the debt is paid.</summary>
[StructLayout(LayoutKind.Sequential)]
internal struct DelegationSlot
{
    /// <summary>Holds the <see cref="PartialDelegation"/>; 0: that has ended.</summary>
    public uint Block;

    /// <summary>The client's index plus one.</summary>
    public ushort Client;

    public ushort Serial;

    /// <summary>Each wait that the client causes moves this time further into the future.</summary>
    public long DebtUntilNanos;

    public readonly bool IsActive => Block != 0;
}

/// <summary>The state of a partial delegation, in a block of its own. Its inodes carry a mark.</summary>
[StructLayout(LayoutKind.Sequential)]
internal struct PartialDelegation
{
    /// <summary>A change time that no inode exceeded when it began.</summary>
    public long GrantedNanos;

    /// <summary>When its holder last sent changes or asked for inodes.</summary>
    public long UsedNanos;

    /// <summary>When the oldest unanswered recall began; 0: there is none.</summary>
    public long RecalledNanos;

    /// <summary>When that was last repeated.</summary>
    public long PolledNanos;

    /// <summary>Changes executed under it.</summary>
    public ulong Changes;

    /// <summary>Blocks that its holder has allocated while space was short.</summary>
    public long BlocksTaken;

    /// <summary>Inodes that were granted on request.</summary>
    public int Granted;

    /// <summary>Recalls that its holder has answered.</summary>
    public uint Recalls;

    public ushort RecalledCount;

    /// <summary>Not 0: all of it is recalled.</summary>
    public ushort Ends;

    public RecalledInodes Recalled;

    /// <summary>When its holder last sent a request during a recall. Zero before version 10.</summary>
    public long HeardNanos;
}

[InlineArray(DelegationWire.MaxRecalled)]
internal struct RecalledInodes
{
    private uint _first;
}

/// <summary>The partial delegation of the client whose request is executing; the default if it has none.</summary>
/// <param name="GrantedNanos"><see cref="PartialDelegation.GrantedNanos"/>.</param>
internal readonly record struct OwnDelegation(DelegationMark Mark, long GrantedNanos)
{
    public bool Exists => Mark.IsHeld;

    /// <summary>The slot; -1 if there is no delegation.</summary>
    public int Slot => Exists ? Mark.Slot : -1;

    /// <summary>
    /// Whether no other client has ever seen an inode. The time rules out a mark whose serial number has wrapped: any
    /// change since has cleared its flag.
    /// </summary>
    public bool IsPrivate(in Inode inode) =>
        Exists && inode.Mark == Mark.AsPrivate() && inode.CtimeNanos > GrantedNanos;

    /// <summary>A new inode belongs to the holder of its directory.</summary>
    public void Inherit(ref Inode created, in Inode directory)
    {
        if (Exists && directory.Mark.IsHeld && (directory.Mark.Slot, directory.Mark.Serial) == (Mark.Slot, Mark.Serial))
        {
            created.Mark = Mark.AsPrivate();
        }
    }
}
