using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace BfsReplica.Snfsd;

/// <summary>Page 0 of the volume. Numbers of pages are relative to the service's region.</summary>
[StructLayout(LayoutKind.Sequential)]
internal struct Superblock
{
    public const ulong RightMagic = 0x3144_5346_4e53_4642;
    public const uint RightVersion = 1;

    public ulong Magic;
    public uint Version;
    public uint InodeCount;

    /// <summary><see cref="VolumeLayout.NarrowBlockCount"/>.</summary>
    public uint BlockCount;
    public uint InodesFree;

    /// <summary>Of the first <see cref="Zone"/>, as are the two hints below.</summary>
    public uint BlocksFree;

    /// <summary>No inode below this one is free.</summary>
    public uint InodeHint;
    private uint _blockHint;
    public uint InodeBitmapPage;
    public uint BlockBitmapPage;
    public uint InodeTablePage;
    public uint DataPage;

    /// <summary>The next <see cref="Inode.Shortened"/>; before version 8 also the next generation.</summary>
    public uint NextGeneration;

    /// <summary>The time of the last change to any inode: times are strictly increasing per change.</summary>
    public long LastChangeNanos;
    private uint _freedHint;

    /// <summary>One more than the index of the client that has the delegation; 0: nobody.</summary>
    public uint DelegatedTo;

    /// <summary>When somebody asked for the delegation to be returned; 0: nobody did.</summary>
    public long RecalledNanos;

    /// <summary>Until then nobody gets a delegation.</summary>
    public long UndelegatedUntilNanos;

    /// <summary>Changes that came under the present delegation.</summary>
    public ulong DelegatedChanges;

    /// <summary>
    /// The client that said last that it has files open, one more than its index, and until when that counts; and the
    /// one before it.
    /// </summary>
    public uint LastUser;
    public uint OtherUser;
    public long LastUserUntilNanos;
    public long OtherUserUntilNanos;

    /// <summary>
    /// Files without a name that others than who removed them may have open, and those that somebody said to have open.
    /// </summary>
    public KeptFiles Unclaimed;
    public KeptFiles Claimed;

    /// <summary>
    /// Which rules operations follow, see <see cref="FileLimits.Rules"/>. A replica may execute again what was logged
    /// by an earlier build, and must come to the same state as that; so newer rules hold from an operation on.
    /// </summary>
    public uint Rules;
    private uint _firstRemains;
    private uint _remainsBlocks;

    /// <summary>When some of what waits was freed last.</summary>
    public long LastFreedNanos;

    /// <summary>The first block of the <see cref="LockTable"/>, and how many locks that has.</summary>
    public uint FirstLocks;
    public uint Locks;

    /// <summary>How many limits there are in the <see cref="QuotaTable"/>.</summary>
    public uint Limits;

    /// <summary>
    /// Inodes that were looked at to count what there was before a limit: after the last one comes the first again. And
    /// how many that will be when all is counted.
    /// </summary>
    public ulong Counted;
    public ulong ToCount;

    /// <summary>Where in the names of the next inode, a directory, the count goes on.</summary>
    public ulong CountedNames;

    /// <summary>The file that the table is.</summary>
    public Inode LimitsFile;

    /// <summary>No inode from this one on is in use; 0 before version 5, as all that follows.</summary>
    public uint InodesEnd;

    // The upper halves of numbers that had 32 bits until then.
    private uint _firstRemainsHigh;
    private uint _remainsBlocksHigh;
    private uint _unclaimedBlocksHigh;
    private uint _claimedBlocksHigh;
    private LaterZones _laterZones;

    // Zero before version 8.
    public Generations Generations;
    public ChangeClock Clock;

    /// <summary>
    /// When the last delegation was given, as a change time. Late changes recognize those of others by a later one, so
    /// it counts like a change when the clock steps back.
    /// </summary>
    public long DelegatedNanos;
    public QueuedDirectories Uncounted;
    public ParentScan Parents;

    /// <summary>Revoked clients that hold nothing any more.</summary>
    public ClientSet Reclaimed;

    /// <summary>Whether it has what version 5 adds.</summary>
    public readonly bool HasZones => InodesEnd != 0;

    /// <summary>The block with the first <see cref="Remains"/>; 0: nothing waits to be freed.</summary>
    public long FirstRemains
    {
        readonly get => Halves.Join(_firstRemainsHigh, _firstRemains);
        set => (_firstRemainsHigh, _firstRemains) = Halves.Of(value);
    }

    /// <summary>Blocks that wait to be freed and belong to no inode any more.</summary>
    public long RemainsBlocks
    {
        readonly get => Halves.Join(_remainsBlocksHigh, _remainsBlocks);
        set => (_remainsBlocksHigh, _remainsBlocks) = Halves.Of(value);
    }

    public long UnclaimedBlocks
    {
        readonly get => Halves.Join(_unclaimedBlocksHigh, Unclaimed.BlocksLow);
        set => (_unclaimedBlocksHigh, Unclaimed.BlocksLow) = Halves.Of(value);
    }

    public long ClaimedBlocks
    {
        readonly get => Halves.Join(_claimedBlocksHigh, Claimed.BlocksLow);
        set => (_claimedBlocksHigh, Claimed.BlocksLow) = Halves.Of(value);
    }

    public readonly Zone GetZone(int index) =>
        index == 0 ? new Zone(BlocksFree, _blockHint, _freedHint) : _laterZones[index - 1];

    public void SetZone(int index, Zone zone)
    {
        if (index == 0)
        {
            (BlocksFree, _blockHint, _freedHint) = zone;
        }
        else
        {
            _laterZones[index - 1] = zone;
        }
    }

    [InlineArray((int)Reach.Wide - 1)]
    private struct LaterZones
    {
        private Zone _first;
    }
}

/// <summary>One bit for each place in the cluster file.</summary>
[InlineArray(Volume.MaxClients / 64)]
internal struct ClientSet
{
    private ulong _first;

    public readonly bool Contains(int client) => ((this[client / 64] >> (client % 64)) & 1) != 0;

    public void Add(int client) => this[client / 64] |= 1UL << (client % 64);
}

/// <summary>A number whose halves are stored apart.</summary>
internal static class Halves
{
    public static long Join(uint high, uint low) => ((long)high << 32) | low;

    public static (uint High, uint Low) Of(long number) => ((uint)(number >> 32), (uint)number);
}

/// <summary>
/// What was left of a file when it was removed or made shorter, and is freed by and by. It is at the start of a block.
/// </summary>
[StructLayout(LayoutKind.Sequential)]
internal struct Remains
{
    private uint _next;

    /// <summary>
    /// The file that counts these blocks as its own, as long as it has this <see cref="Inode.Shortened"/>.
    /// </summary>
    public uint Owner;
    public uint Shortened;
    public MapRoots Map;
    private uint _nextHigh;

    /// <summary><see cref="InodeFlags.Wide"/> if the file was.</summary>
    public InodeFlags Flags;

    /// <summary>The block with the next one.</summary>
    public long Next
    {
        readonly get => Halves.Join(_nextHigh, _next);
        set => (_nextHigh, _next) = Halves.Of(value);
    }
}

/// <summary>A list of inodes, those first whose time is over first, with what they take.</summary>
[StructLayout(LayoutKind.Sequential)]
internal struct KeptFiles
{
    public uint First;
    public uint Last;
    public uint Inodes;
    public uint BlocksLow;
}
