using BfsCore.FileProtocol;
using BfsCore.State;

namespace BfsReplica.Snfsd;

/// <summary>
/// The volume's places and its free lists. All state is in the region; nothing is cached here but the layout.
/// </summary>
internal sealed class Volume
{
    public const int BlockBytes = PagedState.PageBytes;

    /// <summary>Blocks that only removals may use, so that a full drive can always be emptied.</summary>
    public const uint ReservedBlocks = 16;

    /// <summary>How far freed blocks are looked for: 64 MB of the drive.</summary>
    private const int FreedWindowWords = 256;

    private readonly StateRegion _region;
    // Never as the superblock has it: while a replica recovers, that may be what an attacker left (simulator seed
    // 9200594).
    private readonly VolumeLayout _layout;

    /// <param name="ownerUid">Who owns the root directory if the region is blank.</param>
    /// <param name="ownerGid">Its group.</param>
    public Volume(StateRegion region, uint ownerUid, uint ownerGid)
        : this(region, VolumeLayout.For(region.SizeBytes))
    {
        if (region.Get<Superblock>(0).Magic == 0)
        {
            Format(ownerUid, ownerGid);
        }
        BfsCore.BfsAssert.That(Super.Magic == Superblock.RightMagic && Super.Version == Superblock.RightVersion);
    }

    /// <summary>
    /// To look at a region whatever it holds; the superblock is not believed, and nothing is changed.
    /// </summary>
    public Volume(StateRegion region, in VolumeLayout layout)
    {
        BfsCore.BfsAssert.That(layout.Fits);
        _region = region;
        _layout = layout;
    }

    /// <summary>The superblock, to read.</summary>
    public ref readonly Superblock Super => ref _region.Get<Superblock>(0);

    /// <summary>The superblock, to change.</summary>
    public ref Superblock ChangeSuper() => ref _region.Modify<Superblock>(0);

    /// <summary>Writes superblock and root directory; bitmaps that are all zero mean that all is free.</summary>
    private void Format(uint ownerUid, uint ownerGid)
    {
        VolumeLayout layout = _layout;
        ref Superblock super = ref ChangeSuper();
        super.Magic = Superblock.RightMagic;
        super.Version = Superblock.RightVersion;
        super.InodeBitmapPage = layout.InodeBitmapPage;
        super.BlockBitmapPage = layout.BlockBitmapPage;
        super.InodeTablePage = layout.InodeTablePage;
        super.DataPage = layout.DataPage;
        super.InodeCount = layout.InodeCount;
        super.BlockCount = layout.BlockCount;
        super.InodesFree = super.InodeCount - 1;
        super.BlocksFree = super.BlockCount;
        super.InodeHint = 2;
        super.NextGeneration = 1;
        // Inode 0 does not exist; inode 1 is the root.
        _region.Modify<ulong>((long)super.InodeBitmapPage * BlockBytes) = 3;
        ref Inode root = ref _region.Modify<Inode>(((long)super.InodeTablePage * BlockBytes) + Inode.SizeBytes);
        root.Mode = ModeBits.Directory | 0x1ed;
        root.Nlink = 2;
        root.Uid = ownerUid;
        root.Gid = ownerGid;
        root.Parent = 1;
        root.Flags = InodeFlags.Inline;
    }

    public bool InodeExists(uint number) => number >= 1 && number <= Super.InodeCount;

    /// <summary>Told which inodes an operation reads and changes; null while nobody asks.</summary>
    public BfsCore.TouchedParts? Touched { get; set; }

    /// <summary>Told of each inode before it is changed; null while there are no limits.</summary>
    public QuotaUsage? Usage { get; set; }

    /// <summary>An inode, to read.</summary>
    public ref readonly Inode GetInode(uint number)
    {
        Touched?.Read(number);
        return ref _region.Get<Inode>(InodeAt(number));
    }

    /// <summary>
    /// An inode, to change. What belongs to it, a file's blocks or a directory's names, is never changed without.
    /// </summary>
    public ref Inode ChangeInode(uint number)
    {
        Touched?.Change(number);
        ref Inode inode = ref _region.Modify<Inode>(InodeAt(number));
        Usage?.Note(number, inode);
        return ref inode;
    }

    private long InodeAt(uint number) => ((long)_layout.InodeTablePage * BlockBytes) + ((long)number * Inode.SizeBytes);

    /// <summary>A page of the region, to read.</summary>
    public ReadOnlySpan<byte> Page(uint number) => _region.Read((long)number * BlockBytes, BlockBytes);

    /// <summary>A data block, to read. Blocks are numbered from 1; 0 is a hole.</summary>
    public ReadOnlySpan<byte> Block(uint number) => _region.Read(OffsetOf(number), BlockBytes);

    /// <summary>Part of a data block, to change.</summary>
    public Span<byte> ChangeBlock(uint number, int offset, int length) =>
        _region.Modify(OffsetOf(number) + offset, length);

    public Span<byte> ChangeBlock(uint number) => _region.Modify(OffsetOf(number), BlockBytes);

    /// <summary>Makes a data block zeros; one that has been that takes no time and no memory.</summary>
    public void ClearBlock(uint number) => _region.ClearPage(OffsetOf(number));

    /// <summary>What waits to be freed and is noted in a data block, to read.</summary>
    public ref readonly Remains GetRemains(uint number) => ref _region.Get<Remains>(OffsetOf(number));

    /// <summary>The same, to change.</summary>
    public ref Remains ChangeRemains(uint number) => ref _region.Modify<Remains>(OffsetOf(number));

    /// <summary>Whether a file still counts the blocks that wait to be freed; else the superblock does.</summary>
    public bool IsCountedByOwner(in Remains remains)
    {
        ref readonly Inode inode = ref GetInode(remains.Owner);
        return inode.IsRegular && inode.Shortened == remains.Shortened;
    }

    /// <summary>Makes a data block a copy of <paramref name="content"/>.</summary>
    public void SetBlock(uint number, ReadOnlySpan<byte> content) => _region.SetPage(OffsetOf(number), content);

    /// <summary>Where in the region a data block starts: a page's start.</summary>
    public long OffsetOf(uint number) => ((long)_layout.DataPage + number - 1) * BlockBytes;

    /// <summary>Free blocks that content may take.</summary>
    public uint BlocksAvailable =>
        Math.Min(BlocksUnused - Math.Min(BlocksUnused, ReservedBlocks + BlocksForNames), BlocksOfHosts);

    /// <summary>The same with those that are reserved.</summary>
    public uint BlocksFree => Math.Min(BlocksUnused, BlocksOfHosts);

    /// <summary>Blocks that there are, or would be if the hosts' disks were large enough.</summary>
    public uint BlockCount => Super.BlockCount - BlocksUnused + BlocksFree;

    /// <summary>With those of files that are kept only while there is room, or are being freed.</summary>
    private uint BlocksUnused => Super.BlocksFree + Super.Unclaimed.Blocks + Super.RemainsBlocks;

    /// <summary>
    /// So many bytes may be in use as the hosts' disks can take, which the replicas have agreed on; null while there is
    /// no limit. Of the operation that is being executed.
    /// </summary>
    public long? SpaceLimit { get; set; }

    /// <summary>Of the operation that is executed: the version that the replicas agreed to use.</summary>
    public int Version { get; set; }

    /// <summary>What the drive takes of the hosts' disks.</summary>
    public long SpaceUsed => ((long)(Super.BlockCount - Super.BlocksFree) * BlockBytes)
        + ((long)(Super.InodeCount - Super.InodesFree) * Inode.SizeBytes);

    /// <summary>
    /// What they can take beyond that, once what waits to be freed is free; negative if they have less.
    /// </summary>
    public long SpaceLeft =>
        SpaceLimit is { } limit ? limit - SpaceUsed + ((long)Super.RemainsBlocks * BlockBytes) : long.MaxValue;

    private uint BlocksOfHosts => SpaceLimit is null
        ? uint.MaxValue : (uint)Math.Clamp((SpaceLeft / BlockBytes) + Super.Unclaimed.Blocks, 0, uint.MaxValue);

    /// <summary>
    /// Blocks that only directories may take, so that files can be made, linked and moved on a full drive: one in 64,
    /// at most 4 MB, and always enough for one name.
    /// </summary>
    public uint BlocksForNames =>
        Super.Rules < 2 ? 0 : Math.Clamp(Super.BlockCount / 64, Directory.MaxNewBlocks, 1024);

    /// <summary>Whether a freed block becomes zeros, which take no room on the disks of the replicas.</summary>
    public bool ClearsFreed => Super.Rules > 1;

    /// <summary>
    /// A free block; its content is whatever it was before. The caller made sure that there is one. What was freed
    /// lately comes first: its page is in memory and in the image already, and who makes and removes files all day
    /// takes no more of the disk than they need at a time.
    /// </summary>
    public uint AllocateBlock()
    {
        ref Superblock super = ref ChangeSuper();
        BfsCore.BfsAssert.That(super.BlocksFree > 0);
        uint bit = FindFreed(super);
        if (bit < super.BlockHint)
        {
            super.FreedHint = bit + 1;
        }
        else
        {
            bit = FindFree(_layout.BlockBitmapPage, super.BlockHint, super.BlockCount);
            super.BlockHint = super.FreedHint = bit + 1 == super.BlockCount ? 0 : bit + 1;
        }
        SetBit(_layout.BlockBitmapPage, bit, true);
        super.BlocksFree--;
        return bit + 1;
    }

    public void FreeBlock(uint number)
    {
        SetBit(_layout.BlockBitmapPage, number - 1, false);
        if (ClearsFreed)
        {
            ClearBlock(number);
        }
        ref Superblock super = ref ChangeSuper();
        super.BlocksFree++;
        super.FreedHint = Math.Min(super.FreedHint, number - 1);
    }

    /// <summary>A free inode's number, lowest first; zero when there is none.</summary>
    public uint AllocateInode()
    {
        ref Superblock super = ref ChangeSuper();
        if (super.InodesFree == 0)
        {
            return 0;
        }
        uint number = FindFree(_layout.InodeBitmapPage, super.InodeHint, super.InodeCount + 1);
        SetBit(_layout.InodeBitmapPage, number, true);
        super.InodesFree--;
        super.InodeHint = number + 1;
        return number;
    }

    public void FreeInode(uint number)
    {
        SetBit(_layout.InodeBitmapPage, number, false);
        ref Superblock super = ref ChangeSuper();
        super.InodesFree++;
        super.InodeHint = Math.Min(super.InodeHint, number);
    }

    public bool InodeUsed(uint number) => GetBit(_layout.InodeBitmapPage, number);

    /// <summary>How many inodes are free from this one on: all that a single look at the bitmap tells.</summary>
    public uint InodesFreeFrom(uint number)
    {
        ulong used = BitmapWord(_layout.InodeBitmapPage, number / 64) >> (int)(number % 64);
        uint free = Math.Min((uint)System.Numerics.BitOperations.TrailingZeroCount(used), 64 - (number % 64));
        return Math.Min(free, Super.InodeCount + 1 - number);
    }

    public bool BlockUsed(uint number) => GetBit(_layout.BlockBitmapPage, number - 1);

    /// <summary>First orphan that a client holds, reserved inodes included; zero when there is none.</summary>
    public uint OrphanHead(int client) =>
        _region.Get<uint>((VolumeLayout.OrphanPage * BlockBytes) + (client * sizeof(uint)));

    public void SetOrphanHead(int client, uint inode) =>
        _region.Modify<uint>((VolumeLayout.OrphanPage * BlockBytes) + (client * sizeof(uint))) = inode;

    /// <summary>Clients whose orphans the volume can list.</summary>
    public static int MaxClients => BlockBytes / sizeof(uint);

    /// <summary>
    /// The first block that is free from <see cref="Superblock.FreedHint"/> on; <see cref="Superblock.BlockHint"/> or
    /// more if there is none nearby. What lies further away waits until the search for free blocks comes round: no
    /// operation goes through a whole full drive.
    /// </summary>
    private uint FindFreed(in Superblock super)
    {
        long word = super.FreedHint / 64;
        ulong ignore = (1UL << (int)(super.FreedHint % 64)) - 1;
        long end = Math.Min(word + FreedWindowWords, ((long)Math.Min(super.BlockHint, _layout.BlockCount) + 63) / 64);
        for (; word < end; word++)
        {
            ulong free = ~(BitmapWord(_layout.BlockBitmapPage, word) | ignore);
            ignore = 0;
            if (free != 0)
            {
                return (uint)(word * 64) + (uint)System.Numerics.BitOperations.TrailingZeroCount(free);
            }
        }
        return uint.MaxValue;
    }

    private ulong BitmapWord(uint bitmapPage, long word) =>
        _region.Get<ulong>(((long)bitmapPage * BlockBytes) + (word * 8));

    /// <summary>The first zero bit from a start, going round once. There must be one.</summary>
    private uint FindFree(uint bitmapPage, uint start, uint bits)
    {
        long words = ((long)bits + 63) / 64;
        long word = start / 64 % words;
        ulong ignore = start < bits ? (1UL << (int)(start % 64)) - 1 : 0;
        for (long i = 0; i <= words; i++)
        {
            ulong value = BitmapWord(bitmapPage, word) | ignore;
            ignore = 0;
            if (value != ulong.MaxValue)
            {
                uint bit = (uint)(word * 64) + (uint)System.Numerics.BitOperations.TrailingZeroCount(~value);
                if (bit < bits)
                {
                    return bit;
                }
            }
            word = word + 1 == words ? 0 : word + 1;
        }
        BfsCore.BfsAssert.Fail("a bitmap has no free bit though its count says so");
        return 0;
    }

    private bool GetBit(uint bitmapPage, uint bit) =>
        (BitmapWord(bitmapPage, bit / 64) & (1UL << (int)(bit % 64))) != 0;

    private void SetBit(uint bitmapPage, uint bit, bool used)
    {
        ref ulong word = ref _region.Modify<ulong>(((long)bitmapPage * BlockBytes) + (bit / 64 * 8));
        ulong mask = 1UL << (int)(bit % 64);
        BfsCore.BfsAssert.That((word & mask) != 0 != used);
        word = used ? word | mask : word & ~mask;
    }
}
