using BfsCore.Model;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Storage;
using Directory = BfsReplica.FileService.Storage.Directory;

namespace BfsReplica.FileService.Files;

/// <summary>
/// Decides when a file without a name is freed. Clients do not report each open, which would cost an operation. So if
/// other clients may have the file open, it is retained for 30 s, and a client that has it open renews that time.
/// </summary>
internal sealed class InodeReclaimer(Volume volume, Directory directories, OrphanLists orphans, BlockReclaimer blocks,
    XattrStore xattrs, SpaceCheck space, WorkBudget budget)
{
    /// <summary>How long a file is retained, and how long a client counts as having files open.</summary>
    private const long RetainNanos = 30 * Timestamps.NanosPerSecond;

    /// <summary>With fewer free blocks or inodes, unclaimed files are evicted: more than an operation needs.</summary>
    private const uint MinFreeBlocks = 320;
    private const uint MinFreeInodes = 4;

    /// <summary>Enough for all operations but those that write up to a MiB.</summary>
    private const uint SmallMarginBlocks = 64;

    /// <summary>On a full drive, claimed files may hold a quarter of the blocks and inodes.</summary>
    private const uint ClaimedShare = 4;

    /// <summary>Retained files freed before one operation, normally and when space is short.</summary>
    private const int MaxExpired = 4;
    private const int MaxEvicted = 1000;

    /// <summary>Between background checks for expired files. They keep the agreed time running too.</summary>
    private const long ExpiryCheckNanos = 5 * Timestamps.NanosPerSecond;

    /// <summary>Orphans freed by one operation; the client repeats it for the rest.</summary>
    private const int MaxReleased = 1000;

    private bool HasRetained => (volume.Super.Unclaimed.First | volume.Super.Claimed.First) != 0;

    /// <summary>It shrinks to a quarter of a tiny drive, which would otherwise retain nothing.</summary>
    private long MarginBlocks => volume.Has(Feature.LargeEvictionMargin)
        ? Math.Clamp(volume.Zones.Blocks / 4, SmallMarginBlocks, MinFreeBlocks) : SmallMarginBlocks;

    /// <summary>
    /// A client may have files open from now on. Remembering the last two is enough to know, for any client, when the
    /// time of all others ends.
    /// </summary>
    /// <param name="client">Its index plus one.</param>
    public void NoteOpener(uint client, long nowNanos)
    {
        if (!volume.Has(Rule.RetainedFiles))
        {
            return;
        }
        ref Superblock super = ref volume.ChangeSuper();
        if (super.LastOpener != client)
        {
            (super.OtherOpener, super.OtherOpenerUntilNanos) = (super.LastOpener, super.LastOpenerUntilNanos);
        }
        (super.LastOpener, super.LastOpenerUntilNanos) = (client, nowNanos + RetainNanos);
    }

    /// <summary>Whether another client has been noted within the last so many nanoseconds.</summary>
    public bool WereOthersNoted(scoped in Caller caller, long withinNanos)
    {
        ref readonly Superblock super = ref volume.Super;
        long until = super.LastOpener == caller.Client + 1 ? super.OtherOpenerUntilNanos : super.LastOpenerUntilNanos;
        return until != 0 && caller.ElapsedNanos < until - RetainNanos + withinNanos;
    }

    /// <summary>Renews the time of a retained file that the caller has open.</summary>
    public void Claim(uint number, scoped in Caller caller)
    {
        ref Inode inode = ref volume.ChangeInode(number);
        orphans.Remove(inode);
        inode.Flags |= InodeFlags.Claimed;
        orphans.Retain(number, ref inode, caller.ElapsedNanos + RetainNanos);
    }

    /// <summary>Frees a nameless file that the caller does not hold, or retains it for other clients.</summary>
    public void Release(uint number, ref Inode inode, scoped in Caller caller)
    {
        // No other client can have opened a reserved inode, which has no times, or a file that it has never seen.
        if (inode.IsRegular && inode.CtimeNanos != 0 && !inode.IsUnnamed && !volume.Own.IsPrivate(inode)
            && WereOthersNoted(caller, RetainNanos))
        {
            orphans.Retain(number, ref inode, caller.ElapsedNanos + RetainNanos);
            volume.Touched?.DeleteObject(number);
        }
        else
        {
            Free(number, ref inode);
        }
    }

    public void ReleaseOrphan(uint number, scoped in Caller caller)
    {
        ref Inode inode = ref volume.ChangeInode(number);
        orphans.Remove(inode);
        Release(number, ref inode, caller);
    }

    /// <returns>False if some of the caller's orphans may be left.</returns>
    public bool TryReleaseOrphans(scoped in Caller caller)
    {
        for (int i = 0; i < MaxReleased; i++)
        {
            uint number = volume.OrphanHead(caller.Client);
            if (number == 0 || !MayFree() || !budget.TryFreeFile())
            {
                return number == 0;
            }
            ReleaseOrphan(number, caller);
        }
        return false;
    }

    /// <summary>Frees retained files that have expired, and evicts others if space is short.</summary>
    public void FreeExpired(long nowNanos)
    {
        ref readonly Superblock super = ref volume.Super;
        for (int i = 0; HasRetained; i++)
        {
            bool isShort = super.InodesFree < MinFreeInodes
                || volume.Zones.FreeIn(Reach.Wide) + volume.Space.BlocksBeingFreed < Volume.ReservedBlocks
                    + volume.Space.BlocksForNames + volume.Space.BlocksForSnapshots + MarginBlocks
                || volume.Space.LeftBytes < MarginBlocks * Volume.BlockBytes;
            bool exceedsShare = super.ClaimedBlocks > volume.Zones.Blocks / ClaimedShare
                || super.Claimed.Inodes > super.InodeCount / ClaimedShare;
            uint victim = 0;
            if (IsDue(super.Unclaimed.First, isShort, nowNanos))
            {
                victim = super.Unclaimed.First;
            }
            else if (IsDue(super.Claimed.First, isShort && exceedsShare, nowNanos))
            {
                victim = super.Claimed.First;
            }
            if (victim == 0 || i == (isShort ? MaxEvicted : MaxExpired) || !MayFree() || !budget.TryFreeFile())
            {
                return;
            }
            FreeRetained(victim);
        }
    }

    /// <param name="clockNanos">0 if the time is not known.</param>
    public bool IsExpiryDue(int version, long clockNanos) => Feature.BackgroundExpiry.IsIn(version) && clockNanos != 0
        && HasRetained && clockNanos - volume.Super.ExpiryCheckedNanos is < 0 or >= ExpiryCheckNanos;

    /// <summary>One step of background work: frees retained files that have expired.</summary>
    public void Step(long elapsedNanos, long clockNanos)
    {
        if (volume.Has(Feature.BackgroundExpiry) && HasRetained)
        {
            volume.ChangeSuper().ExpiryCheckedNanos = TryFreeAllExpired(elapsedNanos) ? clockNanos : 0;
        }
    }

    /// <returns>False if the next step can free more.</returns>
    private bool TryFreeAllExpired(long nowNanos)
    {
        for (int freed = 0; FirstExpired(nowNanos) is not 0 and var number && MayFree(); freed++)
        {
            if ((freed >= MaxExpired && !volume.MayFreeMore) || !budget.TryFreeFile())
            {
                return false;
            }
            volume.Freeing?.Charge(FreeingBudget.CostOfRead);
            blocks.GrantAllowance(isBatched: false);
            FreeRetained(number);
        }
        return true;
    }

    /// <returns>0 if there is none.</returns>
    private uint FirstExpired(long nowNanos)
    {
        ref readonly Superblock super = ref volume.Super;
        if (IsDue(super.Unclaimed.First, mustEvict: false, nowNanos))
        {
            return super.Unclaimed.First;
        }
        return IsDue(super.Claimed.First, mustEvict: false, nowNanos) ? super.Claimed.First : 0;
    }

    private void FreeRetained(uint number)
    {
        ref Inode inode = ref volume.ChangeInode(number);
        orphans.Remove(inode);
        Free(number, ref inode);
    }

    /// <summary>Whether there is space to free a nameless file, whose blocks may be in a snapshot.</summary>
    public bool MayFree() => !volume.HasSnapshots || space.HasHeadroom(Headroom.Cleanup);

    private bool IsDue(uint number, bool mustEvict, long nowNanos) =>
        number != 0 && (mustEvict || volume.PeekInode(number).RetainedUntilNanos <= nowNanos);

    /// <summary>Frees an inode with its blocks. Its generation stays, so that its handles are seen as stale.</summary>
    private void Free(uint number, ref Inode inode)
    {
        if (inode.IsDirectory)
        {
            directories.MakeInline(ref inode);
        }
        else if (!inode.IsInline)
        {
            blocks.FreeFrom(number, ref inode, 0);
        }
        BfsAssert.That(inode.Blocks == 0);
        xattrs.RemoveAll(ref inode);
        uint generation = inode.Generation;
        inode = default;
        inode.Generation = generation;
        volume.FreeInode(number);
    }
}
