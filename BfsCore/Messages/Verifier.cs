using System.Buffers.Binary;

namespace BfsCore.Messages;

/// <summary>
/// A checksum of all ordered requests that were executed in a client's session, and of their results
/// (docs/internals/durability.md, "Clients that outlive a power failure"). Each reply carries it, and a client that
/// computes another one knows that requests were undone, or executed again with other results. It detects accidents
/// only: a quorum vouches for its value. Zero says nothing.
/// </summary>
internal static class Verifier
{
    private const long Mask = Limits.MaxNumber - 1;

    /// <summary>The verifier after a request is executed.</summary>
    public static long After(long before, int slot, ulong timestamp, in Digest result) =>
        (before + Term(slot, timestamp, result)) & Mask;

    /// <summary>The inverse of <see cref="After"/>.</summary>
    public static long Before(long after, int slot, ulong timestamp, in Digest result) =>
        (after - Term(slot, timestamp, result)) & Mask;

    /// <summary>Rounds of multiplying by an odd constant and folding: similar requests get unrelated terms.</summary>
    private static long Term(int slot, ulong timestamp, in Digest result)
    {
        Span<byte> digest = stackalloc byte[Digest.SizeBytes];
        result.Write(digest);
        ulong term = (timestamp << 8) + (ulong)slot + BinaryPrimitives.ReadUInt64LittleEndian(digest);
        for (int round = 0; round < 3; round++)
        {
            term *= 0x9E37_79B9_7F4A_7C15;
            term ^= term >> 32;
        }
        return (long)term;
    }
}
