using BfsCore.FileProtocol;

namespace BfsReplica.Snfsd;

/// <summary>
/// Delegate, Return and Recall. The holder of the delegation has exclusive use of the drive, and may confirm changes
/// to its programs before it writes them back, as with an NFSv4 write delegation.
/// </summary>
internal sealed class DelegationOperations(Volume volume, QuotaTable quotas, Timestamps times, InodeFactory inodes,
    InodeReclaimer reclaimer)
{
    /// <summary>The largest body of Delegate's result: time, blocks, shift and handles.</summary>
    public const int MaxResultBytes = (3 * sizeof(long)) + (FileLimits.MaxReserved * FileHandle.SizeBytes);

    /// <summary>The lease part that represents the delegation; there is no inode 0.</summary>
    private const uint DelegationPart = 0;

    /// <summary>How long the holder may take to write back its changes after a recall.</summary>
    private const long RecallNanos = 2 * Timestamps.NanosPerSecond;

    /// <summary>After a recall, no delegation is granted for at least this long.</summary>
    private const long MinPauseNanos = 10 * Timestamps.NanosPerSecond;

    /// <summary>The pause as a multiple of the wait, so that other clients wait at most 1% of the time.</summary>
    private const long PausePerWait = 100;

    /// <summary>The pause after a revocation, and the longest one.</summary>
    private const long MaxPauseNanos = 600 * Timestamps.NanosPerSecond;

    public bool IsHolder(scoped in Caller caller) => volume.Super.DelegatedTo == caller.Client + 1;

    /// <summary>Whether no other client holds the delegation, or the operation is exempt.</summary>
    public bool Admits(FileOp op, scoped in Caller caller)
    {
        volume.Touched?.Read(DelegationPart);
        return volume.Super.DelegatedTo == 0 || IsHolder(caller)
            || op is FileOp.Recall or FileOp.Return || (op == FileOp.KeepOpen && caller.Has(Rule.RetainedFiles));
    }

    /// <summary>Whether a Changes is the holder's next one. Several are in flight, and must execute in order.</summary>
    /// <param name="before">How many changes precede it under this delegation.</param>
    public bool IsInTurn(ulong before, scoped in Caller caller) =>
        IsHolder(caller) && before == volume.Super.DelegatedChanges;

    public void CountChanges(uint count, scoped in Caller caller) =>
        volume.ChangeSuper().DelegatedChanges += IsHolder(caller) ? count : 0;

    public Errno Delegate(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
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
        long shift = volume.Super.Clock.ShiftNanos;
        // The holder must enforce quotas and its client's limits, and predict dates, which earlier builds cannot.
        if (IsContended(caller) || quotas.IsCounting || (quotas.IsUsed && !knowsQuotas) || (shift != 0 && !knowsShift)
            || (caller.LimitedClient is not null && !knowsClientLimits))
        {
            return Errno.EAGAIN;
        }
        if (!IsHolder(caller))
        {
            Grant(caller);
        }
        // The holder dates its changes after this time.
        body.I64(Math.Max(times.NowNanos(caller), volume.Super.LastChangeNanos));
        body.U64((ulong)volume.BlocksPromised | (quotas.IsUsed ? FileLimits.HasQuotas : 0)
            | (shift != 0 ? FileLimits.HasShift : 0)
            | (knowsFencing && volume.Has(Feature.LockFencing) ? FileLimits.HasFencing : 0));
        if (shift != 0)
        {
            body.I64(shift);
        }
        inodes.Reserve(count, caller, ref body);
        return Errno.Ok;
    }

    public Errno Return(scoped in Caller caller)
    {
        if (!IsHolder(caller))
        {
            return volume.Has(Feature.RevocationNotice) ? Errno.ESTALE : Errno.Ok;
        }
        long recalled = volume.Super.RecalledNanos, waited = caller.ElapsedNanos - recalled;
        waited = volume.Has(Feature.BoundedDelegationPause) ? Math.Min(waited, MaxPauseNanos / PausePerWait) : waited;
        long pause = Math.Max(MinPauseNanos, caller.Has(Rule.ProportionalPause) ? PausePerWait * waited : 0);
        End(caller.ElapsedNanos, recalled != 0 ? caller.ElapsedNanos + pause : 0);
        return Errno.Ok;
    }

    public Errno Recall(scoped in Caller caller)
    {
        ref readonly Superblock super = ref volume.Super;
        if (super.DelegatedTo == 0 || IsHolder(caller))
        {
            return Errno.Ok;
        }
        if (super.RecalledNanos == 0)
        {
            volume.ChangeSuper().RecalledNanos = caller.ElapsedNanos;
            volume.Touched?.Change(DelegationPart);
            return Errno.EDELEGATED;
        }
        if (caller.ElapsedNanos - super.RecalledNanos < RecallNanos)
        {
            return Errno.EDELEGATED;
        }
        End(caller.ElapsedNanos, caller.ElapsedNanos + MaxPauseNanos);
        return Errno.Ok;
    }

    /// <summary>Whether the delegation is being recalled, or is paused after a recall.</summary>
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
        volume.Touched?.Change(DelegationPart);
    }
}
