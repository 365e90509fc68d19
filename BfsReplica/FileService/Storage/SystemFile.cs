using System.Runtime.InteropServices;

namespace BfsReplica.FileService.Storage;

/// <summary>A sparse array of records that the drive keeps for itself. No snapshot includes its blocks.</summary>
[StructLayout(LayoutKind.Sequential)]
internal struct SystemFile
{
    public MapRoots Map;

    /// <summary>Including indirect ones.</summary>
    public uint Blocks;

    /// <summary>The most blocks that a file with so many records has.</summary>
    public static long MaxBlocksFor<T>(long records) where T : unmanaged
    {
        long blocks = (records / Records<T>.PerBlock) + 1;
        // Wide maps have one indirect block for 512 others, and at most three partial ones in each of their trees.
        return blocks + (blocks / 511) + (blocks > BlockMap.DirectCount ? 2 * BlockMap.MaxIndirect : 0)
            + (blocks >> 26);
    }

    /// <summary>Zeros if the record was never changed.</summary>
    public readonly ref readonly T Get<T>(Volume volume, long index) where T : unmanaged
    {
        long block = volume.SystemMap(Reach.Wide).Find(Map, index / Records<T>.PerBlock);
        return ref block == 0 ? ref Records<T>.Blank
            : ref MemoryMarshal.Cast<byte, T>(volume.SystemBlock(block))[(int)(index % Records<T>.PerBlock)];
    }

    /// <summary>Allocates the record's block if it is missing; the caller has checked the space.</summary>
    public ref T Change<T>(Volume volume, long index) where T : unmanaged
    {
        long block = volume.SystemMap(Reach.Wide).FindOrAdd(ref Map, ref Blocks, index / Records<T>.PerBlock, true);
        return ref MemoryMarshal.Cast<byte, T>(volume.ChangeSystemBlock(block))[(int)(index % Records<T>.PerBlock)];
    }

    /// <summary>Frees at most so many of its blocks.</summary>
    public void Free(Volume volume, int max)
    {
        int left = max;
        volume.SystemMap(Reach.Wide).FreeFrom(ref Map, 0, ref left);
        Blocks -= (uint)(max - left);
    }

    private static class Records<T> where T : unmanaged
    {
        public static readonly T Blank;

        public static int PerBlock => Volume.BlockBytes / Unsafe.SizeOf<T>();
    }
}
