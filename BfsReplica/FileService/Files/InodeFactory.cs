using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Quotas;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Files;

/// <summary>
/// Initializes new inodes, and reserves inodes for the holder of the delegation. A reserved inode is an orphan of its
/// client, so it is reclaimed like an open file if the client dies.
/// </summary>
internal sealed class InodeFactory(Volume volume, HandleResolver handles, OrphanLists orphans, QuotaCheck quota)
{
    /// <summary>Free inodes that are never reserved, unless a quarter of all inodes is fewer.</summary>
    private const uint UnreservedInodes = 1024;

    /// <summary>
    /// A client with this many orphans and reserved inodes gets no more. A mount holds 128 in stock, and may have used
    /// 576 for files that it has not written back.
    /// </summary>
    private const int MaxHeldInodes = 1024;

    /// <summary>Makes an allocated inode, or the caller's reserved one, an empty file with one link.</summary>
    public void Initialize(ref Inode inode, in Inode directory, uint mode, scoped in Caller caller)
    {
        uint generation = caller.Reserved == default ? NextGeneration(caller) : inode.Generation;
        if (caller.Reserved != default)
        {
            orphans.Remove(inode);
        }
        inode = default;
        inode.Generation = generation;
        (inode.Mode, inode.Gid) = FileRules.OfNew(mode & ~ModeBits.Withheld, caller.Uid, caller.Gid, directory.Mode,
            directory.Gid, caller.InGroup(directory.Gid));
        inode.Mode = caller.ModeWithinRights(inode);
        // After the mode: setgid was not requested for a group that replaces one which the client may not use.
        if ((directory.Mode & ModeBits.SetGid) == 0)
        {
            inode.Gid = caller.GroupOfNew;
        }
        if (caller.RestrictsGroupOfNew(directory))
        {
            uint deniedToOthers = ~inode.Mode & 7;
            inode.Mode &= ~(deniedToOthers << 3);
        }
        inode.Nlink = 1;
        inode.Uid = caller.Uid;
        inode.Flags = InodeFlags.Inline;
    }

    /// <summary>Reserves up to <paramref name="count"/> inodes, and writes their handles.</summary>
    public void Reserve(int count, scoped in Caller caller, ref WireWriter body)
    {
        ref readonly Superblock super = ref volume.Super;
        long unreserved = Math.Min(super.InodeCount / 4, UnreservedInodes) + volume.Space.InodesForRestore;
        if (volume.Has(Feature.ReservationLimits) && count > 0)
        {
            count = Math.Min(count, Reservable(caller));
        }
        for (int i = 0; i < count && super.InodesFree > unreserved; i++)
        {
            body.Handle(ReserveOne(caller));
        }
    }

    /// <summary>Whether a handle is a reserved inode of a client, still unused.</summary>
    public bool IsReserved(FileHandle handle, int client)
    {
        if (handles.ResolveInode(handle, out uint number) != Errno.Ok)
        {
            return false;
        }
        ref readonly Inode inode = ref volume.GetInode(number);
        // Without the feature any empty orphan passes, although other clients may have it open.
        return inode.OrphanOwner == client + 1 && inode.IsRegular && inode.Nlink == 0 && inode.Size == 0
            && inode.Blocks == 0 && (!volume.Has(Feature.StrictReservedInodes) || inode.IsReserved);
    }

    /// <summary>How many more inodes a client may reserve, within its user's quota and the disks' limit.</summary>
    private int Reservable(scoped in Caller caller)
    {
        int held = 0, reserved = 0;
        for (uint at = volume.OrphanHead(caller.Client); at != 0 && held < MaxHeldInodes; held++)
        {
            ref readonly Inode inode = ref volume.PeekInode(at);
            (reserved, at) = (reserved + (inode.IsReserved ? 1 : 0), inode.OrphanNext);
        }
        long byQuota = quota.InodesLeft(caller.Uid) is { } left ? left - reserved : MaxHeldInodes;
        return (int)Math.Clamp(Math.Min(byQuota, volume.Space.LeftBytes / Inode.SizeBytes), 0, MaxHeldInodes - held);
    }

    /// <summary>The inode gets no times: the holder's next change may be dated before now.</summary>
    private FileHandle ReserveOne(scoped in Caller caller)
    {
        uint number = volume.AllocateInode();
        ref Inode inode = ref volume.ChangeInode(number);
        inode = default;
        inode.Generation = NextGeneration(caller);
        inode.Mode = ModeBits.Regular;
        inode.Flags = InodeFlags.Inline;
        orphans.Add(number, ref inode, caller.Client);
        return new FileHandle(number, inode.Generation);
    }

    private uint NextGeneration(scoped in Caller caller) => volume.Has(Feature.ClockGenerations)
        ? Generations.Next(volume, caller.ClockNanos, caller.StepBackNanos) : volume.ChangeSuper().NextGeneration++;
}
