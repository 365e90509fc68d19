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
    public uint BlockCount;
    public uint InodesFree;
    public uint BlocksFree;

    /// <summary>No inode below this one is free.</summary>
    public uint InodeHint;

    /// <summary>Where the search for a free block goes on when none was freed lately.</summary>
    public uint BlockHint;
    public uint InodeBitmapPage;
    public uint BlockBitmapPage;
    public uint InodeTablePage;
    public uint DataPage;

    /// <summary>The generation of the next inode that is used again.</summary>
    public uint NextGeneration;

    /// <summary>The time of the last change to any inode: times are strictly increasing per change.</summary>
    public long LastChangeNanos;

    /// <summary>
    /// Where blocks were freed before <see cref="BlockHint"/>: they are taken first. The same as that if there are
    /// none.
    /// </summary>
    public uint FreedHint;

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

    /// <summary>The block with the first <see cref="Remains"/>; 0: nothing waits to be freed.</summary>
    public uint FirstRemains;

    /// <summary>Blocks that wait to be freed and belong to no inode any more.</summary>
    public uint RemainsBlocks;

    /// <summary>When some of these were freed last.</summary>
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
}

/// <summary>
/// What was left of a file when it was removed or made shorter, and is freed by and by. It is at the start of a block.
/// </summary>
[StructLayout(LayoutKind.Sequential)]
internal struct Remains
{
    /// <summary>The block with the next one.</summary>
    public uint Next;

    /// <summary>
    /// The file that counts these blocks as its own, as long as it has this <see cref="Inode.Shortened"/>.
    /// </summary>
    public uint Owner;
    public uint Shortened;
    public Pointers Map;
}

/// <summary>A list of inodes, those first whose time is over first, with what they take.</summary>
[StructLayout(LayoutKind.Sequential)]
internal struct KeptFiles
{
    public uint First;
    public uint Last;
    public uint Inodes;
    public uint Blocks;
}
