using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Operations;

/// <summary>
/// Begins, extends, recalls and ends the delegations that cover some inodes instead of the whole drive
/// (docs/internals/file-protocol.md, "Partial delegations").
/// </summary>
/// <param name="holderBlocks">The free blocks that each holder relies on.</param>
internal sealed class PartialDelegations(Volume volume, Timestamps times, SpaceCheck space,
    HandleResolver handles, long holderBlocks)
{
    public const long RevocationPauseNanos = 600 * Timestamps.NanosPerSecond;

    /// <summary>A wait adds this multiple to its holder's debt, so others wait at most an eighth of the time.</summary>
    private const long DebtPerWait = 8;

    /// <summary>What any recall counts as, because it costs the others round trips besides the wait.</summary>
    private const long MinWaitNanos = 10_000_000;

    /// <summary>With more debt a client has no delegation.</summary>
    private const long MaxDebtNanos = DebtPerWait * RecallDeadline.FixedNanos;

    /// <summary>A mount returns an idle delegation far sooner, so the holder has probably died.</summary>
    private const long AbandonedNanos = 30 * Timestamps.NanosPerSecond;

    /// <summary>The most inodes that one delegation is granted on request.</summary>
    private const int MaxGranted = 1 << 18;

    private readonly SilentHolders _silent = new(volume);

    private ref readonly DelegationTable Table => ref volume.Super.Delegations;

    /// <summary>The holders could run out of space for what they have queued, if anybody went on writing.</summary>
    public bool IsSpaceShort => !HasSpaceFor(Table.Count);

    /// <summary>The caller is a holder that has not used up the space that it relies on.</summary>
    public bool HasShareLeft => volume.Own.Exists && volume.GetDelegation(volume.Own.Slot).BlocksTaken < holderBlocks;

    public bool IsPossible(scoped in Caller caller) =>
        (caller.LimitedClient is null || volume.Has(Feature.LimitedHolders)) && HasSpaceFor(Table.Count + 1);

    public bool TryBegin(scoped in Caller caller)
    {
        int slot = FindSlot(caller);
        if (slot < 0 || !IsPossible(caller) || caller.ElapsedNanos < Table.PausedUntilNanos || IsInDebt(slot, caller)
            || !space.HasBlocks(1, caller))
        {
            return false;
        }
        _silent.Remove(caller.Client);
        uint block = (uint)volume.AllocateSystemBlock();
        ref DelegationTable table = ref volume.ChangeSuper().Delegations;
        ref DelegationSlot taken = ref table.Slots[slot];
        (taken.Block, taken.Client) = (block, (ushort)(caller.Client + 1));
        taken.Serial = (ushort)((taken.Serial + 1) % DelegationMark.Serials);
        table.Count++;
        volume.ChangeDelegation(slot).GrantedNanos = times.LatestNanos(caller);
        volume.FindOwnDelegation(caller.Client);
        return true;
    }

    public bool MayExtend => volume.Own.Exists && volume.GetDelegation(volume.Own.Slot).Granted < MaxGranted;

    /// <summary>Adds inodes to the caller's delegation. Writes its recall part, and which were granted.</summary>
    public void Extend(WireReader listed, scoped in Caller caller, ref WireWriter body)
    {
        ref PartialDelegation own = ref volume.ChangeDelegation(volume.Own.Slot);
        own.UsedNanos = caller.ElapsedNanos;
        // Late changes detect conflicts by the time of the last grant, so others' later changes must exceed it.
        volume.ChangeSuper().DelegatedNanos = Math.Max(volume.Super.DelegatedNanos, times.NowNanos(caller));
        volume.Touched?.Read(DelegationWire.RecallPart(volume.Own.Slot));
        body.U16((ushort)DelegationWire.RecallPart(volume.Own.Slot));
        while (listed.Remaining > 0)
        {
            bool isGranted = TryGrant(listed.Handle(), caller);
            if (isGranted)
            {
                own.Granted++;
            }
            body.U8(isGranted ? (byte)1 : (byte)0);
        }
    }

    /// <summary>Whether a Changes is the next one of the caller's delegation.</summary>
    public bool IsInTurn(ulong before) => volume.Own.Exists && before == volume.GetDelegation(volume.Own.Slot).Changes;

    public void CountChanges(uint count, scoped in Caller caller)
    {
        if (volume.Own.Exists)
        {
            ref PartialDelegation own = ref volume.ChangeDelegation(volume.Own.Slot);
            (own.Changes, own.UsedNanos) = (own.Changes + count, caller.ElapsedNanos);
        }
    }

    /// <summary>Recalls one inode from its holder, or revokes a delegation whose recall is overdue.</summary>
    /// <returns>Whether the delegation has ended.</returns>
    public bool Recall(int slot, uint number, scoped in Caller caller)
    {
        if (TryRevoke(slot, caller, RevocationPauseNanos))
        {
            return true;
        }
        ref PartialDelegation held = ref volume.ChangeDelegation(slot);
        // What does not fit, or is still reserved, is recalled when the operation is refused again. A mark whose
        // serial number has wrapped may have the flag from an earlier delegation's list.
        if (volume.PeekInode(number).Mark is { IsHeld: true } mark && held.RecalledCount < DelegationWire.MaxRecalled
            && !(mark.IsRecalled && held.Recalled[..held.RecalledCount].Contains(number)))
        {
            ref Inode inode = ref volume.ChangeBookkeeping(number);
            inode.Mark = inode.Mark.AsRecalled();
            held.Recalled[held.RecalledCount++] = number;
        }
        return false;
    }

    /// <summary>Recalls the delegations of all other clients whole.</summary>
    /// <returns>Whether none is left.</returns>
    public bool RecallOthers(scoped in Caller caller)
    {
        bool haveEnded = true;
        for (int slot = 0; slot < DelegationMark.Slots; slot++)
        {
            if (Table.Slots[slot].IsActive && slot != volume.Own.Slot)
            {
                haveEnded &= RecallWhole(slot, caller, RevocationPauseNanos);
            }
        }
        return haveEnded;
    }

    /// <summary>Recalls some delegations whole.</summary>
    /// <param name="slots">One bit each.</param>
    public void RecallAll(ulong slots, scoped in Caller caller)
    {
        for (; slots != 0; slots &= slots - 1)
        {
            RecallWhole((int)ulong.TrailingZeroCount(slots), caller, RevocationPauseNanos);
        }
    }

    /// <summary>Asks a holder to return everything. Nobody waits for it, so there is no deadline and no debt.</summary>
    public void AskToReturn(int slot)
    {
        volume.ChangeDelegation(slot).Ends = 1;
        volume.Touched?.Change(DelegationWire.RecallPart(slot));
    }

    /// <summary>No partial delegation begins for so long.</summary>
    public void PauseAll(long nanos, scoped in Caller caller) =>
        volume.ChangeSuper().Delegations.PausedUntilNanos =
            Math.Max(Table.PausedUntilNanos, caller.ElapsedNanos + nanos);

    /// <summary>
    /// Before <see cref="Feature.PatientRecalls"/>, a revocation cost a long pause. A new mount does not inherit that,
    /// but only the debt that the longest wait can leave.
    /// </summary>
    public void ShortenPause(scoped in Caller caller)
    {
        long latest = caller.ElapsedNanos + (2 * MaxDebtNanos);
        if (!volume.Has(Feature.PatientRecalls) && Table.SlotOf(caller.Client) is >= 0 and var slot
            && Table.Slots[slot].DebtUntilNanos > latest)
        {
            volume.ChangeSuper().Delegations.Slots[slot].DebtUntilNanos = latest;
        }
    }

    /// <summary>Frees the slots of holders that have died without being in anybody's way.</summary>
    public void RecallAbandoned(scoped in Caller caller)
    {
        for (int slot = 0; slot < DelegationMark.Slots && Table.Count > 0; slot++)
        {
            if (Table.Slots[slot].IsActive && slot != volume.Own.Slot
                && caller.ElapsedNanos - volume.GetDelegation(slot).UsedNanos > AbandonedNanos)
            {
                RecallWhole(slot, caller, pauseNanos: 0);
            }
        }
    }

    /// <summary>Releases the caller's recalled inodes. Writes whether it keeps the rest, and their handles.</summary>
    public void ReturnRecalled(scoped in Caller caller, ref WireWriter body)
    {
        int slot = volume.Own.Slot;
        ChargeWait(slot, caller);
        bool ends = volume.GetDelegation(slot).Ends != 0 || IsInDebt(slot, caller);
        body.U8(ends ? (byte)0 : (byte)1);
        ref PartialDelegation own = ref volume.ChangeDelegation(slot);
        foreach (uint number in own.Recalled[..own.RecalledCount])
        {
            // The holder may have freed it since.
            if (volume.PeekInode(number).Mark == volume.Own.Mark.AsRecalled())
            {
                ref Inode inode = ref volume.ChangeBookkeeping(number);
                inode.Mark = DelegationMark.Released(caller.ElapsedNanos);
                // A mark whose serial number has wrapped may be on any inode.
                if (handles.IsVisible(number))
                {
                    body.Handle(new FileHandle(number, inode.Generation));
                }
            }
        }
        if (own.RecalledCount > 0)
        {
            own.Recalls++;
        }
        (own.RecalledCount, own.RecalledNanos) = (0, 0);
        volume.Touched?.Read(DelegationWire.RecallPart(slot));
        if (ends)
        {
            volume.EndDelegation(slot);
        }
    }

    public void Return(scoped in Caller caller)
    {
        ChargeWait(volume.Own.Slot, caller);
        volume.EndDelegation(volume.Own.Slot);
    }

    private bool HasSpaceFor(long holders) => volume.Space.BlocksPromised > (holders + 1) * holderBlocks;

    private bool IsInDebt(int slot, scoped in Caller caller) =>
        Table.Slots[slot].DebtUntilNanos - caller.ElapsedNanos > MaxDebtNanos;

    /// <returns>-1 if all are taken.</returns>
    private int FindSlot(scoped in Caller caller)
    {
        int slot = Table.SlotOf(caller.Client);
        for (int i = 0; slot < 0 && i < DelegationMark.Slots; i++)
        {
            slot = !Table.Slots[i].IsActive && Table.Slots[i].DebtUntilNanos <= caller.ElapsedNanos ? i : -1;
        }
        return slot;
    }

    private bool TryGrant(FileHandle handle, scoped in Caller caller)
    {
        if (!volume.InodeExists(handle.Inode) || volume.PeekInode(handle.Inode).Nlink == 0
            || !handles.Reaches(handle.Inode))
        {
            return false;
        }
        ref readonly Inode inode = ref volume.PeekInode(handle.Inode);
        int holder = Table.HolderOf(inode.Mark);
        bool isInUseElsewhere = inode.ChangedBy != 0 && inode.ChangedBy != caller.Client + 1
            && times.NowNanos(caller) - inode.CtimeNanos < DelegationMark.ContentionNanos;
        if (inode.Generation != handle.Generation || (holder >= 0
            ? holder != volume.Own.Slot || inode.Mark.IsRecalled
            : isInUseElsewhere || inode.Mark.IsPaused(caller.ElapsedNanos)))
        {
            return false;
        }
        if (holder < 0)
        {
            volume.ChangeBookkeeping(handle.Inode).Mark = volume.Own.Mark;
        }
        // Other clients must drop it from their caches: the holder will change it before the replicas know.
        volume.Touched?.ChangeObject(handle.Inode);
        return true;
    }

    private bool RecallWhole(int slot, scoped in Caller caller, long pauseNanos)
    {
        if (TryRevoke(slot, caller, pauseNanos))
        {
            return true;
        }
        volume.ChangeDelegation(slot).Ends = 1;
        return false;
    }

    /// <summary>Notifies the holder of a first recall, and ends its delegation once the answer is overdue.</summary>
    private bool TryRevoke(int slot, scoped in Caller caller, long pauseNanos)
    {
        ref PartialDelegation held = ref volume.ChangeDelegation(slot);
        if (held.RecalledNanos == 0)
        {
            (held.RecalledNanos, held.PolledNanos) = (Math.Max(1, caller.ElapsedNanos), caller.ElapsedNanos);
            volume.Touched?.Change(DelegationWire.RecallPart(slot));
        }
        if (!RecallDeadline.Poll(volume, caller.ElapsedNanos, ref held.RecalledNanos, ref held.PolledNanos,
            ref held.HeardNanos))
        {
            return false;
        }
        ref long debtUntil = ref volume.ChangeSuper().Delegations.Slots[slot].DebtUntilNanos;
        if (pauseNanos > 0 && volume.Has(Feature.PatientRecalls))
        {
            ChargeWait(slot, caller);
        }
        else
        {
            debtUntil = Math.Max(debtUntil, caller.ElapsedNanos + MaxDebtNanos + pauseNanos);
        }
        _silent.Add(Table.Slots[slot].Client - 1);
        volume.EndDelegation(slot);
        return true;
    }

    private void ChargeWait(int slot, scoped in Caller caller)
    {
        if (volume.GetDelegation(slot).RecalledNanos is not 0 and var recalled)
        {
            ref long debtUntil = ref volume.ChangeSuper().Delegations.Slots[slot].DebtUntilNanos;
            long waited = Math.Clamp(caller.ElapsedNanos - recalled, MinWaitNanos, RecallDeadline.TotalNanos(volume));
            debtUntil = Math.Max(debtUntil, caller.ElapsedNanos) + (DebtPerWait * waited);
        }
    }
}
