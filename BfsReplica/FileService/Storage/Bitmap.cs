using System.Numerics;
using System.Runtime.InteropServices;
using BfsCore;
using BfsCore.Model;
using BfsCore.State;

namespace BfsReplica.FileService.Storage;

/// <summary>One bit for each inode or block, set if that is in use.</summary>
internal sealed class Bitmap(StateRegion region, VolumeLayout layout, Part part)
{
    public const int BitsPerPage = Volume.BlockBytes * 8;

    private static readonly Digest s_fullPage =
        PartitionTree.PageDigest(Enumerable.Repeat(byte.MaxValue, Volume.BlockBytes).ToArray());

    /// <summary>Counts the reads of searches. Not part of the state, and it differs between replicas.</summary>
    public long PageReads { get; private set; }

    public bool IsUsed(long bit) => (WordFrom(bit) & 1) != 0;

    public void Set(long bit, bool used)
    {
        BfsAssert.That(IsUsed(bit) != used);
        region.Modify<ulong>(OffsetOf(bit)) ^= 1UL << (int)(bit % 64);
    }

    /// <summary>A bit and the higher bits of its word.</summary>
    public ulong WordFrom(long bit) => region.Get<ulong>(OffsetOf(bit)) >> (int)(bit % 64);

    /// <summary>The first used, or free, bit of a range; the range's end if there is none.</summary>
    public long Find(long bit, long end, bool used)
    {
        ulong others = used ? 0 : ulong.MaxValue;
        Digest pageOfOthers = used ? default : s_fullPage;
        while (bit < end)
        {
            long offset = OffsetOf(bit);
            // The digests summarize the bitmap in 1/128 of its size.
            if (bit % BitsPerPage == 0 && region.TryGetDigest(offset, out Digest digest) && digest == pageOfOthers)
            {
                bit += BitsPerPage;
                continue;
            }
            PageReads++;
            ReadOnlySpan<ulong> words = MemoryMarshal.Cast<byte, ulong>(
                region.Read(offset, Volume.BlockBytes - (int)(offset % Volume.BlockBytes)));
            ulong wanted = (words[0] ^ others) >> (int)(bit % 64);
            if (wanted != 0)
            {
                return Math.Min(bit + BitOperations.TrailingZeroCount(wanted), end);
            }
            int next = words[1..].IndexOfAnyExcept(others);
            bit = ((bit / 64) + (next < 0 ? words.Length : next + 1)) * 64;
        }
        return end;
    }

    /// <summary>The first free bit of a range from a hint on, wrapping around once. There must be one.</summary>
    public long FindFree(long first, long hint, long end)
    {
        long bit = Find(hint, end, used: false);
        if (bit >= end)
        {
            bit = Find(first, end, used: false);
        }
        BfsAssert.That(bit < end);
        return bit;
    }

    /// <summary>The first of 64 aligned free bits in the rest of a page; the end of the range if none.</summary>
    public long FindFreeWord(long bit, long end)
    {
        long offset = OffsetOf(bit);
        int words = MemoryMarshal.Cast<byte, ulong>(
            region.Read(offset, Volume.BlockBytes - (int)(offset % Volume.BlockBytes))).IndexOf(0UL);
        return words < 0 ? end : Math.Min(((bit / 64) + words) * 64, end);
    }

    /// <summary>The number of used bits in a range, and where they end.</summary>
    /// <param name="max">An upper bound of the count; the search stops when it is reached.</param>
    public (long Count, long End) CountUsed(long bit, long end, long max)
    {
        long count = 0;
        while (count < max && bit < end)
        {
            long first = Find(bit, end, used: true);
            bit = Find(first, end, used: false);
            count += bit - first;
        }
        return (count, bit);
    }

    private long OffsetOf(long bit) =>
        (layout.PageOf(part, bit / BitsPerPage) * Volume.BlockBytes) + (bit % BitsPerPage / 64 * sizeof(ulong));
}
