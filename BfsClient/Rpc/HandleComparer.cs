namespace BfsClient.Rpc;

/// <summary>
/// Hashes packed file handles. Number and generation of files that are made one after the other both grow by one: as
/// .NET hashes numbers of 64 bits, by an exclusive or of their halves, thousands of them would be in one place.
/// </summary>
internal sealed class HandleComparer : IEqualityComparer<ulong>
{
    public static readonly HandleComparer Instance = new();

    /// <summary>2^64 over the golden ratio, which spreads what is close together.</summary>
    private const ulong Factor = 0x9E3779B97F4A7C15;

    public bool Equals(ulong x, ulong y) => x == y;

    public int GetHashCode(ulong handle) => (int)((handle * Factor) >> 32);
}
