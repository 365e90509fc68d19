using System.Numerics;
using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>Predicts what a write or a truncation does to a file's size and block count.</summary>
internal static class BlockPrediction
{
    /// <summary>
    /// Larger files are written faster by concurrent operations, whose order cannot be predicted. They may also need a
    /// second indirect block.
    /// </summary>
    public const ulong MaxWrittenBytes = 2 << 20;

    /// <summary>The blocks of larger files are freed incrementally.</summary>
    private const ulong MaxTruncatedBytes = 256 * 1024;

    private const int SectorsPerBlock = FileRules.BlockBytes / 512;

    /// <returns>Whether the effect can be predicted.</returns>
    public static bool TryWrite(ref FileAttributes file, ref CachedHoles? cached, ulong offset, int bytes,
        ChangeTime time)
    {
        BigInteger holes = cached?.CtimeNanos == file.CtimeNanos ? cached.Blocks : 0;
        ulong end = offset + (ulong)bytes;
        if (bytes == 0 || Math.Max(file.SizeBytes, Math.Max(offset, end)) > MaxWrittenBytes || !HasAllBut(holes, file))
        {
            return false;
        }
        int first = (int)(offset / FileRules.BlockBytes);
        holes |= Blocks(BlocksOf(file.SizeBytes), first);
        if (!holes.IsZero)
        {
            holes &= ~Blocks(first, BlocksOf(end));
        }
        bool stays = file.Blocks512 == 0 && end <= (ulong)FileRules.InlineBytesOf(file.IsEncrypted);
        file.SizeBytes = Math.Max(file.SizeBytes, end);
        file.Blocks512 = stays ? 0 : SectorsOf(file.SizeBytes, holes);
        time.SetCtimeAndMtime(ref file);
        cached = holes.IsZero ? null : new CachedHoles(time.Nanos, holes);
        return true;
    }

    /// <returns>Whether the effect can be predicted; never for an extension.</returns>
    public static bool TryTruncate(ref FileAttributes file, ulong sizeBytes)
    {
        if (sizeBytes > file.SizeBytes || file.SizeBytes > MaxTruncatedBytes || !HasAllBut(holes: 0, file))
        {
            return false;
        }
        file.SizeBytes = sizeBytes;
        file.Blocks512 = file.Blocks512 == 0 ? 0 : SectorsOf(sizeBytes, holes: 0);
        return true;
    }

    /// <summary>How many blocks a file has gained.</summary>
    public static long BlocksBetween(ulong sectorsBefore, ulong sectors) =>
        ((long)sectors - (long)sectorsBefore) / SectorsPerBlock;

    private static bool HasAllBut(BigInteger holes, in FileAttributes file) =>
        (file.Flags & AttributeFlags.HasChunks) == 0 && (file.Blocks512 == 0
            ? file.SizeBytes <= (ulong)FileRules.InlineBytesOf(file.IsEncrypted)
            : file.Blocks512 == SectorsOf(file.SizeBytes, holes));

    /// <summary>For a file whose last block is allocated. Beyond the direct blocks it has one indirect block.</summary>
    private static ulong SectorsOf(ulong sizeBytes, BigInteger holes)
    {
        int blocks = BlocksOf(sizeBytes), pointing = blocks > FileRules.DirectBlocks ? 1 : 0;
        return (ulong)(blocks - (int)BigInteger.PopCount(holes) + pointing) * SectorsPerBlock;
    }

    private static int BlocksOf(ulong sizeBytes) =>
        (int)((sizeBytes + FileRules.BlockBytes - 1) / FileRules.BlockBytes);

    private static BigInteger Blocks(int first, int end) =>
        first < end ? (BigInteger.One << end) - (BigInteger.One << first) : 0;
}
