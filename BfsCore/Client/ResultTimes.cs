namespace BfsCore.Client;

/// <summary>
/// How long read-only requests wait for the replica that sends the result: over a network a long one comes well after
/// the digests of the others. After a timeout all would send it, and delay each other.
/// </summary>
internal sealed class ResultTimes(int n, int weakQuorum)
{
    /// <summary>With each result the maximum decays by this part.</summary>
    private const int Decay = 64;

    /// <summary>A longer time has another cause than a long result.</summary>
    private const long MaxMicros = 250_000;

    /// <summary>For each replica the longest time from request to result, lately.</summary>
    private readonly long[] _longestMicros = new long[n];
    private readonly long[] _sorted = new long[n];

    public void Measured(int replica, long micros)
    {
        ref long longest = ref _longestMicros[replica];
        longest = Math.Max(Math.Min(micros, MaxMicros), longest - (longest / Decay));
        for (int i = 0; i < n; i++)
        {
            _sorted[i] = _longestMicros[i] == 0 ? long.MaxValue : _longestMicros[i];
        }
        Array.Sort(_sorted);
        long usual = _sorted[weakQuorum - 1];
        WaitMicros = usual == long.MaxValue ? 0 : 2 * usual;
    }

    /// <summary>
    /// Twice as long as f+1 replicas need, one of which is correct: slow faulty ones cannot make it longer.
    /// </summary>
    public long WaitMicros { get; private set; }
}
