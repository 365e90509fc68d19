using System.Runtime.InteropServices;

namespace BfsReplica.Snfsd;

/// <summary>What a user, or a directory with all below it, may take of the drive, and what they take.</summary>
[StructLayout(LayoutKind.Sequential)]
internal struct Quota
{
    public const int SizeBytes = 32;

    /// <summary>What the numbers of blocks can say: 32 bits before version 5.</summary>
    public const long MostBlocks = (1L << 48) - 1;

    private uint _maxBlocks;

    /// <summary>0: no limit.</summary>
    public uint MaxInodes;
    private uint _blocks;
    public uint Inodes;

    /// <summary>
    /// The inode of a limited directory. It stays when the limits are gone, as long as inodes may have its number.
    /// </summary>
    public uint Directory;
    private ushort _maxBlocksHigh;
    private ushort _blocksHigh;

    /// <summary>
    /// <see cref="Superblock.Counted"/> when the limit was set: what was looked at since then is counted.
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

    /// <summary>Whether there is room for so much more.</summary>
    public readonly bool Allows(uint inodes, long blocks) =>
        (inodes == 0 || MaxInodes == 0 || (ulong)Inodes + inodes <= MaxInodes)
        && (blocks == 0 || MaxBlocks == 0 || Blocks + blocks <= MaxBlocks);
}
