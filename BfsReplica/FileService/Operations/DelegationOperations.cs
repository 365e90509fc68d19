using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Operations;

/// <summary>
/// Delegate, Return and Recall. A holder has exclusive use of what its delegation covers, and may confirm changes to
/// its programs before it writes them back, as with an NFSv4 write delegation. A client that is alone holds the whole
/// drive; otherwise each has a partial delegation.
/// </summary>
internal sealed class DelegationOperations(Volume volume, QuotaTable quotas, Timestamps times, InodeFactory inodes,
    InodeReclaimer reclaimer, PartialDelegations partial, DelegationConflicts conflicts)
{
    /// <summary>The largest body of a Delegate in a Changes: time, blocks, shift and handles.</summary>
    public const int MaxResultBytes = (3 * sizeof(long)) + (FileLimits.MaxReserved * FileHandle.SizeBytes);

    /// <summary>The lease part that represents the whole drive; there is no inode 0.</summary>
    private const uint DelegationPart = 0;

    /// <summary>A client is alone if no other has mounted, opened a file or recalled anything for this long.</summary>
    private const long AloneNanos = 600 * Timestamps.NanosPerSecond;

    /// <summary>After a recall of everything, as much is not granted for at least this long.</summary>
    private const long MinPauseNanos = 10 * Timestamps.NanosPerSecond;

    /// <summary>The pause as a multiple of the wait, so that other clients wait at most 1% of the time.</summary>
    private const long PausePerWait = 100;

    /// <summary>The pause after a revocation, and the longest one.</summary>
    private const long MaxPauseNanos = PartialDelegations.RevocationPauseNanos;

    private readonly SilentHolders _silent = new(volume);

    public bool IsHolder(scoped in Caller caller) => volume.Super.DelegatedTo == caller.Client + 1;

    /// <summary>The free blocks that the caller may rely on for its queued changes.</summary>
    public long BlocksPromised => volume.Own.Exists && partial.IsSpaceShort ? 0 : volume.Space.BlocksPromised;

    /// <summary>Whether no other client holds what an operation needs.</summary>
    /// <param name="arguments">A copy of the reader, positioned at the operation's arguments.</param>
    public bool Admits(FileOp op, WireReader arguments, scoped in Caller caller, bool isOrdered, bool isRead)
    {
        volume.FindOwnDelegation(caller.Client);
        if ((op is FileOp.CreateSnapshot or FileOp.RestoreSnapshot or FileOp.GetSnapshots
            && volume.Has(Feature.Snapshots)) || (op == FileOp.CountChanges && volume.Has(Feature.CountedChanges))
            || (op == FileOp.FindGrants && volume.Has(Feature.LastingKeyrings)))
        {
            return true;
        }
        if (volume.Super.Delegations.Count > 0)
        {
            // Without the drive's part: one that all operations share would make each wait for any dead mount's lease.
            return conflicts.Admits(op, arguments, caller, isOrdered, isRead);
        }
        volume.Touched?.Read(DelegationPart);
        return volume.Super.DelegatedTo == 0 || IsHolder(caller)
            || op is FileOp.Recall or FileOp.Return || (op == FileOp.KeepOpen && caller.Has(Rule.RetainedFiles));
    }

    /// <summary>Whether an uncounted Changes is the holder's next one.</summary>
    /// <param name="before">How many changes precede it under this delegation.</param>
    public bool IsInTurn(ulong before, scoped in Caller caller) =>
        IsHolder(caller) ? before == volume.Super.DelegatedChanges : partial.IsInTurn(before);

    /// <summary>Whether the caller's delegation covers all that a Changes touches.</summary>
    /// <param name="arguments">A copy of the reader, positioned at the operation's arguments.</param>
    public bool Covers(WireReader arguments, scoped in Caller caller) =>
        IsHolder(caller) || (volume.Own.Exists && conflicts.AreHeld(arguments));

    /// <summary>An ordered request shows that a recalled holder is still at work.</summary>
    public void NoteHeard(scoped in Caller caller)
    {
        if (IsHolder(caller) && volume.Super.RecalledNanos != 0)
        {
            volume.ChangeSuper().HeardNanos = caller.ElapsedNanos;
        }
        else if (volume.Super.Delegations.ActiveSlotOf(caller.Client) is >= 0 and var slot
            && volume.GetDelegation(slot).RecalledNanos != 0)
        {
            volume.ChangeDelegation(slot).HeardNanos = caller.ElapsedNanos;
        }
    }

    public void CountChanges(uint count, scoped in Caller caller)
    {
        // The superblock counts as modified for every caller, as in the logs of earlier versions.
        ref Superblock super = ref volume.ChangeSuper();
        if (IsHolder(caller))
        {
            super.DelegatedChanges += count;
        }
        partial.CountChanges(count, caller);
        _silent.NoteChanges(caller.Client, IsHolder(caller) || volume.Own.Exists);
    }

    public Errno Delegate(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        int count = reader.U16();
        bool knowsQuotas = reader.Remaining > 0 && reader.U8() != 0;
        bool knowsShift = reader.Remaining > 0 && reader.U8() != 0;
        bool knowsClientLimits = reader.Remaining > 0 && reader.U8() != 0;
        bool knowsFencing = reader.Remaining > 0 && reader.U8() != 0;
        // The result of a listing would not fit a Changes.
        DelegationRequest request = reader.Remaining > 0 && volume.Has(Feature.PartialDelegations)
            && !caller.IsWriteBack ? (DelegationRequest)reader.U8() : DelegationRequest.WholeDrive;
        int listed = request == DelegationRequest.WholeDrive ? 0 : reader.U16();
        var handles = new WireReader(reader.Bytes(listed * FileHandle.SizeBytes));
        if (!reader.Ok || count > FileLimits.MaxReserved || request > DelegationRequest.Extend
            || listed > DelegationWire.MaxListed)
        {
            return Errno.EINVAL;
        }
        long shift = volume.Super.Clock.ShiftNanos;
        // The holder must enforce quotas and its client's limits, and predict dates, which earlier builds cannot.
        if (quotas.IsCounting || (quotas.IsUsed && !knowsQuotas) || (shift != 0 && !knowsShift)
            || (caller.LimitedClient is not null && !knowsClientLimits) || MustAwaitSnapshot(request, caller)
            || !TryGrant(request, caller))
        {
            return Errno.EAGAIN;
        }
        body.I64(times.LatestNanos(caller));
        var promise = (ulong)BlocksPromised;
        if (quotas.IsUsed)
        {
            promise |= FileLimits.HasQuotas;
        }
        if (shift != 0)
        {
            promise |= FileLimits.HasShift;
        }
        if (volume.Own.Exists)
        {
            promise |= DelegationWire.IsPartial;
        }
        if (knowsFencing && volume.Has(Feature.LockFencing))
        {
            promise |= FileLimits.HasFencing;
        }
        body.U64(promise);
        if (shift != 0)
        {
            body.I64(shift);
        }
        if (volume.Own.Exists)
        {
            partial.Extend(handles, caller, ref body);
        }
        inodes.Reserve(count, caller, ref body);
        return Errno.Ok;
    }

    public Errno Return(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        // A mount sends its queue first.
        _silent.Remove(caller.Client);
        if (!volume.Own.Exists || !IsSelective(ref reader))
        {
            return Return(caller);
        }
        partial.ReturnRecalled(caller, ref body);
        return Errno.Ok;
    }

    /// <summary>
    /// Makes the pending snapshot wait for the present holders, which have confirmed changes that it must contain. The
    /// requester's mount has sent its changes already. It is awaited only if the space that it was promised may not
    /// last, or if another mount could overtake what it has queued since.
    /// </summary>
    public void AwaitHolders(scoped in Caller requester)
    {
        ref SnapshotState snapshots = ref volume.ChangeSuper().Snapshots;
        bool isShort = partial.IsSpaceShort;
        snapshots.AwaitsDrive = volume.Super.DelegatedTo != 0 && (isShort || !IsHolder(requester))
            && !_silent.Contains((int)volume.Super.DelegatedTo - 1);
        for (int slot = 0; slot < DelegationMark.Slots; slot++)
        {
            DelegationSlot holder = volume.Super.Delegations.Slots[slot];
            bool isExcused = holder.Client == requester.Client + 1 && !isShort && !volume.Has(Feature.ExactSnapshots);
            if (holder.IsActive && !isExcused && !_silent.Contains(holder.Client - 1))
            {
                snapshots.AwaitedSlots |= 1UL << slot;
            }
        }
        NotifyAwaited();
    }

    /// <summary>The pending snapshot is taken without the holders that it still awaits.</summary>
    /// <returns>Whether a holder has fallen silent since the previous snapshot.</returns>
    public bool GiveUpOnAwaited()
    {
        if (volume.Super.Snapshots.AwaitsDrive)
        {
            _silent.Add((int)volume.Super.DelegatedTo - 1);
        }
        for (ulong slots = volume.Super.Snapshots.AwaitedSlots; slots != 0; slots &= slots - 1)
        {
            _silent.Add(volume.Super.Delegations.Slots[(int)ulong.TrailingZeroCount(slots)].Client - 1);
        }
        return volume.Has(Feature.ExactSnapshots) && _silent.Report();
    }

    /// <summary>Asks those holders to return their delegations.</summary>
    public void NotifyAwaited()
    {
        if (volume.Super.Snapshots.AwaitsDrive)
        {
            volume.Touched?.Change(DelegationPart);
        }
        for (ulong slots = volume.Super.Snapshots.AwaitedSlots; slots != 0; slots &= slots - 1)
        {
            partial.AskToReturn((int)ulong.TrailingZeroCount(slots));
        }
    }

    /// <summary>Ends the delegation of a mount that is gone.</summary>
    public void Reclaim(scoped in Caller caller)
    {
        volume.FindOwnDelegation(caller.Client);
        Return(caller);
        partial.ShortenPause(caller);
        _silent.Remove(caller.Client);
    }

    /// <summary>Ends the caller's delegation, of either extent.</summary>
    private Errno Return(scoped in Caller caller)
    {
        if (volume.Own.Exists)
        {
            partial.Return(caller);
            return Errno.Ok;
        }
        if (!IsHolder(caller))
        {
            return volume.Has(Feature.RevocationNotice) ? Errno.ESTALE : Errno.Ok;
        }
        long recalled = volume.Super.RecalledNanos, waited = caller.ElapsedNanos - recalled;
        if (volume.Has(Feature.BoundedDelegationPause))
        {
            waited = Math.Min(waited, MaxPauseNanos / PausePerWait);
        }
        long pause = Math.Max(MinPauseNanos, caller.Has(Rule.ProportionalPause) ? PausePerWait * waited : 0);
        End(caller.ElapsedNanos, recalled != 0 ? caller.ElapsedNanos + pause : 0);
        return Errno.Ok;
    }

    public Errno Recall(ref WireReader reader, scoped in Caller caller)
    {
        ref readonly Superblock super = ref volume.Super;
        bool isHeldWhole = super.DelegatedTo != 0 && !IsHolder(caller);
        if (IsSelective(ref reader))
        {
            reclaimer.NoteOpener((uint)caller.Client + 1, caller.ElapsedNanos);
        }
        else if (volume.Has(Feature.PartialDelegations) && (isHeldWhole || conflicts.HaveOthers))
        {
            partial.PauseAll(MinPauseNanos, caller);
            if (!partial.RecallOthers(caller))
            {
                return Errno.EDELEGATED;
            }
        }
        if (!isHeldWhole)
        {
            return Errno.Ok;
        }
        if (super.RecalledNanos == 0)
        {
            volume.ChangeSuper().RecalledNanos = caller.ElapsedNanos;
            if (volume.Has(Feature.PatientRecalls))
            {
                volume.ChangeSuper().PolledNanos = caller.ElapsedNanos;
            }
            volume.Touched?.Change(DelegationPart);
            return Errno.EDELEGATED;
        }
        if (!IsRecallOverdue(caller.ElapsedNanos))
        {
            return Errno.EDELEGATED;
        }
        _silent.Add((int)super.DelegatedTo - 1);
        End(caller.ElapsedNanos, caller.ElapsedNanos + MaxPauseNanos);
        return Errno.Ok;
    }

    private bool IsRecallOverdue(long nowNanos)
    {
        if (!volume.Has(Feature.PatientRecalls))
        {
            return nowNanos - volume.Super.RecalledNanos >= RecallDeadline.FixedNanos;
        }
        ref Superblock super = ref volume.ChangeSuper();
        // The recall may have begun in an earlier version, which noted no repetitions.
        super.PolledNanos = Math.Max(super.PolledNanos, super.RecalledNanos);
        return RecallDeadline.Poll(volume, nowNanos, ref super.RecalledNanos, ref super.PolledNanos,
            ref super.HeardNanos);
    }

    private bool IsSelective(ref WireReader reader) =>
        volume.Has(Feature.PartialDelegations) && reader.Remaining > 0 && reader.U8() == DelegationWire.Selective;

    /// <summary>A snapshot would lack what a new holder queues, but have what other mounts do after that.</summary>
    private bool MustAwaitSnapshot(DelegationRequest request, scoped in Caller caller) =>
        volume.Super.Snapshots.IsPending && volume.Has(Feature.ExactSnapshots) && !IsHolder(caller)
        && request != DelegationRequest.Extend;

    /// <summary>Gives the caller a delegation, unless it has one: the whole drive if that disturbs nobody.</summary>
    private bool TryGrant(DelegationRequest request, scoped in Caller caller)
    {
        if (IsHolder(caller))
        {
            return !IsContended(caller);
        }
        if (request == DelegationRequest.Extend)
        {
            // A holder that has been left alone begins again.
            return partial.MayExtend && !IsAlone(caller);
        }
        if (request == DelegationRequest.Begin && volume.Own.Exists)
        {
            // A power failure has undone its return.
            _silent.Remove(caller.Client);
            partial.Return(caller);
        }
        partial.RecallAbandoned(caller);
        if (request == DelegationRequest.Begin && !IsAlone(caller) && partial.IsPossible(caller))
        {
            return partial.TryBegin(caller);
        }
        ref readonly DelegationTable table = ref volume.Super.Delegations;
        if (IsContended(caller) || table.Count > 0 || caller.ElapsedNanos < table.PausedUntilNanos)
        {
            return false;
        }
        Grant(caller);
        return true;
    }

    private bool IsAlone(scoped in Caller caller) =>
        !conflicts.HaveOthers && !reclaimer.WereOthersNoted(caller, AloneNanos);

    /// <summary>Whether the whole drive is being recalled, or is paused after a recall.</summary>
    private bool IsContended(scoped in Caller caller)
    {
        ref readonly Superblock super = ref volume.Super;
        long pause = super.UndelegatedUntilNanos - caller.ElapsedNanos;
        // An earlier version may have left a pause of months.
        return IsHolder(caller) ? super.RecalledNanos != 0
            : pause > 0 && (!volume.Has(Feature.BoundedDelegationPause) || pause <= MaxPauseNanos);
    }

    private void Grant(scoped in Caller caller)
    {
        // A Changes ends the silence itself, once it has marked the snapshots that lack it.
        if (!caller.IsWriteBack)
        {
            _silent.Remove(caller.Client);
        }
        ref Superblock super = ref volume.ChangeSuper();
        (super.DelegatedTo, super.DelegatedChanges) = ((uint)caller.Client + 1, 0);
        super.DelegatedNanos = volume.Has(Feature.ClockSteps) ? times.NowNanos(caller) : 0;
        // Invalidates the caches of all other clients, which will not be notified of the holder's changes.
        volume.Touched?.ChangeAll();
    }

    private void End(long nowNanos, long undelegatedUntilNanos)
    {
        // The holder has sent no KeepOpen, because no other client could remove its open files.
        reclaimer.NoteOpener(volume.Super.DelegatedTo, nowNanos);
        ref Superblock super = ref volume.ChangeSuper();
        (super.DelegatedTo, super.RecalledNanos, super.UndelegatedUntilNanos) = (0, 0, undelegatedUntilNanos);
        super.Snapshots.AwaitsDrive = false;
        volume.Touched?.Change(DelegationPart);
    }
}
