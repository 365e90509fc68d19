using BfsCore.FileProtocol;

namespace BfsReplica.Snfsd;

/// <summary>
/// The delegation: who has it uses the drive alone, and may answer its programs before it sends what they changed (as
/// with the write delegations of NFSv4). Part 0 of the state stands for it, as there is no inode 0. It comes with
/// inodes to make files of: orphans of the client, so that one that dies loses them like files that it held open.
/// </summary>
public sealed partial class FileService
{
    private const uint DelegationPart = 0;
    private const long NanosPerSecond = 1_000_000_000;

    /// <summary>How long the holder may take to send its changes when somebody else wants the drive.</summary>
    private const long RecallNanos = 2 * NanosPerSecond;

    /// <summary>After a delegation was recalled nobody gets one for so long: the drive is shared.</summary>
    private const long SharedNanos = 10 * NanosPerSecond;

    /// <summary>
    /// The same for each time that the others had to wait: so they never wait for more than a hundredth of the time,
    /// whoever has it.
    /// </summary>
    private const long SharedPerWait = 100;

    /// <summary>The same when it had to be taken away; since version 8 no pause is longer.</summary>
    private const long RevokedNanos = 600 * NanosPerSecond;

    /// <summary>Free inodes that are never reserved, unless a quarter of all is less.</summary>
    private const uint UnreservedInodes = 1024;

    /// <summary>
    /// A client with so many orphans and reserved inodes gets no more. A mount keeps 128 ready, and may have made files
    /// of 576 that the replicas do not know of yet.
    /// </summary>
    private const int MaxHeldInodes = 1024;

    /// <summary>Of Delegate's result: time, blocks, shift and handles.</summary>
    private const int MaxDelegateBytes = (3 * sizeof(long)) + (FileLimits.MaxReserved * FileHandle.SizeBytes);

    private bool HasDelegation(scoped in Caller caller) => _volume.Super.DelegatedTo == caller.Client + 1;

    /// <summary>Whether nobody else has the delegation, or the operation is one that does not mind.</summary>
    private bool MayUseDrive(FileOp op, scoped in Caller caller)
    {
        _volume.Touched?.Read(DelegationPart);
        return _volume.Super.DelegatedTo == 0 || HasDelegation(caller)
            || op is FileOp.Recall or FileOp.Return || (op == FileOp.KeepOpen && caller.Rules > 0);
    }

    private Errno Delegate(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        int count = reader.U16();
        bool knowsQuotas = reader.Remaining > 0 && reader.U8() != 0;
        bool knowsShift = reader.Remaining > 0 && reader.U8() != 0;
        bool knowsClientLimits = reader.Remaining > 0 && reader.U8() != 0;
        bool knowsFencing = reader.Remaining > 0 && reader.U8() != 0;
        if (!reader.Ok || count > FileLimits.MaxReserved)
        {
            return Errno.EINVAL;
        }
        ref readonly Superblock super = ref _volume.Super;
        long pause = super.UndelegatedUntilNanos - caller.ElapsedNanos;
        // An earlier version may have left a pause of months.
        bool isShared = HasDelegation(caller) ? super.RecalledNanos != 0
            : pause > 0 && (_volume.Version < 8 || pause <= RevokedNanos);
        long shift = super.Clock.ShiftNanos;
        // The holder must keep to quotas and to its client's limits, and predict dates, which earlier builds cannot.
        if (isShared || _quotas.IsCounting || (_quotas.IsUsed && !knowsQuotas) || (shift != 0 && !knowsShift)
            || (caller.LimitedClient is not null && !knowsClientLimits))
        {
            return Errno.EAGAIN;
        }
        if (!HasDelegation(caller))
        {
            ref Superblock changed = ref _volume.ChangeSuper();
            (changed.DelegatedTo, changed.DelegatedChanges) = ((uint)caller.Client + 1, 0);
            changed.DelegatedNanos = _volume.Version >= 8 ? NowNanos(caller) : 0;
            // What others know counts no longer: they will not be told what the holder does.
            _volume.Touched?.ChangeAll();
        }
        // The holder's changes come later than this.
        body.I64(Math.Max(NowNanos(caller), super.LastChangeNanos));
        body.U64((ulong)_volume.BlocksPromised | (_quotas.IsUsed ? FileLimits.HasQuotas : 0)
            | (shift != 0 ? FileLimits.HasShift : 0)
            | (knowsFencing && _volume.Version >= 8 ? FileLimits.HasFencing : 0));
        if (shift != 0)
        {
            body.I64(shift);
        }
        uint keep = Math.Min(super.InodeCount / 4, UnreservedInodes);
        count = _volume.Version >= 8 && count > 0 ? Math.Min(count, Reservable(caller)) : count;
        for (int i = 0; i < count && super.InodesFree > keep; i++)
        {
            body.Handle(Reserve(caller));
        }
        return Errno.Ok;
    }

    /// <summary>
    /// How many more inodes a client may reserve: with those that it has, no more than its user could make files of,
    /// and none of the disks' reserve.
    /// </summary>
    private int Reservable(scoped in Caller caller)
    {
        int held = 0, reserved = 0;
        for (uint at = _volume.OrphanHead(caller.Client); at != 0 && held < MaxHeldInodes; held++)
        {
            ref readonly Inode inode = ref _volume.PeekInode(at);
            (reserved, at) = (reserved + (inode.IsReserved ? 1 : 0), inode.OrphanNext);
        }
        _usage.Settle();
        ref readonly Quota quota = ref _quotas.Get(caller.Uid);
        long byQuota = quota.MaxInodes > 0 ? quota.InodesLeft - reserved : MaxHeldInodes;
        return (int)Math.Clamp(Math.Min(byQuota, _volume.SpaceLeft / Inode.SizeBytes), 0, MaxHeldInodes - held);
    }

    /// <summary>
    /// An empty file without a name. It has no times: the holder's next change may have an earlier one than now.
    /// </summary>
    private FileHandle Reserve(scoped in Caller caller)
    {
        uint number = _volume.AllocateInode();
        ref Inode inode = ref _volume.ChangeInode(number);
        inode = default;
        inode.Generation = NextGeneration(caller);
        inode.Mode = ModeBits.Regular;
        inode.Flags = InodeFlags.Inline;
        AddOrphan(number, ref inode, caller.Client);
        return new FileHandle(number, inode.Generation);
    }

    /// <summary>Whether an inode is one that a file can be made of, as it was when the client got it.</summary>
    private bool IsReserved(FileHandle handle, int client)
    {
        if (ResolveInode(handle, out uint number) != Errno.Ok)
        {
            return false;
        }
        ref readonly Inode inode = ref _volume.GetInode(number);
        // Before version 8 any empty orphan passed, though others might have it open.
        return inode.OrphanOwner == client + 1 && inode.IsRegular && inode.Nlink == 0 && inode.Size == 0
            && inode.Blocks == 0 && (_volume.Version < 8 || inode.IsReserved);
    }

    /// <summary>A reserved inode becomes a file.</summary>
    /// <returns>Its generation, which stays.</returns>
    private uint TakeReserved(ref Inode inode)
    {
        RemoveOrphan(inode);
        return inode.Generation;
    }

    private Errno Return(scoped in Caller caller)
    {
        if (HasDelegation(caller))
        {
            long recalled = _volume.Super.RecalledNanos, waited = caller.ElapsedNanos - recalled;
            waited = _volume.Version >= 8 ? Math.Min(waited, RevokedNanos / SharedPerWait) : waited;
            long shared = caller.Rules > 0 ? Math.Max(SharedNanos, SharedPerWait * waited) : SharedNanos;
            EndDelegation(caller.ElapsedNanos, recalled != 0 ? caller.ElapsedNanos + shared : 0);
            return Errno.Ok;
        }
        // So that a mount learns that it was taken away.
        return _volume.Version >= 8 ? Errno.ESTALE : Errno.Ok;
    }

    private Errno Recall(scoped in Caller caller)
    {
        ref readonly Superblock super = ref _volume.Super;
        if (super.DelegatedTo == 0 || HasDelegation(caller))
        {
            return Errno.Ok;
        }
        if (super.RecalledNanos == 0)
        {
            _volume.ChangeSuper().RecalledNanos = caller.ElapsedNanos;
            _volume.Touched?.Change(DelegationPart);
            return Errno.EDELEGATED;
        }
        if (caller.ElapsedNanos - super.RecalledNanos < RecallNanos)
        {
            return Errno.EDELEGATED;
        }
        EndDelegation(caller.ElapsedNanos, caller.ElapsedNanos + RevokedNanos);
        return Errno.Ok;
    }

    private void EndDelegation(long nowNanos, long undelegatedUntilNanos)
    {
        // Until now nobody could remove what it has open, so it did not say so.
        NoteUser(_volume.Super.DelegatedTo, nowNanos);
        ref Superblock super = ref _volume.ChangeSuper();
        (super.DelegatedTo, super.RecalledNanos, super.UndelegatedUntilNanos) = (0, 0, undelegatedUntilNanos);
        _volume.Touched?.Change(DelegationPart);
    }
}
