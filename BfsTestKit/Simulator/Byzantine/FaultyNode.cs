using BfsSim.Nodes;

namespace BfsSim.Byzantine;

/// <summary>A strategy's access to its faulty node: time, randomness, and the network below the strategies.</summary>
internal abstract class FaultyNode(SimNode node, EventQueue events, SimRandom random, Tally tally,
    Action<int, byte[]> send)
{
    public SimRandom Random { get; } = random;

    public int Address => node.Address;

    public long NowMicros => events.NowMicros;

    public bool IsDown => node.Crashed;

    /// <summary>Sends past the strategies.</summary>
    public void Send(int to, byte[] message) => send(to, message);

    public void After(long micros, Action action) => events.After(micros, action);

    /// <summary>Does something again and again, at random times, as long as the run lasts.</summary>
    public void Repeatedly(long longestMicros, Action action) => After(1 + Random.Below(longestMicros), () =>
    {
        if (!node.Crashed)
        {
            action();
        }
        Repeatedly(longestMicros, action);
    });

    /// <summary>Runs an attack every millisecond, with the number of that millisecond; each counts as a lie.</summary>
    public void EveryMilli(ISendStrategy strategy, Action<long> act, long afterMicros = 0, long milli = 1) =>
        After(afterMicros + 1_000, () =>
        {
            Count(strategy);
            act(milli);
            EveryMilli(strategy, act, afterMicros: 0, milli + 1);
        });

    public void Count(ISendStrategy strategy) => tally.Add($"lies of {strategy.GetType().Name}");

    /// <summary>Sets the offset of the node's wall clock.</summary>
    public void SetClockAhead(long nanos) => node.AheadNanos = nanos;
}
