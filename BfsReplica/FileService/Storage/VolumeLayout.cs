using BfsCore.State;

namespace BfsReplica.FileService.Storage;

/// <summary>The arrays of pages that make up a volume, in the order in which they lie.</summary>
internal enum Part
{
    InodeBitmap,
    BlockBitmap,
    InodeTable,
    Data,
}

/// <summary>
/// The first page of each part of a region, which depends on the region's founding size alone. What a resize has added
/// is divided into groups of 4 MB, in each of which all parts continue, so nothing ever moves.
/// </summary>
/// <param name="FoundingPages">Where the groups begin.</param>
internal readonly record struct VolumeLayout(long FoundingPages, uint FoundingInodes, uint InodeBitmapPage,
    uint BlockBitmapPage, uint InodeTablePage, uint DataPage)
{
    /// <summary>The page of the orphan lists, one head for each client.</summary>
    public const int OrphanPage = 1;

    public const int InodesPerPage = Volume.BlockBytes / Inode.SizeBytes;

    private const int BitsPerPage = Bitmap.BitsPerPage;
    private const long RegionBytesPerInode = 8 * 1024;
    private const int MaxInodes = 1 << 30;

    // A group has a page for each bitmap, which is more than it needs; unused pages take no space on the disks.
    private const int GroupInodePages = 64, GroupBlocks = 1024;
    private const int GroupHeadPages = 2 + GroupInodePages, GroupPages = GroupHeadPages + GroupBlocks;

    public static VolumeLayout For(StateRegion region) =>
        For(region.FoundingBytes) with { AddedPages = (region.SizeBytes - region.FoundingBytes) / Volume.BlockBytes };

    public static VolumeLayout For(long foundingBytes)
    {
        long pages = foundingBytes / Volume.BlockBytes;
        uint inodes = (uint)Math.Clamp(foundingBytes / RegionBytesPerInode, 64, MaxInodes);
        uint inodeBitmap = OrphanPage + 1;
        uint blockBitmap = inodeBitmap + ((inodes + 1 + BitsPerPage - 1) / BitsPerPage);
        uint table = blockBitmap + (uint)((pages + BitsPerPage - 1) / BitsPerPage);
        uint data = table
            + (uint)((((long)(inodes + 1) * Inode.SizeBytes) + Volume.BlockBytes - 1) / Volume.BlockBytes);
        return new VolumeLayout(pages, inodes, inodeBitmap, blockBitmap, table, data);
    }

    public long AddedPages { get; init; }

    public long Pages => FoundingPages + AddedPages;

    /// <summary>Whether the region has room for the parts and at least one block.</summary>
    public bool Fits => DataPage < FoundingPages;

    public uint InodeCount => (uint)Math.Min(MaxInodes,
        FoundingInodes + ((AddedPages + GroupBlocks - 1) / GroupPages * GroupInodePages * InodesPerPage));

    /// <summary>Blocks that the region has room for.</summary>
    public long BlockCount => Math.Clamp(FoundingPages - DataPage + (AddedPages / GroupPages * GroupBlocks)
        + Math.Max(0, (AddedPages % GroupPages) - GroupHeadPages), 0, (int)Reach.Wide * ZoneBlocks);

    public long FoundingBlocks => Math.Clamp(FoundingPages - DataPage, 0, (int)Reach.Wide * ZoneBlocks);

    /// <summary>The founding blocks that 32-bit pointers reach; before version 5 there are no others.</summary>
    public uint NarrowBlockCount => (uint)Math.Min(FoundingBlocks, (int)Reach.Narrow * ZoneBlocks);

    /// <summary>Blocks in each <see cref="Zone"/> but the last; fewer in tests.</summary>
    public long ZoneBlocks { get; init; } = Zone.DefaultBlocks;

    public bool HasBlock(long number) => number >= 1 && number <= BlockCount;

    public long PageOfBlock(long number) =>
        DataPage + number <= FoundingPages ? DataPage + number - 1 : PageOf(Part.Data, number - 1);

    public long PageOfInode(uint number) => number <= FoundingInodes
        ? InodeTablePage + (number / InodesPerPage) : PageOf(Part.InodeTable, number / InodesPerPage);

    /// <summary>The page of the region that holds a page of a part.</summary>
    public long PageOf(Part part, long index)
    {
        (long first, long end, int inGroup, int perGroup) = ShapeOf(part);
        long added = first + index - end;
        return added < 0 ? first + index
            : FoundingPages + (added / perGroup * GroupPages) + inGroup + (added % perGroup);
    }

    /// <summary>The inverse of <see cref="PageOf"/>, for a page from <see cref="InodeBitmapPage"/> on.</summary>
    public (Part Part, long Index) PartAt(long page)
    {
        (long group, long within) = Math.DivRem(page - FoundingPages, GroupPages);
        for (Part part = Part.Data; ; part--)
        {
            (long first, long end, int inGroup, int perGroup) = ShapeOf(part);
            if (page < FoundingPages ? page >= first || part == Part.InodeBitmap : within >= inGroup)
            {
                return (part,
                    page < FoundingPages ? page - first : end - first + (group * perGroup) + within - inGroup);
            }
        }
    }

    /// <summary>A part's pages in the founding region, and its place and length in each group.</summary>
    private (long First, long End, int InGroup, int PerGroup) ShapeOf(Part part) => part switch
    {
        Part.InodeBitmap => (InodeBitmapPage, BlockBitmapPage, 0, 1),
        Part.BlockBitmap => (BlockBitmapPage, InodeTablePage, 1, 1),
        Part.InodeTable => (InodeTablePage, DataPage, 2, GroupInodePages),
        _ => (DataPage, FoundingPages, GroupHeadPages, GroupBlocks),
    };
}
