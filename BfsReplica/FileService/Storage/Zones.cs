using System.Runtime.InteropServices;
using BfsCore.Model;

namespace BfsReplica.FileService.Storage;

/// <summary>An allocation group of up to 8 TiB, with its own free count and search hints.</summary>
/// <param name="Free">The number of free blocks.</param>
/// <param name="Hint">Where the search for a free block resumes if none was freed recently.</param>
/// <param name="FreedHint">The lowest recently freed block; equal to the hint if there is none.</param>
[StructLayout(LayoutKind.Sequential)]
internal readonly record struct Zone(uint Free, uint Hint, uint FreedHint)
{
    public const long DefaultBlocks = int.MaxValue;
}

/// <summary>Where a zone's next block for bulk data is sought, relative to the zone's start.</summary>
/// <param name="End">Where the search wraps around.</param>
[StructLayout(LayoutKind.Sequential)]
internal readonly record struct BulkCursor(uint Next, uint End);

/// <summary>How many zones a kind of pointer reaches. The <see cref="Superblock"/> has room for eight.</summary>
internal enum Reach
{
    /// <summary>31 bits, as in directories; used for all metadata.</summary>
    Near = 1,

    /// <summary>32 bits.</summary>
    Narrow = 2,

    /// <summary>64 bits.</summary>
    Wide = 8,
}

/// <summary>
/// The block allocator (docs/internals/file-protocol.md, "Large drives"). Before version 5 there is one zone.
/// </summary>
internal sealed class Zones(Volume volume, VolumeLayout layout, Bitmap bitmap)
{
    /// <summary>How far the search for recently freed blocks extends: 64 MB of the drive.</summary>
    private const int FreedWindowWords = 256;

    /// <summary>The least free blocks in a lap of the <see cref="BulkCursor"/>, if the zone has them: 2 GiB.</summary>
    private const long BulkLapBlocks = 1 << 19;

    private readonly long _blocks = layout.BlockCount;
    private readonly long _narrowBlocks = layout.NarrowBlockCount;
    private readonly int _count = (int)((layout.BlockCount + layout.ZoneBlocks - 1) / layout.ZoneBlocks);

    public int Count => _count > 1 && volume.Super.HasZones ? _count : 1;

    /// <summary>Of all zones.</summary>
    public long Blocks => volume.Super.HasZones ? _blocks : _narrowBlocks;

    /// <summary>Counts allocations. Not part of the state: only differences are meaningful.</summary>
    public long Allocated { get; private set; }

    public bool IsUsed(long block) => bitmap.IsUsed(block - 1);

    public int Of(long block) => Count > 1 ? (int)((block - 1) / layout.ZoneBlocks) : 0;

    /// <summary>Of the state; those of chunks are not among them.</summary>
    public long UsedBlocks => Blocks - UnallocatedIn(Reach.Wide);

    /// <summary>Chunks take no block, but count against the size of the drive as if they did.</summary>
    public long FreeIn(Reach reach) =>
        Math.Min(UnallocatedIn(reach), UnallocatedIn(Reach.Wide) - volume.Super.ChunkBlocks);

    private long UnallocatedIn(Reach reach)
    {
        long free = 0;
        for (int index = Math.Min(Count, (int)reach) - 1; index >= 0; index--)
        {
            free += volume.Super.GetZone(index).Free;
        }
        return free;
    }

    /// <summary>
    /// Allocates a block; the caller has checked the space. Recently freed blocks come first: their pages are already
    /// in memory and in the image, so short-lived files do not make the image grow. Other free blocks are found when
    /// the search wraps around.
    /// </summary>
    public long Allocate(Reach reach)
    {
        int index = Choose(Math.Min(Count, (int)reach));
        (long first, long end) = BitsOf(index);
        (uint free, uint hint, uint freed) = volume.Super.GetZone(index);
        BfsAssert.That(free > 0);
        long nearby = Math.Min(first + Math.Min(((freed / 64L) + FreedWindowWords) * 64, hint), end);
        long bit = bitmap.Find(first + freed, nearby, used: false);
        if (bit < nearby)
        {
            freed = (uint)(bit + 1 - first);
        }
        else
        {
            bit = bitmap.FindFree(first, first + hint, end);
            hint = freed = bit + 1 == end ? 0 : (uint)(bit + 1 - first);
        }
        bitmap.Set(bit, used: true);
        Allocated++;
        volume.ChangeSuper().SetZone(index, new Zone(free - 1, hint, freed));
        return bit + 1;
    }

    /// <summary>
    /// Allocates a block for bulk data; the caller has checked the space. The search is next-fit, which the protocol
    /// version fixes: a freed block is reused a lap later. A lap covers twice the most blocks that were used during it,
    /// plus <see cref="BulkLapBlocks"/>, so files stay together.
    /// </summary>
    /// <param name="isExchange">Another block is freed for it, so it is not <see cref="Allocated"/>.</param>
    public long AllocateBulk(Reach reach, bool isExchange)
    {
        int index = Choose(Math.Min(Count, (int)reach));
        (long first, long end) = BitsOf(index);
        Zone zone = volume.Super.GetZone(index);
        BulkCursor cursor = volume.Super.Bulk[index];
        long lap = (2 * (end - first - zone.Free)) + BulkLapBlocks;
        long lapEnd = Math.Min(first + Math.Max(cursor.End, lap), end);
        long bit = FindRun(first + cursor.Next, lapEnd);
        if (bit == lapEnd)
        {
            lapEnd = Math.Min(first + lap, end);
            bit = FindRun(first, lapEnd);
        }
        BfsAssert.That(bit < lapEnd);
        bitmap.Set(bit, used: true);
        if (!isExchange)
        {
            Allocated++;
        }
        ref Superblock super = ref volume.ChangeSuper();
        super.SetZone(index, zone with { Free = zone.Free - 1 });
        super.Bulk[index] = new BulkCursor((uint)(bit + 1 - first), (uint)(lapEnd - first));
        return bit + 1;
    }

    /// <summary>The free blocks of the zone that the next block with this reach comes from.</summary>
    public long FreeInNext(Reach reach) => volume.Super.GetZone(Choose(Math.Min(Count, (int)reach))).Free;

    /// <summary>This bit if it is free; else the start of a long run nearby, or failing that any free bit.</summary>
    private long FindRun(long from, long end)
    {
        long bit = bitmap.Find(from, end, used: false);
        return bit != from && bit < end && bitmap.FindFreeWord(bit, end) is var run && run < end ? run
            : Math.Min(bit, end);
    }

    public void Free(long block)
    {
        bitmap.Set(block - 1, used: false);
        int index = Of(block);
        (uint free, uint hint, uint freed) = volume.Super.GetZone(index);
        freed = (uint)Math.Min(freed, block - 1 - BitsOf(index).First);
        volume.ChangeSuper().SetZone(index, new Zone(free + 1, hint, freed));
    }

    /// <summary>Splits the single zone of earlier versions if the drive is large enough. No block moves.</summary>
    public void Split()
    {
        if (Count == 1)
        {
            return;
        }
        ref Superblock super = ref volume.ChangeSuper();
        long used = layout.NarrowBlockCount - super.BlocksFree;
        for (int index = 0; index < Count; index++)
        {
            long first = BitsOf(index).First, size = SizeWithin(index, layout.FoundingBlocks);
            long here = bitmap.CountUsed(first, first + size, used).Count;
            super.SetZone(index, new Zone((uint)(size - here), Hint: 0, FreedHint: 0));
            used -= here;
        }
    }

    /// <summary>Counts the blocks that a resize has added as free.</summary>
    public void Grow()
    {
        long counted = layout.FoundingBlocks + volume.Super.AddedBlocks;
        if (counted == _blocks)
        {
            return;
        }
        ref Superblock super = ref volume.ChangeSuper();
        for (int index = 0; index < Count; index++)
        {
            Zone zone = super.GetZone(index);
            long added = SizeWithin(index, _blocks) - SizeWithin(index, counted);
            super.SetZone(index, zone with { Free = (uint)(zone.Free + added) });
        }
        super.AddedBlocks = _blocks - layout.FoundingBlocks;
    }

    /// <summary>How many of the first so many blocks are in a zone.</summary>
    private long SizeWithin(int index, long blocks) =>
        Math.Clamp(blocks - (index * layout.ZoneBlocks), 0, layout.ZoneBlocks);

    /// <summary>
    /// Zones that shorter pointers reach are used last. The others are filled in order, because saving is fastest at
    /// the end of the used range.
    /// </summary>
    private int Choose(int zones)
    {
        for (int index = (int)Reach.Narrow; index < zones; index++)
        {
            if (volume.Super.GetZone(index).Free > 0)
            {
                return index;
            }
        }
        return zones > 1 && volume.Super.GetZone(1).Free > 0 ? 1 : 0;
    }

    private (long First, long End) BitsOf(int index) =>
        (index * layout.ZoneBlocks, index == Count - 1 ? Blocks : (index + 1) * layout.ZoneBlocks);
}
