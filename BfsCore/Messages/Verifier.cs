namespace BfsCore.Messages;

/// <summary>
/// A checksum of all ordered requests that were executed in a client's session (docs/protocol.md, "Clients that outlive
/// a power failure"). Each reply carries it, and a client that computes another one knows that requests were undone.
/// It detects accidents only: a quorum vouches for its value. Zero says nothing.
/// </summary>
internal static class Verifier
{
    private const long Mask = Limits.MaxNumber - 1;

    /// <summary>The verifier after a request is executed.</summary>
    public static long After(long before, int slot, ulong timestamp) => (before + Term(slot, timestamp)) & Mask;

    /// <summary>The inverse of <see cref="After"/>.</summary>
    public static long Before(long after, int slot, ulong timestamp) => (after - Term(slot, timestamp)) & Mask;

    /// <summary>Rounds of multiplying by an odd constant and folding: similar requests get unrelated terms.</summary>
    private static long Term(int slot, ulong timestamp)
    {
        ulong term = (timestamp << 8) + (ulong)slot;
        for (int round = 0; round < 3; round++)
        {
            term *= 0x9E37_79B9_7F4A_7C15;
            term ^= term >> 32;
        }
        return (long)term;
    }
}
