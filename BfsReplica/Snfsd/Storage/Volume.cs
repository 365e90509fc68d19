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

    private readonly StateRegion _region;
    // Never as the superblock has it: while a replica recovers, that may be what an attacker left (simulator seed
    // 9200594).
    private readonly VolumeLayout _layout;
    private readonly Bitmap _inodes;
    private readonly BlockMap _narrow;
    private readonly BlockMap _wide;

    /// <param name="ownerUid">Who owns the root directory if the region is blank.</param>
    /// <param name="ownerGid">Its group.</param>
    public Volume(StateRegion region, uint ownerUid, uint ownerGid, long zoneBlocks = Zone.UsualBlocks)
        : this(region, VolumeLayout.For(region.SizeBytes) with { ZoneBlocks = zoneBlocks })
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
        _inodes = new Bitmap(region, layout.InodeBitmapPage);
        Zones = new Zones(this, layout, new Bitmap(region, layout.BlockBitmapPage));
        (_narrow, _wide) = (new BlockMap(this, Reach.Narrow), new BlockMap(this, Reach.Wide));
    }

    public Zones Zones { get; }

    /// <summary>
    /// The map of a file with these flags; if its content is in the inode, the one that it gets when it grows.
    /// </summary>
    public BlockMap MapOf(InodeFlags flags) =>
        ((flags & InodeFlags.Inline) != 0 ? Zones.Count > (int)Reach.Narrow : (flags & InodeFlags.Wide) != 0)
            ? _wide : _narrow;

    /// <summary>
    /// Before each change: the first of version 5 adds to the superblock what that has more. The bitmaps are read as
    /// far as they are in use.
    /// </summary>
    public void FollowVersion()
    {
        if (Version >= 5 && !Super.HasZones)
        {
            long bits = _layout.InodeCount + 1;
            ChangeSuper().InodesEnd = (uint)_inodes.CountUsed(0, bits, bits - Super.InodesFree).End;
            Zones.Divide();
        }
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
        super.BlockCount = layout.NarrowBlockCount;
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
        return ref PeekInode(number);
    }

    /// <summary>The same without a lease: what clients cache does not depend on it.</summary>
    public ref readonly Inode PeekInode(uint number)
    {
        InodeReads++;
        return ref _region.Get<Inode>(InodeAt(number));
    }

    /// <summary>An inode, to change fields that neither clients nor quotas see.</summary>
    public ref Inode ChangeBookkeeping(uint number) => ref _region.Modify<Inode>(InodeAt(number));

    /// <summary>How often an inode was read. Not part of the state: only differences mean anything.</summary>
    public long InodeReads { get; private set; }

    /// <summary>The same for data blocks.</summary>
    public long BlockReads { get; private set; }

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
    public ReadOnlySpan<byte> Block(long number)
    {
        BlockReads++;
        return _region.Read(OffsetOf(number), BlockBytes);
    }

    /// <summary>Part of a data block, to change.</summary>
    public Span<byte> ChangeBlock(long number, int offset, int length) =>
        _region.Modify(OffsetOf(number) + offset, length);

    public Span<byte> ChangeBlock(long number) => _region.Modify(OffsetOf(number), BlockBytes);

    /// <summary>Makes a data block zeros; one that has been that takes no time and no memory.</summary>
    public void ClearBlock(long number) => _region.ClearPage(OffsetOf(number));

    /// <summary>What waits to be freed and is noted in a data block, to read.</summary>
    public ref readonly Remains GetRemains(long number) => ref _region.Get<Remains>(OffsetOf(number));

    /// <summary>The same, to change.</summary>
    public ref Remains ChangeRemains(long number) => ref _region.Modify<Remains>(OffsetOf(number));

    /// <summary>Whether a file still counts the blocks that wait to be freed; else the superblock does.</summary>
    public bool IsCountedByOwner(in Remains remains)
    {
        ref readonly Inode inode = ref GetInode(remains.Owner);
        return inode.IsRegular && inode.Shortened == remains.Shortened;
    }

    /// <summary>Makes a data block a copy of <paramref name="content"/>.</summary>
    public void SetBlock(long number, ReadOnlySpan<byte> content) => _region.SetPage(OffsetOf(number), content);

    /// <summary>Where in the region a data block starts: a page's start.</summary>
    public long OffsetOf(long number) => (_layout.DataPage + number - 1) * BlockBytes;

    /// <summary>Free blocks that content may take.</summary>
    public long BlocksAvailable =>
        Math.Min(BlocksUnused - Math.Min(BlocksUnused, ReservedBlocks + BlocksForNames), BlocksOfHosts);

    /// <summary>
    /// Those that a client may count on when it answers changes itself: none if directories may find no room.
    /// </summary>
    public long BlocksPromised =>
        Zones.Count > 1 && Zones.FreeIn(Reach.Near) < BlocksForNames / 2 ? 0 : BlocksAvailable;

    /// <summary>Free blocks with those that are reserved.</summary>
    public long BlocksFree => Math.Min(BlocksUnused, BlocksOfHosts);

    /// <summary>Blocks that there are, or would be if the hosts' disks were large enough.</summary>
    public long BlockCount => Zones.Blocks + BlocksToCome - BlocksUnused + BlocksFree;

    /// <summary>With those of files that are kept only while there is room, or are being freed.</summary>
    private long BlocksUnused => Zones.FreeIn(Reach.Wide) + BlocksToCome + Super.UnclaimedBlocks + Super.RemainsBlocks;

    /// <summary>Those that the next change finds, see <see cref="FollowVersion"/>.</summary>
    private long BlocksToCome => Version >= 5 ? _layout.BlockCount - Zones.Blocks : 0;

    /// <summary>
    /// So many bytes may be in use as the hosts' disks can take, which the replicas have agreed on; null while there is
    /// no limit. Of the operation that is being executed.
    /// </summary>
    public long? SpaceLimit { get; set; }

    /// <summary>Of the operation that is executed: the version that the replicas agreed to use.</summary>
    public int Version { get; set; }

    /// <summary>What the drive takes of the hosts' disks.</summary>
    public long SpaceUsed => ((Zones.Blocks - Zones.FreeIn(Reach.Wide)) * BlockBytes)
        + ((long)(Super.InodeCount - Super.InodesFree) * Inode.SizeBytes);

    /// <summary>
    /// What they can take beyond that, once what waits to be freed is free; negative if they have less.
    /// </summary>
    public long SpaceLeft =>
        SpaceLimit is { } limit ? limit - SpaceUsed + (Super.RemainsBlocks * BlockBytes) : long.MaxValue;

    private long BlocksOfHosts =>
        SpaceLimit is null ? long.MaxValue : Math.Max(0, (SpaceLeft / BlockBytes) + Super.UnclaimedBlocks);

    /// <summary>
    /// Blocks that only directories may take, so that files can be made, linked and moved on a full drive: one in 64,
    /// at most 4 MB, and always enough for one name. With several zones one in 256, as directories have nothing of what
    /// becomes free in the others.
    /// </summary>
    public long BlocksForNames => Super.Rules < 2 ? 0
        : Math.Max(Directory.MaxNewBlocks, Zones.Count > 1 ? Zones.Blocks / 256 : Math.Min(Zones.Blocks / 64, 1024));

    /// <summary>Whether a freed block becomes zeros, which take no room on the disks of the replicas.</summary>
    public bool ClearsFreed => Super.Rules > 1;

    /// <summary>
    /// A free block for what is no file's content, with whatever it held before. The caller made sure of one.
    /// </summary>
    public uint AllocateBlock() => (uint)Zones.Take(Reach.Near);

    public void FreeBlock(long number)
    {
        Zones.GiveBack(number);
        if (ClearsFreed)
        {
            ClearBlock(number);
        }
    }

    /// <summary>A free inode's number, lowest first; zero when there is none.</summary>
    public uint AllocateInode()
    {
        ref Superblock super = ref ChangeSuper();
        if (super.InodesFree == 0)
        {
            return 0;
        }
        uint number = (uint)_inodes.FindFree(0, super.InodeHint, _layout.InodeCount + 1);
        _inodes.Set(number, used: true);
        super.InodesFree--;
        super.InodeHint = number + 1;
        super.InodesEnd = super.HasZones ? Math.Max(super.InodesEnd, number + 1) : 0;
        return number;
    }

    public void FreeInode(uint number)
    {
        _inodes.Set(number, used: false);
        ref Superblock super = ref ChangeSuper();
        super.InodesFree++;
        super.InodeHint = Math.Min(super.InodeHint, number);
    }

    public bool InodeUsed(uint number) => _inodes.IsUsed(number);

    /// <summary>No inode behind this one is in use.</summary>
    public uint LastInode => Super.HasZones ? Math.Min(Super.InodesEnd - 1, _layout.InodeCount) : _layout.InodeCount;

    /// <summary>How many inodes are free from this one on: all that a single look at the bitmap tells.</summary>
    public uint InodesFreeFrom(uint number)
    {
        uint free = number > LastInode ? uint.MaxValue
            : Math.Min((uint)ulong.TrailingZeroCount(_inodes.WordFrom(number)), 64 - (number % 64));
        return Math.Min(free, Super.InodeCount + 1 - number);
    }

    /// <summary>First orphan that a client holds, reserved inodes included; zero when there is none.</summary>
    public uint OrphanHead(int client) =>
        _region.Get<uint>((VolumeLayout.OrphanPage * BlockBytes) + (client * sizeof(uint)));

    public void SetOrphanHead(int client, uint inode) =>
        _region.Modify<uint>((VolumeLayout.OrphanPage * BlockBytes) + (client * sizeof(uint))) = inode;

    /// <summary>Clients whose orphans the volume can list.</summary>
    public const int MaxClients = BlockBytes / sizeof(uint);
}
