using System.Runtime.Intrinsics;
using BfsCore;
using BfsCore.FileProtocol;

namespace BfsSim.Services;

/// <summary>Stands in for the store in tests of the file service: the digest defines the bytes.</summary>
internal static class ChunkContent
{
    /// <summary>No byte is zero, so that none passes for a hole.</summary>
    public static byte[] Of(Digest digest, int offset, int length)
    {
        Span<byte> seed = stackalloc byte[Digest.SizeBytes];
        digest.Write(seed);
        SimulationException.Require(offset % Digest.SizeBytes == 0, "the offset is not aligned");
        byte[] content = new byte[(length + Digest.SizeBytes - 1) / Digest.SizeBytes * Digest.SizeBytes];
        for (int i = 0; i < length; i += Digest.SizeBytes)
        {
            int at = offset + i;
            var position = Vector256.Create((byte)((at / Digest.SizeBytes) + (at >> 12)));
            ((Vector256.Create<byte>(seed) + position) | Vector256<byte>.One).CopyTo(content, i);
        }
        Array.Resize(ref content, length);
        return content;
    }

    /// <summary>Decodes the result of a ReadMasked, bit by bit and without the mount's code.</summary>
    /// <returns>The unit's bytes, and whether any of them is the chunk's.</returns>
    public static (ChunkWindow Window, byte[] Data, bool Shows) Merge(WireReader result, ulong offset)
    {
        var window = ChunkWindow.Read(ref result);
        ReadOnlySpan<byte> mask = result.Bytes(ChunkWire.MaskBytes);
        byte[] data = result.ToEnd().ToArray();
        int start = (int)(offset % ChunkWire.WindowBytes);
        SimulationException.Require(window.IsMasked(start / ChunkWire.UnitBytes) || !mask.ContainsAnyExcept((byte)0),
            "a mask is not listed");
        byte[] chunk = Of(window.Chunk.Digest, start, Math.Clamp(window.Bytes - start, 0, ChunkWire.UnitBytes));
        if (!mask.ContainsAnyExcept((byte)0))
        {
            chunk.CopyTo(data, 0);
            return (window, data, chunk.Length > 0);
        }
        bool shows = false;
        for (int i = 0; i < chunk.Length; i++)
        {
            if ((mask[i / 8] & (1 << (i % 8))) == 0)
            {
                (data[i], shows) = (chunk[i], true);
            }
        }
        return (window, data, shows);
    }
}
