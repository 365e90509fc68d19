using BfsCore.Messages;

namespace BfsCore.Net.Channels;

/// <summary>
/// Holds back large requests and batches that a replica passes on over a full link. Usually the receiver is only late:
/// the client's copy is queued, or it lacks a pre-prepare. A copy from every replica would put it further behind, and
/// it would ask for ever more. So such a message is dropped until the protocol has offered it for a while.
/// </summary>
internal sealed class RepairFilter
{
    /// <summary>The hold, in multiples of the queueing delay.</summary>
    private const int HoldDelays = 8;
    private const long MaxHoldMicros = 1_200_000;

    private const long ResetMicros = 20_000_000;
    private const int MaxTracked = 1_024;

    private readonly Dictionary<ulong, long> _firstOfferedMicros = [];
    private long _resetMicros;

    /// <summary>Whether a replica's large message with this tag is a repair.</summary>
    public static bool Covers(MessageTag tag) => tag is MessageTag.Request or MessageTag.Batch or MessageTag.Relay;

    /// <param name="name">Identifies the message.</param>
    /// <param name="delayMicros">Of the standing queue on the path.</param>
    public bool Admits(ulong name, long delayMicros, long nowMicros)
    {
        if (nowMicros >= _resetMicros)
        {
            _firstOfferedMicros.Clear();
            _resetMicros = nowMicros + ResetMicros;
        }
        if (_firstOfferedMicros.TryGetValue(name, out long first))
        {
            return nowMicros - first >= Math.Min(HoldDelays * delayMicros, MaxHoldMicros);
        }
        return _firstOfferedMicros.Count == MaxTracked || !_firstOfferedMicros.TryAdd(name, nowMicros);
    }
}
