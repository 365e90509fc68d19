namespace BfsClient.Mount.Rpc;

/// <summary>
/// Hashes packed file handles. Inode number and generation of consecutively created files both grow by one, so .NET's
/// hash of a 64-bit number, the XOR of its halves, would put thousands of them in one bucket.
/// </summary>
internal sealed class HandleComparer : IEqualityComparer<ulong>
{
    public static readonly HandleComparer Instance = new();

    /// <summary>2^64 over the golden ratio: Fibonacci hashing.</summary>
    private const ulong Factor = 0x9E3779B97F4A7C15;

    public bool Equals(ulong x, ulong y) => x == y;

    public int GetHashCode(ulong handle) => (int)((handle * Factor) >> 32);
}
