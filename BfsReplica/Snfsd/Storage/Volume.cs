using BfsCore.FileProtocol;
using BfsCore.State;

namespace BfsReplica.Snfsd;

/// <summary>
/// The on-disk structures of a drive, and its allocators. All state is in the region; only the layout is cached.
/// </summary>
internal sealed class Volume
{
    public const int BlockBytes = PagedState.PageBytes;

    /// <summary>Blocks reserved for removals, so that a full drive can always be emptied.</summary>
    public const uint ReservedBlocks = 16;

    private readonly StateRegion _region;
    // Not read from the superblock, which an attacker may have changed before a recovery (simulator seed 9200594).
    private readonly VolumeLayout _layout;
    private readonly Bitmap _inodes;
    private readonly BlockMap _narrow;
    private readonly BlockMap _wide;

    /// <param name="ownerUid">The owner of the root directory, if the region is blank.</param>
    /// <param name="ownerGid">Its group.</param>
    /// <param name="sharedRoot">Everybody may create files in it, and remove only their own.</param>
    public Volume(StateRegion region, uint ownerUid, uint ownerGid, long zoneBlocks = Zone.DefaultBlocks,
        bool sharedRoot = false)
        : this(region, VolumeLayout.For(region.SizeBytes) with { ZoneBlocks = zoneBlocks })
    {
        if (region.Get<Superblock>(0).Magic == 0)
        {
            Format(ownerUid, ownerGid, sharedRoot);
        }
        BfsCore.BfsAssert.That(Super.Magic == Superblock.ExpectedMagic && Super.Version == Superblock.ExpectedVersion);
    }

    /// <summary>
    /// Opens a region of any content for inspection: the superblock is not trusted, and nothing is changed.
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

    public VolumeLayout Layout => _layout;

    /// <summary>The block map for a file with these flags; for an inline file, the one it gets when it grows.</summary>
    public BlockMap MapOf(InodeFlags flags) =>
        ((flags & InodeFlags.Inline) != 0 ? Zones.Count > (int)Reach.Narrow : (flags & InodeFlags.Wide) != 0)
            ? _wide : _narrow;

    /// <summary>
    /// Before each mutation: the first one with <see cref="Feature.LargeDrives"/> initializes the superblock's new
    /// fields. Only the used part of the bitmaps is read.
    /// </summary>
    public void Upgrade()
    {
        if (Has(Feature.LargeDrives) && !Super.HasZones)
        {
            long bits = _layout.InodeCount + 1;
            ChangeSuper().InodesEnd = (uint)_inodes.CountUsed(0, bits, bits - Super.InodesFree).End;
            Zones.Split();
        }
    }

    /// <summary>The superblock, to read.</summary>
    public ref readonly Superblock Super => ref _region.Get<Superblock>(0);

    /// <summary>The superblock, to change.</summary>
    public ref Superblock ChangeSuper() => ref _region.Modify<Superblock>(0);

    /// <summary>Writes the superblock and the root directory. Zeroed bitmaps mean that everything is free.</summary>
    private void Format(uint ownerUid, uint ownerGid, bool sharedRoot)
    {
        VolumeLayout layout = _layout;
        ref Superblock super = ref ChangeSuper();
        super.Magic = Superblock.ExpectedMagic;
        super.Version = Superblock.ExpectedVersion;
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
        root.Mode = ModeBits.Directory | (sharedRoot ? ModeBits.Sticky | 0x1ff : 0x1ed);
        root.Nlink = 2;
        root.Uid = ownerUid;
        root.Gid = ownerGid;
        root.Parent = 1;
        root.Flags = InodeFlags.Inline;
    }

    public bool InodeExists(uint number) => number >= 1 && number <= Super.InodeCount;

    /// <summary>Records the inodes that a request reads and changes, for leases; null if not needed.</summary>
    public BfsCore.TouchedParts? Touched { get; set; }

    /// <summary>Set for each request.</summary>
    public OwnDelegation Own { get; set; }

    /// <summary>Notified before each inode is changed; null while there are no quotas.</summary>
    public QuotaUsage? Usage { get; set; }

    /// <summary>An inode, to read.</summary>
    public ref readonly Inode GetInode(uint number)
    {
        Touched?.ReadObject(number);
        return ref PeekInode(number);
    }

    /// <summary>An inode, to read without a lease: no cached result depends on it.</summary>
    public ref readonly Inode PeekInode(uint number)
    {
        InodeReads++;
        return ref _region.Get<Inode>(InodeAt(number));
    }

    /// <summary>An inode, to change fields that neither clients nor quotas see.</summary>
    public ref Inode ChangeBookkeeping(uint number) => ref _region.Modify<Inode>(InodeAt(number));

    /// <summary>Counts inode reads. Not part of the state: only differences are meaningful.</summary>
    public long InodeReads { get; private set; }

    /// <summary>Counts block reads, like <see cref="InodeReads"/>.</summary>
    public long BlockReads { get; private set; }

    /// <summary>An inode, to change. Must also be called to change a file's blocks or a directory's entries.</summary>
    public ref Inode ChangeInode(uint number)
    {
        ref Inode inode = ref _region.Modify<Inode>(InodeAt(number));
        // No other client has a new or private inode cached, though its lease may list the number from an earlier file.
        if (Own.Exists && ((inode.CtimeNanos == 0 && number != FileHandle.Root.Inode) || Own.IsPrivate(inode)))
        {
            Touched?.ReadObject(number);
        }
        else
        {
            Touched?.ChangeObject(number);
        }
        Usage?.Note(number, inode);
        return ref inode;
    }

    /// <summary>The offset of an inode in the region.</summary>
    public long InodeAt(uint number) => ((long)_layout.InodeTablePage * BlockBytes) + ((long)number * Inode.SizeBytes);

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

    /// <summary>Zeroes a data block; costs nothing if it is zero already.</summary>
    public void ClearBlock(long number) => _region.ClearPage(OffsetOf(number));

    /// <summary>The deferred free that is stored in a data block, to read.</summary>
    public ref readonly DeferredFree GetDeferred(long number) => ref _region.Get<DeferredFree>(OffsetOf(number));

    /// <summary>The deferred free that is stored in a data block, to change.</summary>
    public ref DeferredFree ChangeDeferred(long number) => ref _region.Modify<DeferredFree>(OffsetOf(number));

    /// <summary>The partial delegation in an active slot, to read.</summary>
    public ref readonly PartialDelegation GetDelegation(int slot) =>
        ref _region.Get<PartialDelegation>(OffsetOf(Super.Delegations.Slots[slot].Block));

    /// <summary>The partial delegation in an active slot, to change.</summary>
    public ref PartialDelegation ChangeDelegation(int slot) =>
        ref _region.Modify<PartialDelegation>(OffsetOf(Super.Delegations.Slots[slot].Block));

    /// <summary>Whether the deferred blocks are counted by their file; otherwise the superblock counts them.</summary>
    public bool IsCountedByOwner(in DeferredFree entry)
    {
        ref readonly Inode inode = ref GetInode(entry.Owner);
        return inode.IsRegular && inode.TruncationId == entry.TruncationId;
    }

    /// <summary>Makes a data block a copy of <paramref name="content"/>.</summary>
    public void SetBlock(long number, ReadOnlySpan<byte> content) => _region.SetPage(OffsetOf(number), content);

    /// <summary>The page-aligned offset of a data block in the region.</summary>
    public long OffsetOf(long number) => (_layout.DataPage + number - 1) * BlockBytes;

    /// <summary>Free blocks that file content may use.</summary>
    public long BlocksAvailable =>
        Math.Min(BlocksUnused - Math.Min(BlocksUnused, ReservedBlocks + BlocksForNames), BlocksOnDisks);

    /// <summary>
    /// Blocks that the holder of the delegation may rely on: none if directories could run out of space.
    /// </summary>
    public long BlocksPromised =>
        Zones.Count > 1 && Zones.FreeIn(Reach.Near) < BlocksForNames / 2 ? 0 : BlocksAvailable;

    /// <summary>Free blocks, including the reserved ones.</summary>
    public long BlocksFree => Math.Min(BlocksUnused, BlocksOnDisks);

    /// <summary>The size of the drive in blocks, reduced to what the hosts' disks can hold.</summary>
    public long BlockCount => Zones.Blocks + BlocksAfterUpgrade - BlocksUnused + BlocksFree;

    /// <summary>Free blocks, plus deferred ones and those of retained files that can be evicted.</summary>
    private long BlocksUnused =>
        Zones.FreeIn(Reach.Wide) + BlocksAfterUpgrade + Super.UnclaimedBlocks + Super.DeferredBlocks;

    /// <summary>Blocks that the next <see cref="Upgrade"/> adds.</summary>
    private long BlocksAfterUpgrade => Has(Feature.LargeDrives) ? _layout.BlockCount - Zones.Blocks : 0;

    /// <summary>The agreed limit of <see cref="SpaceUsed"/> for the current request; null if there is none.</summary>
    public long? SpaceLimit { get; set; }

    /// <summary>The protocol version in force for the current request.</summary>
    public int Version { get; set; }

    public bool Has(Feature feature) => feature.IsIn(Version);

    public bool Has(Rule rule) => rule.IsIn(Super.Rules);

    /// <summary>Bytes that the drive occupies on the hosts' disks.</summary>
    public long SpaceUsed => ((Zones.Blocks - Zones.FreeIn(Reach.Wide)) * BlockBytes)
        + ((long)(Super.InodeCount - Super.InodesFree) * Inode.SizeBytes);

    /// <summary>Bytes left under the limit once the deferred blocks are free; negative above the limit.</summary>
    public long SpaceLeft =>
        SpaceLimit is { } limit ? limit - SpaceUsed + (Super.DeferredBlocks * BlockBytes) : long.MaxValue;

    private long BlocksOnDisks =>
        SpaceLimit is null ? long.MaxValue : Math.Max(0, (SpaceLeft / BlockBytes) + Super.UnclaimedBlocks);

    /// <summary>
    /// Blocks reserved for directories, so that files can be created, linked and moved on a full drive: one in 64, at
    /// most 4 MB, and always enough for one name. With several zones one in 256, because directories cannot use blocks
    /// that are freed in the other zones.
    /// </summary>
    public long BlocksForNames => !Has(Rule.BlocksForNames) ? 0
        : Math.Max(Directory.MaxNewBlocks, Zones.Count > 1 ? Zones.Blocks / 256 : Math.Min(Zones.Blocks / 64, 1024));

    /// <summary>Whether freed blocks are zeroed, so that they take no space on the replicas' disks.</summary>
    public bool ClearsFreed => Has(Rule.ZeroedFreeBlocks);

    /// <summary>Allocates a metadata block, without clearing it. The caller has checked the space.</summary>
    public uint AllocateBlock() => (uint)Zones.Allocate(Reach.Near);

    public void FreeBlock(long number)
    {
        Zones.Free(number);
        if (ClearsFreed)
        {
            ClearBlock(number);
        }
    }

    /// <summary>Allocates the lowest free inode; 0 if there is none.</summary>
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
        Touched?.DeleteObject(number);
    }

    public bool InodeUsed(uint number) => _inodes.IsUsed(number);

    /// <summary>No higher inode is in use.</summary>
    public uint LastInode => Super.HasZones ? Math.Min(Super.InodesEnd - 1, _layout.InodeCount) : _layout.InodeCount;

    /// <summary>The length of the run of free inodes from this one, as far as one word of the bitmap shows.</summary>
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

    /// <summary>The number of orphan lists.</summary>
    public const int MaxClients = BlockBytes / sizeof(uint);
}
