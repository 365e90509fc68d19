namespace BfsReplica.Snfsd;

/// <summary>The first page of each part of a region. The layout depends on the region's size alone.</summary>
internal readonly record struct VolumeLayout(long Pages, uint InodeCount, uint InodeBitmapPage, uint BlockBitmapPage,
    uint InodeTablePage, uint DataPage)
{
    /// <summary>The page of the orphan lists, one head for each client.</summary>
    public const int OrphanPage = 1;

    private const int BitsPerPage = Bitmap.BitsPerPage;
    private const long RegionBytesPerInode = 8 * 1024;

    public static VolumeLayout For(long regionBytes)
    {
        long pages = regionBytes / Volume.BlockBytes;
        uint inodes = (uint)Math.Clamp(regionBytes / RegionBytesPerInode, 64, 1 << 30);
        uint inodeBitmap = OrphanPage + 1;
        uint blockBitmap = inodeBitmap + ((inodes + 1 + BitsPerPage - 1) / BitsPerPage);
        uint table = blockBitmap + (uint)((pages + BitsPerPage - 1) / BitsPerPage);
        uint data = table
            + (uint)((((long)(inodes + 1) * Inode.SizeBytes) + Volume.BlockBytes - 1) / Volume.BlockBytes);
        return new VolumeLayout(pages, inodes, inodeBitmap, blockBitmap, table, data);
    }

    /// <summary>Whether the region has room for the parts and at least one block.</summary>
    public bool Fits => DataPage < Pages;

    /// <summary>Blocks that the region has room for.</summary>
    public long BlockCount => Math.Clamp(Pages - DataPage, 0, (int)Reach.Wide * ZoneBlocks);

    /// <summary>The blocks that 32-bit pointers reach; before version 5 there are no others.</summary>
    public uint NarrowBlockCount => (uint)Math.Min(BlockCount, (int)Reach.Narrow * ZoneBlocks);

    /// <summary>Blocks in each <see cref="Zone"/> but the last; fewer in tests.</summary>
    public long ZoneBlocks { get; init; } = Zone.DefaultBlocks;

    /// <summary>Whether a block number is valid.</summary>
    public bool HasBlock(long number) => number >= 1 && number <= BlockCount;
}
