using System.Runtime.InteropServices;
using BfsCore.Model;
using BfsCore.State;
using BfsDrive.Protocol;

namespace BfsReplica.FileService.Storage;

/// <summary>
/// The on-disk structures of a drive, and its allocators. All state is in the region; only the layout is cached.
/// Inodes and the blocks of files are changed only through it, so that snapshots keep their content. A second instance
/// reads the drive as it was in a snapshot (<see cref="Select"/>).
/// </summary>
internal sealed class Volume
{
    public const int BlockBytes = PagedState.PageBytes;

    /// <summary>Blocks reserved for removals, so that a full drive can always be emptied.</summary>
    public const uint ReservedBlocks = 16;

    private static readonly Inode s_free;

    private readonly StateRegion _region;
    // Not read from the superblock, which an attacker may have changed before a recovery (simulator seed 9200594).
    private readonly VolumeLayout _layout;
    private readonly Bitmap _inodes;
    private readonly BlockMap _narrow;
    private readonly BlockMap _wide;
    private readonly BlockMap _narrowSystem;
    private readonly BlockMap _wideSystem;
    private uint _epoch;

    /// <summary>Of a view: the instance that it was made from.</summary>
    private Volume? _live;

    /// <param name="ownerUid">The owner of the root directory, if the region is blank.</param>
    /// <param name="ownerGid">Its group.</param>
    /// <param name="sharedRoot">Everybody may create files in it, and remove only their own.</param>
    public Volume(StateRegion region, uint ownerUid, uint ownerGid, long zoneBlocks = Zone.DefaultBlocks,
        bool sharedRoot = false)
        : this(region, VolumeLayout.For(region) with { ZoneBlocks = zoneBlocks })
    {
        if (region.Get<Superblock>(0).Magic == 0)
        {
            Format(ownerUid, ownerGid, sharedRoot);
        }
        BfsAssert.That(Super.Magic == Superblock.ExpectedMagic && Super.Version == Superblock.ExpectedVersion);
    }

    /// <summary>
    /// Opens a region of any content for inspection: the superblock is not trusted, and nothing is changed.
    /// </summary>
    public Volume(StateRegion region, in VolumeLayout layout)
    {
        BfsAssert.That(layout.Fits);
        _region = region;
        _layout = layout;
        _inodes = new Bitmap(region, layout, Part.InodeBitmap);
        Zones = new Zones(this, layout, new Bitmap(region, layout, Part.BlockBitmap));
        (_narrow, _wide) = (new BlockMap(this, Reach.Narrow, false), new BlockMap(this, Reach.Wide, false));
        (_narrowSystem, _wideSystem) = (new BlockMap(this, Reach.Narrow, true), new BlockMap(this, Reach.Wide, true));
        (Catalog, Versions) = (new SnapshotCatalog(this), new VersionTable(this));
        (Shared, Space) = (new SharedPages(this, Versions, Catalog), new VolumeSpace(this));
        Chunks = new ChunkTable(this);
        References = new ChunkReferences(this, Chunks);
        Shares = new QuotaShares(this);
        Keyrings = new KeyringTable(this);
    }

    public Zones Zones { get; }
    public VolumeSpace Space { get; }
    public SnapshotCatalog Catalog { get; }
    public VersionTable Versions { get; }
    public SharedPages Shared { get; }

    public ChunkTable Chunks { get; }

    public ChunkReferences References { get; }

    public QuotaShares Shares { get; }

    public KeyringTable Keyrings { get; }

    public ref readonly VolumeLayout Layout => ref _layout;

    /// <summary>The snapshot that this instance reads; 0 for the live drive.</summary>
    public uint SnapshotId { get; private set; }

    /// <summary>The date of that snapshot.</summary>
    public long SnapshotClockNanos { get; private set; }

    /// <summary>Another instance over the same region, in which a snapshot can be selected.</summary>
    public Volume NewView() => new(_region, _layout) { _live = this };

    /// <summary>From now on inodes and blocks read as they were in a snapshot, and must not be changed.</summary>
    public Volume Select(in Snapshot snapshot)
    {
        (SnapshotId, _epoch, SnapshotClockNanos) = (snapshot.Id, snapshot.Epoch, snapshot.ClockNanos);
        Version = _live!.Version;
        return this;
    }

    /// <returns>False if no readable snapshot has this ID.</returns>
    public bool TrySelect(uint id)
    {
        int place = Catalog.FindReadable(id);
        if (place >= 0)
        {
            Select(Catalog[place]);
        }
        return place >= 0;
    }

    public FileHandle HandleOf(uint number, in Inode inode) =>
        SnapshotId == 0 ? new FileHandle(number, inode.Generation) : SnapshotWire.HandleOf(SnapshotId, number);

    /// <summary>The handle that a file has, or had, on the live drive; the default for the number 0.</summary>
    public FileHandle HandleOf(uint number) =>
        number == 0 ? default : new FileHandle(number, PeekInode(number).Generation);

    /// <summary>Whether the file with a handle of the live drive has a name in this instance.</summary>
    public bool IsLive(FileHandle file) =>
        PeekInode(file.Inode) is { Nlink: > 0 } inode && inode.Generation == file.Generation;

    /// <summary>Whether an entry of a directory would take the name of the snapshots' directory.</summary>
    public bool IsSnapshotsName(uint directory, scoped ReadOnlySpan<byte> name) => directory == FileHandle.Root.Inode
        && SnapshotId == 0 && Super.Snapshots.Count > 0 && name.SequenceEqual(SnapshotWire.DirectoryName);

    /// <summary>The block map for the drive's own files.</summary>
    public BlockMap SystemMap(Reach reach) => reach == Reach.Wide ? _wideSystem : _narrowSystem;

    /// <summary>The block map for a file with these flags; for an inline file, the one it gets when it grows.</summary>
    public BlockMap MapOf(InodeFlags flags) =>
        ((flags & InodeFlags.Inline) != 0 ? Zones.Count > (int)Reach.Narrow : (flags & InodeFlags.Wide) != 0)
            ? _wide : _narrow;

    /// <summary>
    /// Before each mutation: the first one with <see cref="Feature.LargeDrives"/> initializes the superblock's new
    /// fields, for which only the used part of the bitmaps is read. The first one after a resize counts the new space.
    /// </summary>
    public void Upgrade()
    {
        if (Has(Feature.LargeDrives) && !Super.HasZones)
        {
            long bits = _layout.FoundingInodes + 1;
            ChangeSuper().InodesEnd = (uint)_inodes.CountUsed(0, bits, bits - Super.InodesFree).End;
            Zones.Split();
        }
        if (_layout.AddedPages > 0)
        {
            Zones.Grow();
            AddInodes();
        }
    }

    /// <summary>New inodes wait for the end of the quota scan, whose position depends on their number.</summary>
    public bool CanAddInodes => _layout.AddedPages > 0 && Super.InodeCount < _layout.InodeCount && !Super.IsCounting;

    private void AddInodes()
    {
        if (CanAddInodes)
        {
            ref Superblock super = ref ChangeSuper();
            uint added = _layout.InodeCount - super.InodeCount;
            (super.InodeCount, super.InodesFree) = (super.InodeCount + added, super.InodesFree + added);
            // They count as scanned for every quota.
            if (super.ToCount != 0)
            {
                super.Counted += added;
            }
        }
    }

    public ref readonly Superblock Super => ref _region.Get<Superblock>(0);

    public ref Superblock ChangeSuper() => ref _region.Modify<Superblock>(0);

    /// <summary>Writes the superblock and the root directory. Zeroed bitmaps mean that everything is free.</summary>
    private void Format(uint ownerUid, uint ownerGid, bool sharedRoot)
    {
        ref Superblock super = ref ChangeSuper();
        super.Magic = Superblock.ExpectedMagic;
        super.Version = Superblock.ExpectedVersion;
        super.InodeBitmapPage = _layout.InodeBitmapPage;
        super.BlockBitmapPage = _layout.BlockBitmapPage;
        super.InodeTablePage = _layout.InodeTablePage;
        super.DataPage = _layout.DataPage;
        super.InodeCount = _layout.FoundingInodes;
        super.BlockCount = _layout.NarrowBlockCount;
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

    /// <summary>Set for each request; null unless that is a large step of background work.</summary>
    public FreeingBudget? Freeing { get; set; }

    /// <summary>Whether this is a large step, and it may go on.</summary>
    public bool MayFreeMore => Freeing is { IsSpent: false };

    /// <summary>Notified before each inode is changed; null while there are no quotas.</summary>
    public QuotaUsage? Usage { get; set; }

    public ref readonly Inode GetInode(uint number)
    {
        Touched?.ReadObject(SnapshotId == 0 ? number : SnapshotWire.HandleOf(SnapshotId, number).Inode);
        return ref PeekInode(number);
    }

    /// <summary>An inode, to read without a lease: no cached result depends on it.</summary>
    public ref readonly Inode PeekInode(uint number)
    {
        InodeReads++;
        long offset = InodeAt(number);
        if (SnapshotId == 0)
        {
            return ref _region.Get<Inode>(offset);
        }
        // Nameless inodes change without a copy, so they are no part of a snapshot.
        return ref offset < BlockBytes || _region.Get<Inode>(offset).Nlink == 0
            ? ref s_free : ref _region.Get<Inode>(offset);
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
        if (Super.Snapshots.SharedBefore > 0 && _region.Get<Inode>(InodeAt(number)).Nlink > 0)
        {
            PreserveInode(number);
        }
        return ref ChangeAccounting(number);
    }

    /// <summary>An inode that may have no name, to give it one.</summary>
    public ref Inode ChangeToName(uint number)
    {
        PreserveInode(number);
        return ref ChangeAccounting(number);
    }

    private void PreserveInode(uint number)
    {
        long page = _layout.PageOfInode(number);
        if (Shared.IsShared(page))
        {
            bool isEmpty = true;
            foreach (ref readonly Inode inode in MemoryMarshal.Cast<byte, Inode>(Page(page)))
            {
                isEmpty &= inode.Nlink == 0;
            }
            Shared.Preserve(page, isEmpty);
        }
    }

    /// <summary>An inode, to change fields that clients or quotas see, but not snapshots. Needs no space.</summary>
    public ref Inode ChangeAccounting(uint number)
    {
        ref Inode inode = ref _region.Modify<Inode>(InodeAt(number));
        // No other client has a new or private inode cached, though its lease may list the number from an earlier file.
        if (Own.Exists && inode.CtimeNanos == 0 && number != FileHandle.Root.Inode)
        {
            Touched?.ReadObject(number);
        }
        else if (Own.IsPrivate(inode))
        {
            Touched?.ChangePrivateObject(number);
        }
        else
        {
            Touched?.ChangeObject(number);
        }
        Usage?.Note(number, inode);
        return ref inode;
    }

    /// <summary>The offset of an inode in the region.</summary>
    public long InodeAt(uint number) =>
        (Locate(_layout.PageOfInode(number)) * BlockBytes) + (number % VolumeLayout.InodesPerPage * Inode.SizeBytes);

    /// <summary>Where a page's content is for this instance; 0 if the snapshot has none.</summary>
    private long Locate(long page) => SnapshotId == 0 ? page : Versions.Locate(page, _epoch);

    public ReadOnlySpan<byte> Page(long number) => _region.Read(number * BlockBytes, BlockBytes);

    /// <summary>A data block, to read. Blocks are numbered from 1; 0 is a hole.</summary>
    public ReadOnlySpan<byte> Block(long number)
    {
        BlockReads++;
        return _region.Read(OffsetOf(number), BlockBytes);
    }

    public Span<byte> ChangeBlock(long number, int offset, int length) =>
        _region.Modify(Unshare(number) + offset, length);

    public Span<byte> ChangeBlock(long number) => _region.Modify(Unshare(number), BlockBytes);

    /// <returns>The offset of a block, which no snapshot refers to from now on.</returns>
    private long Unshare(long number)
    {
        long page = _layout.PageOfBlock(number);
        if (Shared.IsShared(page))
        {
            Shared.Preserve(page);
        }
        return page * BlockBytes;
    }

    /// <summary>A block that the drive keeps for itself, to read. No snapshot contains it.</summary>
    public ReadOnlySpan<byte> SystemBlock(long number) => Page(_layout.PageOfBlock(number));

    public Span<byte> ChangeSystemBlock(long number) =>
        _region.Modify(_layout.PageOfBlock(number) * BlockBytes, BlockBytes);

    /// <summary>Allocates a zeroed block of that kind. The caller has checked the space.</summary>
    public long AllocateSystemBlock(Reach reach = Reach.Near)
    {
        long number = Zones.Allocate(reach);
        ChangeSystemBlock(number).Clear();
        return number;
    }

    /// <summary>Zeroes a block that was just allocated; costs nothing if it is zero already.</summary>
    public void ClearBlock(long number) => _region.ClearPage(OffsetOf(number));

    /// <summary>The deferred free that is stored in a data block, to read.</summary>
    public ref readonly DeferredFree GetDeferred(long number) => ref _region.Get<DeferredFree>(OffsetOf(number));

    public ref DeferredFree ChangeDeferred(long number) => ref _region.Modify<DeferredFree>(OffsetOf(number));

    /// <summary>The partial delegation in an active slot, to read.</summary>
    public ref readonly PartialDelegation GetDelegation(int slot) =>
        ref _region.Get<PartialDelegation>(OffsetOf(Super.Delegations.Slots[slot].Block));

    public ref PartialDelegation ChangeDelegation(int slot) =>
        ref _region.Modify<PartialDelegation>(OffsetOf(Super.Delegations.Slots[slot].Block));

    /// <summary>Sets <see cref="Own"/> to the delegation of a request's client.</summary>
    public void FindOwnDelegation(int client) => Own = Super.Delegations.ActiveSlotOf(client) is >= 0 and var slot
        ? new OwnDelegation(DelegationMark.Held(slot, Super.Delegations.Slots[slot].Serial),
            GetDelegation(slot).GrantedNanos)
        : default;

    public void EndDelegation(int slot)
    {
        ref DelegationTable table = ref ChangeSuper().Delegations;
        FreeSystemBlock(table.Slots[slot].Block);
        ChangeSuper().Snapshots.AwaitedSlots &= ~(1UL << slot);
        table.Slots[slot].Block = 0;
        table.Count--;
        Shares.End(slot);
        if (slot == Own.Slot)
        {
            Own = default;
        }
    }

    public BlockMap MapOf(in DeferredFree entry) =>
        entry.IsShared ? MapOf(entry.Flags) : SystemMap(MapOf(entry.Flags).Reach);

    /// <summary>Whether the deferred blocks are counted by their file; otherwise the superblock counts them.</summary>
    public bool IsCountedByOwner(in DeferredFree entry)
    {
        ref readonly Inode inode = ref GetInode(entry.Owner);
        return inode.IsRegular && inode.TruncationId == entry.TruncationId;
    }

    /// <summary>Makes a data block a copy of <paramref name="content"/>.</summary>
    public void SetBlock(long number, ReadOnlySpan<byte> content) => _region.SetPage(Unshare(number), content);

    /// <inheritdoc cref="StateRegion.Preload"/>
    public void PreloadBlock(long number) => _region.Preload(OffsetOf(number));

    /// <summary>The page-aligned offset of a data block in the region.</summary>
    public long OffsetOf(long number)
    {
        long page = Locate(_layout.PageOfBlock(number));
        BfsAssert.That(page != 0);
        return page * BlockBytes;
    }

    /// <summary>Including one that is pending or being deleted.</summary>
    public bool HasSnapshots => Super.Snapshots.Count > 0;

    /// <summary>The protocol version in force for the current request.</summary>
    public int Version { get; set; }

    /// <summary>The agreed, strictly increasing time of the current request.</summary>
    public long TimeNanos { get; set; }

    /// <inheritdoc cref="ExecutionContext.DataFragments"/>
    public int DataFragments { get; set; }

    public bool Has(Feature feature) => feature.IsIn(Version);

    public bool Has(Rule rule) => rule.IsIn(Super.Rules);

    /// <summary>Whether freed blocks are zeroed, so that they take no space on the replicas' disks.</summary>
    public bool ClearsFreed => Has(Rule.ZeroedFreeBlocks);

    /// <summary>Allocates a metadata block, without clearing it. The caller has checked the space.</summary>
    public uint AllocateBlock() => (uint)AllocateBlock(Reach.Near);

    public long AllocateBlock(Reach reach)
    {
        long number = Zones.Allocate(reach);
        Shared.NoteBirth(_layout.PageOfBlock(number));
        return number;
    }

    /// <summary>Allocates a block for bulk data, without clearing it. The caller has checked the space.</summary>
    /// <param name="replaced">The block whose place it takes, which is freed; 0: none.</param>
    public long AllocateBulkBlock(Reach reach, long replaced)
    {
        long number = Zones.AllocateBulk(reach, replaced != 0 && !Shared.IsShared(_layout.PageOfBlock(replaced)));
        Shared.NoteBirth(_layout.PageOfBlock(number));
        if (replaced != 0)
        {
            FreeBlock(replaced);
        }
        return number;
    }

    /// <summary>Frees a block of a file or directory, unless a snapshot contains it.</summary>
    public void FreeBlock(long number)
    {
        long page = _layout.PageOfBlock(number);
        if (Shared.IsShared(page))
        {
            Freeing?.ChargePage(page);
            Shared.Hold(page);
        }
        else
        {
            FreeSystemBlock(number);
        }
    }

    public void FreeSystemBlock(long number)
    {
        Freeing?.ChargePage(_layout.PageOfBlock(number));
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
