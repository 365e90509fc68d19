using BfsCore.FileProtocol;

namespace BfsReplica.Snfsd;

/// <summary>
/// Files that lost their last name while other clients may have them open. Clients do not say what they open: each
/// opening would cost an operation. So such a file stays for half a minute, in which whoever has it open says so, and
/// again for as long as it has. Who does not come any more keeps nothing.
/// </summary>
public sealed partial class FileService
{
    /// <summary>
    /// How long a client's word counts that it has files open, and how long a file stays that lost its last name.
    /// </summary>
    private const long KeptNanos = 30 * NanosPerSecond;

    /// <summary>
    /// Below so many free blocks or inodes files are not kept that nobody claims: more than an operation can need.
    /// </summary>
    private const uint FewBlocks = 64;
    private const uint FewInodes = 4;

    /// <summary>
    /// When the drive is full, files that were removed and are open may take one in so many of its blocks.
    /// </summary>
    private const uint ClaimedShare = 4;

    /// <summary>Files freed before an operation whose time is over, and where room is short.</summary>
    private const int MostFreed = 4;
    private const int MostFreedWhenShort = 1000;

    /// <summary>The client has these files open, and may open others.</summary>
    private Errno KeepOpen(ref WireReader reader, scoped in Caller caller)
    {
        int count = reader.U16();
        var handles = new WireReader(reader.Bytes(count * FileHandle.SizeBytes));
        if (!reader.Ok || count > FileLimits.MaxOpenHandles)
        {
            return Errno.EINVAL;
        }
        NoteUser((uint)caller.Client + 1, caller.ElapsedNanos);
        while (handles.Remaining > 0)
        {
            if (Resolve(handles.Handle(), out uint number) == Errno.Ok && _volume.GetInode(number).IsKept)
            {
                ref Inode inode = ref _volume.ChangeInode(number);
                RemoveOrphan(inode);
                inode.Flags |= InodeFlags.Claimed;
                Keep(number, ref inode, caller);
            }
        }
        return Errno.Ok;
    }

    /// <summary>
    /// A client may have files open from now on for a while. Two are remembered: for each client, the one of all others
    /// whose time ends last.
    /// </summary>
    /// <param name="client">One more than its index.</param>
    private void NoteUser(uint client, long nowNanos)
    {
        if (_volume.Super.Rules == 0)
        {
            return;
        }
        ref Superblock super = ref _volume.ChangeSuper();
        if (super.LastUser != client)
        {
            (super.OtherUser, super.OtherUserUntilNanos) = (super.LastUser, super.LastUserUntilNanos);
        }
        (super.LastUser, super.LastUserUntilNanos) = (client, nowNanos + KeptNanos);
    }

    /// <summary>Whether clients other than this one may have files open.</summary>
    private bool OthersMayHaveOpenFiles(scoped in Caller caller)
    {
        ref readonly Superblock super = ref _volume.Super;
        return caller.ElapsedNanos < (super.LastUser == caller.Client + 1 ? super.OtherUserUntilNanos
            : super.LastUserUntilNanos);
    }

    /// <summary>
    /// A file without a name that the caller does not hold: it is freed, unless others may have it open.
    /// </summary>
    private void LetGo(uint number, ref Inode inode, scoped in Caller caller)
    {
        // A reserved inode never was a file, and has no times. What never had a name, nobody else has found.
        if (inode.IsRegular && inode.CtimeNanos != 0 && !inode.IsUnnamed && OthersMayHaveOpenFiles(caller))
        {
            Keep(number, ref inode, caller);
        }
        else
        {
            FreeInode(number, ref inode);
        }
    }

    private void Keep(uint number, ref Inode inode, scoped in Caller caller)
    {
        inode.KeepUntil(caller.ElapsedNanos + KeptNanos);
        // It counts for no limited directory, whose number may soon be that of another one.
        inode.Tree = 0;
        ref KeptFiles kept = ref KeptWith(inode);
        (inode.OrphanPrevious, inode.OrphanNext) = (kept.Last, 0);
        if (kept.Last == 0)
        {
            kept.First = number;
        }
        else
        {
            _volume.ChangeInode(kept.Last).OrphanNext = number;
        }
        kept.Last = number;
        kept.Inodes++;
        AddKeptBlocks(inode, inode.Blocks);
    }

    /// <summary>The list that a kept file is in, or belongs to.</summary>
    private ref KeptFiles KeptWith(in Inode inode)
    {
        ref Superblock super = ref _volume.ChangeSuper();
        return ref (inode.Flags & InodeFlags.Claimed) != 0 ? ref super.Claimed : ref super.Unclaimed;
    }

    private void RemoveKept(in Inode inode)
    {
        ref KeptFiles kept = ref KeptWith(inode);
        kept.Inodes--;
        AddKeptBlocks(inode, -inode.Blocks);
        if (inode.OrphanPrevious == 0)
        {
            kept.First = inode.OrphanNext;
        }
        else
        {
            _volume.ChangeInode(inode.OrphanPrevious).OrphanNext = inode.OrphanNext;
        }
        if (inode.OrphanNext == 0)
        {
            kept.Last = inode.OrphanPrevious;
        }
        else
        {
            _volume.ChangeInode(inode.OrphanNext).OrphanPrevious = inode.OrphanPrevious;
        }
    }

    /// <summary>The content of a file has changed, which may be one without a name.</summary>
    private void CountKept(in Inode inode, uint blocksBefore)
    {
        if (inode.IsKept)
        {
            AddKeptBlocks(inode, (long)inode.Blocks - blocksBefore);
        }
    }

    private void AddKeptBlocks(in Inode inode, long blocks)
    {
        if ((inode.Flags & InodeFlags.Claimed) != 0)
        {
            _volume.ChangeSuper().ClaimedBlocks += blocks;
        }
        else
        {
            _volume.ChangeSuper().UnclaimedBlocks += blocks;
        }
    }

    /// <summary>Frees files whose time is over, and what nobody claims where the drive is full.</summary>
    private void FreeKept(scoped in Caller caller)
    {
        ref readonly Superblock super = ref _volume.Super;
        for (int i = 0; (super.Unclaimed.First | super.Claimed.First) != 0; i++)
        {
            bool isShort = super.InodesFree < FewInodes || _volume.Zones.FreeIn(Reach.Wide) + super.RemainsBlocks
                < Volume.ReservedBlocks + _volume.BlocksForNames + FewBlocks
                || _volume.SpaceLeft < FewBlocks * Volume.BlockBytes;
            bool takesTooMuch = super.ClaimedBlocks > _volume.Zones.Blocks / ClaimedShare
                || super.Claimed.Inodes > super.InodeCount / ClaimedShare;
            uint over = IsOver(super.Unclaimed.First, isShort, caller) ? super.Unclaimed.First
                : IsOver(super.Claimed.First, isShort && takesTooMuch, caller) ? super.Claimed.First
                : 0;
            if (over == 0 || i == (isShort ? MostFreedWhenShort : MostFreed) || !_budget.TryFreeFile())
            {
                return;
            }
            ref Inode inode = ref _volume.ChangeInode(over);
            RemoveOrphan(inode);
            FreeInode(over, ref inode);
        }
    }

    private bool IsOver(uint number, bool isNeeded, scoped in Caller caller) =>
        number != 0 && (isNeeded || _volume.GetInode(number).KeptUntilNanos <= caller.ElapsedNanos);
}
