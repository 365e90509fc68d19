using BfsCore;
using ExecutionContext = BfsCore.ExecutionContext;

namespace BfsReplica.Snfsd;

/// <summary>
/// Frees blocks by and by: however large a file is that is removed or made shorter, no operation takes long. What it
/// leaves is listed in the state (<see cref="Remains"/>). Later operations free that, in a tenth of the time; and at
/// once, if they need the room.
/// </summary>
public sealed partial class FileService
{
    /// <summary>
    /// For each block that an operation frees of what others left, so much agreed time must have passed: ten times as
    /// much as it takes in memory.
    /// </summary>
    private const long NanosPerFreed = 30_000;

    /// <summary>The most that it frees, after a long time: each may have to be read from the disk.</summary>
    private const int MostFreedBefore = 64;

    /// <summary>
    /// Blocks that an operation frees itself. Files whose shortening clients foresee are done with at once: those of up
    /// to 256 KB.
    /// </summary>
    private const int MostFreedAtOnce = 128;

    /// <summary>The same for each of the 64 operations of a Changes: enough for such a file.</summary>
    private const int MostFreedInBatch = 68;

    /// <summary>
    /// From here on <see cref="Superblock.NextGeneration"/> starts again before any file gets a block. Until then each
    /// of 2^30 inodes takes at most two numbers.
    /// </summary>
    private const uint LastShortened = int.MaxValue;

    /// <summary>More than any operation needs; on a large drive names may have taken far more of the room.</summary>
    private const int MostFreedForRoom = 4096;

    /// <summary>
    /// What names may take of full disks, bytes, so that files can be made, linked and moved; and what changes may take
    /// that a client had answered before it could know that the disks were full. Hosts keep more than that in reserve.
    /// </summary>
    private const long SpareForNames = 8 << 20;
    private const long SpareForAnswered = 8 << 20;

    /// <summary>
    /// Blocks wait to be freed, or files to be counted: while nobody uses the drive, the replicas ask for that
    /// themselves.
    /// </summary>
    public bool HasChores => _volume.Super.FirstRemains != 0 || MayCount;

    /// <summary>Or a revoked client may hold something, or limited clients need the parents of files.</summary>
    public bool HasChoresIn(in ExecutionContext context) =>
        HasChores || NextRevoked(context) >= 0 || MayScan(context);

    private bool MayScan(in ExecutionContext context) => context.Version >= 8 && _parents.NeedsScan
        && context.Clients is { } clients && clients.Any(c => c.IsLimited && !c.IsRevoked);

    private int DoChores(in ExecutionContext context)
    {
        _volume.Touched = context.Parts;
        _volume.ChangeSuper().LastFreedNanos = context.ElapsedNanos;
        BeginChange();
        FreeRemains(MostFreedAtOnce);
        ReclaimRevoked(context);
        _usage.Settle();
        CountExisting();
        if (MayScan(context))
        {
            _parents.Scan();
        }
        EndChange();
        _volume.Touched = null;
        return 0;
    }

    /// <summary>How many of these are left to the operation that is being executed.</summary>
    private int _mayFree;

    /// <summary>What an operation frees that has nothing to do with it.</summary>
    private void FreeForOthers(scoped in Caller caller)
    {
        _mayFree = 0;
        FreeKept(caller);
        long due = Math.Min((caller.ElapsedNanos - _volume.Super.LastFreedNanos) / NanosPerFreed, MostFreedBefore);
        if (_volume.Super.FirstRemains != 0 && due > 0)
        {
            _volume.ChangeSuper().LastFreedNanos = caller.ElapsedNanos;
            FreeRemains((int)due);
        }
        _mayFree = IsBatched(caller) ? MostFreedInBatch : MostFreedAtOnce;
    }

    /// <summary>
    /// Whether there is room for so many new blocks; if that takes what waits to be freed, it is freed now.
    /// </summary>
    /// <param name="forName">They are for a directory, which may take more than content.</param>
    private bool HasBlocks(long needed, scoped in Caller caller, bool forName = false, Reach reach = Reach.Near)
    {
        if (needed == 0 && caller.Rules > 1)
        {
            return true;
        }
        if (needed > 0 && !HostsTake(needed * Volume.BlockBytes, caller, forName))
        {
            return false;
        }
        long inReach = needed + Volume.ReservedBlocks, inAll = inReach + (forName ? 0 : _volume.BlocksForNames);
        long Lacking() => Math.Max(inReach - _volume.Zones.FreeIn(reach), inAll - _volume.Zones.FreeIn(Reach.Wide));
        FreeRemains(_budget.TakeForDrive((int)Math.Clamp(Lacking(), 0, MostFreedForRoom)));
        return Lacking() <= 0;
    }

    /// <summary>The same for all that an operation on names takes, which may include an inode.</summary>
    private bool HasRoomForNames(long blocks, bool takesInode, scoped in Caller caller) =>
        HasBlocks(blocks, caller, forName: true) && (!takesInode || HostsTakeInode(blocks, caller));

    /// <summary>Whether the disks take an inode with these blocks. Before version 8 each was checked alone.</summary>
    private bool HostsTakeInode(long blocks, scoped in Caller caller) =>
        HostsTake(Inode.SizeBytes + (_volume.Version >= 8 ? blocks * Volume.BlockBytes : 0), caller, forName: true);

    /// <summary>
    /// The same for a file's content. One that is made shorter and longer again faster than its blocks are freed gets
    /// no more than it can count.
    /// </summary>
    private bool HasBlocksFor(in Inode inode, long needed, scoped in Caller caller) =>
        (needed == 0 || (_budget.MayTakeBlocks(_volume.Zones.Taken) && HasShortenedNumbers()))
            && HasBlocks(needed, caller, reach: MapOf(inode).Reach)
            && inode.Blocks - inode.Freed + needed + Volume.ReservedBlocks <= uint.MaxValue;

    /// <summary>
    /// The numbers that tie waiting blocks to their files must not repeat, so they start again only when nothing waits.
    /// </summary>
    private bool HasShortenedNumbers()
    {
        if (_volume.Version < 8 || _volume.Super.NextGeneration < LastShortened)
        {
            return true;
        }
        FreeRemains(_budget.TakeForDrive(MostFreedForRoom));
        if (_volume.Super.FirstRemains == 0)
        {
            _volume.ChangeSuper().NextGeneration = 1;
        }
        return _volume.Super.FirstRemains == 0;
    }

    /// <summary>
    /// Whether the replicas' disks can take so many bytes more. If they are full, as much is freed first of what waits,
    /// so that they do not get fuller.
    /// </summary>
    private bool HostsTake(long bytes, scoped in Caller caller, bool forName)
    {
        if (_volume.SpaceLimit is not { } limit)
        {
            return true;
        }
        if (_volume.SpaceUsed + bytes > limit)
        {
            FreeRemains(_budget.TakeForDisks(MostFreedAtOnce));
        }
        return bytes <= _volume.SpaceLeft + (forName ? SpareForNames : 0) + (caller.WasAnswered ? SpareForAnswered : 0);
    }

    /// <summary>A file loses its blocks from an index on. Those that are not freed now wait.</summary>
    private void FreeFrom(uint number, ref Inode inode, long first)
    {
        inode.ForgetFreed();
        // What waits may take a few new blocks.
        int most = _volume.Super.Rules < 2 ? int.MaxValue : Math.Max(_mayFree, 1 + BlockMap.MaxIndirect);
        int left = most;
        bool isDone = MapOf(inode).FreeFrom(ref inode.Map, first, ref left);
        inode.Blocks -= (uint)(most - left);
        _mayFree = Math.Max(0, _mayFree - (most - left));
        if (!isDone)
        {
            Leave(number, ref inode, first);
        }
        ReadOnlySpan<uint> map = inode.Map;
        if (inode.Blocks > 0 && !map.ContainsAnyExcept(0u))
        {
            // All that it counts is waiting now.
            _volume.ChangeSuper().RemainsBlocks += inode.Blocks;
            (inode.Blocks, inode.Shortened) = (0, 0);
        }
    }

    /// <summary>
    /// Nobody knows how many of a file's blocks lie where: it counts them until they are free and it is changed again,
    /// unless it has no others.
    /// </summary>
    private void Leave(uint number, ref Inode inode, long first)
    {
        ref Superblock super = ref _volume.ChangeSuper();
        long block = _volume.Zones.Take(Reach.Wide);
        _volume.ChangeBlock(block).Clear();
        ref Remains remains = ref _volume.ChangeRemains(block);
        // One from before the numbers started again would come round a second time.
        if (inode.Shortened == 0 || (_volume.Version >= 8 && inode.Shortened >= super.NextGeneration))
        {
            super.NextGeneration += _volume.Version >= 8 && super.NextGeneration == 0 ? 1u : 0;
            inode.Shortened = super.NextGeneration++;
        }
        (remains.Owner, remains.Shortened, remains.Flags) = (number, inode.Shortened, inode.Flags & InodeFlags.Wide);
        inode.Blocks += 1 + MapOf(inode).Cut(ref inode.Map, first, ref remains.Map);
        (remains.Next, super.FirstRemains) = (super.FirstRemains, block);
    }

    /// <summary>Frees blocks that wait, at most so many.</summary>
    private void FreeRemains(int most)
    {
        while (most > 0 && _volume.Super.FirstRemains is > 0 and var block)
        {
            ref Remains remains = ref _volume.ChangeRemains(block);
            Remains whose = remains;
            int left = most;
            if (_volume.MapOf(remains.Flags).FreeFrom(ref remains.Map, 0, ref left) && left > 0)
            {
                _volume.ChangeSuper().FirstRemains = remains.Next;
                _volume.FreeBlock(block);
                left--;
            }
            CountFreed(whose, (uint)(most - left));
            most = left;
        }
    }

    private void CountFreed(in Remains whose, uint blocks)
    {
        if (_volume.IsCountedByOwner(whose))
        {
            _volume.ChangeInode(whose.Owner).Freed += blocks;
        }
        else
        {
            _volume.ChangeSuper().RemainsBlocks -= blocks;
        }
    }
}
