using System.Runtime.InteropServices;

namespace BfsReplica.Snfsd;

/// <summary>Up to 8 TiB of blocks, which are counted and searched apart from the others.</summary>
/// <param name="Free">How many are.</param>
/// <param name="Hint">Where in it the search for a free block goes on when none was freed lately.</param>
/// <param name="FreedHint">Where blocks were freed before that; the same if there are none.</param>
[StructLayout(LayoutKind.Sequential)]
internal readonly record struct Zone(uint Free, uint Hint, uint FreedHint)
{
    public const long UsualBlocks = int.MaxValue;
}

/// <summary>How many zones a kind of pointer reaches.</summary>
internal enum Reach
{
    /// <summary>31 bits, as in directories; for all that is no file's content.</summary>
    Near = 1,

    /// <summary>32 bits.</summary>
    Narrow = 2,

    /// <summary>64 bits.</summary>
    Wide = 8,
}

/// <summary>
/// Which blocks are free (docs/file-protocol.md, "Large drives"). Before version 5 all are one zone.
/// </summary>
internal sealed class Zones(Volume volume, VolumeLayout layout, Bitmap bitmap)
{
    /// <summary>How far freed blocks are looked for: 64 MB of the drive.</summary>
    private const int FreedWindowWords = 256;

    private readonly int _count = (int)((layout.BlockCount + layout.ZoneBlocks - 1) / layout.ZoneBlocks);

    public int Count => _count > 1 && volume.Super.HasZones ? _count : 1;

    /// <summary>Of all zones.</summary>
    public long Blocks => Count > 1 ? layout.BlockCount : layout.NarrowBlockCount;

    /// <summary>How many blocks were taken. Not part of the state: only differences mean anything.</summary>
    public long Taken { get; private set; }

    public bool IsUsed(long block) => bitmap.IsUsed(block - 1);

    /// <summary>The zone that a block is in.</summary>
    public int Of(long block) => Count > 1 ? (int)((block - 1) / layout.ZoneBlocks) : 0;

    public long FreeIn(Reach reach)
    {
        long free = 0;
        for (int index = Math.Min(Count, (int)reach) - 1; index >= 0; index--)
        {
            free += volume.Super.GetZone(index).Free;
        }
        return free;
    }

    /// <summary>
    /// A free block; the caller made sure that there is one. What was freed lately comes first: its page is in memory
    /// and in the image already, and who makes and removes files all day takes no more of the disk than they need at a
    /// time. What lies further away waits until the search for free blocks comes round.
    /// </summary>
    public long Take(Reach reach)
    {
        int index = Choose(Math.Min(Count, (int)reach));
        (long first, long end) = BitsOf(index);
        (uint free, uint hint, uint freed) = volume.Super.GetZone(index);
        BfsCore.BfsAssert.That(free > 0);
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
        Taken++;
        volume.ChangeSuper().SetZone(index, new Zone(free - 1, hint, freed));
        return bit + 1;
    }

    public void GiveBack(long block)
    {
        bitmap.Set(block - 1, used: false);
        int index = Of(block);
        (uint free, uint hint, uint freed) = volume.Super.GetZone(index);
        freed = (uint)Math.Min(freed, block - 1 - BitsOf(index).First);
        volume.ChangeSuper().SetZone(index, new Zone(free + 1, hint, freed));
    }

    /// <summary>The one zone of earlier versions becomes several, if the drive is so large. No block moves.</summary>
    public void Divide()
    {
        if (Count == 1)
        {
            return;
        }
        ref Superblock super = ref volume.ChangeSuper();
        long used = layout.NarrowBlockCount - super.BlocksFree;
        for (int index = 0; index < Count; index++)
        {
            (long first, long end) = BitsOf(index);
            long here = bitmap.CountUsed(first, end, used).Count;
            super.SetZone(index, new Zone((uint)(end - first - here), Hint: 0, FreedHint: 0));
            used -= here;
        }
    }

    /// <summary>
    /// What shorter pointers reach is left to them as long as possible. The other zones come in their order, as what is
    /// behind all that is in use is saved fastest.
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
