using System.Runtime.InteropServices;

namespace BfsReplica.FileService.Storage;

/// <summary>The limits and the usage of a user or of a directory tree.</summary>
[StructLayout(LayoutKind.Sequential)]
internal struct Quota
{
    public const int SizeBytes = 32;

    /// <summary>Block counts have 48 bits; 32 before version 5.</summary>
    public const long LargestLimit = (1L << 48) - 1;

    private uint _maxBlocks;

    /// <summary>0: no limit.</summary>
    public uint MaxInodes;
    private uint _blocks;
    public uint Inodes;

    /// <summary>
    /// The top directory of a tree. It stays set after the limits are removed, while inodes may still have the tree's
    /// number.
    /// </summary>
    public uint Directory;
    private ushort _maxBlocksHigh;
    private ushort _blocksHigh;

    /// <summary>
    /// <see cref="Superblock.Counted"/> when the quota was set: inodes scanned since then are charged.
    /// </summary>
    public ulong CountedFrom;

    /// <summary>0: no limit.</summary>
    public long MaxBlocks
    {
        readonly get => Halves.Join(_maxBlocksHigh, _maxBlocks);
        set => (_maxBlocksHigh, _maxBlocks) = ((ushort, uint))Halves.Of(value);
    }

    public long Blocks
    {
        readonly get => Halves.Join(_blocksHigh, _blocks);
        set => (_blocksHigh, _blocks) = ((ushort, uint))Halves.Of(value);
    }

    public readonly bool IsLimited => (MaxBlocks | MaxInodes) != 0;

    public readonly long BlocksLeft => MaxBlocks - Math.Min(Blocks, MaxBlocks);
    public readonly uint InodesLeft => MaxInodes - Math.Min(Inodes, MaxInodes);

    /// <summary>Whether this much more usage stays within the limits.</summary>
    public readonly bool Allows(uint inodes, long blocks) =>
        (inodes == 0 || MaxInodes == 0 || (ulong)Inodes + inodes <= MaxInodes)
        && (blocks == 0 || MaxBlocks == 0 || Blocks + blocks <= MaxBlocks);
}
