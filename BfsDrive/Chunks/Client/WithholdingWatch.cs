using BfsDrive.Chunks.Fragments;

namespace BfsDrive.Chunks.Client;

/// <summary>
/// Distinguishes a replica that withholds its fragments from one that is down or slow. Withholding cannot be proved, so
/// a replica is accused only if it answers in the agreement protocol, but has answered no FETCH, not even late, while
/// the reader avoided it several times in a row.
/// </summary>
/// <param name="hasHeard">
/// Whether a replica has answered in the agreement protocol within the given microseconds.
/// </param>
internal sealed class WithholdingWatch(int replicas, Func<int, long, bool> hasHeard, Action<int> accuse)
{
    /// <summary>Each period of avoidance is twice the last, so this many strikes take about 15 s.</summary>
    private const int Strikes = 3;

    private const long HeardMicros = 5_000_000;

    private readonly int[] _strikes = new int[replicas];

    /// <summary>A replica has answered a FETCH in any way.</summary>
    public void OnAnswer(int replica) => _strikes[replica] = 0;

    /// <summary>See <see cref="ReplicaRanking.Withholds"/>.</summary>
    public void OnAvoidedAgain(int replica)
    {
        _strikes[replica] = hasHeard(replica, HeardMicros) ? Math.Min(_strikes[replica] + 1, Strikes) : 0;
        if (_strikes[replica] == Strikes)
        {
            accuse(replica);
        }
    }
}
