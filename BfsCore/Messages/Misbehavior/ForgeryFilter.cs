namespace BfsCore.Messages.Misbehavior;

/// <summary>
/// Tells forged messages from stale ones. Every key change invalidates the MACs in flight, so a wrong MAC counts only
/// when its sender has been using the current key for a while.
/// </summary>
internal sealed class ForgeryFilter(int n)
{
    /// <summary>Longer than messages are reordered, also on slow links.</summary>
    public const long GraceMicros = 3_000_000;

    private readonly long[] _keyedMicros = new long[n];
    private ulong _keyed;

    public void OnNewKeys() => _keyed = 0;

    public void OnAuthentic(ReplicaId sender, long nowMicros)
    {
        if ((_keyed >> sender.Value & 1) == 0)
        {
            _keyed |= 1UL << sender.Value;
            _keyedMicros[sender.Value] = nowMicros;
        }
    }

    /// <summary>Whether a message with a wrong MAC in this name is a forgery.</summary>
    public bool IsForged(ReplicaId named, long nowMicros) =>
        (_keyed >> named.Value & 1) != 0 && nowMicros - _keyedMicros[named.Value] >= GraceMicros;
}
