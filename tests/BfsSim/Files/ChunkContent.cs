using System.Runtime.Intrinsics;
using BfsCore;
using BfsDrive.Protocol;

namespace BfsSim.Services;

/// <summary>Stands in for the store in tests of the file service: the digest defines the bytes.</summary>
internal static class ChunkContent
{
    /// <summary>No byte is zero, so that none passes for a hole.</summary>
    public static byte[] Of(Digest digest, int offset, int length)
    {
        byte[] content = new byte[length + Digest.SizeBytes];
        return Fill(content, digest, offset, length).ToArray();
    }

    /// <summary>Decodes the result of a ReadMasked without the mount's code.</summary>
    /// <returns>The unit's bytes, and whether any of them is the chunk's.</returns>
    public static (ChunkWindow Window, byte[] Data, bool Shows) Merge(WireReader result, ulong offset)
    {
        var window = ChunkWindow.Read(ref result);
        ReadOnlySpan<byte> mask = result.Bytes(ChunkWire.MaskBytes);
        byte[] data = result.ToEnd().ToArray();
        int start = (int)(offset % ChunkWire.WindowBytes);
        SimulationException.Require(window.IsMasked(start / ChunkWire.UnitBytes) || !mask.ContainsAnyExcept((byte)0),
            "a mask is not listed");
        Span<byte> chunk = Fill(stackalloc byte[ChunkWire.UnitBytes], window.Chunk.Digest, start,
            Math.Clamp(window.Bytes - start, 0, ChunkWire.UnitBytes));
        bool shows = false;
        for (int i = 0, count; i < chunk.Length; i += count)
        {
            count = Math.Min(AlikeBits(mask, i), chunk.Length - i);
            if ((mask[i / 8] & (1 << (i % 8))) == 0)
            {
                chunk.Slice(i, count).CopyTo(data.AsSpan(i));
                shows = true;
            }
        }
        return (window, data, shows);
    }

    /// <summary>At least so many bits from this one on are equal.</summary>
    private static int AlikeBits(ReadOnlySpan<byte> mask, int bit)
    {
        ReadOnlySpan<byte> rest = mask[(bit / 8)..];
        if (bit % 8 != 0 || rest[0] is not (0 or byte.MaxValue))
        {
            return 1;
        }
        int other = rest.IndexOfAnyExcept(rest[0]);
        return 8 * (other < 0 ? rest.Length : other);
    }

    /// <param name="content">Has room for the length, rounded up to whole digests.</param>
    private static Span<byte> Fill(Span<byte> content, Digest digest, int offset, int length)
    {
        Span<byte> seed = stackalloc byte[Digest.SizeBytes];
        digest.Write(seed);
        SimulationException.Require(offset % Digest.SizeBytes == 0, "the offset is not aligned");
        for (int i = 0; i < length; i += Digest.SizeBytes)
        {
            int at = offset + i;
            var position = Vector256.Create((byte)((at / Digest.SizeBytes) + (at >> 12)));
            ((Vector256.Create<byte>(seed) + position) | Vector256<byte>.One).CopyTo(content[i..]);
        }
        return content[..length];
    }
}
